import { invariant } from '@sluice/foundation'
import { JobOutcomes } from '../stored/job-outcomes.js'
import type { DiscardedResult } from '../outcomes/discarded-results.js'
import type { FailureMark } from '../outcomes/failure-marks.js'
import { OutcomeLog } from '../outcomes/outcome-log.js'
import type { OffsetRange, OutcomeChange } from '../outcomes/outcome-window.js'
import type { TrackedOutcomes } from '../outcomes/tracked-outcomes.js'
import type { CursorRow } from '../rows.js'
import type { SetOperation } from './cursor-operation.js'
import { acknowledged, cancelled, isDecided, isFailure } from './job-endings.js'
import type { FinishedJob, LeasedMessages, LeaseOperation, LoggedSettlement } from './lease-operation.js'
import { LeaseRanges, MULTI_KEYED_MAX } from './lease-ranges.js'
import { maySettle, ready, settled } from './lease-transitions.js'
import { countOf, isExpired, type LastAck, type Lease, type LeaseRange, NO_HISTORY } from './lease.js'
import type { JobOutcome } from './outcome-line.js'
import { singleOf, withoutMessages, withRevoked } from './revoked-leases.js'

/** The most `SkipReport`s that a consumer keeps, so that a report can be repeated if its response is lost. */
const REPORTS_MAX = 16

/** Records that a request was told how many of the consumer's unfinished messages retention has deleted. */
export interface SkipReport {
  readonly requestId: string
  readonly attempt: number
  readonly count: number
}

interface Unsettled {
  readonly rejected: LeasedMessages[]
  readonly finished: LeasedMessages[]
}

type DiscardOperation = Extract<LeaseOperation, { readonly kind: 'discard-completed' }>
export type CancelOperation = Extract<LeaseOperation, { readonly kind: 'cancel' }>

/**
 * Adds job outcomes and skip reports to a consumer's leases, with the deterministic transitions that involve them. It alone
 * chooses how the outcomes are kept.
 */
export class LeaseTable extends LeaseRanges {
  /** Unfinished messages that retention deleted, and that have not been reported yet. */
  skipped: number
  /** The latest skip reports, oldest first. */
  reports: readonly SkipReport[]
  lastAcked: LastAck | undefined
  /** The consumer's job outcomes, or `undefined` until it starts to keep them. At feature level 6, a seek resets them. */
  outcomes: TrackedOutcomes | undefined
  #outcomeChanges: OutcomeChange[] | undefined
  #discardedResults: DiscardedResult[] | undefined

