import type { Delivery } from './delivery.js'
import { endsWithin } from '../ends-within.js'
import type { Leases } from './leases.js'

/** The longest time from the cluster's last response about a prefetched message to the start of its handler. */
const UNCHECKED_MS_MAX = 250
/** A worker that has started nothing for this many round trips checks sooner, which costs it at most 5% of its time. */
const STALL_ROUND_TRIPS = 20
const STALL_MS_MIN = 20
/** If a check takes longer, its messages are released, so that an unavailable partition does not stop the others. */
const CHECK_MS_MAX = 1000

/**
 * Keeps prefetched jobs that have been cancelled from starting. A lease extension reports cancellations, so a message that
 * has waited is extended before it starts. Fast handlers reach their messages before that is due.
 */
export class PrefetchChecks {
  readonly #leases: Pick<Leases, 'extendNow'>
  readonly #onChecked: (unconfirmed: readonly Delivery[]) => void
  #isChecking = false
  #stallMs = STALL_MS_MIN

  /** @param onChecked must release the prefetched deliveries whose check has failed */
  constructor(leases: Pick<Leases, 'extendNow'>, onChecked: (unconfirmed: readonly Delivery[]) => void) {
    this.#leases = leases
    this.#onChecked = onChecked
  }

  get isChecking(): boolean {
    return this.#isChecking
  }

  /** @param startedAt the monotonic time at which the consumer's latest batch started */
  isDue({ checkedAt }: Delivery, startedAt: number, now: number): boolean {
    const isStalled = now - Math.max(checkedAt, startedAt) > this.#stallMs
    return isStalled || now - checkedAt > UNCHECKED_MS_MAX
  }

  /** Never rejects. The consumer releases the cancelled deliveries before `onChecked` is called. */
  async check(deliveries: readonly Delivery[]): Promise<void> {
    this.#isChecking = true
    const sentAt = performance.now()
    await endsWithin(this.#leases.extendNow(deliveries), CHECK_MS_MAX)
    const now = performance.now()
    this.#stallMs = Math.max(STALL_ROUND_TRIPS * (now - sentAt), STALL_MS_MIN)
    this.#isChecking = false
    this.#onChecked(deliveries.filter(({ state, checkedAt }) => state === 'prefetched' && checkedAt < sentAt))
  }
}
