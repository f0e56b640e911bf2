import { BrokerError } from '@sluice/domain'
import { RpcError } from '@sluice/rpc'
import { noteActivity, phaseOf, sharedInterval } from '@sluice/foundation'
import type { Logger } from 'pino'

const IDLE_MS = 2000
/** An idle broker wakes this often anyway. */
const SLOT_MS = 1000

export interface BackgroundTask {
  readonly name: string
  /** Interval between runs. A run that takes longer is followed by a pause of at least this length. */
  readonly everyMs: number
  /** While it returns true, the task runs only every `IDLE_MS`. */
  readonly isIdle?: () => boolean
  /** While it returns true, a run waits until the process wakes for other periodic work. Defaults to `isIdle`. */
  readonly isDeferrable?: () => boolean
  readonly runsImmediately?: boolean
  /** Receives a function that starts an extra run, after the current one if there is one. */
  readonly wakesOn?: (wake: () => void) => void
  /** A failure is logged, and the next run retries. It should return early when `signal` is aborted. */
  readonly run: (signal: AbortSignal) => Promise<void> | void
}

/**
 * Runs periodic tasks independently, so that one that fails or hangs does not delay the others.
 *
 * Each run of a frequent task covers all active partitions, but only the next 256 idle ones. Retention and compaction check
 * every partition whose topic enables them. The rarer tasks run in different seconds, which also differ between brokers.
 */
export class BackgroundTasks {
  readonly #tasks: readonly BackgroundTask[]
  readonly #logger: Logger
  readonly #stopped = new AbortController()
  readonly #failing = new Set<BackgroundTask>()
  readonly #running = new Map<BackgroundTask, Promise<void>>()
  /** The tasks that run again as soon as possible. */
  readonly #woken = new Set<BackgroundTask>()
  #cancels: readonly (() => void)[] | undefined

  constructor(tasks: readonly BackgroundTask[], logger: Logger) {
    this.#tasks = tasks
    this.#logger = logger
  }

  /** @param brokerId makes brokers that start together run a task at different times */
  start(brokerId = 0): void {
    if (this.#stopped.signal.aborted) return
    this.#cancels ??= this.#tasks.map((task, index) =>
      this.#repeat(task, phaseOf(brokerId * this.#tasks.length + index)),
    )
  }

  /** Stops all tasks and waits for the runs in progress. It is safe to call twice. */
  async stop(): Promise<void> {
    this.#stopped.abort(new Error('the broker is stopping'))
    for (const cancel of this.#cancels ?? []) cancel()
    await Promise.all(this.#running.values())
  }

  #repeat(task: BackgroundTask, phase: number): () => void {
    if (task.runsImmediately === true) this.#run(task)
    task.wakesOn?.(() => this.#wake(task))
    let wasRunning = false
    let skippedMs = 0
    const runIfDue = (lateMs: number): void => {
      skippedMs += task.everyMs * (1 + Math.floor(lateMs / task.everyMs))
      if (skippedMs < IDLE_MS && task.isIdle?.() === true && !this.#failing.has(task)) return
      skippedMs = 0
      const isRunning = this.#running.has(task)
      if (!isRunning && !wasRunning) this.#run(task)
      wasRunning = isRunning
    }
    if (task.everyMs > SLOT_MS && task.everyMs % SLOT_MS === 0)
      return inSlots(task.everyMs / SLOT_MS, phase, () => runIfDue(0))
    return sharedInterval(task.everyMs, runIfDue, task.isDeferrable ?? task.isIdle)
  }

  /** The run begins after the caller has returned, which may be in the middle of applying a Raft entry. */
  #wake(task: BackgroundTask): void {
    if (this.#woken.has(task)) return
    this.#woken.add(task)
    void Promise.resolve(this.#running.get(task)).then(() => {
      this.#woken.delete(task)
      if (!this.#stopped.signal.aborted && !this.#running.has(task)) this.#run(task)
    })
  }

  /** Creates no promise for a synchronous run, because that costs more than most runs do. */
  #run(task: BackgroundTask): void {
    noteActivity(task.name)
    try {
      const result = task.run(this.#stopped.signal)
      if (result !== undefined) this.#running.set(task, this.#finish(task, result))
      else this.#failing.delete(task)
    } catch (err) {
      this.#failed(task, err)
    }
  }

  async #finish(task: BackgroundTask, result: Promise<void>): Promise<void> {
    try {
      await result
      this.#failing.delete(task)
    } catch (err) {
      this.#failed(task, err)
    }
    this.#running.delete(task)
  }

  #failed(task: BackgroundTask, err: unknown): void {
    if (this.#stopped.signal.aborted) return
    // Leader changes and unreachable brokers are routine, so they and repeated failures are logged at debug level.
    const isExpected = err instanceof BrokerError || err instanceof RpcError
    const level = isExpected || this.#failing.has(task) ? 'debug' : 'warn'
    this.#failing.add(task)
    this.#logger[level]({ err, task: task.name }, 'a background task failed; retrying')
  }
}

/**
 * Runs in every `slotCount`-th slot. Shared intervals all coincide once a minute, so the second one is shortened.
 * @param phase the share by which it is shortened, from 0 to below 1
 */
function inSlots(slotCount: number, phase: number, run: () => void): () => void {
  let shift = Math.floor(phase * slotCount)
  let remaining = slotCount
  return sharedInterval(SLOT_MS, (lateMs) => {
    remaining -= 1 + Math.floor(lateMs / SLOT_MS)
    if (remaining > 0) return
    remaining = slotCount - ((shift - remaining) % slotCount)
    shift = 0
    run()
  })
}
