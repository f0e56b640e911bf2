import { systemClock } from '@sluice/foundation'

/** The reservations that began in one period, and have not ended. */
export interface Period {
  count: number
  /** The bytes that are reserved, but have not arrived. */
  bytes: number
}

/** How often waiting requests check for room that is freed without a release, such as that of a socket. */
const POLL_MS = 10

/**
 * Counts reservations, and queues the requests that find no room. Topics take turns. While requests wait, a reservation
 * stops counting after one or two periods, so that the readers of an unavailable partition cannot block all others.
 */
export class ReservationQueue {
  /** The period of new reservations. */
  current: Period = { count: 0, bytes: 0 }
  #previous: Period = { count: 0, bytes: 0 }
  readonly #periodMs: number
  readonly #hasRoom: () => boolean
  /** The functions that start the waiting requests, by topic in the order of their turns, and oldest first. */
  readonly #waiting = new Map<string, Set<() => void>>()
  #waitingCount = 0
  #periodStartMs = -Infinity
  #isPolling = false

  constructor(periodMs: number, hasRoom: () => boolean) {
    this.#periodMs = periodMs
    this.#hasRoom = hasRoom
  }

  get count(): number {
    return this.current.count + this.#previous.count
  }

  get bytes(): number {
    return this.current.bytes + this.#previous.bytes
  }

  get waitingCount(): number {
    return this.#waitingCount
  }

  /** True if a new request need not wait. */
  get isOpen(): boolean {
    return this.#waitingCount === 0 && this.#hasRoom()
  }

  /** Calls `start` in the request's turn, or else `expire` after the timeout. */
  wait(topic: string, timeoutMs: number, start: () => void, expire: () => void): void {
    const line = this.#waiting.getOrInsertComputed(topic, () => new Set())
    const leave = (next: () => void): void => {
      systemClock.clearTimeout(timer)
      line.delete(begin)
      if (line.size === 0) this.#waiting.delete(topic)
      this.#waitingCount--
      next()
    }
    const begin = (): void => leave(start)
    const timer = systemClock.setTimeout(() => leave(expire), timeoutMs).unref()
    line.add(begin)
    this.#waitingCount++
    if (!this.#isPolling) this.#pollLater()
  }

  startWaiting(): void {
    while (this.#waitingCount > 0 && this.#hasRoom()) {
      const [topic, line] = this.#waiting.entries().next().value!
      this.#waiting.delete(topic)
      this.#waiting.set(topic, line)
      line.values().next().value!()
    }
  }

  #poll(): void {
    const nowMs = systemClock.monotonic()
    if (nowMs - this.#periodStartMs >= this.#periodMs) {
      this.#periodStartMs = nowMs
      this.#previous = this.current
      this.current = { count: 0, bytes: 0 }
    }
    this.startWaiting()
    this.#isPolling = false
    if (this.#waitingCount > 0) this.#pollLater()
  }

  #pollLater(): void {
    this.#isPolling = true
    systemClock.setTimeout(() => this.#poll(), POLL_MS).unref()
  }
}
