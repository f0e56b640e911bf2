import type { TakeoverProgress, TakeoverRequest } from '@sluice/contracts'
import { BrokerError, type FilterMatcher, followsPriorities } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import {
  CONSUMER_LEASE_BYTES_MAX,
  type ConsumerLeases,
  type CursorOperation,
  leaseKeyOf,
  unfinishedJobs,
} from '@sluice/partition'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import { unusedRequestId } from '../delivery/ids.js'
import { JobMessages } from '../delivery/reading/job-messages.js'
import { dropAbandoned } from '../delivery/leasing/lease-cleanup.js'
import { awaitOutcomeRoom } from '../delivery/acks/outcome-room.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import { type EndedJob, endedJobs } from './ended-jobs.js'
import { OutcomeReads } from './outcome-reads.js'

/** The work of one request: the range of offsets, the separate runs of jobs in it, and the reads from storage. */
const STEP = { spanMax: 32_768, operationsMax: 1024, loadsMax: 32 } as const
/** Another order can need more room for the same jobs. */
const COPIED_BYTES_MAX = 2 * CONSUMER_LEASE_BYTES_MAX

/** Consecutive unfinished jobs, which all have a lease key, a priority, or neither. */
interface Run {
  readonly from: number
  to: number
  readonly keys: number[]
  readonly priorities: number[]
  /** Such a run has one job. */
  readonly ignoresDeadline: boolean
}

/**
 * Copies the unfinished, cancelled and failed jobs of a paused consumer to a new one, in one partition. The new cursor passes
 * the unfinished ones with the operations that set aside any new message, so they get the keys of the new order, and fresh
 * attempts. That cursor is also the progress of the copy, which any leader can therefore continue.
 */
export class JobTakeover {
  readonly #leader: PartitionLeader
  readonly #messages: JobMessages
  readonly #reader: PartitionReader
  readonly #request: TakeoverRequest
  /** The new consumer's filter. */
  readonly #matcher: FilterMatcher | undefined
  readonly #task: Task
  readonly #proposed: Promise<unknown>[] = []

  constructor(
    leader: PartitionLeader,
    reader: PartitionReader,
    request: TakeoverRequest,
    matcher?: FilterMatcher,
  ) {
    this.#leader = leader
    this.#messages = new JobMessages(leader.replica, reader, matcher)
    this.#reader = reader
    this.#request = request
    this.#matcher = matcher
    this.#task = new Task('group takeover', { owner: leader.replica.info.topic })
  }

