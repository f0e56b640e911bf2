import { followsPriorities } from '@sluice/domain'
import { systemClock, Task } from '@sluice/foundation'
import { erasedOf, isReplaced, type MetadataState } from '@sluice/metadata'
import { type ConsumerLeases } from '@sluice/partition'
import { SMALL_BATCH_BYTES } from '../../replica/batch-outlines.js'
import type { PartitionLeader, PartitionReplica } from '../../replica/partition-replica.js'
import { optionsOf, prioritiesIn } from '../reading/batch-options.js'
import type { ConsumerFilters } from '../filters/consumer-filters.js'
import { FilteredReader, type MessageReader } from '../reading/filtered-reader.js'
import { gapsIn, offsetsOf } from '../reading/gaps.js'
import { noteSkipped } from '../leasing/lease-cleanup.js'

/** How many jobs may wait in the priority lists of one partition, in all groups together. */
export const PRIORITISED_JOBS_MAX = 10_000_000
/**
 * How many jobs a group may have in its priority lists even if the partition has reached `PRIORITISED_JOBS_MAX`, so
 * that another group's backlog cannot stop it.
 */
export const PRIORITISED_JOBS_MIN = 10_000
/** How many messages are read for one operation that adds them to the priority lists. */
const FILED_AT_ONCE = { messagesMax: 4096, bytesMax: 2 * 1024 * 1024, isWhole: true } as const
/**
 * The shortest and the longest run of messages without a priority that enters the lease table as one range, without
 * being read.
 */
const UNREAD = { countMin: 256, countMax: 262_144 } as const

export interface FilingParts {
  readonly reader: MessageReader
  readonly filters: ConsumerFilters
}

/** A background task that files a backlog, which adds its jobs to the priority lists. */
interface CatchUp {
  /** The monotonic time at which the filing began. */
  readonly startedMs: number
  readonly ended: Promise<void>
}

/** The filings that are running, by consumer id. */
const catchUps = new WeakMap<PartitionLeader, Map<number, CatchUp>>()

/**
 * Moves a consumer's cursor past the messages that may have a priority, and files them in its lease table (ADR 83).
 *
 * It runs before a lease request, and in the background. The lists of filed jobs have the state `blocked`, but count as
 * ready.
 */
export class PriorityFiling {
  readonly #leader: PartitionLeader
  readonly #reader: MessageReader
  readonly #filters: ConsumerFilters
  readonly #consumerId: number

  /** If the consumer has a filter, this broker's metadata must have the consumer. */
  constructor(leader: PartitionLeader, parts: FilingParts, consumerId: number) {
    this.#leader = leader
    this.#filters = parts.filters
    this.#reader = (parts.filters.of(leader, consumerId) ?? parts).reader
    this.#consumerId = consumerId
  }

