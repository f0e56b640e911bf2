import {
  type AbortedGap,
  BrokerError,
  CLOCK_AHEAD_MAX_MS,
  encodeAbortedGap,
  isAbortedGap,
  readBatchHeader,
} from '@sluice/domain'
import { type Clock, expiryAgeMs, expiryTime } from '@sluice/foundation'
import { arrivalOf } from '@sluice/partition'
import type { Logger } from 'pino'
import { toClusterTime } from '../replica/append-clock.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { canRewrite, type ReadBatches, rewrite, stablePage, type StoredBatch } from './batch-rewrites.js'
import { stableEndOf } from './stable-batches.js'

export interface AbortRemovalParts {
  readonly readBatches: ReadBatches
  /** How long aborted messages stay for `read_uncommitted` consumers, from their arrival. */
  readonly retentionMs: number
  readonly clock: Clock
  readonly logger: Logger
}

/** A partition with this many aborted ranges does not wait for the retention time. */
export const RETAINED_RANGES_MAX = 10_000
/** The work of one run, for all partitions. Each gap costs every replica several queries. */
const RUN = { pages: 16, gaps: 256 } as const
/** Limits the batches that one gap replaces, because that happens in one transaction. */
const REPLACED_MAX = 4096
/** Offset deltas within a batch are 32-bit numbers. */
const OFFSETS_MAX = 2 ** 30

type Budget = Record<keyof typeof RUN, number>

/** The next turn is due once the stable end is after `end`, and the time is `dueAt`. */
interface Wait {
  readonly end: number
  /** Milliseconds since the epoch. */
  readonly dueAt: number
}

interface Scan {
  readonly gaps: readonly AbortedGap[]
  /** The gaps cover every aborted message before this offset. */
  readonly to: number
  /** Absent if the budget ended the scan. */
  readonly wait?: Wait
}

/**
 * The leader replaces each run of aborted batches with an empty one, as compaction does. Once those replacements are
 * committed, another log entry removes the aborted ranges. Committed batches stay as they are.
 */
export class AbortRemoval {
  readonly #parts: AbortRemovalParts
  readonly #waits = new WeakMap<PartitionReplica, Wait>()
  /** The partitions that await a turn, in order. */
  readonly #queue = new Set<PartitionReplica>()

  constructor(parts: AbortRemovalParts) {
    this.#parts = parts
  }