  /** Copies `source` in constant time. */
  constructor(source?: LeaseTable) {
    super(source)
    this.skipped = source?.skipped ?? 0
    this.reports = source?.reports ?? []
    this.lastAcked = source?.lastAcked
    this.outcomes = source?.outcomes?.copy(this.#changeRecorder())
  }

  /** The outcomes of feature level 6, until `openLog` replaces them. */
  get residentOutcomes(): JobOutcomes | undefined {
    return this.outcomes instanceof JobOutcomes ? this.outcomes : undefined
  }

  get outcomeLog(): OutcomeLog | undefined {
    return this.outcomes instanceof OutcomeLog ? this.outcomes : undefined
  }

  /** Returns the changes of the `OutcomeLog` since the last call, if any. Call it after each operation. */
  takeOutcomeChanges(): readonly OutcomeChange[] | undefined {
    const changes = this.#outcomeChanges
    this.#outcomeChanges = undefined
    return changes
  }

  /** Returns the results of the jobs that were discarded with their acks since the last call. Call it after each such ack. */
  takeDiscardedResults(): readonly DiscardedResult[] {
    const results = this.#discardedResults ?? []
    this.#discardedResults = undefined
    return results
  }

  /**
   * Applies a seek, which drops the leases. With an `OutcomeLog`, the jobs that are not replayed keep their outcomes,
   * and those that are being cancelled keep their leases, because their handlers are still running. Such a lease can
   * then be after the cursor, which skips it like a cancelled job. The workers' other leases are remembered as revoked.
   */
  seek(cursor: number, { offset, clearsCancellations, gaps }: SetOperation): void {
    const log = this.outcomeLog
    const unfinished: OffsetRange[] = [[cursor, Infinity]]
    const cancelling: Lease[] = []
    for (const lease of log === undefined ? [] : this.index.within(0, Infinity))
      if (lease.state === 'blocked') unfinished.push([lease.from, lease.offsets.at(-1)! + 1])
      else if (lease.cancellation === undefined) unfinished.push([lease.from, lease.to])
      else {
        log!.unmark(lease.from)
        if (lease.to <= offset || (clearsCancellations !== true && lease.isDead !== true))
          cancelling.push(lease)
        else log!.add(cancelled(lease, lease.from, lease.cancellation))
      }
    log?.seek(offset, unfinished, clearsCancellations === true, gaps)
    const kept = new Set(cancelling)
    const ended = [...this.index.held()].filter((lease) => lease.isDead !== true && !kept.has(lease))
    log?.setRevoked(withRevoked(log.revoked ?? [], ended))
    this.clear()
    this.outcomes = log
    for (const lease of cancelling) {
      this.add(lease)
      if (lease.from >= offset) log!.markAhead(lease.from)
    }
  }

  /**
   * Calls `pass`, which may add leases for the new messages [from, to). The leases that a seek has left in that range
   * are taken out of the table meanwhile.
   */
  passOver<Result>(from: number, to: number, pass: () => Result): Result {
    const held = this.index.within(from, to)
    for (const lease of held) this.remove(lease)
    const result = pass()
    for (const lease of held) {
      this.add(lease)
      if (this.outcomeLog!.nextAhead(lease.from) !== lease.from) this.outcomeLog!.unmark(lease.from)
    }
    return result
  }

  isCancelling(offset: number): boolean {
    const lease = this.index.at(offset)
    return lease?.state === 'leased' && lease.cancellation !== undefined
  }

  override clear(): void {
    super.clear()
    this.skipped = 0
    this.reports = []
    this.lastAcked = undefined
    this.outcomes = undefined
  }

  /** Starts to keep outcomes, unless it already does. How the messages before `cursor` have ended is not known. */
  track(cursor: number): TrackedOutcomes {
    return this.outcomes ?? this.#openResident(cursor)
  }

  /** Starts the `OutcomeLog`, unless there is one, and moves the outcomes of feature level 6 into it. */
  openLog(cursor: number): OutcomeLog {
    if (this.outcomes instanceof OutcomeLog) return this.outcomes
    const earlier = this.residentOutcomes
    const log = (this.outcomes = new OutcomeLog(this.#changeRecorder()))
    log.raiseKnownFrom(earlier?.knownFrom ?? cursor)
    for (const outcome of [...(earlier?.startingAt(0) ?? [])].sort((a, b) => a.at - b.at)) log.add(outcome)
    log.placeCursor(cursor)
    // All leases are marked as changed, because only a flush that rewrites them all deletes the earlier outcomes'
    // stored pages.
    if (earlier !== undefined) this.markAllChanged()
    return log
  }

  /** Gives a new table the outcomes of a stored consumer, if it keeps any. */
  loadOutcomes({ cursor, knownFrom, outcomeLog, outcomes = [] }: CursorRow): void {
    if (outcomeLog !== undefined) this.openLog(knownFrom!).load(outcomeLog, outcomes, cursor)
    else if (knownFrom !== undefined) this.#openResident(knownFrom).load(outcomes, cursor)
  }

  /**
   * Records in a loaded table that a job which the cursor has not reached is cancelled. An `OutcomeLog` records only
   * the job's offset, and no outcome.
   */
  restoreCancellation(job: CancelOperation, cursor: number): void {
    const resident = this.residentOutcomes
    if (resident === undefined) this.openLog(cursor).markAhead(job.offset)
    else resident.add(cancelled(NO_HISTORY, job.offset, job), true)
  }

  reportOf(requestId: string): SkipReport | undefined {
    return this.reports.find((report) => report.requestId === requestId)
  }

  /** Returns the `skipped` count and resets it. A count above 0 is remembered in the request's `SkipReport`. */
  report({ requestId, attempt }: Omit<SkipReport, 'count'>): number {
    const count = this.skipped
    if (count === 0) return 0
    const earlier = this.reportOf(requestId)
    const others = this.reports.filter((report) => report !== earlier).slice(1 - REPORTS_MAX)
    this.reports = [...others, { requestId, attempt, count: count + (earlier?.count ?? 0) }]
    this.skipped = 0
    return count
  }

  /**
   * Applies a settlement to leased messages, and returns two lists, which can overlap.
   *
   * `rejected` has the messages whose entry in the table does not belong to the request, as after a redelivery or a
   * seek. An ack also rejects cancelled jobs. An extension also rejects messages that have no entry, or that
   * `maySettle` excludes.
   *
   * `finished` has the messages whose outcome this settlement cannot change: those that have left the table, and those
   * that fail or are cancelled whatever the worker reports.
   */
  settle(settlement: LoggedSettlement, messages: readonly LeasedMessages[], logStart: number): Unsettled {
    const unsettled: Unsettled = { rejected: [], finished: [] }
    const logEpoch = settlement.kind === 'acknowledge' ? settlement.logEpoch : undefined
    if (settlement.kind !== 'acknowledge') this.splitByKey()
    if (settlement.kind !== 'extend' && this.outcomeLog?.revoked !== undefined) {
      this.outcomeLog.setRevoked(withoutMessages(this.outcomeLog.revoked, messages))
      // The leases are split now, because `endCancelled` would otherwise split those that the loop below has already found.
      if (this.index.hasCancelling) this.splitByKey()
    }
    const settle = this.#settler(settlement, logStart)
    for (const { requestId, from, to } of messages) {
      let next = from
      for (const lease of this.index.within(from, to)) {
        const end = lease.state === 'blocked' ? lease.from + 1 : lease.to
        if (next < lease.from)
          this.#rejectFinished(settlement, { requestId, from: next, to: lease.from }, unsettled)
        next = end
        if (logEpoch !== undefined && lease.state !== 'blocked' && lease.requestId === requestId)
          this.lastAcked = { offset: Math.min(to, end) - 1, logEpoch }
        if (lease.state !== 'blocked' && lease.requestId === requestId && maySettle(lease, settlement)) {
          const range = this.cutOut(lease, from, to)
          if (isDecided(range)) unsettled.finished.push({ requestId, from: range.from, to: range.to })
          settle(range)
        } else unsettled.rejected.push({ requestId, from: Math.max(from, lease.from), to: Math.min(to, end) })
      }
      if (next < to) this.#rejectFinished(settlement, { requestId, from: next, to }, unsettled)
      this.splitByKey(MULTI_KEYED_MAX)
    }
    return unsettled
  }

  /**
   * After a lost response, undoes the request's leases from offset `from` on, and with `from` 0 also its skip report.
   * @returns false if there was nothing to undo
   */
  requeue(
    { requestId, from }: Omit<LeasedMessages, 'to'>,
    isOwnAttempt: (attempt: number | undefined) => boolean,
    logStart: number,
  ): boolean {
    this.splitByKey()
    const held = this.index.heldBy(requestId).filter(({ to, attempt }) => to > from && isOwnAttempt(attempt))
    for (const range of held)
      this.#put(settled(this.cutOut(range, from, range.to), { kind: 'release' }), logStart)
    const report = this.reportOf(requestId)
    if (report === undefined || from > 0 || !isOwnAttempt(report.attempt)) return held.length > 0
    this.skipped += report.count
    this.reports = this.reports.filter((other) => other !== report)
    return true
  }

  redrive(offset: number, key: number | undefined, priority?: number): void {
    if (this.index.priorities?.listOf(offset) !== undefined) return
    this.splitByKey()
    for (const lease of this.index.within(offset, offset + 1)) {
      if (lease.state === 'blocked') return
      this.cutOut(lease, offset, offset + 1)
    }
    // A blocked list that spans the redriven offset is split there, because a blocked message is found through the lease of
    // its key that precedes it.
    const around = key === undefined ? undefined : this.index.lastOfKey(key, offset)
    if (around?.state === 'blocked' && around.offsets.at(-1)! > offset) {
      const later = around.offsets.filter((one) => one > offset)
      this.keepBlocked(
        around,
        around.offsets.filter((one) => one < offset),
      )
      this.add({ ...around, from: later[0]!, offsets: later })
    }
    this.outcomes?.remove(offset)
    this.add(ready(offset, offset + 1, key, priority))
  }

  /**
   * Sets a mark on a failed job. Returns false, without a change, if there is no `OutcomeLog`, if the job has not been
   * reached, or if it has a lease and the mark is not `claimed`.
   */
  markFailure(
    { offset, mark }: { readonly offset: number; readonly mark: FailureMark },
    cursor: number,
  ): boolean {
    const log = this.outcomeLog
    if (log === undefined || offset >= Math.max(cursor, log.summary.keptTo)) return false
    if (mark !== 'claimed' && this.index.within(offset, offset + 1).length > 0) return false
    log.mark(offset, mark)
    return true
  }

  /**
   * Discards a job that the leader has found completed. Returns false, without a change, if the job has a lease, is
   * cancelled, or has not been reached.
   */
  discardCompleted({ offset, hasOutcome }: DiscardOperation, cursor: number): boolean {
    const log = this.outcomeLog
    if (log === undefined || offset >= Math.max(cursor, log.summary.keptTo)) return false
    if (this.index.within(offset, offset + 1).length > 0 || log.cancelled.next(offset) === offset)
      return false
    // An outcome before `keptTo` is not removed here, because `discard` removes it.
    if (hasOutcome && offset >= log.summary.keptTo) log.removeDiscarded(offset)
    log.discard(offset, offset + 1)
    return true
  }

  /**
   * Cancels a job that the cursor has passed, unless it is finished or parked. A job with an unexpired lease only
   * becomes `cancelling`.
   */
  cancel({ offset, key, at, timestamp }: CancelOperation): void {
    const lease = this.take(offset, key)
    const cancellation = { at, timestamp }
    if (lease?.state === 'parked') this.add(lease)
    else if (lease?.state === 'leased' && !isExpired(lease.until, at)) this.add({ ...lease, cancellation })
    else if (lease !== undefined) this.endCancelled(cancelled(lease, offset, cancellation))
  }

  /**
   * Finishes a cancelled job that has no lease. If a seek has revoked a lease of the job that has not expired, the
   * handler may still be running. That lease is then reinstated instead, and the job is finished when it ends.
   */
  endCancelled(outcome: JobOutcome, isAhead = false): void {
    const { offset, at, timestamp, attempts } = outcome
    const log = this.outcomeLog
    const revoked = log?.revoked?.find(
      ({ from, to, until }) => from <= offset && offset < to && !isExpired(until, at),
    )
    if (revoked === undefined) {
      this.outcomes!.add(outcome, isAhead)
      return
    }
    const lease = singleOf(revoked, offset)
    log!.setRevoked(withoutMessages(log!.revoked!, [lease]))
    this.splitByKey()
    const cancellation = { at, timestamp, followsSeek: true } as const
    this.add({ ...lease, deliveries: Math.max(lease.deliveries, attempts), cancellation })
    if (isAhead) log!.markAhead(offset)
  }

  forgetRevoked(now: number): void {
    const log = this.outcomeLog
    log?.setRevoked(log.revoked?.filter(({ until }) => !isExpired(until, now)) ?? [])
  }

  checkConsistency(cursor: number): void {
    this.index.checkConsistency()
    this.outcomes?.checkConsistency(cursor)
    for (const { from } of this.index.startingAt(cursor))
      invariant(
        this.isCancelling(from) && this.outcomes!.nextAhead(from) === from,
        'a lease after the cursor is being cancelled, and will be skipped',
      )
    const ranges = this.index
      .within(0, cursor)
      .flatMap((lease) =>
        lease.state === 'blocked' ? lease.offsets.map((from) => ({ from, to: from + 1 })) : lease,
      )
      .sort((a, b) => a.from - b.from)
    invariant(
      ranges.every(({ to }, at) => to <= (ranges[at + 1]?.from ?? cursor)),
      'leases do not overlap, and end before the cursor',
    )
  }

  /** Returns a function that settles a range, which has been removed from the table. */
  #settler(settlement: LoggedSettlement, logStart: number): (range: LeaseRange) => void {
    if (settlement.kind === 'acknowledge') {
      const { finished } = settlement
      const jobs = finished && new Map(finished.jobs.map((job) => [job.offset, job]))
      return (range) => {
        const { cancellation } = range
        // This job was being cancelled, and has completed before a seek's replay has reached it. It is replayed like any
        // completed job, unless that replay is what was cancelled.
        if (cancellation !== undefined && this.outcomeLog?.unmark(range.from) === true) {
          if (cancellation.followsSeek === true)
            this.endCancelled(cancelled(range, range.from, cancellation), true)
          return
        }
        if (jobs === undefined && !isFailure(range)) return
        if (settlement.discardsCompleted === true && !isFailure(range)) {
          this.#discardAcked(range, jobs!, finished!.at)
          return
        }
        for (let offset = range.from; offset < range.to; offset++) {
          const job = jobs?.get(offset)
          if (job !== undefined) this.outcomes!.add(acknowledged(range, job, finished!.at))
          // `knownFrom` rises past a failure without an outcome, which would otherwise look like an ordinary ack.
          else if (isFailure(range)) this.outcomes?.raiseKnownFrom(offset + 1)
        }
      }
    }
    if (settlement.kind !== 'extend' || settlement.progress === undefined)
      return (range) => this.#put(settled(range, settlement), logStart)
    const texts = new Map(settlement.progress.map(({ offset, text }) => [offset, text]))
    return (range) => {
      this.add({ ...range, until: Math.max(range.until, settlement.until) })
      for (let offset = range.from; offset < range.to; offset++) {
        const progress = texts.get(offset)
        if (progress !== undefined) this.add({ ...this.take(offset, undefined)!, progress })
      }
    }
  }

  #discardAcked(range: LeaseRange, jobs: ReadonlyMap<number, FinishedJob>, at: number): void {
    const { from, to, requestId } = range
    this.outcomeLog?.discard(from, to)
    for (let offset = from; offset < to; offset++) {
      const job = jobs.get(offset)
      if (job !== undefined)
        (this.#discardedResults ??= []).push({ requestId, outcome: acknowledged(range, job, at) })
    }
  }

  #rejectFinished(
    { kind }: LoggedSettlement,
    messages: LeasedMessages,
    { rejected, finished }: Unsettled,
  ): void {
    finished.push(messages)
    if (kind === 'extend') rejected.push(messages)
    else if (this.index.priorities !== undefined) this.#rejectListed(messages, rejected)
    if (kind !== 'acknowledge') return
    for (const from of this.outcomes?.cancelledIn(messages.from, messages.to) ?? [])
      rejected.push({ requestId: messages.requestId, from, to: from + 1 })
  }

  /**
   * Rejects the messages that wait in a priority list, as they can after a seek. A lookup by offset misses a job inside
   * a list, so it would otherwise count as finished.
   */
  #rejectListed({ requestId, from, to }: LeasedMessages, rejected: LeasedMessages[]): void {
    for (const offset of this.index.priorities!.listAround(from)?.offsets ?? [])
      if (from <= offset && offset < to) rejected.push({ requestId, from: offset, to: offset + 1 })
  }

  /**
   * Puts a settled range back into the table. A cancelled job whose lease has ended is finished instead. Deleted
   * messages that no worker holds cannot be redelivered, so they count as skipped.
   */
  #put(range: LeaseRange, logStart: number): void {
    if (range.cancellation !== undefined && range.state !== 'leased') {
      const { cancellation, ...rest } = range
      if (range.state === 'parked') this.#put(rest, logStart)
      else this.endCancelled(cancelled(range, range.from, cancellation), this.outcomeLog?.unmark(range.from))
    } else if (range.state !== 'leased' && range.from < logStart) this.skipped += countOf(range)
    else this.add(range)
  }

  #openResident(knownFrom: number): JobOutcomes {
    const resident = (this.outcomes = new JobOutcomes())
    resident.raiseKnownFrom(knownFrom)
    return resident
  }

  #changeRecorder(): (change: OutcomeChange) => void {
    return (change) => (this.#outcomeChanges ??= []).push(change)
  }
}
