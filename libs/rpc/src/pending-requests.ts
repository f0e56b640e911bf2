import { systemClock, TurnoverMap } from '@sluice/foundation'
import { RpcError } from './rpc-error.js'

/** Notices a slow response, without a timer for each request. */
export interface SlowWatch {
  /** `onSlow` may be called up to `SWEEP_MS` early, so that it is never late. */
  readonly afterMs: number
  /** Called at most once. The request keeps waiting until its timeout, unless `fail` is called. */
  onSlow(fail: (error: Error) => void): void
}

interface Pending {
  readonly deadline: number
  /** The time at which the request becomes slow, and after that its deadline. */
  checkAt: number
  readonly watch: SlowWatch | undefined
  readonly resolve: (payload: Uint8Array) => void
  readonly reject: (error: Error) => void
  /** False while the request is waiting for a connection, in which case the peer has certainly not processed it. */
  sent: boolean
}

/** Minimum interval between timeout checks. A timeout may fire this much late. */
const SWEEP_MS = 25
const TIMER_RESOLUTION_MS = 1
/** The longest timer delay that Node supports. A timer with a longer delay fires immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1

/**
 * Requests that are waiting for a response or for a connection. One timer serves all of them. It is set for the
 * earliest deadline and is not reset when a response arrives, so that neither fast requests nor long polls cause extra
 * wake-ups.
 */
export class PendingRequests {
  readonly #byId = new TurnoverMap<number, Pending>()
  readonly #onAbandon: ((id: number) => void) | undefined
  #nextId = 1
  #sweeper: NodeJS.Timeout | undefined
  /** The monotonic time of the next check, or Infinity. */
  #sweepAt = Number.POSITIVE_INFINITY

  /** @param onAbandon called when the caller stops waiting for a request that was sent */
  constructor(onAbandon?: (id: number) => void) {
    this.#onAbandon = onAbandon
  }

  get size(): number {
    return this.#byId.size
  }

  add(
    timeoutMs: number,
    { sent, watch }: { readonly sent: boolean; readonly watch?: SlowWatch | undefined },
  ): { readonly id: number; readonly response: Promise<Uint8Array> } {
    while (this.#byId.has(this.#nextId)) this.#nextId = (this.#nextId + 1) >>> 0
    const id = this.#nextId
    this.#nextId = (this.#nextId + 1) >>> 0
    const now = systemClock.monotonic()
    const deadline = now + timeoutMs
    const checkAt = watch === undefined ? deadline : Math.min(now + watch.afterMs, deadline)
    const response = new Promise<Uint8Array>((resolve, reject) => {
      this.#byId.set(id, { deadline, checkAt, watch, resolve, reject, sent })
    })
    const lateMsMax = checkAt < deadline ? TIMER_RESOLUTION_MS : SWEEP_MS
    if (checkAt + lateMsMax < this.#sweepAt) this.#setSweeper(checkAt)
    return { id, response }
  }

  /** Returns false if the caller is no longer waiting. */
  markSent(id: number): boolean {
    const pending = this.#byId.get(id)
    if (pending !== undefined) pending.sent = true
    return pending !== undefined
  }

  /** A response to a request that is no longer pending is dropped. */
  resolve(id: number, payload: Uint8Array): void {
    this.#byId.delete(id)?.resolve(payload)
  }

  reject(id: number, error: Error): void {
    this.#byId.delete(id)?.reject(error)
  }

  /** Rejects a request to which the peer has not responded. */
  abandon(id: number, error: Error): void {
    const pending = this.#byId.delete(id)
    if (pending?.sent === true) this.#onAbandon?.(id)
    pending?.reject(error)
  }

  /** `errorOf` receives `unknown` for a request that was sent, and `no` for any other. */
  rejectAll(errorOf: (outcome: 'no' | 'unknown') => Error): void {
    const pending = [...this.#byId.values()]
    this.#byId.clear()
    this.#clearSweeper()
    for (const request of pending) request.reject(errorOf(request.sent ? 'unknown' : 'no'))
  }

  #sweep(): void {
    this.#clearSweeper()
    const now = systemClock.monotonic()
    let earliest = Number.POSITIVE_INFINITY
    for (const [id, pending] of this.#byId) {
      if (pending.deadline <= now) {
        this.abandon(id, timeoutError(pending))
        continue
      }
      if (pending.checkAt < Math.min(now + SWEEP_MS, pending.deadline)) {
        pending.checkAt = pending.deadline
        pending.watch?.onSlow((error) => this.abandon(id, error))
      }
      earliest = Math.min(earliest, pending.checkAt)
    }
    if (earliest < this.#sweepAt) this.#setSweeper(earliest)
  }

  /** The timer does not keep the process alive, because the socket of a pending request already does. */
  #setSweeper(deadline: number): void {
    systemClock.clearTimeout(this.#sweeper)
    const now = systemClock.monotonic()
    const waitMs = Math.min(Math.max(Math.ceil(deadline - now), SWEEP_MS), TIMER_MS_MAX)
    this.#sweepAt = now + waitMs
    this.#sweeper = systemClock.setTimeout(() => this.#sweep(), waitMs).unref()
  }

  #clearSweeper(): void {
    systemClock.clearTimeout(this.#sweeper)
    this.#sweeper = undefined
    this.#sweepAt = Number.POSITIVE_INFINITY
  }
}

function timeoutError({ sent }: Pending): RpcError {
  return sent
    ? new RpcError('TIMEOUT', 'the request timed out', { outcome: 'unknown' })
    : new RpcError('CONNECT_FAILED', 'timed out waiting for a connection', { outcome: 'no' })
}
