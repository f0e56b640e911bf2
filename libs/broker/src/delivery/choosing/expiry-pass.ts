import { EXPIRED_AT_ONCE, marginMsAfter, planExpiry } from '../leasing/job-expiry.js'
import type { PassParts, Step } from './lease-step.js'

/**
 * How many messages a lease request examines for its first `expire` operation. The number grows for the next ones while
 * most of the messages are past their deadlines.
 */
const EXAMINED_MIN = 32
/**
 * How often one lease request pauses for the commit of its `expire` operations. It then returns, and the read manager
 * repeats it.
 */
const YIELDS_MAX = 4

/** The steps of a lease request that has reached overdue jobs. Those jobs do not count towards the request's limits. */
export class ExpiryPass {
  readonly #parts: PassParts
  #messagesMax = EXAMINED_MIN
  #examinedSinceYield = 0
  #yields = 0

  constructor(parts: PassParts) {
    this.#parts = parts
  }

  /**
   * Proposes the expiry of overdue jobs.
   * @param overdue in ascending order
   * @throws BrokerError OVERLOADED
   */
  step(overdue: readonly number[]): Step {
    const { leased } = this.#parts
    const { messagesMax } = EXPIRED_AT_ONCE
    let expiredTo = 0
    for (const offset of overdue) {
      if (offset < expiredTo || this.#examinedSinceYield >= messagesMax) continue
      leased.marginMs ||= marginMsAfter(this.#parts, offset)
      let operation
      try {
        operation = planExpiry(this.#parts, offset, leased.marginMs, this.#messagesMax)
      } catch (error) {
        // The leased messages must reach their worker. Its next request reports the error.
        if (leased.count > 0) return 'done'
        throw error
      }
      this.#examinedSinceYield += this.#messagesMax
      if (operation === undefined) continue
      leased.propose(operation)
      expiredTo = operation.to
      this.#messagesMax = Math.min(Math.max(4 * operation.offsets.length, EXAMINED_MIN), messagesMax)
    }
    if (this.#examinedSinceYield < messagesMax) return 'continue'
    this.#examinedSinceYield = 0
    if (leased.count === 0 && ++this.#yields < YIELDS_MAX) return leased.committed().then(() => 'continue')
    leased.hasMore = leased.count === 0
    return 'done'
  }
}
