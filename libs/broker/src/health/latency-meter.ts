import { type Clock, invariant, systemClock } from '@sluice/foundation'

/** An operation that takes this long decides the latency of its period, however many fast ones there are. */
const STALL_MS = 500
/** Latencies are capped, so that two devices that both stall compare as equal. */
export const LATENCY_MS_MAX = 2000
const CHECK_MS = 10
/**
 * The timer wakes the process even if its operation has ended. So after this many consecutive operations of a period
 * within `CHECK_MS`, the first check comes later. That can understate the lower bound of the operation that ends the
 * series, which has little weight in the mean.
 */
const FAST = { operationsMin: 8, checkMs: 80 }

/** Bounds on a device's mean latency during one period. */
export interface LatencyBounds {
  /** Excludes the time for which a busy event loop or a paused process did not notice a completion. */
  readonly lowerMs: number
  readonly upperMs: number
  /** True if every operation only served to measure the device. */
  readonly isProbe: boolean
}

interface Operation {
  readonly startedAt: number
  readonly isProbe: boolean
  /** How long after its start the operation was last known to be unfinished. */
  pendingMs: number
}

class Durations {
  #count = 0
  #sumMs = 0
  #longestMs = 0

  add(durationMs: number): void {
    this.#count++
    this.#sumMs += durationMs
    this.#longestMs = Math.max(this.#longestMs, durationMs)
  }

  latencyMs(inFlightMs: number): number | undefined {
    const longestMs = Math.max(this.#longestMs, inFlightMs)
    if (longestMs >= STALL_MS) return Math.min(longestMs, LATENCY_MS_MAX)
    return this.#count === 0 ? undefined : this.#sumMs / this.#count
  }
}

/**
 * Measures the operations of a device, one at a time.
 *
 * The time until an operation's callback is only an upper bound, because it includes the event loop's delay. For the
 * lower bound, a timer schedules an immediate, and Node polls for I/O between the two. If the operation is still in
 * flight at the immediate, the device had not finished it when the timer fired.
 */
export class LatencyMeter {
  readonly #clock: Clock
  #operation: Operation | undefined
  #timer: NodeJS.Timeout | undefined
  #lateTimer: NodeJS.Timeout | undefined
  #fastCount = 0
  #lower = new Durations()
  #upper = new Durations()
  #hasWork = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isBusy(): boolean {
    return this.#operation !== undefined
  }

  begin({ isProbe }: { readonly isProbe: boolean }): void {
    invariant(this.#operation === undefined, 'a latency meter measures one operation at a time')
    this.#operation = { startedAt: this.#clock.monotonic(), isProbe, pendingMs: 0 }
    if (this.#fastCount < FAST.operationsMin) this.#timer = this.#restart(this.#timer, CHECK_MS)
    else this.#lateTimer = this.#restart(this.#lateTimer, FAST.checkMs)
  }

  /** A failed operation counts as the highest latency. */
  end({ hasFailed } = { hasFailed: false }): void {
    const operation = this.#operation
    invariant(operation !== undefined, 'an operation ends after it has begun')
    this.#operation = undefined
    this.#lower.add(hasFailed ? LATENCY_MS_MAX : operation.pendingMs)
    const tookMs = hasFailed ? LATENCY_MS_MAX : this.#clock.monotonic() - operation.startedAt
    this.#upper.add(tookMs)
    this.#fastCount = tookMs < CHECK_MS ? this.#fastCount + 1 : 0
    this.#hasWork ||= !operation.isProbe
  }

  /** Runs an operation, and measures it unless another one is in flight. */
  async measure<T>(run: () => Promise<T>, kind = { isProbe: false }): Promise<T> {
    if (this.isBusy) return run()
    this.begin(kind)
    let hasFailed = true
    try {
      const result = await run()
      hasFailed = false
      return result
    } finally {
      this.end({ hasFailed })
    }
  }

  /** Returns the bounds since the last `take`, or `undefined` if no operation has ended or stalled since then. */
  peek(): LatencyBounds | undefined {
    const operation = this.#operation
    const elapsedMs = operation === undefined ? 0 : this.#clock.monotonic() - operation.startedAt
    const upperMs = this.#upper.latencyMs(elapsedMs)
    if (upperMs === undefined) return undefined
    const lowerMs = this.#lower.latencyMs(operation?.pendingMs ?? 0) ?? 0
    return { lowerMs, upperMs, isProbe: !this.#hasWork && elapsedMs < LATENCY_MS_MAX }
  }

  /** Like `peek`, and starts the next period. */
  take(): LatencyBounds | undefined {
    const bounds = this.peek()
    this.#lower = new Durations()
    this.#upper = new Durations()
    this.#hasWork = false
    this.#fastCount = 0
    return bounds
  }

  #restart(timer: NodeJS.Timeout | undefined, delayMs: number): NodeJS.Timeout {
    return timer?.refresh() ?? systemClock.setTimeout(this.#check, delayMs).unref()
  }

  readonly #check = (): void => {
    const operation = this.#operation
    if (operation === undefined || operation.pendingMs >= LATENCY_MS_MAX) return
    const firedAt = this.#clock.monotonic()
    systemClock.setImmediate(() => {
      if (operation !== this.#operation) return
      operation.pendingMs = firedAt - operation.startedAt
      this.#timer?.refresh()
    })
  }
}
