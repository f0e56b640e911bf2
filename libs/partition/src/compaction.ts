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
  withDedupEntries,
  withoutBatchHeaders,
} from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { NewestOfKeys } from './newest-of-keys.js'

/** What stays of batches is joined up to this size; a batch that is larger by itself stays one. */
const BATCH_BYTES = 256 * 1024
/** One batch takes the place of so many at most: they are replaced in one transaction. */
const REPLACED_MAX = 4096
/** What a batch takes of the database besides its bytes, about. */
const ROW_BYTES = 250
/** Batches are replaced when this part of their room is enough for what stays of them. */
const WORTH_BELOW = 0.75
/** Places in a batch are written as 32-bit numbers. */
const OFFSETS_MAX = 2 ** 30
/** Timestamps are written as differences from the first one. Clients may send any number. */
const TIMES_APART_MAX = 2 ** 50
/** Of no call: stands in the entry that says when the newest message of a compacted batch arrived. */
const NO_CALL = '0'.repeat(32)

/** When the newest messages of a batch arrived, by the clock of a broker or a write manager. Milliseconds since 1970. */
export function arrivalOf(bytes: Uint8Array): number {
  return appendTimeOf(bytes) ?? readDedupEntries(bytes).at(-1)?.at ?? readBatchHeader(bytes).maxTimestamp
}

interface KeptRecord {
  readonly offset: number
  readonly record: RecordData
}

/** Batches that follow one another, and what stays of them. */
interface Group {
  readonly from: number
  readonly kept: KeptRecord[]
  /** One past the last offset. */
  to: number
  batchCount: number
  /** Bytes of the database that the batches take. */
  roomBytes: number
  keptBytes: number
  arrivedAt: number
  earliest: number
  latest: number
  leaderEpoch: number
}

/**
 * Makes one batch out of several that follow one another, without the messages that have a newer one of their key.
 *
 * Every batch that it makes takes the place of whole batches. So of any two batches that a partition ever had, either one
 * has all offsets of the other, or they have none in common. Replicas rely on that where they copy from one another.
 */
export class BatchCompactor {
  readonly #newest: Pick<NewestOfKeys, 'offsetOf'>
  #group: Group | undefined

  constructor(newest: Pick<NewestOfKeys, 'offsetOf'>) {
    this.#newest = newest
  }

  /**
   * Takes the next batch.
   * @returns what is to take the place of those before it, when that saves enough room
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
    group.kept.push(...kept)
    group.roomBytes += bytes.length + ROW_BYTES
    group.keptBytes += keptBytes
    group.arrivedAt = Math.max(group.arrivedAt, arrivalOf(bytes))
    group.earliest = Math.min(group.earliest, earliest)
    group.latest = Math.max(group.latest, latest)
    group.leaderEpoch = header.leaderEpoch
    return made
  }

  /** What is to take the place of the last batches, when that saves enough room. The next one begins anew. */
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
  // Retention goes by the time at which messages arrived, also where their clients dated them otherwise.
  const arrival = { id: NO_CALL, at: arrivedAt, first: 0, count: 1 }
  const records = withDedupEntries(
    kept.map(({ record }) => record),
    [arrival],
  )
  const bytes = encodeSparseBatch({
    records: records.map((record, i) => ({ delta: kept[i]!.offset - from, record })),
    offsetCount: to - from,
    maxTimestamp: kept[0]?.record.timestamp ?? arrivedAt,
  })
  stampBatch(bytes, toOffset(from), leaderEpoch)
  return bytes
}

/** What is read from the database comes in large pieces, which a message that stays would keep in memory. */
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
