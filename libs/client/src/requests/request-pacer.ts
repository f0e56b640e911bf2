import { onAbort } from '../on-abort.js'
import { SluiceError } from '../sluice-error.js'

export interface PacerLimits {
  /** The requests in flight per lane. */
  readonly laneMax: number
  /** Beyond this many requests in flight, only a lane without any may send one, so that hung lanes do not block it. */
  readonly sharedMax: number
  readonly totalMax: number
}

export interface PacedRequest {
  /** Requests that hang together, such as those to one partition, share a lane. They are sent in order. */
  readonly lane: string
  /** The monotonic time of the call. An earlier outage says nothing about this request. */
  readonly startedAt: number
  /** The monotonic time after which the request is no longer retried, unless others succeed while it is queued. */
  readonly deadline: number
  readonly signal?: AbortSignal | undefined
}

/** What the latest requests of a lane, or of all lanes, say about the cluster. */
interface Progress {
  /** The error of the last request, if it was retried until its deadline, and the monotonic time of its end. */
  outage?: { readonly error: SluiceError; readonly at: number } | undefined
  /** The monotonic time at which the cluster last served a request. */
  servedAt: number
}

interface Waiter {
  /** Absent once the request has been aborted. */
  start: (() => void) | undefined
  next?: Waiter
}

interface Lane extends Progress {
  readonly name: string
  inFlightCount: number
  first?: Waiter | undefined
  last?: Waiter | undefined
}

const QUEUED_MAX = 500_000

/** Limits the requests in flight, so that thousands of concurrent calls wait here, where they cost the cluster nothing. */
export class RequestPacer {
  readonly #limits: PacerLimits
  readonly #timeoutMs: number
  readonly #lanes = new Map<string, Lane>()
  /** The lanes with queued requests and room for another one in flight, in round-robin order. */
  readonly #busy = new Set<Lane>()
  /** Like `#busy`, for the lanes without a request in flight. They go first. */
  readonly #idle = new Set<Lane>()
  readonly #progress: Progress = { servedAt: -Infinity }
  #inFlightCount = 0
  #queuedCount = 0

  constructor(limits: PacerLimits, timeoutMs: number) {
    this.#limits = limits
    this.#timeoutMs = timeoutMs
  }

  /**
   * Calls `send` when the request has a slot. The time in the queue counts towards the timeout only while no request is served.
   * @throws SluiceError QUEUE_FULL, or the error of an outage that has outlasted the timeout; or the signal's reason
   */
  async run<Result>(request: PacedRequest, send: (deadline: number) => Promise<Result>): Promise<Result> {
    request.signal?.throwIfAborted()
    if (this.#queuedCount === QUEUED_MAX)
      throw notSent('QUEUE_FULL', `${QUEUED_MAX} requests are queued; await them before adding more`)
    const lane = this.#lanes.get(request.lane) ?? {
      name: request.lane,
      inFlightCount: 0,
      servedAt: -Infinity,
    }
    this.#lanes.set(lane.name, lane)
    await this.#awaitSlot(lane, request.signal)
    try {
      const { outage, servedAt } = lane.outage === undefined ? this.#progress : lane
      const deadline = Math.max(request.deadline, servedAt + this.#timeoutMs)
      if (outage !== undefined && outage.at > request.startedAt && performance.now() > deadline)
        throw notSent(outage.error.code, outage.error.message)
      const result = await send(deadline)
      this.#noteServed(lane)
      return result
    } catch (error) {
      if (error instanceof SluiceError && error.retriable)
        lane.outage = this.#progress.outage = { error, at: performance.now() }
      else if (error instanceof SluiceError && 'code' in error.response) this.#noteServed(lane)
      throw error
    } finally {
      lane.inFlightCount--
      this.#inFlightCount--
      this.#file(lane)
      this.#startWaiting()
    }
  }

  #noteServed(lane: Lane): void {
    lane.outage = this.#progress.outage = undefined
    lane.servedAt = this.#progress.servedAt = performance.now()
  }

  #awaitSlot(lane: Lane, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        waiter.start = undefined
        this.#queuedCount--
        unlisten?.()
      }
      const waiter: Waiter = {
        start: () => {
          leave()
          resolve()
        },
      }
      const unlisten =
        signal &&
        onAbort(signal, () => {
          leave()
          this.#file(lane)
          reject(signal.reason as Error)
        })
      if (lane.first === undefined) lane.first = waiter
      else lane.last!.next = waiter
      lane.last = waiter
      this.#queuedCount++
      this.#file(lane)
      this.#startWaiting()
    })
  }

  /** Puts a lane in the set that matches its state, or forgets it. */
  #file(lane: Lane): void {
    while (lane.first !== undefined && lane.first.start === undefined) lane.first = lane.first.next
    const { first, inFlightCount } = lane
    const target = inFlightCount === 0 ? this.#idle : this.#busy
    const wantsSlot = first !== undefined && inFlightCount < this.#limits.laneMax
    for (const set of [this.#idle, this.#busy]) {
      if (wantsSlot && set === target) set.add(lane)
      else set.delete(lane)
    }
    if (first === undefined && inFlightCount === 0) this.#lanes.delete(lane.name)
  }

  #startWaiting(): void {
    while (this.#inFlightCount < this.#limits.totalMax) {
      const [lane] =
        this.#idle.size > 0 || this.#inFlightCount >= this.#limits.sharedMax ? this.#idle : this.#busy
      if (lane === undefined) return
      lane.inFlightCount++
      this.#inFlightCount++
      lane.first!.start!()
      this.#busy.delete(lane)
      this.#file(lane)
    }
  }
}

export function notSent(code: SluiceError['code'], message: string): SluiceError {
  return new SluiceError(code, message, { retriable: true, outcome: 'no' })
}
