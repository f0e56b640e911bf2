import {
  BrokerError,
  NO_IDEMPOTENCY_KEY,
  readDedupEntries,
  recordSteps,
  type StoredRecord,
  type TopicSettings,
} from '@sluice/domain'
import { type Clock, expiryTime, Task, type WorkKind } from '@sluice/foundation'
import { tombstoneRetentionMsOf, type TopicRules } from '@sluice/metadata'
import { arrivalOf, BatchCompactor, NewestOfKeys } from '@sluice/partition'
import type { Logger } from 'pino'
import { toClusterTime } from '../replica/append-clock.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { canRewrite, type ReadBatches, rewrite, stablePages, type StoredBatch } from './batch-rewrites.js'
import { stableEndOf } from './stable-batches.js'
import { TombstoneExpiry } from './tombstone-expiry.js'

export interface TopicCompactionParts {
  readonly replicas: () => Iterable<PartitionReplica>
  readonly settingsOf: (topic: string) => TopicSettings
  /** Brings this broker's metadata up to date. @throws BrokerError */
  readonly refresh: () => Promise<void>
  readonly readBatches: ReadBatches
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Default minimum age of a message before it is compacted. A batch with idempotency keys always stays intact for this
 * long, because a partition recovers the keys from it.
 */
const AGE_MIN_MS = 10 * 60_000
/** A round tracks this many keys, in about 25 MB. Later messages wait for the next round. */
const KEYS_MAX = 250_000
/** Maximum number of those keys that have a tombstone, which are tracked a second time. */
const TOMBSTONE_KEYS_MAX = 100_000
const COMPACTION: WorkKind = { name: 'compaction', percent: 10 }

/** How far a leader has scanned a partition's keys. */
interface KeyScan {
  /** The keys of all messages before this offset have been scanned. */
  readonly to: number
  /**
   * When the next messages are old enough to compact, in milliseconds since the epoch, or 0 if the scan found no more
   * messages.
   */
  readonly dueAt: number
  /** The partition's stable end at the time of the scan. */
  readonly end: number
}

type Lags = Pick<TopicRules, 'compactionLagMsMin' | 'compactionLagMsMax'>

interface Progress extends KeyScan {
  readonly leader: PartitionLeader
  readonly lags: Lags
  /** Monotonic time before which the next round must not start. */
  readonly pausedUntil: number
  readonly expiry: TombstoneExpiry
}

interface Round {
  readonly leader: PartitionLeader
  readonly lags: Lags
  /** The retention of tombstones. */
  readonly retentionMs: number
  readonly compactor: BatchCompactor
  readonly to: number
  readonly includesLastBatch: boolean
}

/** The offsets of the newest message and the newest tombstone of each key that a round has scanned. */
interface Keys {
  readonly newest: NewestOfKeys
  readonly tombstones: NewestOfKeys
}

/**
 * The leader reads batches from its database, removes superseded and aborted messages and expired tombstones, and
 * commits the result through Raft, so that all replicas stay identical.
 */
export class TopicCompaction {
  readonly #parts: TopicCompactionParts
  readonly #progress = new WeakMap<PartitionReplica, Progress>()

  constructor(parts: TopicCompactionParts) {
    this.#parts = parts
  }

  async compact(signal: AbortSignal): Promise<void> {
    const { replicas, settingsOf, logger } = this.#parts
    for (const replica of [...replicas()]) {
      if (signal.aborted) return
      if (!replica.isLeading || settingsOf(replica.info.topic).retentionByKey !== true) continue
      try {
        if (canRewrite(replica)) await rewrite(replica, () => this.#compactPartition(replica, signal))
      } catch (err) {
        signal.throwIfAborted()
        // A leader change or an overload is routine. The next round retries.
        if (!(err instanceof BrokerError) || !err.retriable)
          logger.warn({ err, partition: replica.info.name }, 'could not compact a partition')
      }
    }
  }

  async #compactPartition(replica: PartitionReplica, signal: AbortSignal): Promise<void> {
    const { clock, logger, settingsOf } = this.#parts
    const lags = replica.rules
    const leader = replica.leader()
    const known = this.#progress.get(replica)
    const inTerm = known?.leader === leader ? known : undefined
    // Rounds with other lags may have left messages that are now due, so the scan starts over.
    const before = inTerm !== undefined && isSame(inTerm.lags, lags) ? inTerm : undefined
    const expiry = inTerm?.expiry ?? new TombstoneExpiry()
    const basis = { leader, lags, expiry }
    const retentionMs = tombstoneRetentionMsOf(settingsOf(replica.info.topic))
    const now = expiryTime(clock, retentionMs)
    if (now === undefined) return
    const lead = replica.appendLead
    const hasExpired = expiry.isDue(now, retentionMs, lead)
    const task = new Task(COMPACTION, { clock })
    if (before !== undefined && !this.#isDue(before, replica, hasExpired)) return
    const newest = new NewestOfKeys(KEYS_MAX)
    const tombstones = new NewestOfKeys(TOMBSTONE_KEYS_MAX)
    const from = Math.max(before?.to ?? 0, replica.logStart)
    const scanned = await this.#readKeys(replica, from, { newest, tombstones }, signal)
    if (scanned.to === from && !hasExpired) {
      this.#progress.set(replica, { ...scanned, ...basis, pausedUntil: 0 })
      return
    }
    await this.#parts.refresh()
    const policy = { ...expiry.policy(now, retentionMs, lead), newest: tombstones }
    const isExhaustive = lags.compactionLagMsMax < Infinity
    const compactor = new BatchCompactor(newest, policy, isExhaustive)
    const round = { leader, lags, retentionMs, compactor, to: scanned.to, includesLastBatch: isExhaustive }
    const replaced = await this.#replace(replica, round, signal)
    if (replaced === undefined) return
    const { to, count } = replaced
    expiry.recordRound(compactor.report, to, clock.now(), retentionMs)
    if (count > 0) logger.info({ partition: replica.info.name, to, batches: count }, 'compacted a partition')
    // A round reads the whole partition, so the pause lets enough new messages accumulate to justify the next one.
    const pauseMs = newest.isFull || tombstones.isFull ? 0 : task.pauseMs
    this.#progress.set(replica, { ...scanned, ...basis, to, pausedUntil: clock.monotonic() + pauseMs })
  }

  #isDue({ pausedUntil, dueAt, end }: Progress, replica: PartitionReplica, hasExpired: boolean): boolean {
    const { clock } = this.#parts
    if (clock.monotonic() < pausedUntil) return false
    return hasExpired || (clock.now() >= dueAt && (dueAt > 0 || stableEndOf(replica) > end))
  }

