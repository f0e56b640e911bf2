import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import { invariant } from '../../invariant.js'
import { type FetchGate, OPEN_GATE } from './fetch-gate.js'
import type { Capacity, FetchPolicy, Load } from './fetch-policy.js'
import { type Fetched, Fetcher, type Skipped } from './fetcher.js'
import { isIdle, type Isolation, type Workload } from '../held/isolation.js'
import type { Lifecycle } from '../lifecycle.js'
import type { Registration } from '../registration/registration.js'

/** The pause between fetches while a last attempt is deferred. Long polls return at once then, so the worker would spin. */
const DEFERRING_POLL_MS = 200

export interface FetchLoopParts {
  readonly registration: Registration
  readonly capacity: Capacity
  readonly policy: FetchPolicy
  readonly isolation: Isolation
  readonly workload: Workload
  readonly lifecycle: Lifecycle
  readonly surplus: { readonly isReleasing: boolean } | undefined
  readonly freeCount: () => number
  /**
   * @param leasedAt the monotonic time at which the leases began
   * @param isOutOfOrder the messages may have overtaken a surplus that was released while the fetch was in flight
   */
  readonly onFetched: (fetched: Fetched, leasedAt: number, isOutOfOrder: boolean) => void
  readonly onSkipped: (skipped: Skipped | undefined) => void
}

/**
 * The state of a consumer's fetch.
 * ```
 * idle ──▶ scheduled ──▶ fetching | long-polling ──▶ idle
 * ```
 * A starved consumer skips `scheduled`, and a scheduled fetch that is no longer wanted returns to `idle`.
 */
type FetchState =
  | 'idle'
  /** It begins at the end of this turn of the event loop. */
  | 'scheduled'
  /** The cluster responds without waiting for messages. */
  | 'fetching'
  | 'long-polling'

/** Runs the fetches that a consumer's policy asks for, until the consumer stops or its messages end. */
export class FetchLoop {
  /** A pool replaces it before the first fetch. */
  gate: FetchGate = OPEN_GATE
  readonly #parts: FetchLoopParts
  readonly #fetcher: Fetcher
  #state: FetchState = 'idle'
  /** How often a surplus has been released. */
  #releaseCount = 0

  constructor(parts: FetchLoopParts) {
    this.#parts = parts
    this.#fetcher = new Fetcher(parts.registration, parts.onSkipped)
  }

  get isFetching(): boolean {
    return this.#state !== 'idle'
  }

  get isLongPolling(): boolean {
    return this.#state === 'long-polling'
  }

  /** @param isStarved a handler is free, and none of the prefetched messages can run */
  fetchIfWanted(isStarved: boolean): void {
    if (this.isFetching) return
    const count = this.#wantedCount(isStarved)
    if (count === 0) return
    if (isStarved) void this.#fetch(count)
    else void this.#fetchAfterTurn()
  }

  surplusReleased(): void {
    this.#releaseCount++
    this.#parts.policy.surplusReleased()
    this.gate.expectBacklog()
  }

  /** Ends the wait of an interruptible long poll, which then returns the messages that are available. */
  interrupt(): void {
    this.#fetcher.interrupt()
  }

  stop(): void {
    this.#fetcher.stop()
    this.#parts.isolation.endWaitFor(this.#parts.workload)
  }

  #wantedCount(isStarved: boolean): number {
    const { lifecycle, surplus, isolation, workload, policy } = this.#parts
    const { gate } = this
    // A fetch that overtook a release would receive later messages first.
    if (!lifecycle.isOpen || surplus?.isReleasing === true) return 0
    if (!isolation.mayFetch(workload) || !gate.mayFetch) return 0
    return policy.countFor(this.#load(), isStarved, gate.countMin)
  }

