import {
  BrokerError,
  CLOCK_AHEAD_MAX_MS,
  hasDeadLetterName,
  isInternalTopic,
  JOINED_SPAN_MS,
  toJoinable,
  type TopicSettings,
} from '@sluice/domain'
import { type Clock, Task, type WorkKind } from '@sluice/foundation'
import { BatchJoiner } from '@sluice/partition'
import type { BatchArrival, Stores } from '@sluice/persistence'
import type { Logger } from 'pino'
import { toClusterTime } from '../replica/append-clock.js'
import { GroupSweep } from '../replica/group-sweep.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { canRewrite, rewrite } from './batch-rewrites.js'
import { isAbortedBatch, stableEndOf } from './stable-batches.js'

export interface BatchJoiningParts {
  readonly replicas: () => Iterator<PartitionReplica>
  readonly settingsOf: (topic: string) => TopicSettings
  /** The age at which batches are joined, or 0 for never. */
  readonly afterMs: number
  readonly stores: Stores
  readonly clock: Clock
  readonly logger: Logger
}

/** A larger batch compresses well enough alone, and its row adds little. */
const SMALL_BYTES = 4096
const PAGE_BATCHES_MAX = 128
/** Limits the rows of one partition that a flush replaces. It exceeds the parts of one joined batch. */
const TURN_BATCHES = 8192
/** A run starts no further turn after this time, because compaction waits for it. */
const RUN_MS = 10_000
/** Compaction waits for joining, so the pause is bounded. */
const JOINING: WorkKind = { name: 'batch joining', percent: 25, pauseMsMax: 10_000 }

/** The next scan of a partition is due once the cutoff is after `cutoff`, and its stable end after `end`. */
interface Wait {
  readonly cutoff: number
  readonly end: number
}

/** The leader replaces consecutive small batches with one, and commits it through Raft as compaction does. */
export class BatchJoining {
  readonly #parts: BatchJoiningParts
  readonly #waits = new WeakMap<PartitionReplica, Wait>()
  /** The partitions that await a turn, in order. */
  #queue = new Set<PartitionReplica>()
  readonly #sweep: GroupSweep<PartitionReplica>

  constructor(parts: BatchJoiningParts) {
    this.#parts = parts
    this.#sweep = new GroupSweep({ groups: parts.replicas, awakeGroups: () => this.#queue })
  }

