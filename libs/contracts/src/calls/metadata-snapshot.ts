import { BrokerError } from '@sluice/domain'
import { type BackupChunk, decodeBackupChunk } from './backup.js'

export interface MetadataChunkCall {
  /** The snapshot to continue reading. If the broker does not have it, the response is the first chunk of another one. */
  readonly snapshot: string | undefined
  readonly chunk: number
  /** The lowest Raft log index that another snapshot may have. */
  readonly indexMin: number
}

interface MetadataChunkHead {
  readonly snapshot: string
  readonly isLast: boolean
  readonly index: number
  readonly term: number
  /** The Raft configuration at `index`, in base64. */
  readonly configuration: string
}

export type MetadataChunk = BackupChunk<MetadataChunkHead>

/** @throws BrokerError INVALID_REQUEST */
export function parseMetadataChunkCall(json: unknown): MetadataChunkCall {
  const { snapshot, chunk, indexMin } = (json ?? {}) as Record<string, unknown>
  if ((snapshot !== undefined && typeof snapshot !== 'string') || !isIndex(chunk) || !isIndex(indexMin))
    throw new BrokerError(
      'INVALID_REQUEST',
      'in a request for a metadata snapshot, snapshot must be a string, and chunk and indexMin non-negative integers',
    )
  return { snapshot, chunk, indexMin }
}

export function decodeMetadataChunk(response: Uint8Array): MetadataChunk {
  return decodeBackupChunk(response) as MetadataChunk
}

function isIndex(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
