import type { Clock } from '@sluice/foundation'
import { parseLogLine } from '../terminal/log-line.js'

/**
 * When the start of a cluster last got further. Its processes wait for each other, so the time that each of them has to get
 * ready begins anew with every step that any of them makes.
 */
export class StartProgress {
  readonly #clock: Clock
  /** What the processes have said so far. Messages are constant phrases, so there is a limited number of them. */
  readonly #said = new Set<string>()
  #at: number
  #isOver = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#at = clock.monotonic()
  }

  /** Time of the last step, on the monotonic clock. */
  get at(): number {
    return this.#at
  }

  step(): void {
    this.#at = this.#clock.monotonic()
  }

  /** A log line is a step when the process says it for the first time; one that repeats itself gets no further. */
  heard(processName: string, line: string): void {
    if (this.#isOver || !line.startsWith('{')) return
    const phrase = `${processName} ${parseLogLine(line, { time: 0, levelOfText: 0 }).message}`
    if (this.#said.has(phrase)) return
    this.#said.add(phrase)
    this.step()
  }

  /** The cluster is started: from now on nothing is waited for, nor remembered. */
  end(): void {
    this.#isOver = true
    this.#said.clear()
  }
}
