import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import type { Capacity, FetchPolicy, Load } from './fetch-policy.js'
import { type Fetched, Fetcher, type Skipped } from './fetcher.js'
import { isIdle, type Isolation, type Workload } from '../held/isolation.js'
import type { Registration } from '../registration/registration.js'

/** The pause between fetches while a last attempt is deferred. Long polls return at once then, so the worker would spin. */
const DEFERRING_POLL_MS = 200

export interface FetchLoopParts {
  readonly registration: Registration
  readonly capacity: Capacity
  readonly policy: FetchPolicy
  readonly isolation: Isolation
  readonly workload: Workload
  readonly mayFetch: () => boolean
  readonly freeCount: () => number
  /** @param leasedAt the monotonic time at which the leases began */
  readonly onFetched: (fetched: Fetched, leasedAt: number) => void
  readonly onSkipped: (skipped: Skipped | undefined) => void
  /** Called when no messages remain with `follow: false`, or when a fetch has failed permanently. */
  readonly onEnd: (failure?: { readonly error: unknown }) => void
  readonly onChange: () => void
}

/** Runs the fetches that a consumer's policy asks for, until the consumer stops or its messages end. */
export class FetchLoop {
  readonly #parts: FetchLoopParts
  readonly #fetcher: Fetcher
  #state: 'idle' | 'scheduled' | 'fetching' | 'long-polling' = 'idle'
  #isOutOfOrder = false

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

  /** Whether the consumer expects messages within a round trip or two, so that a pool's other topics wait for them. */
  get isRefilling(): boolean {
    const { policy, workload } = this.#parts
    return policy.isAwaited && this.#state !== 'long-polling' && (this.isFetching || workload.isSettling())
  }

  /** Whether the messages of the latest fetch may have overtaken a surplus that was released while it was in flight. */
  get isOutOfOrder(): boolean {
    return this.#isOutOfOrder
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
    this.#isOutOfOrder = true
    this.#parts.policy.surplusReleased()
  }

  /** Ends the fetch in flight of an exclusive consumer as soon as possible, and keeps it from long-polling again. */
  interrupt(): void {
    if (!this.isFetching) return
    this.#parts.policy.probeOnce()
    this.#fetcher.interrupt()
  }

  stop(): void {
    this.#fetcher.stop()
    this.#parts.isolation.endWaitFor(this.#parts.workload)
  }

  #wantedCount(isStarved: boolean): number {
    const { mayFetch, isolation, workload, policy } = this.#parts
    return mayFetch() && isolation.mayFetch(workload) ? policy.countFor(this.#load(), isStarved) : 0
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
    this.#parts.onChange()
  }

  async #fetch(countMax: number): Promise<void> {
    const { capacity, policy, isolation, workload, onFetched, onSkipped, onEnd, onChange } = this.#parts
    const wasIdle = isIdle(workload)
    const isAlone = isolation.beginFetch(workload)
    const defers = isolation.isDeferring
    const holding = defers ? { has_others: true, defer_last_attempts: true } : { has_others: true }
    // Only a fetch that begins after the consumer has stopped following can show that no earlier message remains.
    const { isFollowing } = policy
    const waitMs = isAlone && capacity.isPooled === true ? 0 : policy.waitMs
    this.#state = waitMs > 0 ? 'long-polling' : 'fetching'
    this.#isOutOfOrder = false
    try {
      const fetched = await this.#fetcher.fetch(
        countMax,
        waitMs,
        isAlone ? {} : holding,
        waitMs > 0 && policy.canBeExclusive,
      )
      const isEmpty = fetched.messages.length === 0
      isolation.endWaitFor(workload)
      policy.fetched(fetched, countMax, this.#load())
      onFetched(fetched, this.#fetcher.leasedAt(fetched))
      onSkipped(fetched.skipped)
      if (fetched.last_attempt_waits === true && !this.#fetcher.isStopped) {
        if (!defers) isolation.drainFor(workload, capacity.concurrency > 1)
        else if (isEmpty) await delay(DEFERRING_POLL_MS)
      }
      if (!isFollowing && isEmpty && fetched.skipped === undefined) await this.#endIfDrained(fetched, wasIdle)
    } catch (error) {
      onEnd({ error })
    } finally {
      this.#state = 'idle'
      onChange()
    }
  }

  /**
   * After an empty fetch with `follow: false`, ends the consumer if no messages remain, and otherwise schedules the
   * next fetch.
   * @param wasIdle the consumer held no messages when the empty fetch began
   */
  async #endIfDrained(empty: Fetched, wasIdle: boolean): Promise<void> {
    const { registration, policy, onEnd } = this.#parts
    if (registration.leases === undefined) onEnd()
    // The messages that the consumer holds may unblock other messages, or be redelivered.
    else if (!wasIdle) policy.fetchWhenIdle()
    else if (await this.#fetcher.isDrained(empty)) onEnd()
    else policy.pollForRest()
  }

  #load(): Load {
    const { workload, freeCount } = this.#parts
    return {
      prefetched: workload.held.prefetchedCount,
      freeCount: freeCount(),
      isSettling: workload.isSettling(),
      isRunning: workload.held.running.size > 0,
      isIdle: isIdle(workload),
    }
  }
}