  async join(signal: AbortSignal): Promise<void> {
    const { afterMs, clock, logger } = this.#parts
    if (afterMs === 0) return
    // The cutoff advances in steps, so that batches accumulate, and slices stay unchanged for long enough to be rewritten.
    const stepMs = Math.min(JOINED_SPAN_MS, afterMs / 10)
    const cutoff = Math.floor((clock.now() - afterMs) / stepMs) * stepMs
    const deadline = clock.monotonic() + RUN_MS
    this.#queue = new Set([...this.#sweep.nextRound()].filter((replica) => this.#isDue(replica, cutoff)))
    for (const replica of this.#queue) {
      if (clock.monotonic() > deadline) return
      if (!canRewrite(replica)) continue
      this.#queue.delete(replica)
      const task = new Task(JOINING, { clock, signal })
      try {
        const wait = await rewrite(replica, () => this.#joinSome(replica, cutoff, task))
        if (wait !== undefined) this.#waits.set(replica, wait)
        else if (this.#mayJoin(replica)) this.#queue.add(replica)
      } catch (err) {
        signal.throwIfAborted()
        // A leader change or an overload is routine.
        if (err instanceof BrokerError && err.retriable) continue
        logger.warn({ err, partition: replica.info.name }, 'could not join small batches')
        this.#waits.set(replica, { cutoff, end: 0 })
      }
      await task.pause()
    }
  }

  #isDue(replica: PartitionReplica, cutoff: number): boolean {
    const wait = this.#waits.get(replica) ?? { cutoff: -Infinity, end: replica.logStart + 1 }
    return cutoff > wait.cutoff && stableEndOf(replica) > wait.end && this.#mayJoin(replica)
  }

  #mayJoin(replica: PartitionReplica): boolean {
    const { topic } = replica.info
    if (!replica.isLeading || isInternalTopic(topic) || hasDeadLetterName(topic)) return false
    const { retentionByKey, retentionMs = Infinity } = this.#parts.settingsOf(topic)
    if (retentionByKey === true || retentionMs < 2 * this.#parts.afterMs) return false
    return !replica.rules.hasLogAppendTime && replica.hasSpareCapacity && hasAllReplicas(replica)
  }

  /** Joins some of the batches that arrived before `cutoff`. Returns `undefined` if there may be more. */
  async #joinSome(replica: PartitionReplica, cutoff: number, task: Task): Promise<Wait | undefined> {
    const { stores, clock, logger } = this.#parts
    const { groupId } = replica.info
    const leader = replica.leader()
    const end = stableEndOf(replica)
    const from = Math.max(await stores.batches.readJoinedTo(groupId), replica.logStart)
    const joiner = new BatchJoiner()
    let joinedCount = 0
    const put = async (joined: Uint8Array): Promise<boolean> => {
      if (!this.#mayJoin(replica)) return false
      await leader.compact(joined)
      joinedCount++
      return true
    }
    let to = from
    let wait: Wait | undefined
    for await (const batch of this.#batches(groupId, { from, end }, task)) {
      const joinable =
        batch.bytes === null || isAbortedBatch(replica, batch.bytes) ? undefined : toJoinable(batch.bytes)
      const appendedAt = toClusterTime(joinable?.parts[0]?.appendedAt ?? 0, replica.appendLead)
      const at = Math.max(batch.arrivedAt, appendedAt)
      // A time from a clock that was far ahead must not hold up the later batches.
      const isFuture = at > clock.now() + CLOCK_AHEAD_MAX_MS
      if (at >= cutoff && !isFuture) wait = { cutoff: at, end: 0 }
      else if (batch.lastOffset + 1 >= end) wait = { cutoff, end }
      const isPart = joinable !== undefined && wait === undefined && !isFuture
      const joined = isPart ? joiner.add(joinable) : joiner.finish()
      if (joined !== undefined && !(await put(joined))) return undefined
      if (wait !== undefined) break
      to = batch.lastOffset + 1
    }
    to = joiner.openFrom ?? to
    if (joinedCount > 0)
      logger.info({ partition: replica.info.name, to, batches: joinedCount }, 'joined small batches')
    if (to <= from) return wait ?? { cutoff, end: 0 }
    await stores.batches.advanceJoinedTo(groupId, to)
    return wait
  }

  /** Yields the consecutive batches of one turn. Ends early if the next one has been deleted or moved in the meantime. */
  async *#batches(
    groupId: number,
    { from, end }: { readonly from: number; readonly end: number },
    task: Task,
  ): AsyncGenerator<BatchArrival> {
    const { stores } = this.#parts
    let next = from
    // The first batch is often too new.
    for (let read = 0, count = 1; read < TURN_BATCHES; count = PAGE_BATCHES_MAX) {
      const page = await stores.batches.readArrivals(groupId, {
        from: next,
        to: end,
        count,
        bytesMax: SMALL_BYTES,
      })
      if (page.length === 0) return
      read += page.length
      for (const batch of page) {
        if (batch.baseOffset > next) return
        if (task.isDue()) await task.yield()
        next = batch.lastOffset + 1
        yield batch
      }
    }
  }
}

/** A replica that misses a replacement, and then needs a snapshot, has to copy every later batch as well. */
function hasAllReplicas({ group }: PartitionReplica): boolean {
  const { voters, learners } = group.configuration
  return (
    learners.length === 0 &&
    voters.every((id) => {
      if (id === group.state.leader) return true
      const progress = group.progress(id)
      return progress?.isLost === false && (progress.state === 'replicate' || progress.match >= group.commit)
    })
  )
}