  /** True if the priority lists have no room for the consumer's further jobs. */
  get isFull(): boolean {
    return isIndexFull(this.#leader.replica, this.#leader.proposedLeases(this.#consumerId))
  }

  /**
   * True if a message before the offset `end` has yet to be indexed by priority, and the priority lists have room for
   * it.
   */
  isPending(end = Infinity): boolean {
    const leases = this.#leader.proposedLeases(this.#consumerId)
    return hasUnfiled(this.#leader, leases, end) && !isIndexFull(this.#leader.replica, leases)
  }

  /**
   * Proposes one operation that indexes new jobs by priority, without waiting for its commit. A background task indexes
   * any jobs that remain.
   * @returns the background task, or `undefined` if no job before the offset `end` remains, or the lists are full
   */
  file(end = Infinity): CatchUp | undefined {
    if (!this.isPending(end)) return undefined
    const running = catchUps.get(this.#leader) ?? new Map<number, CatchUp>()
    if (running.has(this.#consumerId)) return running.get(this.#consumerId)
    const first = this.#fileNext()
    // The lease request reports a failure, because its lease follows the filing in the log and fails with it.
    first.catch(() => undefined)
    if (!this.isPending(end)) return undefined
    const ended = this.#fileAll(first).finally(() => running.delete(this.#consumerId))
    // The lease requests that wait for the filing report a failure, and the next call retries.
    ended.catch(() => undefined)
    const catchUp = { startedMs: systemClock.monotonic(), ended }
    catchUps.set(this.#leader, running.set(this.#consumerId, catchUp))
    return catchUp
  }

  async #fileAll(first: Promise<unknown>): Promise<void> {
    const { projection, replica } = this.#leader
    const task = new Task('filing of priorities', { owner: replica.info.topic })
    const end = projection.stableOffset
    for (let filed = first; ; filed = this.#fileNext()) {
      await filed
      if (task.isDue()) await task.yield()
      if (this.#filters.wasDeleted(this.#consumerId) || !this.isPending(end)) return
    }
  }

  /** Synchronously proposes to index the next messages by priority, or loads them if they are not in memory. */
  #fileNext(): Promise<unknown> {
    const [leader, consumerId] = [this.#leader, this.#consumerId]
    const { projection, replica } = leader
    const { cursor: from, nextCancelled } = leader.proposedLeases(consumerId)
    const span = projection.nextPrioritySpan(from)!
    const plainTo = Math.min(span.from, nextCancelled, from + UNREAD.countMax)
    if (plainTo - from >= UNREAD.countMin && this.#areAllJobs(from, plainTo))
      return leader.updateConsumer({ kind: 'set-aside', consumerId, from, to: plainTo, priority: 0 })
    const { range, missing } = this.#reader.peek(replica, from, {
      ...FILED_AT_ONCE,
      withProposed: projection,
    })
    if (range === undefined) return this.#reader.load(replica, missing!)
    for (const batch of range.batches) if (batch.length > SMALL_BATCH_BYTES) leader.outlines.add(batch)
    const offsets = offsetsOf(range)
    const priorityAt = optionsOf(range, prioritiesIn)
    const priorities = offsets.map((offset) => priorityAt?.(offset) ?? 0)
    const knownFrom = noteSkipped(leader, consumerId, gapsIn(range))
    return leader.updateConsumer({
      kind: 'prioritise',
      consumerId,
      from,
      to: range.to,
      offsets,
      priorities,
      knownFrom,
    })
  }

  /**
   * True if the range has no filtered, aborted or erased offset. Only such a range may be filed unread, because every
   * offset in the lease table counts as a waiting job.
   */
  #areAllJobs(from: number, to: number): boolean {
    const { committed, info } = this.#leader.replica
    return (
      !(this.#reader instanceof FilteredReader) &&
      committed.transactions?.hasAborted(from, to) !== true &&
      erasedOf(info).count(from, to) === 0
    )
  }
}

/** True if a message between the cursor and the offset `end` may have a priority. */
export function hasUnfiled(
  { projection }: PartitionLeader,
  { cursor }: ConsumerLeases,
  end = Infinity,
): boolean {
  const span = projection.nextPrioritySpan(cursor)
  return span !== undefined && Math.max(span.from, cursor) < Math.min(end, projection.stableOffset)
}

export function countPrioritised({ committed }: PartitionReplica): number {
  let count = 0
  for (const { table } of committed.leasingConsumers.values())
    count += table!.index.priorities?.listedCount ?? 0
  return count
}

/**
 * Returns the lowest retained offset in any consumer's lease table, or infinity if they are all empty. A job from there
 * on may still be redelivered.
 */
function firstUnfinished({ committed, logStart }: PartitionReplica): number {
  let first = Infinity
  for (const { table } of committed.leasingConsumers.values())
    first = Math.min(first, table!.index.firstOffset ?? Infinity)
  return Math.max(first, logStart)
}

function isIndexFull(replica: PartitionReplica, { priorities }: ConsumerLeases): boolean {
  return (
    (priorities?.listedCount ?? 0) >= PRIORITISED_JOBS_MIN &&
    countPrioritised(replica) >= PRIORITISED_JOBS_MAX
  )
}

/**
 * Indexes new jobs by priority for the groups whose workers are busy or absent, so that no request has to index a
 * backlog first. It also frees each `BatchOutline` that no job needs.
 */
export function fileAhead(leader: PartitionLeader, parts: FilingParts, state: MetadataState): void {
  if (leader.projection.nextPrioritySpan(0) === undefined) {
    leader.dropOutlines()
    return
  }
  leader.dropOutlines(firstUnfinished(leader.replica))
  for (const id of state.consumersOf(leader.replica.info.topic))
    if (mayFileAhead(state, id)) new PriorityFiling(leader, parts, id).file()
}

/** True if a consumer's jobs may be indexed by priority in the background, without a lease request. */
export function mayFileAhead(state: MetadataState, consumerId: number): boolean {
  const { groupName, leases } = state.consumer(consumerId) ?? {}
  // A group without a name is left out, because it gets its name only once it is at its start position.
  return (
    groupName !== undefined &&
    leases !== undefined &&
    followsPriorities(leases) &&
    !isReplaced(state, consumerId)
  )
}
