import type { BrokerStats } from '@sluice/contracts'
import { BrokerError, type OutcomeSequence } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import { bytesOf, FINAL_STATES, type LeaseOperation, type Segment } from '@sluice/partition'
import type { Logger } from 'pino'
import { dropAbandoned } from '../delivery/leasing/lease-cleanup.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { fairShare } from './fair-share.js'
import { MarkRetention, type PredecessorsOf } from './mark-retention.js'

/** Pages of 32 offsets that have a cancelled job, per consumer and partition. They take about 20 MB. */
export const CANCELLED_PAGES_MAX = 250_000
/** Per consumer, state and round, so that a shortened retention does not delay a flush for long. */
const EXPIRED_BYTES_MAX = 256 * 1024 * 1024
/** The memory for the results of jobs that were discarded with their acks, in all of a broker's partitions. */
export const DISCARDED_RESULTS_BYTES_MAX = 32 * 1024 * 1024
/** How long health reports an early eviction. */
const REPORTED_MS = 3_600_000
const REPORTED_GROUPS_MAX = 100

interface OutcomeRetentionParts {
  /** Like `diskBytesMax`, for all of the broker's replicas together. */
  readonly memoryBytesMax: number
  readonly diskBytesMax: number
  readonly isDiskFull: () => boolean
  readonly isOpen: (replica: PartitionReplica) => boolean
  /** Returns `undefined` while this broker does not know the consumer or the time. */
  readonly retentionMsOf: (consumerId: number) => number | undefined
  readonly predecessorsOf: PredecessorsOf
  /** Stale metadata may have a shorter retention. Asking can start a refresh, so only a due expiry asks. */
  readonly isMetadataRecent: () => boolean
  /** See `StoredFailures.liveFrom`. */
  readonly liveFailuresFrom: (
    leader: PartitionLeader,
    consumerId: number,
    before: number,
  ) => OutcomeSequence | undefined
  /** See `StoredFailures.claimedFrom`. */
  readonly claimedFrom: (leader: PartitionLeader, consumerId: number) => number
  readonly now: () => number
  readonly logger: Pick<Logger, 'warn'>
}

type Eviction = Omit<NonNullable<BrokerStats['evictedResults']>[number], 'ageMs'> & { readonly at: number }

/** Expires outcomes by age and size, and cancels the jobs whose worker has vanished while they were being cancelled. */
export class OutcomeRetention {
  readonly #parts: OutcomeRetentionParts
  readonly #holders = new Set<PartitionReplica>()
  /** The replicas that have results of discarded jobs in memory. */
  readonly #discarders = new Set<PartitionReplica>()
  readonly #marks: MarkRetention
  /** The latest eviction by size, by consumer id. */
  readonly #evictions = new Map<number, Eviction>()
  /** Set while the disk is full: the size beyond which results must not grow. */
  #frozenBytes: number | undefined

  constructor(parts: OutcomeRetentionParts) {
    this.#parts = parts
    this.#marks = new MarkRetention(parts.predecessorsOf)
  }

