import { BinaryReader, BinaryWriter, decodeJson, encodeJson } from './binary.js'

/**
 * The parts of a partition's state, which a backup captures at different times. `consumers` holds the cursors and leases.
 * `producers` holds the end offset, sequence numbers, dedup keys and source positions.
 */
export const STATE_PARTS = ['consumers', 'producers'] as const
export type StatePart = (typeof STATE_PARTS)[number]

export interface BackupStateCall {
  readonly part: StatePart
  /** The snapshot to continue reading. If the leader does not have it, the response begins a new one. */
  readonly snapshot: string | undefined
  /** The position in that snapshot, in bytes. */
  readonly position: number
}

/** Describes a chunk of a snapshot of a partition's state. */
export interface BackupStateHead {
  readonly snapshot: string
  readonly sizeBytes: number
  /** The partition's start and end offsets in the snapshot. */
  readonly start: number
  readonly end: number
}

/** Describes a partition at the time when a page of its record batches was read. */
export interface BackupBatchesHead {
  readonly start: number
  readonly end: number
  readonly term: number
  /** The Raft log index of the newest compaction that the leader knows of, or 0. */
  readonly compactedIndex: number
}

export interface BackupChunk<Head> {
  readonly head: Head
  readonly bytes: Uint8Array
}

/** Encodes the response to BACKUP_STATE, BACKUP_BATCHES or META_CHUNK: the length of the head, the head as JSON, and the bytes. */
export function encodeBackupChunk({ head, bytes }: BackupChunk<object>): Uint8Array {
  const json = encodeJson(head)
  return new BinaryWriter(4 + json.length + bytes.length).u32(json.length).raw(json).raw(bytes).bytes
}

export function decodeBackupChunk(response: Uint8Array): BackupChunk<unknown> {
  const reader = new BinaryReader(response)
  const headBytes = reader.u32()
  const rest = reader.rest()
  return { head: decodeJson(rest.subarray(0, headBytes)), bytes: rest.subarray(headBytes) }
}
