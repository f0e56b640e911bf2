import { invariant, Task } from '@sluice/foundation'
import {
  fromStoredTopic,
  jsonPieces,
  type LazySnapshot,
  type MetadataChanges,
  type MetadataState,
  SnapshotParser,
} from '@sluice/metadata'
import type { SnapshotMeta, SnapshotSource } from '@sluice/raft'

const READ_BYTES = 512 * 1024
const SNAPSHOT_WORK = 'metadata snapshot'

export interface MetadataCopy {
  readonly index: number
  readonly term: number
  /** The Raft configuration at `index`, in base64. */
  readonly configuration: string
  readonly state: LazySnapshot
}

/** Encodes the metadata as the JSON of a Raft snapshot, which is held in memory. */
export async function openMetadataSnapshot(meta: SnapshotMeta, state: LazySnapshot): Promise<SnapshotSource> {
  const pieces: { readonly start: number; readonly bytes: Uint8Array }[] = []
  const task = new Task(SNAPSHOT_WORK)
  let sizeBytes = 0
  for (const piece of jsonPieces(state)) {
    if (sizeBytes > 0 && task.isDue(piece.length / 1024)) await task.yield()
    const bytes = Buffer.from(piece)
    pieces.push({ start: sizeBytes, bytes })
    sizeBytes += bytes.length
  }
  const slice = (from: number, to: number): Uint8Array =>
    Buffer.concat(
      pieces
        .filter(({ start, bytes }) => start < to && start + bytes.length > from)
        .map(({ start, bytes }) => bytes.subarray(Math.max(from - start, 0), to - start)),
    )
  return {
    meta,
    sizeBytes,
    read: (offset, lengthMax) => Promise.resolve(slice(offset, offset + lengthMax)),
    close: () => Promise.resolve(),
  }
}

/** Reads a snapshot that another broker sent, and closes it. */
export async function readMetadataSnapshot(source: SnapshotSource): Promise<MetadataState> {
  try {
    const parser = new SnapshotParser()
    const task = new Task(SNAPSHOT_WORK)
    for (let offset = 0; offset < source.sizeBytes;) {
      const bytes = await source.read(offset, READ_BYTES)
      invariant(bytes.length > 0, 'a snapshot is as long as its declared size')
      if (offset > 0 && task.isDue(bytes.length / 1024)) await task.yield()
      parser.write(bytes)
      offset += bytes.length
    }
    return parser.end()
  } finally {
    await source.close()
  }
}

export function allOf(snapshot: LazySnapshot): MetadataChanges {
  const { brokers, topics, producers, consumers, healthChecks, audit } = snapshot
  return {
    brokers,
    topics: topics.map(fromStoredTopic),
    partitions: [],
    producers: [...producers],
    consumers: [...consumers],
    healthChecks: [...healthChecks],
    removedBrokers: [],
    auditEvents: audit.events,
    removed: [],
  }
}