  /** Also continues with the replicas of earlier runs that have work left. */
  remove(replicas: Iterable<PartitionReplica>, signal: AbortSignal): Promise<void> | undefined {
    for (const replica of replicas) if (this.#isDue(replica)) this.#queue.add(replica)
    return this.#queue.size === 0 ? undefined : this.#run(signal)
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, logger, retentionMs } = this.#parts
    const budget: Budget = { ...RUN }
    for (const replica of [...this.#queue]) {
      if (budget.pages <= 0 || budget.gaps <= 0) return
      this.#queue.delete(replica)
      if (!this.#isDue(replica)) continue
      this.#queue.add(replica)
      if (!canRewrite(replica) || replica.shortageFor('compaction') !== undefined) continue
      try {
        await rewrite(replica, () => this.#removeSome(replica, budget, signal))
      } catch (err) {
        signal.throwIfAborted()
        // A leader change or an overload is routine.
        if (err instanceof BrokerError && err.retriable) continue
        logger.warn({ err, partition: replica.info.name }, 'could not remove aborted messages; retrying')
        this.#waits.set(replica, { end: 0, dueAt: clock.now() + retentionMs })
      }
    }
  }

  #isDue(replica: PartitionReplica): boolean {
    const from = replica.committed.transactions?.nextAborted(replica.logStart)
    if (from === undefined || !replica.isLeading) return false
    const { end, dueAt } = this.#waits.get(replica) ?? { end: 0, dueAt: 0 }
    return (
      stableEndOf(replica) > Math.max(end, from + 1) &&
      (isCrowded(replica) || (expiryTime(this.#parts.clock) ?? -Infinity) >= dueAt)
    )
  }

  async #removeSome(replica: PartitionReplica, budget: Budget, signal: AbortSignal): Promise<void> {
    const leader = replica.leader()
    const { removedEnd } = replica.committed.transactions!
    const { gaps, to, wait } = await this.#scan(replica, budget, signal)
    await Promise.all(gaps.map((gap) => leader.compact(encodeAbortedGap(gap))))
    if (to > removedEnd) await leader.removeAborts(to)
    if (wait === undefined) this.#waits.delete(replica)
    else this.#waits.set(replica, wait)
  }

  /** Reads only where the partition has aborted ranges. */
  async #scan(replica: PartitionReplica, budget: Budget, signal: AbortSignal): Promise<Scan> {
    const { readBatches, retentionMs, clock } = this.#parts
    const transactions = replica.committed.transactions!
    const end = stableEndOf(replica)
    const now = clock.now()
    const keptMs = isCrowded(replica) ? -Infinity : expiryAgeMs(clock, retentionMs)
    if (keptMs === undefined) return { gaps: [], to: transactions.removedEnd }
    // The pause lets aborts accumulate, and leaves time for compaction and joining.
    const pausedUntil = now + retentionMs / 10
    const runs = new AbortedRuns()
    let to = transactions.removedEnd
    const scanned = (wait?: Wait): Scan => {
      budget.gaps -= runs.gaps.length
      return { gaps: runs.gaps, to, ...(wait && { wait }) }
    }
    for (let isFirst = true; budget.pages > 0; isFirst = false) {
      signal.throwIfAborted()
      const next = transactions.nextAborted(Math.max(to, replica.logStart))
      if (next === undefined || next >= end) return scanned({ end, dueAt: pausedUntil })
      // The previous batch is read too, so that successive turns extend one gap.
      const from = isFirst ? Math.max(next - 1, replica.logStart) : next
      budget.pages--
      const page = await stablePage(replica, readBatches, from)
      if (page.length === 0) return scanned({ end: 0, dueAt: pausedUntil })
      for (const batch of page) {
        if (batch.isAborted) {
          // The last batch stays, as in compaction.
          if (batch.end >= end) return scanned({ end, dueAt: pausedUntil })
          const arrivedAt = toClusterTime(arrivalOf(batch.bytes), replica.appendLead)
          // A time from a clock that was far ahead must not hold up the later batches.
          if (arrivedAt + keptMs > now && arrivedAt <= now + CLOCK_AHEAD_MAX_MS)
            return scanned({ end: 0, dueAt: Math.max(arrivedAt + keptMs, pausedUntil) })
        } else if (batch.end > end) return scanned({ end, dueAt: pausedUntil })
        runs.add(batch)
        to = Math.max(to, batch.end)
        if (runs.gaps.length >= budget.gaps) return scanned()
      }
    }
    return scanned()
  }
}

/** Collects the gaps that replace consecutive aborted batches, together with the adjacent gaps that are already stored. */
class AbortedRuns {
  readonly gaps: AbortedGap[] = []
  #run: (AbortedGap & { readonly batchCount: number; readonly isListed: boolean }) | undefined

  add({ bytes, end, isAborted }: StoredBatch): void {
    if (!isAborted && !isAbortedGap(bytes)) return
    const { baseOffset, leaderEpoch } = readBatchHeader(bytes)
    const last = this.#run
    const before =
      last?.to === baseOffset && last.batchCount < REPLACED_MAX && end - last.from <= OFFSETS_MAX
        ? last
        : undefined
    if (before?.isListed === true) this.gaps.pop()
    this.#run = {
      from: before?.from ?? baseOffset,
      to: end,
      // Retention takes this as the arrival time.
      maxTimestamp: Math.max(before?.maxTimestamp ?? 0, Math.floor(arrivalOf(bytes))),
      leaderEpoch,
      batchCount: (before?.batchCount ?? 0) + 1,
      isListed: isAborted || before !== undefined,
    }
    if (this.#run.isListed) this.gaps.push(this.#run)
  }
}

function isCrowded({ committed }: PartitionReplica): boolean {
  return (committed.transactions?.abortedCount ?? 0) >= RETAINED_RANGES_MAX
}