  /** @throws BrokerError GROUP_MISMATCH, JOB_LIMIT, OVERLOADED */
  async step(): Promise<TakeoverProgress> {
    const { consumerId, predecessorId, deliveriesMax } = this.#request
    if (this.#leader.projection.keepsOutcomes(predecessorId)) this.#leader.openOutcomeLog(predecessorId)
    await dropAbandoned(this.#leader, predecessorId)
    await awaitOutcomeRoom(this.#leader, consumerId, 'acknowledge')
    await confirmAll(this.#leader)
    if (this.#task.isDue()) await this.#task.yield()
    // The keys of uncommitted messages could not be read.
    const old = this.#leader.replica.consumers.leases(predecessorId)
    // The old group stores its own dead letters, so a job that is due for one counts as running.
    const isRunning = (leases: ConsumerLeases): boolean =>
      leases.countInFlight() > 0 ||
      leases.hasLiveRevoked ||
      leases.hasExpiredJobs ||
      leases.unmovedCount > 0 ||
      leases.abandoned().length > 0 ||
      leases.nextDead(deliveriesMax) !== undefined
    if (isRunning(old) || isRunning(this.#leader.proposedLeases(predecessorId))) return 'running'
    // The new group would run the jobs that wait for these dead letters.
    if (old.counts.parked > 0)
      throw new BrokerError(
        'GROUP_MISMATCH',
        `Dead letters block the group to start from in ${this.#leader.replica.info.name}. Redrive or discard them, and start the new group again.`,
        { component: 'broker', outcome: 'no', field: 'start' },
      )
    try {
      return (await this.#copy(old)) ? 'done' : 'copying'
    } finally {
      await Promise.all([...this.#proposed, confirmAll(this.#leader)])
    }
  }

  /** Returns true once nothing is left. `old` is valid only until the first `await`. */
  async #copy(old: ConsumerLeases): Promise<boolean> {
    const { consumerId, predecessorId } = this.#request
    if (this.#own.counts.bytes >= COPIED_BYTES_MAX)
      throw new BrokerError(
        'JOB_LIMIT',
        `The group to start from has too many unfinished jobs in ${this.#leader.replica.info.name}. Let its workers finish some.`,
        { component: 'broker', outcome: 'no' },
      )
    // By this state a later leader notices the takeover, even if there is no job to copy.
    this.#leader.openOutcomeLog(consumerId)
    const { projection } = this.#leader
    const { cursor, logStart } = old
    // A position before the log start makes the new group report the deleted messages.
    const start = Math.min(
      projection.unread(predecessorId).position,
      projection.firstUnfinished(predecessorId),
      old.logStart,
    )
    if (projection.unread(consumerId).position < start)
      this.#propose({
        kind: 'set',
        consumerId,
        requestId: unusedRequestId(),
        offset: start,
        forwardOnly: true,
      })
    const forgottenTo = old.outcomeLog?.summary.forgottenTo ?? 0
    const from = this.#own.cursor
    const unfinished = unfinishedJobs(old, from, STEP.spanMax)
    const isPastCursor = from >= cursor
    const ended = await endedJobs(
      {
        messages: new JobMessages(this.#leader.replica, this.#reader),
        outcomes: new OutcomeReads(this.#leader, predecessorId),
        task: this.#task,
        matcher: this.#matcher,
      },
      old,
      isPastCursor ? { from: old.firstCancelledNotIn(this.#own), to: Infinity } : { from, to: unfinished.to },
    )
    if (isPastCursor) {
      if (from <= logStart) this.#inheritMarks(0, cursor)
      for (const job of ended.jobs) if (job.state === 'cancelled') this.#cancel(job)
      if (forgottenTo > 0) this.#propose({ kind: 'forget-cancelled', consumerId, before: forgottenTo })
      return ended.to === Infinity
    }
    const { runs, end = ended.to } = await this.#runsOf(unfinished.offsets.filter((one) => one < ended.to))
    if (this.#task.isDue(runs.length + ended.jobs.length)) await this.#task.yield()
    const jobs = ended.jobs.filter(({ offset }) => this.#own.cursor <= offset && offset < end)
    this.#inheritMarks(from <= logStart ? 0 : from, end)
    // A job can only be cancelled before the cursor has passed it, and its failure only be restored afterwards.
    for (const job of jobs) if (job.state === 'cancelled') this.#cancel(job)
    for (const run of runs) this.#setAside(run)
    this.#skipTo(end)
    for (const job of jobs) if (job.state === 'failed') this.#restoreFailure(job)
    return false
  }

  /** `end` is the first offset that did not fit into this step. */
  async #runsOf(
    offsets: readonly number[],
  ): Promise<{ readonly runs: readonly Run[]; readonly end?: number }> {
    const { order, keyRateLimit, predecessorId } = this.#request
    const runs: Run[] = []
    for (const offset of offsets) {
      if (runs.length === STEP.operationsMax || this.#messages.loadCount >= STEP.loadsMax)
        return { runs, end: offset }
      if (this.#task.isDue()) await this.#task.yield()
      if (this.#matcher !== undefined) {
        await this.#messages.seek(offset)
        if (this.#messages.isRejected(offset)) continue
      }
      let key: number | undefined
      if (order === 'key' || order === 'fair') {
        const message = await this.#messages.read(offset)
        if (message === undefined) continue
        key = leaseKeyOf({ order, ...(keyRateLimit !== undefined && { keyRateLimit }) }, message.keyHash)
      }
      const priority = this.#mayHavePriority(offset)
        ? ((await this.#messages.read(offset))?.priority ?? 0)
        : undefined
      const [lease] = this.#leader.proposedLeases(predecessorId).within(offset, offset + 1)
      const ignoresDeadline = lease?.state !== 'blocked' && lease?.ignoresDeadline === true
      const last = runs.at(-1)
      const isAlike =
        last?.to === offset &&
        (last.keys.length === 0) === (key === undefined) &&
        (last.priorities.length === 0) === (priority === undefined)
      if (isAlike && !ignoresDeadline && !last.ignoresDeadline) last.to++
      else runs.push({ from: offset, to: offset + 1, keys: [], priorities: [], ignoresDeadline })
      if (key !== undefined) runs.at(-1)!.keys.push(key)
      if (priority !== undefined) runs.at(-1)!.priorities.push(priority)
    }
    return { runs }
  }

  #mayHavePriority(offset: number): boolean {
    const { order } = this.#request
    return (
      followsPriorities({ order }) &&
      (this.#leader.projection.nextPrioritySpan(offset)?.from ?? Infinity) <= offset
    )
  }

  /** Retention, a cancellation or an earlier attempt of the request may have moved the cursor into the run. */
  #setAside(run: Run): void {
    const { consumerId } = this.#request
    const { to } = run
    this.#skipTo(run.from)
    const from = this.#own.cursor
    if (from >= to) return
    if (run.ignoresDeadline) {
      const [key] = run.keys
      const [priority = 0] = run.priorities
      this.#propose({
        kind: 'set-aside',
        consumerId,
        from,
        to,
        ...(key !== undefined && { key }),
        ...(priority !== 0 && { priority }),
        ignoresDeadline: true,
      })
      return
    }
    if (run.priorities.length > 0) {
      const priorities = run.priorities.slice(from - run.from)
      const offsets = priorities.map((_, i) => from + i)
      this.#propose({ kind: 'prioritise', consumerId, from, to, offsets, priorities, knownFrom: 0 })
      return
    }
    if (run.keys.length === 0) {
      this.#propose({ kind: 'set-aside', consumerId, from, to })
      return
    }
    const byKey = new Map<number, number[]>()
    for (let offset = from; offset < to; offset++) {
      const key = run.keys[offset - run.from]!
      const offsets = byKey.get(key)
      if (offsets === undefined) byKey.set(key, [offset])
      else offsets.push(offset)
    }
    const keys = Array.from(byKey, ([key, offsets]) => ({ key, offsets }))
    this.#propose({ kind: 'block', consumerId, from, to, keys })
  }

  /** Passes finished jobs, whose status in the new group becomes `unknown`. */
  #skipTo(to: number): void {
    const from = this.#own.cursor
    if (from < to) this.#propose({ kind: 'block', consumerId: this.#request.consumerId, from, to, keys: [] })
  }

  #cancel({ offset, timestamp = 0, finishedAt = this.#own.now, ...job }: EndedJob): void {
    const { consumerId } = this.#request
    if (this.#own.isFinished(offset, undefined)) return
    const { attempts, startedAt = 0, error: text = '', worker = '', progress = '' } = job
    const earlier = { attempts, startedAt, text, worker, progress }
    this.#propose({ kind: 'cancel', consumerId, offset, timestamp, at: finishedAt, earlier })
    if (!this.#own.isFinished(offset, undefined)) throw notCopied(this.#leader)
  }

  /** Call it before the cursor passes the jobs, so that a repeated step copies their marks again. */
  #inheritMarks(from: number, to: number): void {
    const { consumerId, predecessorId } = this.#request
    const all = this.#leader.proposedLeases(predecessorId).outcomeLog?.marks?.pages(from, to) ?? []
    for (let at = 0; at < all.length; at += STEP.operationsMax) {
      const pages = all.slice(at, at + STEP.operationsMax)
      this.#propose({ kind: 'inherit-marks', consumerId, pages })
      if (this.#own.outcomeLog?.marks?.pageWith(pages.at(-1)!.from) === undefined)
        throw notCopied(this.#leader)
    }
  }

  /** If this operation is lost, `StoredFailures` restores the failure from its dead letter. */
  #restoreFailure(job: EndedJob): void {
    const { consumerId } = this.#request
    const { offset, timestamp = 0, finishedAt: at = this.#own.now } = job
    const { attempts, startedAt = 0, error: text = '', lastError } = job
    const failure = {
      offset,
      at,
      timestamp,
      attempts,
      startedAt,
      text,
      ...(lastError !== undefined && { lastError }),
    }
    this.#propose({ kind: 'restore-failure', consumerId, ...failure })
  }

  get #own(): ConsumerLeases {
    return this.#leader.proposedLeases(this.#request.consumerId)
  }

  /** @throws BrokerError OVERLOADED, because the next operation must not pass the jobs of one that was not proposed */
  #propose(operation: CursorOperation): void {
    const proposed = this.#leader.updateConsumer(operation)
    // `step` reports the failure.
    proposed.catch(() => undefined)
    this.#proposed.push(proposed)
    if ('to' in operation && this.#own.cursor < operation.to) throw notCopied(this.#leader)
  }
}

function notCopied({ replica }: PartitionLeader): BrokerError {
  return new BrokerError(
    'OVERLOADED',
    `${replica.info.name} is too busy to copy a group's jobs; retry later`,
    {
      component: 'broker',
    },
  )
}
