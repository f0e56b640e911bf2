import { BrokerError } from '@sluice/domain'
import { type Clock, noteLimitReached, systemClock } from '@sluice/foundation'

interface Waiter {
  readonly offset: number
  /** The consumer whose lease changes also end the wait, or 0 for none. */
  readonly consumerId: number
  readonly deadline: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

export const WAITERS_MAX = 10_000
/** Long polls that expire within this interval are ended together. */
const SWEEP_MS_MIN = 25

/** The events that end a long poll, whichever happens first. */
export interface AwaitedUpdate {
  /** The wait ends when the partition's last stable offset exceeds this offset. */
  readonly offset: number
  /** The wait ends when messages of this consumer are acknowledged, nacked or released. */
  readonly consumerId?: number
}

/**
 * The long polls that are waiting on one partition. They share a single timer, which keeps running after
 * the last one ends, because the next usually follows at once.
 */
export class EndWaiters {
  readonly #clock: Clock
  #waiters: Waiter[] = []
  #listeners: Set<() => void> | undefined
  #sweeper: { readonly timer: NodeJS.Timeout; readonly atMs: number } | undefined

  constructor(clock: Clock = systemClock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#waiters.length === 0 && (this.#listeners?.size ?? 0) === 0
  }

  wait({ offset, consumerId = 0 }: AwaitedUpdate, waitMs: number): Promise<void> {
    if (this.#waiters.length >= WAITERS_MAX) {
      noteLimitReached({
        name: 'long_polls_per_partition',
        max: WAITERS_MAX,
        remedy:
          'Further long polls at that partition fail with OVERLOADED. Use fewer groups or streams on its topic.',
      })
      throw new BrokerError(
        'OVERLOADED',
        `this partition has reached its limit of ${WAITERS_MAX} waiting long polls; retry later`,
        {
          component: 'broker',
        },
      )
    }
    return new Promise((resolve, reject) => {
      const now = this.#clock.monotonic()
      this.#waiters.push({ offset, consumerId, deadline: now + waitMs, resolve, reject })
      this.#sweepIn(waitMs, now)
    })
  }

  /** Calls `listener` whenever the end offset advances or leadership is lost, until the returned function is called. */
  listen(listener: () => void): () => void {
    const listeners = (this.#listeners ??= new Set())
    listeners.add(listener)
    return () => void listeners.delete(listener)
  }

  advanced(end: number): void {
    this.#notify()
    if (this.#waiters.length > 0) this.#release((waiter) => waiter.offset < end)
  }

  /** Ends the waits of consumers with leases, which need not wait until a proposed batch is committed. */
  proposed(): void {
    if (this.#waiters.length > 0) this.#release((waiter) => waiter.consumerId !== 0)
  }

  settled(consumerId: number): void {
    if (this.#waiters.length > 0) this.#release((waiter) => waiter.consumerId === consumerId)
  }

  reject(error: Error): void {
    this.#notify()
    const waiters = this.#waiters
    this.#waiters = []
    systemClock.clearTimeout(this.#sweeper?.timer)
    this.#sweeper = undefined
    for (const waiter of waiters) waiter.reject(error)
  }

  #notify(): void {
    if (this.#listeners !== undefined) for (const listener of this.#listeners) listener()
  }

  #sweepIn(waitMs: number, now: number): void {
    const inMs = Math.max(Math.ceil(waitMs), SWEEP_MS_MIN)
    const atMs = now + inMs
    // A leftover timer that fires just before the only deadline would delay it by a whole interval.
    const latestMs = this.#waiters.length === 1 ? atMs - SWEEP_MS_MIN : atMs
    if (this.#sweeper !== undefined && this.#sweeper.atMs <= latestMs) return
    systemClock.clearTimeout(this.#sweeper?.timer)
    this.#sweeper = { timer: systemClock.setTimeout(() => this.#sweep(), inMs), atMs }
  }

  #sweep(): void {
    this.#sweeper = undefined
    const now = this.#clock.monotonic()
    this.#release((waiter) => waiter.deadline <= now)
    if (this.#waiters.length > 0)
      this.#sweepIn(Math.min(...this.#waiters.map(({ deadline }) => deadline)) - now, now)
  }

  #release(isDone: (waiter: Waiter) => boolean): void {
    const done = this.#waiters.filter(isDone)
    if (done.length === 0) return
    this.#waiters = this.#waiters.filter((waiter) => !isDone(waiter))
    for (const waiter of done) waiter.resolve()
  }
}
