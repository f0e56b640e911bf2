import type { HeldDeliveries, Batch } from './held-deliveries.js'

/** The timeout of a first drain, during which a worker stops fetching so that its running handlers can finish. */
const FIRST_DRAIN_MS = 2000
const DRAIN_MS_MAX = 600_000
/**
 * The longest time for which a worker's other topics wait for the fetch of a last attempt, whose topic may be
 * unavailable.
 */
const FETCH_MS_MAX = 1000

/** The work that one consumer holds. Each consumer of a worker is a member of its `Isolation`. */
export interface Workload {
  readonly held: HeldDeliveries
  readonly isSettling: () => boolean
}

export function isIdle({ held, isSettling }: Workload): boolean {
  return held.prefetchedCount === 0 && held.running.size === 0 && !isSettling()
}

/**
 * Runs an isolated last attempt (`Delivery.isIsolated`) alone among all topics of a worker, because a crash would
 * dead-letter its message. The worker first drains: it stops fetching until it holds nothing. If that times out, it
 * resumes fetching, defers such messages until the slow handlers have finished, and doubles the next timeout.
 *
 * 1. A response reports that such an attempt is waiting, and the worker drains. The drain has a timeout only with a
 *    concurrency above 1, and the timeout grows up to ten minutes.
 * 2. The attempt's topic fetches it. The other topics wait for that fetch for up to a second.
 * 3. The attempt runs alone. No topic fetches until that consumer has settled all its messages.
 */
export class Isolation {
  readonly #members: Workload[] = []
  readonly #onTimeout: () => void
  readonly #isPooled: boolean
  /** The member that fetches next, once the worker has drained. */
  #next: Workload | undefined
  #isNextFetching = false
  /** The members that have received a last attempt, and have not been idle since. */
  readonly #holders = new Set<Workload>()
  #slow: readonly Batch[] = []
  #drainMs = FIRST_DRAIN_MS
  #timer: NodeJS.Timeout | undefined

  constructor(onTimeout: () => void, { isPooled = false } = {}) {
    this.#isPooled = isPooled
    this.#onTimeout = onTimeout
  }

  add(member: Workload): void {
    this.#members.push(member)
  }

  /**
   * Whether no handler is running and no ack, nack or release is in flight, so that a crash could not undo any
   * handler's work.
   */
  get isQuiet(): boolean {
    return this.#members.every(({ held, isSettling }) => held.running.size === 0 && !isSettling())
  }

  /** Whether an isolated attempt is running together with any other message. */
  get isBreached(): boolean {
    const running = this.#running().flat()
    return running.length > 1 && running.some(({ isIsolated }) => isIsolated)
  }

  get isDraining(): boolean {
    return this.#next !== undefined
  }

  get isDeferring(): boolean {
    if (this.#slow.length === 0) return false
    if (this.#slow.some((batch) => this.#members.some(({ held }) => held.running.has(batch)))) return true
    this.#slow = []
    return false
  }

  mayStart(member: Workload): boolean {
    if (!this.#hasHolders()) return !this.#isNextFetching
    return this.#holders.has(member) && !this.#running().some(([first]) => first!.isIsolated)
  }

  mayFetch(member: Workload): boolean {
    if (this.#hasHolders()) return false
    return this.#next === undefined || (this.#next === member && this.#members.every(isIdle))
  }

  /**
   * Records the start of a fetch that `mayFetch` allowed, and returns whether it may receive a last attempt. In a pool,
   * an idle worker's long poll may not: another topic could start a handler before the response arrives.
   * @param overlaps a second fetch may be in flight beside this one, and its messages could start beside the last
   *   attempt
   */
  beginFetch(member: Workload, overlaps: boolean): boolean {
    if (this.#next !== member) return !this.#isPooled && !overlaps && isIdle(member)
    this.#drainMs = FIRST_DRAIN_MS
    this.#isNextFetching = true
    this.#resumeAfter(FETCH_MS_MAX)
    return true
  }

  hold(member: Workload): void {
    this.#holders.add(member)
  }

  /**
   * Drains the worker for a last attempt that waits in a member's topic.
   * @param hasTimeout false if the worker has no second handler that the wait could leave idle
   */
  drainFor(member: Workload, hasTimeout: boolean): void {
    if (this.#next !== undefined) return
    this.#next = member
    if (hasTimeout) this.limitDrain()
  }

  /** Starts the timeout of a drain that has none. */
  limitDrain(): void {
    if (this.#next !== undefined && this.#timer === undefined) this.#resumeAfter(this.#drainMs)
  }

  /** Ends the drain for this member's last attempt, if there is one, so that the other members may fetch again. */
  endWaitFor(member: Workload): void {
    if (this.#next !== member) return
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#next = undefined
    this.#isNextFetching = false
  }

  #resumeAfter(timeoutMs: number): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => {
      this.#slow = this.#running()
      if (this.#slow.length > 0) this.#drainMs = Math.min(2 * this.#drainMs, DRAIN_MS_MAX)
      this.endWaitFor(this.#next!)
      this.#onTimeout()
    }, timeoutMs)
  }

  #running(): Batch[] {
    return this.#members.flatMap(({ held }) => [...held.running.keys()])
  }

  #hasHolders(): boolean {
    if (this.#holders.size === 0) return false
    for (const holder of this.#holders) if (isIdle(holder)) this.#holders.delete(holder)
    return this.#holders.size > 0
  }
}
