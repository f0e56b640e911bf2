import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import { invariant } from '../../invariant.js'
import { type FetchGate, OPEN_GATE } from './fetch-gate.js'
import type { Capacity, FetchPolicy, Load } from './fetch-policy.js'
import { type Fetched, Fetcher, type Skipped } from './fetcher.js'
import { isIdle, type Isolation, type Workload } from '../held/isolation.js'
import type { Lifecycle } from '../lifecycle.js'
import type { Registration } from '../registration/registration.js'

/**
 * The pause after an empty fetch while the worker defers a last attempt that must run alone. A long poll returns at
 * once while such an attempt waits, so the worker would spin without the pause.
 */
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
 * The state of one fetch.
 * ```
 * idle ──▶ scheduled ──▶ fetching | long-polling ──▶ idle
 * ```
 * A starved consumer skips `scheduled`, and a scheduled fetch that is no longer wanted returns to `idle`.
 *
 * A `long-polling` request waits for up to 20 seconds, and a `fetching` one does not wait. Both states include the retries,
 * which continue for as long as a group's cluster is unavailable. Each of two overlapping long polls has its own state.
 */
type FetchState =
  | 'idle'
  /** The fetch begins at the end of this turn of the event loop. */
  | 'scheduled'
  /** The cluster responds without waiting for messages. */
  | 'fetching'
  | 'long-polling'

/**
 * The state of one of a consumer's fetches, of which at most two are in flight. A second slot is busy only while long
 * polls overlap.
 */
interface Slot {
  readonly fetcher: Fetcher
  state: FetchState
  /** How many messages its request asks for, or 0 if none is in flight. */
  countMax: number
  /** Whether its request may receive an isolated attempt. */
  isAlone: boolean
}

/**
 * Runs the fetches that a consumer's policy asks for, until the consumer stops or its messages end.
 *
 * A consumer fetches unless one of these conditions holds. They are checked in this order:
 *
 * 1. A fetch is in flight or is being retried, and no other may overlap it. While an isolated attempt is deferred, this
 *    includes a pause of `DEFERRING_POLL_MS` after an empty fetch.
 * 2. The consumer is not `open`. It never fetches again, and the worker's promise or the loop ends with any error.
 * 3. A surplus is being released (`Surplus`).
 * 4. The worker drains for an isolated attempt, or holds one. That lasts until the attempt is settled, or the drain
 *    times out (`Isolation`).
 * 5. The topic is `paused` or `dormant` in its pool (`PooledTopic`).
 * 6. The policy asks for no message (`FetchPolicy.countFor`).
 *
 * A response with `avoid_prefetch` concerns a fragile job, which the expiry of its lease would fail:
 *
 * - If a message has `last_attempt`, it runs beside others, unless its previous lease has expired.
 * - If the response has `last_attempt_waits` and the request lacked `starts_at_once`, the consumer starts its
 *   prefetched messages, and fetches again with that field. A pool's long poll never has the field, so the topic
 *   becomes `backlogged` or `probing`.
 * - If the response has `last_attempt_waits` and the request had `starts_at_once`, an isolated attempt is waiting, so
 *   the worker drains.
 *
 * A request has `starts_at_once` if nothing is prefetched, and a free handler waits for each message. In partition and time
 * order, only an idle worker sets the field, so it drains for a withheld job. A loop with a fixed prefetch never sets it.
 */
export class FetchLoop {
  /** The restrictions on this consumer's fetches. A `PooledTopic` installs itself here before the first fetch. */
  gate: FetchGate = OPEN_GATE
  readonly #parts: FetchLoopParts
  readonly #slots: readonly [Slot, Slot]
  /**
   * The number of times that the consumer has released a surplus (prefetched messages that waited too long). If the
   * number grows during a fetch, that fetch may have received later messages than the released ones.
   */
  #releaseCount = 0

