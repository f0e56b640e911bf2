import type { Available, ConsumerLeases } from '@sluice/partition'
import { lastAttemptOf } from '../leasing/last-attempts.js'
import type { OrderPass, PassParts, Step } from './lease-step.js'
import type { RangePass } from './range-pass.js'
import { withheldFor } from './withheld-jobs.js'

/** The steps of a lease request that takes the oldest available messages, as in the orders `any` and `partition`. */
export class OffsetPass implements OrderPass {
  protected readonly parts: PassParts
  protected readonly ranges: RangePass

  constructor(parts: PassParts, ranges: RangePass) {
    this.parts = parts
    this.ranges = ranges
  }

  step(leases: ConsumerLeases, now: number): Step {
    const next = this.#next(leases)
    if (next === undefined) return this.ranges.end()
    if (next.earlier === undefined) return this.leaseNew(next, leases, now)
    return this.ranges.lease(this.#preferIsolated(next, leases), leases, now)
  }

  canReportDeleted(leases: ConsumerLeases): boolean {
    return this.#next(leases) !== undefined
  }

  /** Takes the step for messages that the consumer has not reached before. */
  protected leaseNew(next: Available, leases: ConsumerLeases, now: number): Step {
    const { leader, leased } = this.parts
    const countBefore = leased.count
    const hasBackoffs = leases.counts['backing-off'] > 0
    const step = this.ranges.lease(next, leases, now)
    if (step !== 'continue' || hasBackoffs) return step
    // Redeliveries have come first, so after the last new message another step would find nothing.
    return leased.count - countBefore === leader.projection.stableOffset - next.from ? 'done' : step
  }

  #next(leases: ConsumerLeases): Available | undefined {
    const next = leases.next(this.ranges.deferredTo)
    return next.from < this.parts.leader.projection.stableOffset ? next : undefined
  }

  /**
   * Returns the messages to lease instead of `first`: for an idle worker, a last attempt that must run alone goes
   * before earlier redeliveries. Those may be postponed again and again, and each time the worker would finish all its
   * jobs to become idle, without reaching the last attempt.
   */
  #preferIsolated(first: Available, leases: ConsumerLeases): Available {
    const { leader, request, leased } = this.parts
    const { hasOthers, order, messagesMax, sharesLast = false } = request
    if (hasOthers || order === 'partition' || leased.count > 0 || this.ranges.hasDeferred) return first
    const withheld = withheldFor(leader, request, leases)
    if (withheld !== undefined || !sharesLast) return withheld ?? first
    let next = first
    for (let i = 0; i < messagesMax && next.earlier !== undefined; i++) {
      if (lastAttemptOf(request, next.earlier) === 'alone') return next
      next = leases.next(next.to)
    }
    return first
  }
}
