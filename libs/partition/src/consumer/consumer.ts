import { unreachable } from '@sluice/foundation'
import type { CursorOperation } from './cursor-operation.js'
import {
  blankCursor,
  countUnread,
  type CursorOutcome,
  isHeldBy,
  moveCursor,
  type Unread,
  unreadOf,
} from './cursor.js'
import { cancelled } from './job-endings.js'
import type { LeasedMessages, LeaseOperation } from './lease-operation.js'
import { LeaseTable } from './lease-table.js'
import { leasesAround } from './lease-transitions.js'
import { countOf, NO_HISTORY } from './lease.js'
import type { CursorRow } from '../rows.js'

export interface ConsumerOutcome extends Omit<CursorOutcome, 'row'> {
  /**
   * The messages to which the settlement did not apply. `LeaseTable.settle` lists the reasons, and messages that the
   * cursor has not passed are rejected too.
   */
  readonly rejected?: readonly LeasedMessages[]
  /**
   * The messages whose ending was decided before this settlement. That alone does not put a message in `rejected`, so
   * that a retried ack or nack succeeds.
   */
  readonly finished?: readonly LeasedMessages[]
}

/**
 * One consumer's cursor and leases in one partition.
 *
 * `apply` is the consumer's part of the replicated state machine. It passes cursor operations to `moveCursor`, and
 * lease operations to the `LeaseTable`, which it creates at the first one. An operation that passes new messages takes
 * effect only if they begin exactly at the cursor, so a stale proposal changes nothing. The cursor then moves on past
 * any cancelled jobs that come next.
 */
export class Consumer {
  #row: CursorRow
  #table: LeaseTable | undefined

  constructor(row: CursorRow, table?: LeaseTable) {
    this.#row = row
    this.#table = table
  }

  get row(): CursorRow {
    return this.#row
  }

  get table(): LeaseTable | undefined {
    return this.#table
  }

