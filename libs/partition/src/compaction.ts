import {
  appendTimeOf,
  decodeRecords,
  encodeSparseBatch,
  readBatchHeader,
  readDedupEntries,
  type RecordData,
  stampBatch,
  type StoredRecord,
  toOffset,
  withArrivalTime,
  withoutBatchHeaders,
} from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { NewestOfKeys } from './newest-of-keys.js'

/** Compaction merges surviving messages into batches of up to this size. A single larger batch is not split. */
const BATCH_BYTES = 256 * 1024
/** Maximum number of batches that one compacted batch replaces, because they are replaced in one transaction. */
const REPLACED_MAX = 4096
/** Approximate database overhead per batch row. */
const ROW_BYTES = 250
/** Batches are replaced only if the compacted batch takes at most this fraction of their space. */
const WORTH_BELOW = 0.75
/** Maximum offset range of one batch, because offset deltas are 32-bit numbers. */
const OFFSETS_MAX = 2 ** 30
/** Maximum spread of timestamps in one batch. They are stored as deltas, and clients can send any value. */
const TIMES_APART_MAX = 2 ** 50

/**
 * Returns when a batch's newest messages arrived, in milliseconds since the epoch. Uses the first of these that the
 * batch has: the leader's append time, the time stored with its last idempotency key, or its maximum timestamp.
 */
export function arrivalOf(bytes: Uint8Array): number {
  return appendTimeOf(bytes) ?? readDedupEntries(bytes).at(-1)?.at ?? readBatchHeader(bytes).maxTimestamp
}

interface KeptRecord {
  readonly offset: number
  readonly record: RecordData
}

/** Consecutive record batches that compaction is merging into one, and their surviving messages. */
interface Group {
  readonly from: number
  readonly kept: KeptRecord[]
  /** The offset after the last of the batches that are being merged. */
  to: number
  batchCount: number
  /** The database space, in bytes, that the batches take before they are compacted. */
  roomBytes: number
  keptBytes: number
  arrivedAt: number
  earliest: number
  latest: number
  leaderEpoch: number
}

/**
 * Merges consecutive batches into one, dropping the messages that are superseded by a newer message with the same key.
 *
 * A compacted batch always replaces whole batches. The offset ranges of any two batches that a partition has ever had
 * are therefore either nested or disjoint. Replicas rely on this when they copy from each other.
 */
export class BatchCompactor {
  readonly #newest: Pick<NewestOfKeys, 'offsetOf'>
  #group: Group | undefined

  constructor(newest: Pick<NewestOfKeys, 'offsetOf'>) {
    this.#newest = newest
  }

  /**
   * Adds the partition's next record batch to the compaction.
   * @returns a compacted batch that replaces the batches added earlier, if this one does not fit in with them and
   * compacting them saves enough space
   */
  add(bytes: Uint8Array): Uint8Array | undefined {
    const header = readBatchHeader(bytes)
    const { baseOffset, lastOffsetDelta } = header
    const to = baseOffset + lastOffsetDelta + 1
    const kept: KeptRecord[] = []
    let keptBytes = 0
    let earliest = Number.POSITIVE_INFINITY
    let latest = Number.NEGATIVE_INFINITY
    for (const record of decodeRecords(bytes)) {
      if (this.#isOutdated(record)) continue
      const copy = copyOf(withoutBatchHeaders(record))
      kept.push({ offset: record.offset, record: copy })
      keptBytes += sizeOf(copy)
      earliest = Math.min(earliest, record.timestamp)
      latest = Math.max(latest, record.timestamp)
    }
    let made: Uint8Array | undefined
    const before = this.#group
    if (before !== undefined) {
      invariant(before.to === baseOffset, 'batches are compacted in the order of their offsets')
      const apartMs = Math.max(before.latest, latest) - Math.min(before.earliest, earliest)
      const isTooLarge = before.keptBytes + keptBytes > BATCH_BYTES || to - before.from > OFFSETS_MAX
      const isFull = isTooLarge || before.batchCount === REPLACED_MAX
      if (isFull || apartMs > TIMES_APART_MAX) made = this.finish()
    }
    this.#group ??= {
      from: baseOffset,
      to,
      batchCount: 0,
      kept: [],
      roomBytes: 0,
      keptBytes: 0,
      arrivedAt: 0,
      earliest,
      latest,
      leaderEpoch: header.leaderEpoch,
    }
    const group = this.#group
    group.to = to
    group.batchCount++
    // A Kafka producer's batch can have more records than a call can have arguments.
    for (const one of kept) group.kept.push(one)
    group.roomBytes += bytes.length + ROW_BYTES
    group.keptBytes += keptBytes
    group.arrivedAt = Math.max(group.arrivedAt, arrivalOf(bytes))
    group.earliest = Math.min(group.earliest, earliest)
    group.latest = Math.max(group.latest, latest)
    group.leaderEpoch = header.leaderEpoch
    return made
  }

  /** Compacts the batches collected so far into one batch, and returns it if that saves enough space. */
  finish(): Uint8Array | undefined {
    const group = this.#group
    this.#group = undefined
    if (group === undefined || group.latest - group.earliest > TIMES_APART_MAX) return undefined
    const batch = batchOf(group)
    return batch.length + ROW_BYTES <= group.roomBytes * WORTH_BELOW ? batch : undefined
  }

  #isOutdated({ key, offset }: StoredRecord): boolean {
    if (key === null) return false
    const newest = this.#newest.offsetOf(key)
    return newest !== undefined && newest > offset
  }
}

function batchOf({ from, to, kept, arrivedAt, leaderEpoch }: Group): Uint8Array {
  const records = withArrivalTime(
    kept.map(({ record }) => record),
    arrivedAt,
  )
  const bytes = encodeSparseBatch({
    records: records.map((record, i) => ({ delta: kept[i]!.offset - from, record })),
    offsetCount: to - from,
    maxTimestamp: kept[0]?.record.timestamp ?? arrivedAt,
  })
  stampBatch(bytes, toOffset(from), leaderEpoch)
  return bytes
}

/** Copies a record, so that a surviving message does not keep a whole database read buffer in memory. */
function copyOf({ timestamp, key, value, headers }: RecordData): RecordData {
  const copy = (bytes: Uint8Array | null): Uint8Array | null =>
    bytes === null ? null : Uint8Array.from(bytes)
  return {
    timestamp,
    key: copy(key),
    value: copy(value),
    headers: headers.map((header) => ({ key: header.key, value: copy(header.value) })),
  }
}

function sizeOf({ key, value, headers }: RecordData): number {
  const headerBytes = headers.reduce(
    (sum, header) => sum + header.key.length + (header.value?.length ?? 0),
    0,
  )
  return (key?.length ?? 0) + (value?.length ?? 0) + headerBytes
}
