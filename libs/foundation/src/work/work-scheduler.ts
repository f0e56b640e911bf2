import { nextTurn, systemClock } from '../clock.js'
import { processLocal } from '../process-local.js'
import { noteActivity } from './activity.js'
import { type Queue, Rotation } from './rotation.js'

/** A slice ends at either limit. Computing takes no time in a simulation, so only the steps end it there. */
export const SLICE = { msMax: 2, stepsMax: 4096 } as const
/** A turn of the event loop that takes longer has served a request or Raft. An empty one takes about 0.02 ms. */
const BUSY_TURN_MS = 0.1
/** While other work arrives, a slice is followed by a gap of this multiple of its length, which that work can use. */
const GAP = { factor: 2, msMax: 50 } as const

interface Waiter {
  readonly name: string
  readonly owner: unknown
  /** Increases with the task's start. */
  readonly sequence: number
  resume(): void
}

/**
 * Shares one slice per turn of the event loop among all tasks of a process. Names take turns, and so do the owners within a name.
 * One owner's oldest task goes first, because a thousand requests that advanced evenly would all time out together.
 */
class WorkScheduler {
  readonly #waiting = new Rotation<Waiter>(
    ({ name }) => name,
    () =>
      new Rotation<Waiter>(
        ({ owner }) => owner,
        () => new OldestFirst(),
      ),
  )
  #state: 'idle' | 'slice' | 'gap' = 'idle'
  #sliceStartMs = 0
  #lastStepMs = 0
  #stepCount = 0

  /** Counts the steps against the current slice, and starts one if no task is waiting. Returns false if they must wait. */
  admit(steps: number): boolean {
    if (this.#state === 'idle') this.#startSlice()
    if (!this.#hasRoom()) return false
    this.#stepCount += steps
    return true
  }

  enqueue(waiter: Waiter): void {
    this.#waiting.push(waiter)
    if (this.#state === 'idle') this.#startSlice()
  }

  #hasRoom(): boolean {
    if (this.#state !== 'slice' || this.#isUsedUp) return false
    this.#lastStepMs = systemClock.monotonic()
    return !this.#isUsedUp
  }

  get #isUsedUp(): boolean {
    return this.#stepCount >= SLICE.stepsMax || this.#lastStepMs - this.#sliceStartMs >= SLICE.msMax
  }

  #startSlice(): void {
    this.#state = 'slice'
    this.#sliceStartMs = this.#lastStepMs = systemClock.monotonic()
    this.#stepCount = 0
    void nextTurn().then(this.#endSlice)
  }

  readonly #endSlice = (): void => {
    this.#state = this.#waiting.size === 0 ? 'idle' : 'gap'
    if (this.#state === 'idle') return
    const otherMs = systemClock.monotonic() - this.#lastStepMs
    const gapMs = Math.min(GAP.factor * (this.#lastStepMs - this.#sliceStartMs), GAP.msMax) - otherMs
    if (otherMs > BUSY_TURN_MS && gapMs >= 1) systemClock.setTimeout(this.#runSlice, gapMs)
    else this.#runSlice()
  }

  readonly #runSlice = (): void => {
    this.#startSlice()
    this.#resumeNext()
  }

  #resumeNext(): void {
    const waiter = this.#waiting.shift()
    if (waiter === undefined) return
    this.#stepCount++
    noteActivity(waiter.name)
    waiter.resume()
    // A tick that a microtask queues runs after all microtasks, so the task has then ended, yielded or begun to wait for I/O.
    void Promise.resolve().then(() => process.nextTick(this.#continueSlice))
  }

  readonly #continueSlice = (): void => {
    if (this.#hasRoom()) this.#resumeNext()
  }
}

class OldestFirst implements Queue<Waiter> {
  readonly #waiters: Waiter[] = []

  get size(): number {
    return this.#waiters.length
  }

  get first(): Waiter | undefined {
    return this.#waiters[0]
  }

  push(waiter: Waiter): void {
    const waiters = this.#waiters
    const isNewest = (waiters.at(-1)?.sequence ?? -1) <= waiter.sequence
    const place = isNewest ? waiters.length : waiters.findIndex(({ sequence }) => sequence > waiter.sequence)
    waiters.splice(place, 0, waiter)
  }

  shift(): Waiter | undefined {
    return this.#waiters.shift()
  }
}

export const workScheduler = processLocal(() => new WorkScheduler())
