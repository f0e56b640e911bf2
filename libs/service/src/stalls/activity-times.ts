import { systemClock } from '@sluice/foundation'

/** Divides the time that the thread was not idle among the activities, each of which lasts until the next one begins. */
export class ActivityTimes {
  readonly #times = new Map<string, number>()
  #name = 'startup'
  /** True until an activity begins after the reset. What runs until then has resumed after I/O or a timer. */
  #isCarried = true
  #sinceMs = activeMs()

  begin(name: string): void {
    if (name === this.#name && !this.#isCarried) return
    this.#end()
    this.#name = name
    this.#isCarried = false
  }

  /** Returns the activities that took at least a tenth of the longest one's time. */
  longest(countMax: number): readonly string[] {
    this.#end()
    const times = [...this.#times].sort(([, a], [, b]) => b - a).slice(0, countMax)
    return times.filter(([, ms]) => ms >= times[0]![1] / 10).map(([name]) => name)
  }

  reset(): void {
    if (this.#times.size > 0) this.#times.clear()
    this.#isCarried = true
    this.#sinceMs = activeMs()
  }

  #end(): void {
    const nowMs = activeMs()
    const name = this.#isCarried ? `work after ${this.#name}` : this.#name
    this.#times.set(name, (this.#times.get(name) ?? 0) + Math.max(nowMs - this.#sinceMs, 0))
    this.#sinceMs = nowMs
  }
}

function activeMs(): number {
  return systemClock.monotonic() - performance.nodeTiming.idleTime
}
