import {
  appendTimeOf,
  encodeSparseBatch,
  logAppendTimeOf,
  logEpochOf,
  readBatchHeader,
  readDedupEntries,
  type RecordData,
  recordSteps,
  stampBatch,
  type StoredRecord,
  toOffset,
  withArrivalTime,
  withLogEpoch,
  withoutBatchHeaders,
  withTimestampType,
} from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { NewestOfKeys } from './newest-of-keys.js'

/** Size limit of a merged batch. A single larger batch is not split. */
const BATCH_BYTES = 256 * 1024
/** Limits the batches that one compacted batch replaces, because that happens in one transaction. */
const REPLACED_MAX = 4096
/** Approximate database overhead per batch row. */
const ROW_BYTES = 250
/** Batches are replaced only if the compacted batch takes at most this fraction of their space. */
const WORTH_BELOW = 0.75
/** Offset deltas within a batch are 32-bit numbers. */
const OFFSETS_MAX = 2 ** 30
/** Timestamps within a batch are stored as deltas, and clients can send any value. */
const TIMES_APART_MAX = 2 ** 50

/** Returns when a batch's newest messages arrived, in milliseconds since the epoch. */
export function arrivalOf(bytes: Uint8Array): number {
  return appendTimeOf(bytes) ?? readDedupEntries(bytes).at(-1)?.at ?? readBatchHeader(bytes).maxTimestamp
}

export interface Tombstone {
  readonly offset: number
  /** When the newest message of its batch arrived, in milliseconds since the epoch. */
  readonly arrivedAt: number
}

export interface TombstonePolicy {
  /** The newest tombstone of each key that the round has scanned. All older messages of these keys are removed. */
  readonly newest: Pick<NewestOfKeys, 'offsetOf'>
  /** Must return true only if no older message of the tombstone's key is left. */
  readonly isExpired: (tombstone: Tombstone) => boolean
  /**
   * A tombstone is merged only with later batches that arrived in the same interval of this length. A merged batch has
   * the arrival time of its newest part, so unlimited merging would postpone the expiry forever.
   */
  readonly stepMs: number
}

export interface TombstoneReport {
  readonly firstKept: Tombstone | undefined
  /** The offset of the first tombstone for which an older message was removed. */
  readonly clearedFrom: number | undefined
  /** The start of the first batch that had to be replaced but cannot be encoded. No later tombstone may expire. */
  readonly blockedFrom: number | undefined
}

interface KeptRecord {
  readonly offset: number
  readonly record: RecordData
}

/** Consecutive record batches that compaction is merging into one, and their surviving messages. */
interface Group {
  readonly from: number
  readonly kept: KeptRecord[]
  /** Exclusive. */
  to: number
  batchCount: number
  /** Database space before compaction. */
  roomBytes: number
  keptBytes: number
  arrivedAt: number
  earliest: number
  latest: number
  leaderEpoch: number
  /** Messages of different epochs are never merged. */
  logEpoch: number | undefined
  /** Kafka's format has one append time for a whole batch, so messages that differ in it are never merged either. */
  logAppendTime: number | undefined
  hasTombstone: boolean
  /** True if the batches must be replaced even if that saves little, to remove a message that must not stay. */
  isRequired: boolean
}

/**
 * Merges consecutive batches into one, dropping the messages that are superseded by a newer message with the same key,
 * aborted messages and expired tombstones.
 *
 * A compacted batch always replaces whole batches. The offset ranges of any two batches that a partition has ever had
 * are therefore either nested or disjoint. Replicas rely on this when they copy from each other.
 */
export class BatchCompactor {
  readonly #newest: Pick<NewestOfKeys, 'offsetOf'>
  readonly #tombstones: TombstonePolicy | undefined
  readonly #isExhaustive: boolean
  #group: Group | undefined
  #firstKept: Tombstone | undefined
  #clearedFrom: number | undefined
  #blockedFrom: number | undefined

  /**
   * @param tombstones if absent, a tombstone is an ordinary message
   * @param isExhaustive true to remove every superseded message, however little space that saves
   */
  constructor(newest: Pick<NewestOfKeys, 'offsetOf'>, tombstones?: TombstonePolicy, isExhaustive = false) {
    this.#isExhaustive = isExhaustive
    this.#newest = newest
    this.#tombstones = tombstones
  }