  /** Scans until a message is too new to compact, or the key limit is reached. */
  async #readKeys(
    replica: PartitionReplica,
    from: number,
    { newest, tombstones }: Keys,
    signal: AbortSignal,
  ): Promise<KeyScan> {
    const end = stableEndOf(replica)
    const addKey = ({ key, value, offset }: StoredRecord): void => {
      if (key === null) return
      newest.add(key, offset)
      if (value === null) tombstones.add(key, offset)
    }
    let to = from
    for await (const [batch, task] of this.#batches(replica, from, signal)) {
      const lagMs = lagOf(batch.bytes, replica.rules)
      const dueAt = toClusterTime(arrivalOf(batch.bytes), replica.appendLead) + lagMs
      const now = expiryTime(this.#parts.clock, lagMs) ?? -Infinity
      if (newest.isFull || tombstones.isFull || dueAt > now) return { to, dueAt, end }
      if (!batch.isAborted) await task.run(recordSteps(batch.bytes, addKey))
      to = batch.end
    }
    return { to, dueAt: 0, end }
  }

  /**
   * Rewrites the partition's batches without their superseded messages and expired tombstones.
   * @returns the number of new batches and the offset reached, or `undefined` if the round was interrupted
   */
  async #replace(
    replica: PartitionReplica,
    round: Round,
    signal: AbortSignal,
  ): Promise<{ readonly count: number; readonly to: number } | undefined> {
    const { compactor } = round
    let count = 0
    let to = replica.logStart
    const put = async (made: Uint8Array | undefined): Promise<boolean> => {
      if (!this.#isPermitted(replica, round)) return false
      if (made === undefined) return true
      await round.leader.compact(made)
      count++
      return true
    }
    for await (const [{ bytes, end, isAborted }, task] of this.#batches(replica, replica.logStart, signal)) {
      if (end > round.to || end >= stableEndOf(replica)) {
        if (!(await put(compactor.finish()))) return undefined
        // A gap must be followed by a message. The last one is not superseded, and cannot expire because it is after `to`.
        if (end <= round.to && round.includesLastBatch && !isAborted) {
          await task.run(compactor.add(bytes))
          if (!(await put(compactor.finish()))) return undefined
        }
        return { count, to }
      }
      if (replica.shortageFor('compaction') !== undefined) return undefined
      if (!(await put(await task.run(compactor.add(bytes, { isAborted }))))) return undefined
      to = end
    }
    return undefined
  }

  /** A round can take minutes, and must not remove what a changed setting protects. */
  #isPermitted(replica: PartitionReplica, { retentionMs, lags }: Round): boolean {
    const settings = this.#parts.settingsOf(replica.info.topic)
    return (
      tombstoneRetentionMsOf(settings) <= retentionMs &&
      settings.retentionByKey === true &&
      isSame(lags, replica.rules)
    )
  }

  /** Each page is a task of its own, so that the share does not count the wait for the page. */
  async *#batches(
    replica: PartitionReplica,
    from: number,
    signal: AbortSignal,
  ): AsyncGenerator<readonly [StoredBatch, Task]> {
    const { clock, readBatches } = this.#parts
    signal.throwIfAborted()
    for await (const page of stablePages(replica, readBatches, from)) {
      const task = new Task(COMPACTION, { clock, signal })
      for (const batch of page) yield [batch, task]
      await task.pause()
    }
  }
}

/** Returns the age at which a batch is compacted, in milliseconds. */
function lagOf(batch: Uint8Array, { compactionLagMsMin, compactionLagMsMax }: Lags): number {
  const isEarly =
    compactionLagMsMax < AGE_MIN_MS && readDedupEntries(batch).every(({ id }) => id === NO_IDEMPOTENCY_KEY)
  return Math.max(compactionLagMsMin, isEarly ? compactionLagMsMax : AGE_MIN_MS)
}

function isSame(one: Lags, other: Lags): boolean {
  return (
    one.compactionLagMsMin === other.compactionLagMsMin && one.compactionLagMsMax === other.compactionLagMsMax
  )
}
