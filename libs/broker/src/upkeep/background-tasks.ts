import { setMaxListeners } from 'node:events'
import { BrokerError } from '@sluice/domain'
import { RpcError } from '@sluice/rpc'
import type { Logger } from 'pino'

/** Work that comes again and again for as long as it is not stopped. */
export interface BackgroundTask {
  readonly name: string
  /** From the end of a round to the start of the next one. */
  readonly everyMs: number
  /** The first round begins at once, not after `everyMs`. */
  readonly beginsAtOnce?: boolean
  /** One round. It may fail: the next one tries again. It ends early when the signal is aborted. */
  readonly run: (signal: AbortSignal) => Promise<void> | void
}

/** Runs tasks beside each other, each at its own pace: one that fails, or hangs, keeps no other from its work. */
export class BackgroundTasks {
  readonly #tasks: readonly BackgroundTask[]
  readonly #logger: Logger
  readonly #stopped = new AbortController()
  /** Tasks whose last round failed. */
  readonly #failing = new Set<BackgroundTask>()
  #running: Promise<unknown> | undefined

  constructor(tasks: readonly BackgroundTask[], logger: Logger) {
    this.#tasks = tasks
    this.#logger = logger
    // Each task listens to it.
    setMaxListeners(0, this.#stopped.signal)
  }

  start(): void {
    this.#running ??= Promise.all(this.#tasks.map((task) => this.#repeat(task)))
  }

  /** Resolves when the rounds under way have ended. May be called twice. */
  async stop(): Promise<void> {
    this.#stopped.abort(new Error('the broker stops'))
    await this.#running
  }

  async #repeat(task: BackgroundTask): Promise<void> {
    const { signal } = this.#stopped
    if (task.beginsAtOnce === true && !signal.aborted) await this.#round(task)
    // One timer and one listener serve all rounds: making them takes longer than most rounds do.
    let wake = (): void => undefined
    const timer = setTimeout(() => wake(), task.everyMs)
    signal.addEventListener('abort', () => wake())
    while (!this.#isStopped()) {
      timer.refresh()
      await new Promise<void>((resolve) => (wake = resolve))
      if (!this.#isStopped()) await this.#round(task)
    }
    clearTimeout(timer)
  }

  #isStopped(): boolean {
    return this.#stopped.signal.aborted
  }

  async #round(task: BackgroundTask): Promise<void> {
    const { signal } = this.#stopped
    try {
      await task.run(signal)
      this.#failing.delete(task)
    } catch (err) {
      if (signal.aborted) return
      // Leaders change and brokers are away for a while: that is no news. Nor is what fails again.
      const isExpected = err instanceof BrokerError || err instanceof RpcError
      const level = isExpected || this.#failing.has(task) ? 'debug' : 'warn'
      this.#failing.add(task)
      this.#logger[level]({ err, task: task.name }, 'a background task failed; it is tried again')
    }
  }
}