  /**
   * Fetches at the end of this turn of the event loop, so that the request does not delay the start of a handler. Fast
   * handlers have finished by then, so one request asks for all the room that they freed, and is sent with their acks.
   */
  async #fetchAfterTurn(): Promise<void> {
    this.#state = 'scheduled'
    await nextTurn()
    const count = this.#wantedCount(false)
    if (count > 0) return this.#fetch(count)
    this.#state = 'idle'
    this.#parts.lifecycle.wake()
  }

  async #fetch(countMax: number): Promise<void> {
    const { capacity, policy, isolation, workload, lifecycle, surplus, onFetched, onSkipped } = this.#parts
    const { gate } = this
    invariant(this.#state === 'idle' || this.#state === 'scheduled', 'a consumer has one fetch in flight')
    invariant(lifecycle.isOpen, 'only an open consumer fetches')
    invariant(surplus?.isReleasing !== true, 'no fetch overtakes the release of a surplus')
    const wasIdle = isIdle(workload)
    const hasRoom = policy.promisesStarts && this.#hasRoomFor(countMax)
    const isAlone = isolation.beginFetch(workload)
    invariant(wasIdle || !isAlone, 'only an idle consumer fetches an isolated attempt')
    const defers = isolation.isDeferring
    const startsAtOnce =
      hasRoom &&
      (isAlone || !policy.isSequential) &&
      gate.reserve(Math.ceil(countMax / capacity.batchSize), isAlone)
    const holding = holdingFields(isAlone, defers)
    // Only a fetch that begins after the consumer has stopped following can show that no earlier message remains.
    const { isFollowing } = policy
    const waitMs = gate.mayLongPoll(isAlone) ? policy.waitMs : 0
    this.#state = waitMs > 0 ? 'long-polling' : 'fetching'
    const releaseCount = this.#releaseCount
    try {
      const fetched = await this.#fetcher.fetch(
        countMax,
        waitMs,
        startsAtOnce ? { starts_at_once: true, ...holding } : holding,
        waitMs > 0 && gate.isInterruptible,
      )
      const isEmpty = fetched.messages.length === 0
      isolation.endWaitFor(workload)
      policy.fetched(fetched, countMax, this.#load())
      const needsPromise = !startsAtOnce && this.#awaitsPromise(fetched)
      if (needsPromise) policy.expectBacklog()
      gate.fetched()
      if (needsPromise) gate.expectBacklog()
      onFetched(fetched, this.#fetcher.leasedAt(fetched), this.#releaseCount > releaseCount)
      onSkipped(fetched.skipped)
      if (needsPromise) return
      if (fetched.last_attempt_waits === true && !this.#fetcher.isStopped) {
        if (!defers) isolation.drainFor(workload, capacity.concurrency > 1)
        else if (isEmpty) await delay(DEFERRING_POLL_MS)
      }
      if (!isFollowing && isEmpty && fetched.skipped === undefined) await this.#endIfDrained(fetched, wasIdle)
    } catch (error) {
      this.#end({ error })
    } finally {
      this.#state = 'idle'
      lifecycle.wake()
    }
  }

  #hasRoomFor(count: number): boolean {
    const { workload, policy, freeCount } = this.#parts
    return workload.held.prefetchedCount === 0 && count <= policy.roomOf(freeCount())
  }

  /** Returns whether the cluster has withheld a job that a fetch with `starts_at_once` can receive without a drain. */
  #awaitsPromise({ avoid_prefetch, last_attempt_waits }: Fetched): boolean {
    const { policy } = this.#parts
    return (
      avoid_prefetch === true && last_attempt_waits === true && policy.promisesStarts && !policy.isSequential
    )
  }

  /**
   * After an empty fetch with `follow: false`, ends the consumer if no messages remain, and otherwise schedules the
   * next fetch.
   * @param wasIdle the consumer held no messages when the empty fetch began
   */
  async #endIfDrained(empty: Fetched, wasIdle: boolean): Promise<void> {
    const { registration, policy } = this.#parts
    if (registration.leases === undefined) this.#end()
    // The messages that the consumer holds may unblock other messages, or be redelivered.
    else if (!wasIdle) policy.fetchWhenIdle()
    else if (await this.#fetcher.isDrained(empty)) this.#end()
    else policy.pollForRest()
  }

  /** Ends the consumer, because no messages remain with `follow: false`, or because a fetch has failed permanently. */
  #end(failure?: { readonly error: unknown }): void {
    const { lifecycle } = this.#parts
    if (!lifecycle.isOpen) return
    if (failure !== undefined) lifecycle.fail(failure.error)
    lifecycle.moveTo('ending')
  }

  #load(): Load {
    const { workload, freeCount } = this.#parts
    const prefetched = workload.held.prefetchedCount
    const isRunning = workload.held.running.size > 0
    const isSettling = workload.isSettling()
    return {
      prefetched,
      freeCount: freeCount(),
      isSettling,
      isRunning,
      isIdle: prefetched === 0 && !isRunning && !isSettling,
    }
  }
}

function holdingFields(isAlone: boolean, defers: boolean): object {
  if (isAlone) return {}
  return defers ? { has_others: true, defer_last_attempts: true } : { has_others: true }
}
