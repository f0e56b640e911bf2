import { systemClock } from '@sluice/foundation'

export const PROGRESS_LIMITS = {
  sampleMs: 500,
  /** A transfer has stalled if it has moved fewer than `progressBytes` in this time. */
  stallMs: 5000,
  progressBytes: 4 * 1024,
} as const

const STALL_SAMPLES = PROGRESS_LIMITS.stallMs / PROGRESS_LIMITS.sampleMs

/**
 * - `idle`: no request has begun
 * - `transferring`: the server waits for the client to send the rest of a request, or to read a response
 * - `waiting`: the client waits for the server, as in a long poll
 */
export type ClientState = 'idle' | 'transferring' | 'waiting'

/** A connection or an upload that holds a part of a budget that clients share. */
export interface BudgetHolder {
  readonly state: ClientState
  readonly transferredBytes: number
  /** Zero until the first request has been served, and different after each further one. */
  readonly servedMark: number
  /** Frees the holder's part of the budget at once, and tells the client the reason if its protocol allows. */
  evict(reason: string): void
}

/** A holder's counters at its latest progress. */
interface Mark {
  readonly transferredBytes: number
  readonly servedMark: number
  quietSamples: number
}

/**
 * Finds the holders that make no progress, for every budget that clients share. It samples their counters while the budget
 * is under pressure, so a request pays nothing for it. Time is counted in samples, so a blocked event loop stalls no client.
 */
export class ProgressWatch {
  readonly #marks = new WeakMap<BudgetHolder, Mark>()
  readonly #onTick: () => boolean
  #isRunning = false

  /** @param onTick calls `sample`, and returns whether to tick again */
  constructor(onTick: () => boolean) {
    this.#onTick = onTick
  }

  start(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    systemClock
      .setTimeout(() => {
        this.#isRunning = false
        if (this.#onTick()) this.start()
      }, PROGRESS_LIMITS.sampleMs)
      .unref()
  }

  sample(holder: BudgetHolder): void {
    const mark = this.#unchangedMark(holder)
    const { transferredBytes, servedMark } = holder
    if (mark === undefined) this.#marks.set(holder, { transferredBytes, servedMark, quietSamples: 0 })
    else mark.quietSamples++
  }

  /** Returns the number of samples since the holder's latest progress. */
  quietSamplesOf(holder: BudgetHolder): number {
    return this.#unchangedMark(holder)?.quietSamples ?? 0
  }

  hasStalled(holder: BudgetHolder): boolean {
    return this.quietSamplesOf(holder) >= STALL_SAMPLES
  }

  #unchangedMark(holder: BudgetHolder): Mark | undefined {
    const mark = this.#marks.get(holder)
    const isUnchanged =
      mark !== undefined &&
      holder.state !== 'waiting' &&
      holder.servedMark === mark.servedMark &&
      holder.transferredBytes - mark.transferredBytes < PROGRESS_LIMITS.progressBytes
    return isUnchanged ? mark : undefined
  }
}
