import type { AcceptedJump, Clock, ClockJump } from '@sluice/foundation'

/** A machine's clock is used while it is at most this far from the cluster time. */
export const CLOCK_TOLERANCE_MS = 2000
/** A jump that is neither outvoted nor confirmed by NTP is in doubt for this long. */
export const JUMP_HOLD_MS = 60_000
/** Brokers on several machines notice or outvote a jump within this time. */
export const CLOCK_VOTE_MS = 2500
const ACCEPTED_JUMPS_MAX = 16

type MachineClock = Clock & { readonly stepMs?: number }

/**
 * The time on which a majority of brokers agrees (ADR 44). It is the machine's clock while that is within the
 * tolerance. Otherwise it advances with the monotonic clock, so a jump of the machine's clock has no effect until `set`
 * confirms it.
 */
export class ClusterClock implements Clock {
  readonly #machine: MachineClock
  readonly #isDisputed: () => boolean
  /** The cluster time at which the monotonic clock was 0. Undefined until the first `set`. */
  #originMs: number | undefined
  #toleranceMs = CLOCK_TOLERANCE_MS
  #doubt: { readonly since: number; readonly listeners: (() => void)[] } | undefined
  /** The deviation of the machine's clock that is known to be wrong. */
  #dismissedMs = 0
  #reportedMs = 0
  #contestedMs = 0
  /** The last time that was read while no clock suggested a jump. */
  #steadyAt = 0
  /** Newest first. */
  #accepted: readonly AcceptedJump[] = []
  /** Restored jumps to a time that this clock has not reached. It may be behind, and repeat them. */
  #unconfirmed: readonly AcceptedJump[] = []
  #save: (() => Promise<void> | undefined) | undefined
  #mayBeUnsaved = false

  /** @param isDisputed returns true while NTP contradicts the machine's clock, or has yet to check it */
  constructor(machine: MachineClock, isDisputed = (): boolean => false) {
    this.#isDisputed = isDisputed
    this.#machine = machine
  }

  /** Until this is true, `now` returns the machine's clock unchecked. */
  get isAgreed(): boolean {
    return this.#originMs !== undefined
  }

  /** How far the machine's clock is ahead of the cluster time, or 0 while it is within the tolerance. */
  get skewMs(): number {
    const machineMs = this.#machine.now()
    return machineMs - this.#checked(machineMs)
  }

  get jump(): ClockJump | undefined {
    const ownMs = this.#deviationMs
    const isDismissed = Math.abs(ownMs - this.#dismissedMs) <= CLOCK_TOLERANCE_MS / 2
    const isOwn = ownMs !== 0 && !isDismissed
    const sizeMs = isOwn ? ownMs : this.#reportedMs
    if (sizeMs === 0) return undefined
    const { since, listeners } = (this.#doubt ??= {
      since: this.monotonic(),
      listeners: [] as (() => void)[],
    })
    return { sizeMs, isOwn, since, onEnd: (listener) => void listeners.push(listener) }
  }

  get acceptedJumps(): readonly AcceptedJump[] {
    // A broker can become a leader before it has agreed on the time.
    return this.isAgreed ? this.#accepted : this.#unconfirmed.filter((one) => this.#hasReached(one))
  }

