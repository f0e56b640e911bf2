import { gunzipSync, gzipSync } from 'node:zlib'
import { BrokerError } from '@sluice/domain'
import type { MetadataState } from '../state/metadata-state.js'
import { jsonPieces } from './large-json.js'
import { SnapshotParser } from './snapshot-parser.js'

/** Maximum uncompressed size of a chunk. It is part of the stored format. */
const CHUNK_BYTES_MAX = 1024 * 1024
/** Maximum number of snapshots that one download begins. */
const SNAPSHOTS_MAX = 5

/** Yields a snapshot's JSON in gzipped chunks, each of which takes a few milliseconds to create. */
export function* snapshotChunks(snapshot: object): Generator<Buffer, void> {
  for (const piece of jsonPieces(snapshot)) {
    const bytes = Buffer.from(piece)
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES_MAX)
      yield gzipSync(bytes.subarray(at, at + CHUNK_BYTES_MAX), { level: 1 })
  }
}

export function unpackChunk(chunk: Uint8Array): Uint8Array {
  return gunzipSync(chunk, { maxOutputLength: CHUNK_BYTES_MAX })
}

/**
 * Requests the chunks of a snapshot in order. If the sender no longer has the snapshot, it responds with the first chunk of
 * another one, and the download starts again.
 * @throws BrokerError OVERLOADED if that keeps happening
 */
export async function downloadSnapshot<Head extends { readonly snapshot: string; readonly isLast: boolean }>(
  request: (next: {
    readonly snapshot: string | undefined
    readonly chunk: number
  }) => Promise<{ readonly head: Head; readonly bytes: Uint8Array }>,
): Promise<{ readonly head: Head; readonly state: MetadataState }> {
  let { head, bytes } = await request({ snapshot: undefined, chunk: 0 })
  for (let begun = 0; begun < SNAPSHOTS_MAX; begun++) {
    const { snapshot } = head
    const parser = new SnapshotParser()
    for (let chunk = 1; head.snapshot === snapshot; chunk++) {
      parser.write(unpackChunk(bytes))
      if (head.isLast) return { head, state: parser.end() }
      ;({ head, bytes } = await request({ snapshot, chunk }))
    }
  }
  throw new BrokerError(
    'OVERLOADED',
    `the download of the metadata was interrupted ${SNAPSHOTS_MAX} times; retry later`,
  )
}