  constructor(parts: FetchLoopParts) {
    this.#parts = parts
    const createSlot = (): Slot => ({
      fetcher: new Fetcher(parts.registration, parts.onSkipped),
      state: 'idle',
      countMax: 0,
      isAlone: false,
    })
    this.#slots = [createSlot(), createSlot()]
  }

  get isFetching(): boolean {
    return this.#slots[0].state !== 'idle' || this.#slots[1].state !== 'idle'
  }

  get isLongPolling(): boolean {
    return this.#slots[0].state === 'long-polling' || this.#slots[1].state === 'long-polling'
  }

  /** Whether another fetch may begin, as far as the fetches that are scheduled or in flight are concerned. */
  get mayBegin(): boolean {
    const slot = this.#idleSlot()
    return slot !== undefined && this.#mayJoin(this.#otherOf(slot))
  }

  /**
   * Begins a fetch if the consumer may fetch and has room: at once if it is starved, and otherwise at the end of this
   * turn of the event loop.
   * @param isStarved a handler is free, and none of the prefetched messages can run
   */
  fetchIfWanted(isStarved: boolean): void {
    const slot = this.#idleSlot()
    const count = slot === undefined ? 0 : this.#wantedCount(slot, isStarved)
    if (count === 0) return
    if (isStarved) void this.#fetch(slot!, count)
    else void this.#fetchAfterTurn(slot!)
  }

  surplusReleased(): void {
    this.#releaseCount++
    this.#parts.policy.surplusReleased()
    this.gate.expectBacklog()
  }

  /** Ends the wait of an interruptible long poll, which then returns the messages that are available. */
  interrupt(): void {
    for (const { fetcher } of this.#slots) fetcher.interrupt()
  }

  stop(): void {
    for (const { fetcher } of this.#slots) fetcher.stop()
    this.#parts.isolation.endWaitFor(this.#parts.workload)
  }

  #idleSlot(): Slot | undefined {
    const slots = this.#slots
    return slots[0].state === 'idle' ? slots[0] : slots[1].state === 'idle' ? slots[1] : undefined
  }

  #otherOf(slot: Slot): Slot {
    return this.#slots[slot === this.#slots[0] ? 1 : 0]
  }

