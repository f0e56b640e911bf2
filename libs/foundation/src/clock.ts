import timers from 'node:timers/promises'

/** An injectable source of time, so that tests can control it. */
export interface Clock {
  /** Returns the wall-clock time in milliseconds since the epoch. It may jump. */
  now(): number
  /** Returns milliseconds since an arbitrary origin. It never decreases. */
  monotonic(): number
  /** How far `expiryTime` is behind `now`, or `undefined` if nothing may expire. Only a checked clock has it. */
  expiryLagMs?(lifetimeMs: number, ignoresJumpBack?: boolean): number | undefined
  readonly jump?: ClockJump | undefined
  /** Newest first. */
  readonly acceptedJumps?: readonly AcceptedJump[]
  /** Returns a promise while a crash would lose the record of a jump. */
  jumpsSaved?(): Promise<void> | undefined
}

/** The times in (from, to] were read while a jump was in doubt, and have proved to be `sizeMs` too early. */
export interface AcceptedJump {
  readonly from: number
  readonly to: number
  readonly sizeMs: number
}

/** A jump of the wall clock that is in doubt, and that `now` does not include. */
export interface ClockJump {
  /** Negative for a jump back. */
  readonly sizeMs: number
  /** False if it is in doubt only because of other clocks. */
  readonly isOwn: boolean
  /** The monotonic time at which it was noticed. */
  readonly since: number
  /** Calls `listener` once the jump is accepted, dismissed or outvoted, before anything else reads the new time. */
  onEnd(listener: () => void): void
}

/** Node's timers. They are not part of `Clock`, because a clock that corrects or shifts the time does not affect them. */
interface Timers {
  setTimeout(run: () => void, delayMs: number): NodeJS.Timeout
  clearTimeout(timer: NodeJS.Timeout | undefined): void
  setInterval(run: () => void, intervalMs: number): NodeJS.Timeout
  clearInterval(timer: NodeJS.Timeout | undefined): void
  setImmediate(run: () => void): NodeJS.Immediate
  clearImmediate(immediate: NodeJS.Immediate | undefined): void
  /** Returns a signal that aborts with a TimeoutError, as `AbortSignal.timeout` does. */
  timeoutSignal(timeoutMs: number): AbortSignal
}

/** The services' source of time and timers. It looks up Node's functions at each call, so a simulation can replace them. */
export const systemClock: Clock & Timers = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  setTimeout: (run, delayMs) => setTimeout(run, delayMs),
  clearTimeout: (timer) => clearTimeout(timer),
  setInterval: (run, intervalMs) => setInterval(run, intervalMs),
  clearInterval: (timer) => clearInterval(timer),
  setImmediate: (run) => setImmediate(run),
  clearImmediate: (immediate) => clearImmediate(immediate),
  timeoutSignal: (timeoutMs) => AbortSignal.timeout(timeoutMs),
}

/** Yields to the event loop, so that long work does not block I/O and timers. */
export function nextTurn(): Promise<void> {
  return timers.setImmediate()
}
