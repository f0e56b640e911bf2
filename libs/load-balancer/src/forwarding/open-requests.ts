import { type Clock, sharedInterval, systemClock, TurnoverList } from '@sluice/foundation'
import type { RequestKind } from '../managers/manager.js'
import type { ForwardedRequest } from './forwarded-request.js'

/** The most by which a timeout fires late. */
const sweepIntervalMs = 50
const HORIZON_MS = 500

/** Checks the deadlines of all requests in flight every `HORIZON_MS`, and sets a timer for the earliest one in between. */
export class OpenRequests {
  readonly #clock: Clock
  readonly #lists = {
    common: new TurnoverList<ForwardedRequest>(),
    polling: new TurnoverList<ForwardedRequest>(),
    watching: new TurnoverList<ForwardedRequest>(),
    verdict: new TurnoverList<ForwardedRequest>(),
    other: new TurnoverList<ForwardedRequest>(),
  }
  /** No long poll for messages has an earlier deadline, so most sweeps skip these thousands of requests. */
  #pollsDueMs = Infinity
  #timer: NodeJS.Timeout | undefined
  #sweepAtMs = Infinity
  #stopSweeps: (() => void) | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get count(): number {
    return Object.values(this.#lists).reduce((sum, { size }) => sum + size, 0)
  }

  /** Returns the number of requests that count against the limit of a further one of this kind. */
  countAgainst(kind: RequestKind): number {
    const { size } = this.#lists[kind]
    return kind === 'other' ? size + this.#lists.common.size : size
  }

  /** @param now the monotonic time */
  add(request: ForwardedRequest, kind: RequestKind, now: number): void {
    request.release = this.#lists[kind].add(request)
    this.#stopSweeps ??= sharedInterval(HORIZON_MS, () => this.#sweep())
    const { deadlineMs } = request
    if (kind === 'polling' && deadlineMs < this.#pollsDueMs) this.#pollsDueMs = deadlineMs
    this.#sweepBy(deadlineMs, now)
  }

  delete(request: ForwardedRequest): void {
    request.release?.()
  }

  stopAll(): void {
    for (const request of [...this.#lists.polling, ...this.#others()]) request.stop()
  }

  close(): void {
    this.#stopSweeps?.()
    systemClock.clearTimeout(this.#timer)
  }

  #others(): readonly ForwardedRequest[] {
    const { common, watching, verdict, other } = this.#lists
    return [...common, ...watching, ...verdict, ...other]
  }

  #sweepBy(deadlineMs: number, now: number): void {
    if (deadlineMs + sweepIntervalMs >= this.#sweepAtMs) return
    const waitMs = Math.max(Math.ceil(deadlineMs - now), sweepIntervalMs)
    if (waitMs > HORIZON_MS) return
    systemClock.clearTimeout(this.#timer)
    this.#sweepAtMs = now + waitMs
    this.#timer = systemClock.setTimeout(() => this.#sweep(), waitMs).unref()
  }

  #sweep(): void {
    this.#sweepAtMs = Infinity
    const now = this.#clock.monotonic()
    for (const request of this.#others()) if (request.deadlineMs <= now) request.expire()
    if (this.#pollsDueMs <= now) this.#sweepPolls(now)
    for (const { deadlineMs } of this.#others()) this.#sweepBy(deadlineMs, now)
    this.#sweepBy(this.#pollsDueMs, now)
  }

  #sweepPolls(now: number): void {
    this.#pollsDueMs = Infinity
    for (const request of this.#lists.polling)
      if (request.deadlineMs <= now) request.expire()
      else this.#pollsDueMs = Math.min(this.#pollsDueMs, request.deadlineMs)
  }
}
