import type { Delivery } from './delivery.js'
import { endsWithin } from '../ends-within.js'
import type { Leases } from './leases.js'

/**
 * How old the cluster's last response about a prefetched message may be when its handler starts. After that time, the
 * message is first checked for a cancellation.
 */
const UNCHECKED_MS_MAX = 250
/**
 * After this many round-trip times in which the consumer has started no batch, a prefetched message is checked for a
 * cancellation, even before `UNCHECKED_MS_MAX`. Such checks take at most 5% of the consumer's time.
 */
const IDLE_ROUND_TRIPS = 20
const IDLE_MS_MIN = 20
/**
 * The timeout of a check for cancellations. The unconfirmed messages are then released, so that an unavailable
 * partition does not stop the others.
 */
const CHECK_MS_MAX = 1000

/**
 * Keeps prefetched jobs that have been cancelled from starting. A lease extension reports cancellations, so a message that
 * has waited is extended before it starts. Fast handlers reach their messages before that is due.
 */
export class PrefetchChecks {
  readonly #leases: Pick<Leases, 'extendNow'>
  readonly #onChecked: (unconfirmed: readonly Delivery[]) => void
  #isChecking = false
  #idleMs = IDLE_MS_MIN

  /** @param onChecked must release the prefetched deliveries whose check has failed */
  constructor(leases: Pick<Leases, 'extendNow'>, onChecked: (unconfirmed: readonly Delivery[]) => void) {
    this.#leases = leases
    this.#onChecked = onChecked
  }

  get isChecking(): boolean {
    return this.#isChecking
  }

  /**
   * Returns whether a delivery needs a check before it starts.
   * @param startedAt the monotonic time at which the consumer's latest batch started
   */
  isDue({ checkedAt }: Delivery, startedAt: number, now: number): boolean {
    const hasIdled = now - Math.max(checkedAt, startedAt) > this.#idleMs
    return hasIdled || now - checkedAt > UNCHECKED_MS_MAX
  }

  /**
   * Extends the deliveries' leases to learn of cancellations, and then calls `onChecked`. The consumer has released the
   * cancelled deliveries by then. It never rejects.
   */
  async check(deliveries: readonly Delivery[]): Promise<void> {
    this.#isChecking = true
    const sentAt = performance.now()
    await endsWithin(this.#leases.extendNow(deliveries), CHECK_MS_MAX)
    const now = performance.now()
    this.#idleMs = Math.max(IDLE_ROUND_TRIPS * (now - sentAt), IDLE_MS_MIN)
    this.#isChecking = false
    this.#onChecked(deliveries.filter(({ state, checkedAt }) => state === 'prefetched' && checkedAt < sentAt))
  }
}
