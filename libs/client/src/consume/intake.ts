import { areInvariantsChecked, invariant } from '../invariant.js'
import { FetchLoop, type FetchLoopParts } from './fetch/fetch-loop.js'
import type { FetchPolicy } from './fetch/fetch-policy.js'
import type { Fetched } from './fetch/fetcher.js'
import { Delivery } from './held/delivery.js'
import type { Batch, HeldDeliveries } from './held/held-deliveries.js'
import type { Workload } from './held/isolation.js'
import type { Leases } from './held/leases.js'
import type { PrefetchChecks } from './held/prefetch-checks.js'
import type { OutcomeHooks } from './settle/outcome-hooks.js'
import type { Settler } from './settle/settler.js'
import { reportOf, type Throttle } from './throttle.js'

interface IntakeParts extends Omit<FetchLoopParts, 'workload' | 'surplus' | 'freeCount' | 'onFetched'> {
  readonly held: HeldDeliveries
  readonly leases: Leases | undefined
  readonly checks: PrefetchChecks | undefined
  readonly settler: Settler
  readonly hooks: OutcomeHooks | undefined
  readonly throttle: Throttle | undefined
}

/**
 * Takes a consumer's messages from the fetch to the start of a handler. `Consumer.take` drives it, or else a
 * `WorkerPool`: each calls `start` for the next batch, and then `refill` to fetch more.
 *
 * The consumer has no free handler in these cases:
 *
 * - `concurrency` batches are running, or the pool has set the free handlers aside for other topics.
 * - Another topic holds an isolated attempt, or is fetching one.
 * - More than 1 MiB of results is waiting to be sent.
 * - The outcomes that wait for `onCompleted` or `onFailed` have reached twice the number of messages that can run at
 *   once, and at least 100. Hooks have no timeout, and each one that ends makes room.
 * - `sluice forward` has opened its circuit breaker (`Throttle`).
 */
export class Intake {
  readonly fetches: FetchLoop
  readonly policy: FetchPolicy
  readonly #parts: IntakeParts
  readonly #workload: Workload

  constructor(parts: IntakeParts) {
    const { held, settler } = parts
    this.policy = parts.policy
    this.#parts = parts
    this.#workload = { held, isSettling: () => settler.isSettling }
    parts.isolation.add(this.#workload)
    this.fetches = new FetchLoop({
      ...parts,
      workload: this.#workload,
      surplus: settler.surplus,
      freeCount: () => this.#offeredCount(),
      onFetched: (fetched, leasedAt, isOutOfOrder) => this.#receive(fetched, leasedAt, isOutOfOrder),
    })
  }

  get hasPrefetched(): boolean {
    return this.#parts.held.prefetchedCount > 0
  }

  get runningCount(): number {
    return this.#parts.held.running.size
  }

  /** Whether no fetch, ack, nack or release is queued or in flight. */
  get isQuiet(): boolean {
    return !this.fetches.isFetching && !this.#parts.settler.isSettling
  }

  /** Whether prefetched messages wait for a check that their jobs are not cancelled. */
  get isChecking(): boolean {
    return this.#parts.checks?.isChecking === true
  }

  /** The number of prefetched messages that the free handlers are about to start. Any others may be released as a surplus. */
  get neededCount(): number {
    return this.#parts.lifecycle.isOpen ? this.policy.roomOf(this.#offeredCount()) : Infinity
  }

  /** Returns the next batch and marks it as running, if a handler is free and a prefetched message may start. */
  start(): Batch | undefined {
    const { held, lifecycle, isolation } = this.#parts
    const batch =
      held.prefetchedCount > 0 && this.#freeCount() > 0 ? held.start(performance.now()) : undefined
    if (batch !== undefined && areInvariantsChecked()) {
      // A handler that a closing consumer started could still be running after `close()` has resolved.
      invariant(!lifecycle.isClosing, 'a closing consumer starts no handler')
      // An isolated attempt runs alone, because a crash that another message's handler causes would dead-letter it.
      invariant(!isolation.isBreached, 'no handler starts beside an isolated attempt')
    }
    return batch
  }

  /**
   * Fetches more messages if there is room for them.
   * @param isDry `start` has just returned no batch
   */
  refill(isDry: boolean): void {
    if (!this.fetches.mayBegin) return
    this.fetches.fetchIfWanted(isDry && !this.isChecking && this.#offeredCount() > 0)
  }

  /**
   * Adapts the prefetch and the fetches to a change of the concurrency. After a decrease, `Surplus` later releases the
   * prefetched messages that wait too long.
   */
  resize(): void {
    const { capacity, isolation, lifecycle } = this.#parts
    this.policy.resize()
    this.fetches.gate.resize()
    if (capacity.concurrency > 1) isolation.limitDrain()
    lifecycle.wake()
  }

  /** Returns the number of batches that may start now. */
  #freeCount(): number {
    const { capacity, hooks, settler, isolation, throttle } = this.#parts
    if (hooks?.isBacklogged === true || settler.isBacklogged || !isolation.mayStart(this.#workload)) return 0
    return Math.min(Math.max(capacity.concurrency - this.runningCount, 0), throttle?.startsMax ?? Infinity)
  }

  /** Returns the number of free handlers that the consumer may fetch for. */
  #offeredCount(): number {
    return Math.min(this.#freeCount(), this.fetches.gate.offeredCount)
  }

  #receive(fetched: Fetched, leasedAt: number, isOutOfOrder: boolean): void {
    const { registration, lifecycle, held, leases, settler, isolation, throttle } = this.#parts
    // The cluster sets `last_attempt` both on an attempt that must run alone (isolated) and on a job that one lease
    // expiry would fail (fragile). A fragile job is isolated only if its previous lease has expired, because only then
    // may it have crashed a process.
    const hasFragile = fetched.avoid_prefetch === true && this.policy.avoidsPrefetch
    const deliveries = fetched.messages.map((fields) => {
      const isIsolated =
        fields.last_attempt === true && (!hasFragile || fields.previous_lease_expired === true)
      const delivery = new Delivery(settler, fields, isIsolated)
      if (fields.expires_in_ms !== undefined) delivery.startBy = leasedAt + fields.expires_in_ms
      return delivery
    })
    leases?.track(deliveries, leasedAt, fetched.lease_ms)
    throttle?.fetched?.(reportOf(fetched, deliveries, leasedAt, registration))
    if (lifecycle.isStopped || throttle?.startsMax === 0) settler.releaseAll(deliveries)
    else if (isOutOfOrder) settler.surplus!.release(deliveries)
    else {
      held.add(deliveries)
      settler.surplus?.watch(deliveries, this.policy.holdMs)
      if (deliveries.some(({ isIsolated }) => isIsolated)) isolation.hold(this.#workload)
    }
  }
}
