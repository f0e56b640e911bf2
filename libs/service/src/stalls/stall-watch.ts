import type { StallReport } from '@sluice/contracts'
import { randomId, sharedInterval, systemClock, watchActivity } from '@sluice/foundation'
import type { Logger } from 'pino'
import { ActivityTimes } from './activity-times.js'
import { type CpuClock, openThreadCpu } from './thread-cpu.js'

/** A turn of the event loop is a stall if it takes more CPU time than this. */
const STALL_MS = 100
/** A process stalls repeatedly if it has this many stalls in the window. */
const REPEATED = { countMin: 3, windowMs: 300_000 } as const
const RECENT_MAX = 1000
/** Shorter turns share one reading of the CPU time. */
const SAMPLE_MS = 10
/** A callback in every turn would cost a busy process more than a timer does, and a timer would wake an idle one. */
const BUSY = { turnsPerMsMin: 0.2, intervalMs: 50, cpuMsMin: 1 } as const
const NAMED_MAX = 3

interface Stall {
  readonly atMs: number
  readonly cpuMs: number
  readonly activity: string
}

let current: StallWatch | undefined

/**
 * Reports the stalls of this process from now on, if its thread's CPU time is known. Call it after startup. Returns a function that
 * stops it.
 */
export function watchStalls(logger: Pick<Logger, 'warn'>): () => void {
  current?.stop()
  const cpu = openThreadCpu()
  const watch = (current = cpu && new StallWatch(logger, cpu))
  return () => {
    watch?.stop()
    if (current === watch) current = undefined
  }
}

export function stallCount(): number {
  return current?.count ?? 0
}

/** Returns `undefined` unless this process stalls repeatedly. */
export function repeatedStalls(): StallReport | undefined {
  return current?.report
}

class StallWatch {
  count = 0
  readonly #id = randomId()
  readonly #logger: Pick<Logger, 'warn'>
  readonly #cpu: CpuClock
  readonly #activities = new ActivityTimes()
  #recent: readonly Stall[] = []
  #sample: { readonly atMs: number; readonly cpuMs: number }
  #turnCount = 0
  #isStopped = false
  /** Only while the timer takes the samples. */
  #busy: { readonly cancel: () => void; usualCpuMs: number } | undefined

  constructor(logger: Pick<Logger, 'warn'>, cpu: CpuClock) {
    this.#logger = logger
    this.#cpu = cpu
    this.#sample = { atMs: systemClock.monotonic(), cpuMs: cpu.readMs() }
    watchActivity((name) => this.#activities.begin(name))
    this.#awaitTurn()
  }

  get report(): StallReport | undefined {
    const fromMs = systemClock.monotonic() - REPEATED.windowMs
    const stalls = this.#recent.filter(({ atMs }) => atMs >= fromMs)
    if (stalls.length < REPEATED.countMin) return undefined
    const { cpuMs, activity } = stalls.reduce((longest, one) => (one.cpuMs > longest.cpuMs ? one : longest))
    return { id: this.#id, count: stalls.length, windowMs: REPEATED.windowMs, longestMs: cpuMs, activity }
  }

  stop(): void {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#busy?.cancel()
    watchActivity(undefined)
    this.#cpu.close()
  }

  /** An unreferenced immediate runs in the next turn, but does not cause one. */
  #awaitTurn(): void {
    systemClock.setImmediate(this.#afterTurn).unref()
  }

  readonly #afterTurn = (): void => {
    if (this.#isStopped) return
    const elapsedMs = systemClock.monotonic() - this.#sample.atMs
    const turnCount = ++this.#turnCount
    if (elapsedMs >= SAMPLE_MS) this.#takeSample(0)
    if (elapsedMs < SAMPLE_MS || turnCount < elapsedMs * BUSY.turnsPerMsMin) this.#awaitTurn()
    else this.#busy = { cancel: sharedInterval(BUSY.intervalMs, this.#afterInterval), usualCpuMs: 0 }
  }

  readonly #afterInterval = (): void => {
    const busy = this.#busy!
    // On average, ordinary turns have run for half of the interval before a stall begins.
    const cpuMs = this.#takeSample(busy.usualCpuMs / 2)
    busy.usualCpuMs = Math.min(cpuMs, BUSY.intervalMs)
    if (cpuMs >= BUSY.cpuMsMin) return
    busy.cancel()
    this.#busy = undefined
    this.#awaitTurn()
  }

  /** Returns the CPU time since the previous sample. */
  #takeSample(otherTurnsMs: number): number {
    const sample = { atMs: systemClock.monotonic(), cpuMs: this.#cpu.readMs() }
    const cpuMs = sample.cpuMs - this.#sample.cpuMs
    if (cpuMs - otherTurnsMs > STALL_MS) this.#record(Math.round(cpuMs - otherTurnsMs), sample.atMs)
    this.#sample = sample
    this.#turnCount = 0
    this.#activities.reset()
    return cpuMs
  }

  #record(cpuMs: number, atMs: number): void {
    const activities = this.#activities.longest(NAMED_MAX)
    this.count++
    this.#recent = [...this.#recent.slice(1 - RECENT_MAX), { atMs, cpuMs, activity: activities[0]! }]
    this.#logger.warn({ cpuMs, activities }, 'the event loop stalled')
  }
}
