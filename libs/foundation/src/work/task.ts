import { type Clock, systemClock } from '../clock.js'
import { delay } from '../delay.js'
import { Pace } from '../pace.js'
import { noteActivity } from './activity.js'
import { workScheduler } from './work-scheduler.js'

/** A kind of work that can wait. */
export interface WorkKind {
  /** A constant, because the reports of stalls show it. */
  readonly name: string
  /** The share of the time that `pause` leaves to a task, including its waits for the database. The default is 100. */
  readonly percent?: number
  readonly pauseMsMax?: number
}

export interface TaskOptions {
  /** The access key, topic or partition for which the task works. Owners take turns. */
  readonly owner?: string | number | undefined
  /** Ends the task at its next `yield` or `pause`, which then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined
  /** Measures the task's share of the time. */
  readonly clock?: Pick<Clock, 'monotonic'>
}

let taskCount = 0

/**
 * One run of work that can wait, such as a search or a round of retention. It runs in slices, between publishing, delivery and Raft.
 *
 * ```ts
 * const task = new Task('job search', { owner: topic, signal })
 * for (const message of messages) {
 *   if (task.isDue()) await task.yield()
 *   search(message)
 * }
 * ```
 */
export class Task {
  readonly #kind: WorkKind
  readonly #pace: Pace
  readonly #options: TaskOptions
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #sequence = taskCount++
  /** The start of the work that no pause has followed yet. Waits for a slice move it forward. */
  #workStartMs: number

  constructor(kind: WorkKind | string, options: TaskOptions = {}) {
    this.#kind = typeof kind === 'string' ? { name: kind } : kind
    const { percent = 100, pauseMsMax = Infinity } = this.#kind
    this.#pace = new Pace({ percent, pauseMsMax })
    this.#options = options
    this.#clock = options.clock ?? systemClock
    this.#workStartMs = this.#clock.monotonic()
  }

  /**
   * True if the task must yield before its next step. Ask before every step, including the first one and any that follows I/O.
   * @param steps the size of that step, in rows or in kilobytes
   */
  isDue(steps = 1): boolean {
    noteActivity(this.#kind.name)
    return this.#options.signal?.aborted === true || !workScheduler().admit(steps)
  }

  /** Waits for the task's next turn. Anything can change meanwhile, including the leader. */
  async yield(): Promise<void> {
    const { owner, signal } = this.#options
    signal?.throwIfAborted()
    const fromMs = this.#clock.monotonic()
    await new Promise<void>((resume) =>
      workScheduler().enqueue({ name: this.#kind.name, owner, sequence: this.#sequence, resume }),
    )
    this.#workStartMs += this.#clock.monotonic() - fromMs
    signal?.throwIfAborted()
  }

  throwIfAborted(): void {
    this.#options.signal?.throwIfAborted()
  }

  /** Waits until the task is within its share of the time. This can take long, so hold no lock or transaction. */
  async pause(): Promise<void> {
    const { pauseMs } = this
    if (pauseMs > 0) await delay(Math.ceil(pauseMs), this.#options.signal)
    this.#workStartMs = this.#clock.monotonic()
    if (this.isDue()) await this.yield()
  }

  /** How long `pause` would wait now. A periodic task postpones its next run by this instead. */
  get pauseMs(): number {
    return this.#pace.pauseMsAfter(this.#clock.monotonic() - this.#workStartMs)
  }

  /** Maps the items in sequence, as one step each. */
  async map<Item, Result>(
    items: Iterable<Item>,
    map: (item: Item) => Result | Promise<Result>,
  ): Promise<Result[]> {
    const results: Result[] = []
    for (const item of items) {
      if (this.isDue()) await this.yield()
      results.push(await map(item))
    }
    return results
  }

  /** Runs synchronous work to its end. The generator yields wherever it may be interrupted, with the size of its next step. */
  async run<Result>(steps: Iterator<number | undefined, Result>): Promise<Result> {
    try {
      for (let size: number | undefined; ;) {
        if (this.isDue(size)) await this.yield()
        const step = steps.next()
        if (step.done === true) return step.value
        size = step.value
      }
    } finally {
      steps.return?.()
    }
  }
}
