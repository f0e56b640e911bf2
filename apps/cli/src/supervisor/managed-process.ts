import { type Clock, delay } from '@sluice/foundation'
import { forkService } from './fork-service.js'
import { hostService } from './host-service.js'
import type { ServiceRun } from './launcher.js'
import type { ProcessPlan } from './process-plan.js'
import { readiness } from './readiness.js'
import { RestartDelay } from './restart-delay.js'

const lastLinesMax = 20
const readyPollMs = 25

/** A process that did not come up, with what it said last. */
export class ProcessStartError extends Error {
  override readonly name = 'ProcessStartError'
  readonly processName: string
  readonly lastLines: readonly string[]
  /** It is not there any more; else it took too long. */
  readonly hasEnded: boolean

  constructor(processName: string, reason: string, lastLines: readonly string[], hasEnded = false) {
    super(`${processName} ${reason}`)
    this.processName = processName
    this.lastLines = lastLines
    this.hasEnded = hasEnded
  }

  /** The port was taken between its choice and its use. */
  get portTaken(): boolean {
    return this.lastLines.some((line) => line.includes('EADDRINUSE'))
  }
}

export interface ProcessListener {
  /** A line the process wrote; `fromStderr` is not JSON as a rule. */
  line(name: string, text: string, fromStderr: boolean): void
  /** Its id changed: it was started, or it ended. */
  changed(): void
  /** It ended though nobody asked it to, and is started again after `delayMs`. */
  ended(name: string, reason: string, delayMs: number): void
  /** It serves again after it had ended. */
  recovered(name: string): void
}

export interface ProcessTimes {
  /** How long a start may take without getting further, milliseconds. */
  readonly startTimeoutMs: number
  /** How long a process may take to stop before it is killed, milliseconds. */
  readonly stopTimeoutMs: number
  readonly restartDelayMs: number
}

/** A service that is kept running: in a child process, or in this one if its plan says so. */
export class ManagedProcess {
  readonly plan: ProcessPlan
  readonly #times: ProcessTimes
  readonly #listener: ProcessListener
  readonly #clock: Clock
  readonly #restartDelay: RestartDelay
  readonly #stopping = new AbortController()
  #run: ServiceRun | undefined
  #exit: Promise<string> = Promise.resolve('was not started')
  #keeping: Promise<void> | undefined
  #lastLines: string[] = []
  #ready = false
  #startedAt = 0

  constructor(plan: ProcessPlan, times: ProcessTimes, listener: ProcessListener, clock: Clock) {
    this.plan = plan
    this.#times = times
    this.#listener = listener
    this.#clock = clock
    this.#restartDelay = new RestartDelay(times.restartDelayMs)
  }

  /** Of the process that runs now. */
  get pid(): number | undefined {
    return this.#run?.pid
  }

  get ready(): boolean {
    return this.#ready
  }

  /**
   * Resolves once the process serves; it is kept running from then on.
   *
   * @param progressAt monotonic time of the last step towards readiness of the processes that this one waits for: its time
   *   to get ready begins anew there
   * @throws ProcessStartError when it ends or takes too long
   */
  async start(progressAt: () => number = () => 0): Promise<void> {
    if (this.#isStopping()) throw new ProcessStartError(this.plan.name, 'was stopped', [])
    const startedAt = this.#clock.monotonic()
    this.#startedAt = startedAt
    this.#launch()
    await this.#untilReady(startedAt, progressAt)
    this.#keeping = this.#keep(startedAt)
  }

  /** After a start that failed because the process ended: starts it again whenever it ends, as if it had served. */
  keepTrying(): void {
    this.#keeping = this.#keep(this.#startedAt)
  }

  /** Asks the process to stop, and kills it when it does not. Gives how it went. */
  async stop(): Promise<'stopped' | 'killed'> {
    this.#stopping.abort(new Error('stopping'))
    const run = this.#run
    let how: 'stopped' | 'killed' = 'stopped'
    if (run !== undefined) {
      run.terminate()
      const waiting = new AbortController()
      const late = delay(this.#times.stopTimeoutMs, waiting.signal).then(
        () => 'late',
        () => 'late',
      )
      if ((await Promise.race([this.#exit.then(() => 'gone'), late])) === 'late') {
        how = 'killed'
        run.kill()
        await this.#exit
      }
      waiting.abort()
    }
    await this.#keeping
    return how
  }

  /** Ends the process at once. */
  kill(): void {
    this.#stopping.abort(new Error('stopping'))
    this.#run?.kill()
  }

  #isStopping(): boolean {
    return this.#stopping.signal.aborted
  }

  #launch(): void {
    this.#lastLines = []
    this.#ready = false
    const launch = this.plan.isHosted === true ? hostService : forkService
    const run = launch(this.plan, (text, fromStderr) => this.#line(text, fromStderr))
    this.#run = run
    this.#exit = run.ended.then((reason) => {
      if (this.#run === run) this.#run = undefined
      this.#ready = false
      this.#listener.changed()
      return reason
    })
    this.#listener.changed()
  }

  #line(text: string, fromStderr: boolean): void {
    this.#lastLines.push(text)
    if (this.#lastLines.length > lastLinesMax) this.#lastLines.shift()
    this.#listener.line(this.plan.name, text, fromStderr)
  }

  async #readiness(): Promise<true | string> {
    const { host, port, readyPath } = this.plan
    return this.#run?.mayListen() === true
      ? readiness({ host, port, path: readyPath }, 1000)
      : 'it is still starting'
  }

  async #untilReady(startedAt: number, progressAt: () => number): Promise<void> {
    const { name } = this.plan
    const { startTimeoutMs } = this.#times
    const exit = this.#exit.then((ended) => ({ ended }))
    for (;;) {
      const state = await Promise.race([exit, this.#readiness()])
      if (state === true) break
      if (typeof state === 'object') throw new ProcessStartError(name, state.ended, this.#lastLines, true)
      if (this.#clock.monotonic() - Math.max(startedAt, progressAt()) > startTimeoutMs) {
        throw new ProcessStartError(
          name,
          `was not ready within ${startTimeoutMs} ms (${state}); on a slow machine, raise SLUICE_START_TIMEOUT_MS`,
          this.#lastLines,
        )
      }
      if (this.#isStopping()) throw new ProcessStartError(name, 'was stopped', this.#lastLines)
      await delay(readyPollMs)
    }
    this.#ready = true
  }

  /** Starts the process again whenever it ends, until it is to stop. */
  async #keep(firstStartedAt: number): Promise<void> {
    let startedAt = firstStartedAt
    for (;;) {
      const reason = await this.#exit
      if (this.#isStopping()) return
      const delayMs = this.#restartDelay.next(this.#clock.monotonic() - startedAt)
      this.#listener.ended(this.plan.name, reason, delayMs)
      await delay(delayMs, this.#stopping.signal).catch(() => undefined)
      if (this.#isStopping()) return
      startedAt = this.#clock.monotonic()
      this.#launch()
      await this.#recover()
    }
  }

  /** A restarted process may take its time: it waits for others, and is not given up. */
  async #recover(): Promise<void> {
    const { name } = this.plan
    const run = this.#run
    const exit = this.#exit.then(() => 'ended')
    if (run === undefined) return
    while (this.#run === run && !this.#isStopping()) {
      if ((await Promise.race([exit, this.#readiness()])) === true) {
        this.#ready = true
        this.#listener.recovered(name)
        return
      }
      await Promise.race([exit, delay(readyPollMs)])
    }
  }
}
