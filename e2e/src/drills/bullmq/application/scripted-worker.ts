import { setTimeout } from 'node:timers/promises'
import { type Job, UnrecoverableError, Worker, type WorkerOptions } from 'bullmq'
import type { AttemptReport, Notification, Script } from './protocol.js'

/** Gives consecutive jobs different finish times, because Redis orders jobs of the same millisecond by their ids. */
const ATTEMPT_MS = 3

/** A worker that follows each job's script, and reports every attempt. */
export class ScriptedWorker {
  readonly #worker: Worker<Script>
  readonly #notify: (notification: Notification) => Promise<void>
  /** Blocks the attempts of a holding worker until it stops. */
  readonly #release = Promise.withResolvers<undefined>()
  #ignoresErrors = false

  constructor(
    queue: string,
    { isHolding, ...options }: WorkerOptions & { readonly isHolding: boolean },
    notify: (notification: Notification) => Promise<void>,
  ) {
    this.#notify = notify
    if (!isHolding) this.#release.resolve(undefined)
    this.#worker = new Worker<Script>(queue, (job) => this.#process(job), options)
      .on('completed', (job) => void this.#report('confirmed', job))
      .on('failed', (job) => void (job && this.#report('confirmed', job)))
      .on('error', ({ message }) => void (this.#ignoresErrors || notify({ kind: 'error', message })))
  }

  async ready(): Promise<void> {
    await this.#worker.waitUntilReady()
  }

  /** @param ignoresErrors whether the held attempt is expected to end with an error, because its job is gone */
  async stop(ignoresErrors: boolean): Promise<void> {
    this.#ignoresErrors = ignoresErrors
    // The worker must be closing before its attempt ends, or it would fetch another job.
    const closing = this.#worker.close()
    await setTimeout(ATTEMPT_MS)
    this.#release.resolve(undefined)
    await closing
  }

  async #process(job: Job<Script>): Promise<unknown> {
    await this.#report('started', job)
    await this.#release.promise
    const { outcomes, result, reportsProgress, killsWorker } = job.data
    if (killsWorker === true && job.attemptsStarted === 1) process.kill(process.pid, 'SIGKILL')
    if (reportsProgress === true) await job.updateProgress(job.attemptsMade + 1)
    await setTimeout(ATTEMPT_MS)
    await this.#report('ended', job)
    const outcome = outcomes[job.attemptsMade] ?? 'complete'
    if (outcome === 'complete') return result
    const reason = `attempt ${job.attemptsMade + 1} of ${job.name} failed`
    throw outcome === 'fail' ? new Error(reason) : new UnrecoverableError(reason)
  }

  #report(stage: AttemptReport['stage'], { id, name, attemptsMade }: Job<Script>): Promise<void> {
    const at = Number(process.hrtime.bigint() / 1000n)
    return this.#notify({ kind: 'attempt', report: { stage, id: id!, name, attemptsMade, at } })
  }
}