  /** What `restore` needs after a restart. It includes a jump in doubt, and then changes once a minute. */
  get history(): readonly AcceptedJump[] {
    const sizeMs = Math.round((this.jump?.sizeMs ?? 0) / 1000) * 1000
    const known = [...this.#accepted, ...this.#unconfirmed]
    if (sizeMs <= 0) return merged(known)
    const to = (Math.ceil(this.now() / JUMP_HOLD_MS) + 1) * JUMP_HOLD_MS
    return merged([{ from: this.#steadyAt, to, sizeMs }, ...known])
  }

  /** Call it before the first `set`. */
  restore(history: readonly AcceptedJump[]): void {
    this.#unconfirmed = history
  }

  /** Adds jumps that were accepted elsewhere, except those to a time that this clock has not reached. */
  adopt(jumps: readonly AcceptedJump[]): void {
    if (this.isAgreed && jumps.length > 0)
      this.#accepted = merged([...this.#accepted, ...jumps.filter((one) => this.#hasReached(one))])
  }

  /** @param save stores `history`, and returns `undefined` if there is nothing to wait for */
  saveWith(save: () => Promise<void> | undefined): void {
    this.#save = save
  }

  jumpsSaved(): Promise<void> | undefined {
    if (!this.#mayBeUnsaved) return undefined
    const saving = this.#save?.()
    this.#mayBeUnsaved = saving !== undefined
    return saving
  }

  now(): number {
    const machineMs = this.#machine.now()
    const now = this.#checked(machineMs)
    if (now === machineMs && this.#stepMs === 0 && this.#reportedMs <= 0) this.#steadyAt = now
    else this.#mayBeUnsaved = true
    return now
  }

  monotonic(): number {
    return this.#machine.monotonic()
  }

  expiryLagMs(lifetimeMs: number, ignoresJumpBack = false): number | undefined {
    if (!this.isAgreed || (this.#isDisputed() && this.skewMs === 0)) return undefined
    let lagMs = ignoresJumpBack ? 0 : Math.max(-(this.jump?.sizeMs ?? 0), 0)
    if (lifetimeMs === 0) return lagMs
    for (const { from, to, sizeMs } of this.#accepted) {
      const cutoff = this.now() - lagMs - lifetimeMs
      if (cutoff >= to + sizeMs) continue
      if (this.#contestedMs > 0 && Math.abs(sizeMs - this.#contestedMs) <= CLOCK_TOLERANCE_MS) lagMs += sizeMs
      else if (cutoff > from) lagMs += Math.min(sizeMs, cutoff - from)
    }
    return lagMs
  }

  /**
   * Decides what remains in doubt. Call it directly after `set`, and after a measurement without a result.
   * @param verdict.isDismissed whether the machine's clock counts as wrong, if it deviates
   * @param verdict.reportedMs a jump that another clock suggests, and that is in doubt
   * @param verdict.contestedMs an accepted jump that some clock has not made, and that therefore ages nothing
   * @param verdict.awaitsNtp whether NTP may still show that the clock is behind
   */
  judge(verdict: {
    readonly isDismissed: boolean
    readonly reportedMs?: number
    readonly contestedMs?: number
    readonly awaitsNtp?: boolean
  }): void {
    const wasOwn = this.jump?.isOwn === true
    this.#dismissedMs = verdict.isDismissed ? this.#deviationMs : 0
    this.#reportedMs = verdict.reportedMs ?? 0
    this.#contestedMs = verdict.contestedMs ?? 0
    const { jump } = this
    if (jump === undefined)
      this.#unconfirmed = this.#unconfirmed.filter(
        (one) => verdict.awaitsNtp === true && !this.#hasReached(one),
      )
    if (jump !== undefined && (jump.isOwn || !wasOwn)) return
    const listeners = this.#doubt?.listeners.splice(0) ?? []
    if (jump === undefined) this.#doubt = undefined
    for (const listener of listeners) listener()
  }

  /**
   * Moves the clock no further than a measurement of the current cluster time requires.
   * @param errorMs the largest possible error of `timeMs`
   */
  set(timeMs: number, errorMs: number): void {
    const monotonic = this.#machine.monotonic()
    const machineMs = this.#machine.now()
    const assumedMs = this.#originMs === undefined ? machineMs : this.#originMs + monotonic
    const agreedMs = Math.min(Math.max(assumedMs, timeMs - errorMs), timeMs + errorMs)
    const isNewTime = !this.isAgreed || agreedMs - assumedMs > CLOCK_TOLERANCE_MS
    if (this.isAgreed) this.#noteMove(assumedMs, Math.ceil(agreedMs - assumedMs))
    else this.#steadyAt = Math.floor(agreedMs)
    this.#originMs = agreedMs - monotonic
    // Hysteresis, so that a clock at the edge of the tolerance is not used and rejected in turns.
    const isRejected = Math.abs(machineMs - agreedMs) > this.#toleranceMs
    this.#toleranceMs = isRejected ? CLOCK_TOLERANCE_MS / 2 : CLOCK_TOLERANCE_MS
    if (isNewTime) this.adopt(this.#unconfirmed)
  }

  #hasReached({ from, sizeMs }: AcceptedJump): boolean {
    return from + sizeMs <= this.#checked(this.#machine.now()) + CLOCK_TOLERANCE_MS
  }

  #noteMove(to: number, sizeMs: number): void {
    if (sizeMs < -CLOCK_TOLERANCE_MS)
      this.#accepted = this.#accepted.filter((one) => one.to + one.sizeMs < to + sizeMs)
    else if (sizeMs > CLOCK_TOLERANCE_MS)
      this.#accepted = merged([{ from: this.#steadyAt, to, sizeMs }, ...this.#accepted])
  }

  /** An NTP-corrected clock shows a jump only after its next correction, so its step counts too. */
  get #deviationMs(): number {
    return this.isAgreed ? this.skewMs + this.#stepMs : 0
  }

  get #stepMs(): number {
    const { stepMs = 0 } = this.#machine
    return Math.abs(stepMs) > CLOCK_TOLERANCE_MS ? stepMs : 0
  }

  #checked(machineMs: number): number {
    if (this.#originMs === undefined) return machineMs
    const agreedMs = Math.floor(this.#originMs + this.#machine.monotonic())
    return Math.abs(machineMs - agreedMs) <= this.#toleranceMs ? machineMs : agreedMs
  }
}

/** Joins the records that different processes have of the same jump, and returns the newest jumps first. */
function merged(records: readonly AcceptedJump[]): readonly AcceptedJump[] {
  const jumps: AcceptedJump[] = []
  for (const next of records.toSorted((a, b) => a.from - b.from)) {
    // A second jump begins after the time to which the first one led.
    const i = jumps.findIndex(
      ({ from, sizeMs }) =>
        next.from < from + sizeMs - CLOCK_TOLERANCE_MS / 2 &&
        Math.abs(next.sizeMs - sizeMs) <= CLOCK_TOLERANCE_MS,
    )
    const same = jumps[i]
    if (same === undefined) jumps.unshift(next)
    else
      jumps[i] = {
        from: same.from,
        to: Math.max(same.to, next.to),
        sizeMs: Math.max(same.sizeMs, next.sizeMs),
      }
  }
  return jumps.slice(0, ACCEPTED_JUMPS_MAX)
}