  /**
   * Whether two long polls may be in flight at once. That is never so for a pooled topic, because its gate tracks only
   * one fetch.
   */
  get #overlaps(): boolean {
    return this.#parts.policy.overlaps && this.gate === OPEN_GATE && !this.#parts.isolation.isDraining
  }

  /** Returns whether a fetch may begin beside the one in this slot. */
  #mayJoin({ state, isAlone }: Slot): boolean {
    return state === 'idle' || (state === 'long-polling' && !isAlone && this.#overlaps)
  }

  #wantedCount(slot: Slot, isStarved: boolean): number {
    const { lifecycle, surplus, isolation, workload, policy } = this.#parts
    const { gate } = this
    const other = this.#otherOf(slot)
    // No fetch begins while a surplus is being released, because it could receive later messages before the released ones.
    if (!lifecycle.isOpen || surplus?.isReleasing === true) return 0
    if (!isolation.mayFetch(workload) || !gate.mayFetch || !this.#mayJoin(other)) return 0
    const count = policy.countFor(this.#load(), isStarved, gate.countMin)
    return this.#overlaps ? Math.max(Math.min(Math.ceil(count / 2), count - other.countMax), 0) : count
  }

  /**
   * Fetches at the end of this turn of the event loop, so that the request does not delay the start of a handler. Fast
   * handlers have finished by then, so one request asks for all the room that they freed, and is sent with their acks.
   */
  async #fetchAfterTurn(slot: Slot): Promise<void> {
    slot.state = 'scheduled'
    await nextTurn()
    const count = this.#wantedCount(slot, false)
    if (count > 0) return this.#fetch(slot, count)
    slot.state = 'idle'
    this.#parts.lifecycle.wake()
  }

  async #fetch(slot: Slot, countMax: number): Promise<void> {
    const { capacity, policy, isolation, workload, lifecycle, surplus, onFetched, onSkipped } = this.#parts
    const { gate } = this
    const { fetcher } = slot
    const other = this.#otherOf(slot)
    invariant(slot.state === 'idle' || slot.state === 'scheduled', 'a slot has one fetch in flight')
    invariant(lifecycle.isOpen, 'only an open consumer fetches')
    // A fetch that began during a release could receive later messages, which would start before the released ones. The
    // messages of a fetch that was already in flight are released too.
    invariant(surplus?.isReleasing !== true, 'no fetch overtakes the release of a surplus')
    const wasIdle = isIdle(workload)
    const hasRoom = policy.promisesStarts && this.#hasRoomFor(countMax)
    const isAlone = isolation.beginFetch(workload, other.state !== 'idle' || this.#overlaps)
    // An isolated attempt must be the consumer's only message, because a crash that another message causes would
    // dead-letter it. That rules out both the messages that the consumer holds and those of an overlapping fetch.
    invariant(wasIdle || !isAlone, 'only an idle consumer fetches an isolated attempt')
    invariant(
      other.state === 'idle' || !(isAlone || other.isAlone),
      'no fetch overlaps that of an isolated attempt',
    )
    const defers = isolation.isDeferring
    const startsAtOnce =
      hasRoom &&
      (isAlone || !policy.isSequential) &&
      gate.reserve(Math.ceil(countMax / capacity.batchSize), isAlone)
    const holding = holdingFields(isAlone, defers)
    // `isFollowing` (whether the consumer still waits for new messages) is read before the request. An empty response
    // shows that no earlier message remains only if the fetch began after the consumer had stopped following.
    const { isFollowing } = policy
    const waitMs = gate.mayLongPoll(isAlone) ? policy.waitMs : 0
    slot.state = waitMs > 0 ? 'long-polling' : 'fetching'
    slot.countMax = countMax
    slot.isAlone = isAlone
    const releaseCount = this.#releaseCount
    try {
      const fetched = await fetcher.fetch(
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
      onFetched(fetched, fetcher.leasedAt(fetched), this.#releaseCount > releaseCount)
      onSkipped(fetched.skipped)
      if (needsPromise) return
      if (fetched.last_attempt_waits === true && !fetcher.isStopped) {
        if (!defers) isolation.drainFor(workload, capacity.concurrency > 1)
        else if (isEmpty) await delay(DEFERRING_POLL_MS)
      }
      if (!isFollowing && isEmpty && fetched.skipped === undefined) await this.#endIfDrained(fetched, wasIdle)
    } catch (error) {
      this.#end({ error })
    } finally {
      slot.state = 'idle'
      slot.countMax = 0
      lifecycle.wake()
    }
  }

  #hasRoomFor(count: number): boolean {
    const { workload, policy, freeCount } = this.#parts
    return workload.held.prefetchedCount === 0 && count <= policy.roomOf(freeCount())
  }

  /**
   * Returns whether the cluster has withheld a job until a fetch promises, with `starts_at_once`, that a free handler
   * awaits each message. The worker can then receive the job without first finishing its other messages.
   */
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
    // The consumer checks again when it is idle, because the messages that it holds may unblock others, or be redelivered.
    else if (!wasIdle) policy.fetchWhenIdle()
    else if (await this.#slots[0].fetcher.isDrained(empty)) this.#end()
    else policy.pollForRest()
  }

  /** Ends the consumer, because no messages remain with `follow: false`, or because a fetch has failed permanently. */
  #end(failure?: { readonly error: unknown }): void {
    const { lifecycle } = this.#parts
    if (!lifecycle.isOpen) return
    if (failure !== undefined) lifecycle.fail(failure.error)
    lifecycle.moveTo('ending')
    // Both fetchers stop, because an overlapping long poll would delay the consumer's end.
    for (const { fetcher } of this.#slots) fetcher.stop()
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
