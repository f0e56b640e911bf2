import { TurnoverMap } from '@sluice/foundation'
import { RpcError } from './rpc-error.js'

interface Pending {
  readonly deadline: number
  readonly resolve: (payload: Uint8Array) => void
  readonly reject: (error: Error) => void
  /** False while it waits for a connection: then the peer has certainly not acted on it. */
  sent: boolean
}

/** Requests are swept no more often than this, so a time-out may be that late. Milliseconds. */
const SWEEP_MS = 25
/** Node fires a timer at once that is set for longer. */
const TIMER_MS_MAX = 2 ** 31 - 1

/**
 * Requests that await their answers, or a connection to be sent on. One timer serves all of them. It is set for the earliest
 * deadline and left alone when a request is answered, so neither a quick request nor one that waits for long wakes the process.
 */
export class PendingRequests {
  readonly #byId = new TurnoverMap<number, Pending>()
  #nextId = 1
  #sweeper: NodeJS.Timeout | undefined
  /** When the timer fires, on the clock of the deadlines; infinite when it is not set. */
  #sweepAt = Number.POSITIVE_INFINITY

  get size(): number {
    return this.#byId.size
  }

  /** A free id, then the promise of its answer. `sent` is false when it has to wait for a connection. */
  add(
    timeoutMs: number,
    { sent }: { readonly sent: boolean },
  ): { readonly id: number; readonly answer: Promise<Uint8Array> } {
    while (this.#byId.has(this.#nextId)) this.#nextId = (this.#nextId + 1) >>> 0
    const id = this.#nextId
    this.#nextId = (this.#nextId + 1) >>> 0
    const deadline = performance.now() + timeoutMs
    const answer = new Promise<Uint8Array>((resolve, reject) => {
      this.#byId.set(id, { deadline, resolve, reject, sent })
    })
    if (deadline + SWEEP_MS < this.#sweepAt) this.#setSweeper(deadline)
    return { id, answer }
  }

  /** It is about to be sent. False: its caller does not wait for it any more. */
  markSent(id: number): boolean {
    const pending = this.#byId.get(id)
    if (pending !== undefined) pending.sent = true
    return pending !== undefined
  }

  /** An answer nobody waits for any more is dropped. */
  resolve(id: number, payload: Uint8Array): void {
    this.#byId.delete(id)?.resolve(payload)
  }

  reject(id: number, error: Error): void {
    this.#byId.delete(id)?.reject(error)
  }

  /** Rejects all of them, each with the error for what may have become of it. */
  rejectAll(errorOf: (outcome: 'no' | 'unknown') => Error): void {
    const pending = [...this.#byId.values()]
    this.#byId.clear()
    this.#clearSweeper()
    for (const request of pending) request.reject(errorOf(request.sent ? 'unknown' : 'no'))
  }

  #sweep(): void {
    this.#clearSweeper()
    const now = performance.now()
    let earliest = Number.POSITIVE_INFINITY
    for (const [id, { deadline, sent }] of this.#byId) {
      if (deadline > now) earliest = Math.min(earliest, deadline)
      else if (sent) this.reject(id, new RpcError('TIMEOUT', 'no answer in time', { outcome: 'unknown' }))
      else this.reject(id, new RpcError('CONNECT_FAILED', 'no connection in time', { outcome: 'no' }))
    }
    if (earliest < Number.POSITIVE_INFINITY) this.#setSweeper(earliest)
  }

  /** The timer keeps no process alive: the socket of a request that waits does. */
  #setSweeper(deadline: number): void {
    clearTimeout(this.#sweeper)
    const now = performance.now()
    const waitMs = Math.min(Math.max(Math.ceil(deadline - now), SWEEP_MS), TIMER_MS_MAX)
    this.#sweepAt = now + waitMs
    this.#sweeper = setTimeout(() => this.#sweep(), waitMs).unref()
  }

  #clearSweeper(): void {
    clearTimeout(this.#sweeper)
    this.#sweeper = undefined
    this.#sweepAt = Number.POSITIVE_INFINITY
  }
}