  /** Returns an independent copy, in constant time. */
  copy(): Consumer {
    return new Consumer(this.#row, this.#table && new LeaseTable(this.#table))
  }

  unread(logStart: number): Unread {
    const unread = unreadOf(this.#row, logStart)
    const first = this.#table?.index.firstOffset
    if (first === undefined || first > this.#row.cursor) return unread
    return { ...unread, position: first, from: Math.max(first, logStart) }
  }

  /** Counts the retained messages before `end` that the consumer has not finished. */
  countUnread(bounds: { readonly logStart: number; readonly end: number }): number {
    const unread = countUnread(this.#row, bounds)
    if (this.#table === undefined) return unread
    const { index, outcomes } = this.#table
    const { ready, leased, blocked, parked, 'backing-off': backingOff } = index.counts
    const deleted = index.within(0, bounds.logStart).reduce((sum, lease) => sum + countOf(lease), 0)
    return unread + ready + leased + backingOff + blocked + parked - deleted - (outcomes?.aheadCount ?? 0)
  }

  /** Drops the leases of deleted messages, unless a worker holds them. Returns true if anything may have changed. */
  trim(logStart: number): boolean {
    const table = this.#table
    if (table === undefined) return false
    const hasPassed = this.#passCancelled(logStart)
    if ((table.index.firstOffset ?? logStart) >= logStart) return hasPassed
    table.skipped += table.dropBefore(logStart)
    table.outcomes?.raiseKnownFrom(logStart)
    return true
  }

  apply(operation: CursorOperation, logStart: number): ConsumerOutcome {
    switch (operation.kind) {
      case 'deliver':
      case 'confirm':
      case 'hold':
      case 'requeue-range':
      case 'set':
      case 'requeue': {
        const isOwnAttempt = (attempt: number | undefined): boolean =>
          operation.kind === 'requeue' && isHeldBy(attempt, operation)
        if (operation.kind === 'requeue' && this.#table?.requeue(operation, isOwnAttempt, logStart) === true)
          return this.#outcome(true)
        const outcome = moveCursor(this.#row, operation, logStart)
        const { cursor } = this.#row
        this.#row = outcome.row
        // Read managers reject cumulative acknowledgements of a consumer with leases, so this is a seek.
        if (operation.kind === 'set' && outcome.changed && !operation.forwardOnly)
          this.#table?.seek(cursor, operation)
        else if (outcome.row.cursor > cursor) this.#table?.outcomes?.raiseKnownFrom(outcome.row.cursor)
        this.#passCancelled(logStart)
        return outcome
      }
      case 'lease':
      case 'set-aside':
      case 'block':
      case 'prioritise':
        if (this.#table?.index.hasCancelling === true && operation.from >= this.#row.cursor)
          return this.#table.passOver(operation.from, operation.to, () =>
            this.#applyToLeases(operation, logStart),
          )
        return this.#applyToLeases(operation, logStart)
      default:
        return this.#applyToLeases(operation, logStart)
    }
  }

  #applyToLeases(operation: LeaseOperation, logStart: number): ConsumerOutcome {
    if (operation.kind === 'forget') {
      this.#row = blankCursor(operation.consumerId)
      this.#table?.outcomeLog?.close()
      this.#table?.clear()
      return this.#outcome(true)
    }
    const table = (this.#table ??= new LeaseTable())
    const { cursor } = this.#row
    switch (operation.kind) {
      case 'lease': {
        const { from, to, skips } = operation
        if (skips !== undefined && from < cursor) return this.#outcome(false)
        if (operation.attempt > 0 && (table.outcomes?.nextAhead(from) ?? to) < to) return this.#outcome(false)
        if (from >= cursor ? !this.#pass(operation, logStart) : from >= to || !table.leaseAgain(operation))
          return this.#outcome(false)
        if (skips !== undefined) {
          for (const lease of leasesAround(skips, operation)) table.add(lease)
          table.outcomes?.raiseKnownFrom(skips.knownFrom)
        } else if (from >= cursor) table.leaseNew(operation)
        if (operation.limits !== undefined) table.limit(operation.requestId, operation.limits)
        this.#passCancelled(logStart)
        const isForClient = operation.attempt > 0 && operation.isDead !== true
        return { changed: true, from, to, skipped: isForClient ? table.report(operation) : 0 }
      }
      case 'set-aside':
      case 'block': {
        const { from, to } = operation
        if (!this.#pass(operation, logStart)) return this.#outcome(false)
        if (operation.kind === 'set-aside') table.setAside(from, to, operation.key, operation.priority)
        else for (const backlog of operation.keys) table.block(backlog)
        if (operation.kind === 'set-aside' && operation.ignoresDeadline === true)
          table.ignoreDeadline(from, operation.key)
        // The operation can leave out offsets that compaction has removed. `knownFrom` then rises, so that they do not look
        // like acked jobs.
        if (
          operation.kind === 'block' &&
          operation.keys.reduce((sum, { offsets }) => sum + offsets.length, 0) < to - from
        )
          table.outcomes?.raiseKnownFrom(operation.skips?.knownFrom ?? to)
        this.#passCancelled(logStart, (offset) =>
          operation.kind === 'block'
            ? operation.keys.find(({ offsets }) => offsets.includes(offset))?.key
            : operation.key,
        )
        return { changed: true, from, to, skipped: 0 }
      }
      case 'prioritise':
        if (!this.#pass(operation, logStart)) return this.#outcome(false)
        table.prioritise(operation)
        table.outcomes?.raiseKnownFrom(operation.knownFrom)
        this.#passCancelled(logStart)
        return { changed: true, from: operation.from, to: operation.to, skipped: 0 }
      case 'expire': {
        const { from, to } = operation
        if (from >= cursor && !this.#pass(operation, logStart)) return this.#outcome(false)
        table.expire(operation, from >= cursor)
        table.outcomes?.raiseKnownFrom(operation.knownFrom)
        this.#passCancelled(logStart)
        return { changed: true, from, to, skipped: 0 }
      }
      case 'fail':
        table.fail(operation.from, operation.to)
        return this.#outcome(true)
      case 'report-skipped':
        if (cursor < logStart) this.#moveTo(logStart, logStart)
        return { ...this.#outcome(true), skipped: table.report(operation) }
      case 'redrive':
        if (operation.offset < logStart || operation.offset >= cursor) return this.#outcome(false)
        table.redrive(operation.offset, operation.key, operation.priority)
        if (operation.ignoresDeadline === true) table.ignoreDeadline(operation.offset)
        return this.#outcome(true)
      case 'track':
        table.track(cursor).raiseKnownFrom(operation.knownFrom)
        return this.#outcome(true)
      case 'cancel': {
        const { offset } = operation
        const outcomes = table.track(cursor)
        if (offset < cursor) table.cancel(operation)
        else if (outcomes.nextAhead(offset) > offset)
          table.endCancelled({ ...cancelled(NO_HISTORY, offset, operation), ...operation.earlier }, true)
        this.#passCancelled(logStart)
        return this.#outcome(true)
      }
      case 'end-backoff':
        table.endBackoff(operation.offset)
        if (operation.ignoresDeadline === true) table.ignoreDeadline(operation.offset)
        return this.#outcome(true)
      case 'evict':
        table.residentOutcomes?.evict(operation)
        return this.#outcome(true)
      case 'open-outcome-log':
        table.openLog(cursor)
        return this.#outcome(true)
      case 'expire-outcomes':
        table.outcomeLog?.expire(operation.state, operation.before)
        return this.#outcome(true)
      case 'drop-outcome':
        if (operation.offset < Math.max(cursor, table.outcomeLog?.summary.keptTo ?? 0))
          table.outcomeLog?.drop(operation.offset)
        return this.#outcome(true)
      case 'mark-failure':
        return this.#outcome(table.markFailure(operation, Math.max(cursor, logStart)))
      case 'discard-completed':
        return this.#outcome(table.discardCompleted(operation, Math.max(cursor, logStart)))
      case 'inherit-marks':
        table.outcomeLog?.inheritMarks(operation.pages)
        return this.#outcome(true)
      case 'forget-marks':
        table.outcomeLog?.forgetMarks(Math.min(operation.before, Math.max(cursor, logStart)))
        return this.#outcome(true)
      case 'restore-failure':
        if (operation.offset < cursor)
          table.outcomeLog?.restoreFailure({ ...operation, state: 'failed', worker: '', progress: '' })
        return this.#outcome(true)
      case 'forget-cancelled':
        table.outcomeLog?.forgetCancelled(Math.min(operation.before, cursor), logStart)
        return this.#outcome(true)
      case 'forget-revoked':
        table.forgetRevoked(operation.at)
        return this.#outcome(true)
      case 'extend':
        return {
          ...this.#outcome(true),
          rejected: table.settle(operation, operation.messages, logStart).rejected,
        }
      case 'acknowledge':
      case 'nack':
      case 'release':
      case 'postpone':
      case 'reject':
      case 'park': {
        if (operation.kind === 'acknowledge' && operation.finished !== undefined) table.track(cursor)
        const { rejected, finished } = table.settle(operation, operation.messages, logStart)
        for (const one of operation.messages)
          if (one.to > cursor) rejected.push({ ...one, from: Math.max(one.from, cursor) })
        return { changed: true, from: cursor, to: cursor, skipped: 0, rejected, finished }
      }
      default:
        return unreachable(operation)
    }
  }

  /** Advances the cursor past [from, to). Returns false, without a change, unless those are the next unread messages. */
  #pass({ from, to }: { readonly from: number; readonly to: number }, logStart: number): boolean {
    if (from >= to || from !== Math.max(this.#row.cursor, logStart)) return false
    this.#moveTo(to, logStart)
    return true
  }

  /**
   * Drops the cancelled messages that the cursor has just passed, and moves it past those that come next.
   * @returns false if there were none
   */
  #passCancelled(logStart: number, keyAt?: (offset: number) => number | undefined): boolean {
    const outcomes = this.#table?.outcomes
    if (outcomes === undefined) return false
    const count = outcomes.aheadCount
    for (
      let next = outcomes.nextAhead();
      next <= Math.max(this.#row.cursor, logStart);
      next = outcomes.nextAhead()
    ) {
      const table = this.#table!
      if (next >= this.#row.cursor && table.outcomeLog !== undefined && !table.index.hasCancelling) {
        this.#moveTo(table.outcomeLog.passRun(next), Math.min(next, logStart))
        continue
      }
      const isRunning = table.isCancelling(next)
      if (next >= this.#row.cursor) this.#moveTo(next + 1, Math.min(next, logStart))
      else if (!isRunning) table.take(next, keyAt?.(next))
      outcomes.pass(next)
      if (isRunning) table.outcomeLog?.unmark(next)
    }
    return outcomes.aheadCount < count
  }

  #moveTo(cursor: number, logStart: number): void {
    if (this.#row.cursor < logStart) this.#table!.outcomes?.raiseKnownFrom(logStart)
    this.#table!.skipped += Math.max(logStart - this.#row.cursor, 0)
    this.#row = { consumerId: this.#row.consumerId, cursor, grants: this.#row.grants }
  }

  #outcome(changed: boolean): ConsumerOutcome {
    const { cursor } = this.#row
    return { changed, from: cursor, to: cursor, skipped: 0 }
  }
}