  /** The groups that have recently lost results before the end of their retention. */
  get evictions(): NonNullable<BrokerStats['evictedResults']> {
    const now = this.#parts.now()
    return Array.from(this.#evictions.values(), ({ at, ...eviction }) => ({ ...eviction, ageMs: now - at }))
  }

  /** @param changed the replicas that may have received their first outcome */
  async enforce(changed: Iterable<PartitionReplica>, signal?: AbortSignal): Promise<void> {
    for (const replica of changed) {
      if (replica.committed.jobConsumers.size > 0) this.#holders.add(replica)
      if (replica.committed.discardedResults !== undefined) this.#discarders.add(replica)
    }
    for (const replica of this.#holders)
      if (replica.committed.jobConsumers.size === 0 || !this.#parts.isOpen(replica))
        this.#holders.delete(replica)
    for (const [consumerId, { at }] of this.#evictions)
      if (this.#parts.now() - at > REPORTED_MS) this.#evictions.delete(consumerId)
    this.#freeDiscarded()
    if (this.#holders.size === 0) return
    this.#freeRecent()
    const diskBytes = this.#diskShare()
    const task = new Task('retention of job outcomes', { signal })
    for (const replica of this.#holders)
      try {
        if (task.isDue(replica.committed.jobConsumers.size)) await task.yield()
        if (replica.isLeading) this.#enforceIn(replica.leader(), diskBytes)
      } catch (error) {
        // A leader change or an overloaded partition must not delay the other partitions.
        if (!(error instanceof BrokerError)) throw error
      }
  }

  #freeDiscarded(): void {
    const bytesOfReplica = ({ committed }: PartitionReplica): number => committed.discardedResults?.bytes ?? 0
    const bytesMax = fairShare([...this.#discarders].map(bytesOfReplica), DISCARDED_RESULTS_BYTES_MAX)
    for (const replica of this.#discarders) {
      replica.committed.discardedResults?.free(replica.clock.now(), bytesMax)
      if (bytesOfReplica(replica) === 0 || !this.#parts.isOpen(replica)) this.#discarders.delete(replica)
    }
  }

  /** The other half of the memory is for unflushed outcomes. */
  #freeRecent(): void {
    const recents = [...this.#holders].flatMap(({ committed }) => committed.recentOutcomes ?? [])
    const sizes = recents.flatMap((recent) => Array.from(recent.all(), ({ flushedBytes }) => flushedBytes))
    const bytesMax = fairShare(sizes, this.#parts.memoryBytesMax / 2)
    if (bytesMax < Infinity) for (const recent of recents) recent.freeFlushed(bytesMax)
  }

  /** Returns the bytes of results that each consumer may keep in one partition. */
  #diskShare(): number {
    const { memoryBytesMax, diskBytesMax, isDiskFull } = this.#parts
    const stored: number[] = []
    for (const { committed } of this.#holders)
      for (const { table } of committed.jobConsumers.values()) {
        const { outcomeLog } = table!
        if (outcomeLog !== undefined) stored.push(bytesOf(outcomeLog.summary.segments.completed))
      }
    const storedBytes = stored.reduce((sum, bytes) => sum + bytes, 0)
    this.#frozenBytes = isDiskFull()
      ? (this.#frozenBytes ?? Math.max(storedBytes, memoryBytesMax))
      : undefined
    return fairShare(stored, Math.min(diskBytesMax, this.#frozenBytes ?? Infinity))
  }

  #enforceIn(leader: PartitionLeader, diskBytes: number): void {
    const { committed, appendTime, appendLead, clock } = leader.replica
    for (const [consumerId, { table }] of committed.jobConsumers) {
      if (table!.index.hasCancelling) dropAbandoned(leader, consumerId)?.catch(() => undefined)
      const keptMs = this.#parts.retentionMsOf(consumerId) ?? Infinity
      // A wrong jump is part of the append time, but must not age the outcomes from before it.
      const now = clock.now() + (appendLead?.setBackMs ?? 0)
      const spansJump = appendLead !== undefined && now - keptMs < appendLead.since
      const before = Math.max((spansJump ? now : appendTime) - keptMs, 0)
      leader.openOutcomeLog(consumerId)
      this.#expire(leader, consumerId, { before, diskBytes })
      forgetCancelled(leader, consumerId)
      const forgetting = this.#marks.next(leader, consumerId, () =>
        this.#parts.liveFailuresFrom(leader, consumerId, before) === undefined
          ? 0
          : this.#parts.claimedFrom(leader, consumerId),
      )
      if (forgetting !== undefined) propose(leader, forgetting)
      if (leader.proposedLeases(consumerId).hasExpiredRevoked)
        propose(leader, { kind: 'forget-revoked', consumerId, at: appendTime })
    }
  }

  #expire(
    leader: PartitionLeader,
    consumerId: number,
    limits: { readonly before: number; readonly diskBytes: number },
  ): void {
    const summary = leader.proposedLeases(consumerId).outcomeLog?.summary
    if (summary === undefined) return
    const liveFrom = this.#parts.liveFailuresFrom(leader, consumerId, limits.before)
    for (const state of FINAL_STATES) {
      const segments = summary.segments[state]
      const candidates =
        state === 'failed'
          ? segments.filter((_, i) => (segments[i + 1]?.firstSequence ?? summary.next) <= (liveFrom ?? 0))
          : segments
      const bytesMax = state === 'completed' ? limits.diskBytes : Infinity
      let count = countExpired(candidates, liveFrom === undefined ? 0 : limits.before, bytesMax)
      if (count > 0 && !this.#parts.isMetadataRecent()) count = countExpired(candidates, 0, bytesMax)
      if (count === 0) continue
      const before = segments[count]?.firstSequence ?? summary.next
      propose(leader, { kind: 'expire-outcomes', consumerId, state, before })
      const { newestAt } = segments[count - 1]!
      if (newestAt >= limits.before) this.#noteEviction(leader, consumerId, newestAt)
    }
  }

  #noteEviction({ replica }: PartitionLeader, consumerId: number, newestAt: number): void {
    const { now, logger, diskBytesMax } = this.#parts
    const keptMs = Math.max(replica.appendTime - newestAt, 0)
    const isDiskFull = (this.#frozenBytes ?? Infinity) < diskBytesMax
    if (!this.#evictions.has(consumerId)) {
      if (this.#evictions.size >= REPORTED_GROUPS_MAX) return
      logger.warn(
        { partition: replica.info.name, consumerId, keptMs, isDiskFull },
        'evicted job results before the end of their retention, at BROKER_JOB_RESULT_DISK_BYTES or on a full disk',
      )
    }
    this.#evictions.set(consumerId, { consumerId, keptMs, isDiskFull, at: now() })
  }
}

/** A failure is ignored, because the next round repeats the operation. */
function propose(leader: PartitionLeader, operation: LeaseOperation): void {
  leader.updateConsumer(operation).catch(() => undefined)
}

/** Counts the oldest segments that ended before the time `before`, or that exceed `bytesMax`. */
function countExpired(segments: readonly Segment[], before: number, bytesMax: number): number {
  const excessBytes = bytesOf(segments) - bytesMax
  let expiredBytes = 0
  for (const [count, { newestAt, bytes }] of segments.entries()) {
    if (expiredBytes >= EXPIRED_BYTES_MAX || (newestAt >= before && expiredBytes >= excessBytes)) return count
    expiredBytes += bytes
  }
  return segments.length
}

/** Forgets the cancellations that have neither a message nor an outcome any more, and the oldest ones beyond the limit. */
function forgetCancelled(leader: PartitionLeader, consumerId: number): void {
  const { outcomeLog, logStart, cursor } = leader.proposedLeases(consumerId)
  if (outcomeLog === undefined || outcomeLog.cancelled.pageCount === 0) return
  const { cancelled, summary } = outcomeLog
  const obsoleteTo = Math.min(logStart, ...summary.segments.cancelled.map(({ from }) => from))
  const excessCount = cancelled.pageCount - CANCELLED_PAGES_MAX
  const before = Math.min(
    Math.max(obsoleteTo, excessCount > 0 ? cancelled.endOfPages(excessCount) : 0),
    cursor,
  )
  if (cancelled.next(0) < before) propose(leader, { kind: 'forget-cancelled', consumerId, before })
}