  get report(): TombstoneReport {
    return { firstKept: this.#firstKept, clearedFrom: this.#clearedFrom, blockedFrom: this.#blockedFrom }
  }

  /**
   * Adds a batch in the steps of a task.
   * @param only if given, the messages at all other offsets are removed
   * @returns the replacement for the earlier batches, if this one does not fit in with them and it saves enough space
   */
  *add(
    bytes: Uint8Array,
    { isAborted = false, only }: { isAborted?: boolean; only?: Pick<ReadonlySet<number>, 'has'> } = {},
  ): Generator<number, Uint8Array | undefined> {
    const header = readBatchHeader(bytes)
    const { baseOffset, lastOffsetDelta } = header
    const to = baseOffset + lastOffsetDelta + 1
    const kept: KeptRecord[] = []
    let keptBytes = 0
    let earliest = Number.POSITIVE_INFINITY
    let latest = Number.NEGATIVE_INFINITY
    const arrivedAt = arrivalOf(bytes)
    const logEpoch = logEpochOf(bytes)
    const logAppendTime = logAppendTimeOf(bytes)
    let isRequired = isAborted
    let hasTombstone = false
    const keepUnlessRemoved = (record: StoredRecord): void => {
      const { key, value, offset } = record
      if (only?.has(offset) === false) {
        isRequired = true
        return
      }
      const tombstone = key !== null && value === null ? { offset, arrivedAt } : undefined
      const deletedAt = key === null ? undefined : this.#tombstones?.newest.offsetOf(key)
      const isDeleted = deletedAt !== undefined && deletedAt > offset
      if (isDeleted) this.#clearedFrom = Math.min(this.#clearedFrom ?? deletedAt, deletedAt)
      if (isDeleted || (tombstone !== undefined && this.#tombstones?.isExpired(tombstone) === true)) {
        isRequired = true
        return
      }
      // A superseded tombstone counts too, because its batch may not be worth replacing.
      this.#firstKept ??= tombstone
      if (this.#isOutdated(record)) {
        isRequired ||= this.#isExhaustive
        return
      }
      hasTombstone ||= tombstone !== undefined
      const copy = copyOf(withoutBatchHeaders(record))
      kept.push({ offset: record.offset, record: copy })
      keptBytes += sizeOf(copy)
      earliest = Math.min(earliest, record.timestamp)
      latest = Math.max(latest, record.timestamp)
    }
    if (!isAborted) yield* recordSteps(bytes, keepUnlessRemoved)
    let made: Uint8Array | undefined
    const before = this.#group
    if (before !== undefined) {
      invariant(before.to === baseOffset, 'batches are compacted in the order of their offsets')
      const apartMs = Math.max(before.latest, latest) - Math.min(before.earliest, earliest)
      const isTooLarge = before.keptBytes + keptBytes > BATCH_BYTES || to - before.from > OFFSETS_MAX
      const isFull = isTooLarge || before.batchCount === REPLACED_MAX
      const differs = before.logEpoch !== logEpoch || before.logAppendTime !== logAppendTime
      const isMixed = before.kept.length > 0 && kept.length > 0 && differs
      if (isFull || isMixed || apartMs > TIMES_APART_MAX || this.#delaysExpiry(before, arrivedAt))
        made = this.finish()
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
      logEpoch,
      logAppendTime,
      hasTombstone: false,
      isRequired: false,
    }
    const group = this.#group
    group.to = to
    group.batchCount++
    // A Kafka producer's batch can have more records than a call can have arguments.
    for (const one of kept) group.kept.push(one)
    group.roomBytes += bytes.length + ROW_BYTES
    group.keptBytes += keptBytes
    group.arrivedAt = Math.max(group.arrivedAt, arrivedAt)
    group.earliest = Math.min(group.earliest, earliest)
    group.latest = Math.max(group.latest, latest)
    group.leaderEpoch = header.leaderEpoch
    if (kept.length > 0) {
      group.logEpoch = logEpoch
      group.logAppendTime = logAppendTime
    }
    group.hasTombstone ||= hasTombstone
    group.isRequired ||= isRequired
    return made
  }

  /** Compacts the batches collected so far into one batch, and returns it if that is required or saves enough space. */
  finish(): Uint8Array | undefined {
    const group = this.#group
    this.#group = undefined
    if (group === undefined) return undefined
    if (group.latest - group.earliest > TIMES_APART_MAX) {
      if (group.isRequired) this.#blockedFrom ??= group.from
      return undefined
    }
    const batch = batchOf(group)
    return group.isRequired || batch.length + ROW_BYTES <= group.roomBytes * WORTH_BELOW ? batch : undefined
  }

  #delaysExpiry(group: Group, arrivedAt: number): boolean {
    if (this.#tombstones === undefined || !group.hasTombstone) return false
    const { stepMs } = this.#tombstones
    return Math.floor(arrivedAt / stepMs) > Math.floor(group.arrivedAt / stepMs)
  }

  #isOutdated({ key, offset }: StoredRecord): boolean {
    if (key === null) return false
    const newest = this.#newest.offsetOf(key)
    return newest !== undefined && newest > offset
  }
}

function batchOf({ from, to, kept, arrivedAt, leaderEpoch, logEpoch, logAppendTime }: Group): Uint8Array {
  const plain = kept.map(({ record }) => record)
  const records = withArrivalTime(withLogEpoch(withTimestampType(plain, logAppendTime), logEpoch), arrivedAt)
  const bytes = encodeSparseBatch({
    records: records.map((record, i) => ({ delta: kept[i]!.offset - from, record })),
    offsetCount: to - from,
    maxTimestamp: kept[0]?.record.timestamp ?? arrivedAt,
  })
  stampBatch(bytes, toOffset(from), leaderEpoch)
  return bytes
}

/** Keeps a surviving message from retaining a whole database read buffer. */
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
