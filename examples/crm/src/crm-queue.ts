import type {
  DelayOptions,
  Job,
  JobCounts,
  Message,
  Queue,
  Sluice,
  WeightedTopics,
  Worker,
} from '@sluice/client'
import { publishUnlessWaiting } from './unless-waiting.js'

const HOUR_MS = 3_600_000

interface AddOptions extends Pick<DelayOptions, 'delayMs'> {
  readonly tenant?: string
  readonly priority?: 'high' | 'normal' | 'low'
  readonly attempts?: number
  readonly backoffMs?: number
  /** The job is dropped if another with this name has not started yet. */
  readonly unlessWaiting?: string
}

interface WorkerOptions {
  readonly concurrency?: number
  /** The limit for all servers together. It holds only in a queue without priorities, whose jobs have no tenant. */
  readonly globalConcurrency?: number
}

type Handlers = Readonly<Record<string, (message: Message) => unknown>>

/** A queue with named jobs, priorities, fairness between tenants, and the actions of an admin page. */
export class CrmQueue {
  readonly #sluice: Sluice
  readonly #name: string
  readonly #isPrioritized: boolean
  readonly #topics: WeightedTopics
  readonly #queue: Queue
  #worker: Worker | undefined

  constructor({ sluice }: { readonly sluice: Sluice }, name: string, { prioritized = false } = {}) {
    this.#sluice = sluice
    this.#name = name
    this.#isPrioritized = prioritized
    // Fair order takes precedence over a job's `priority`, so each priority has a topic.
    this.#topics = prioritized
      ? { [`${name}.high`]: 3, [`${name}.normal`]: 2, [`${name}.low`]: 1 }
      : { [name]: 1 }
    this.#queue = sluice.queue(this.#topics)
  }

  declare(): Promise<void> {
    return this.#queue.create({
      order: 'fair',
      maxDeliveries: 1,
      maxStalls: 1,
      retentionAckedMs: 4 * HOUR_MS,
      deadLetterRetentionMs: 7 * 24 * HOUR_MS,
    })
  }

  async add(name: string, data: unknown, options: AddOptions = {}): Promise<Job> {
    const { tenant, priority = 'normal', attempts, backoffMs, unlessWaiting, delayMs } = options
    const topic = this.#isPrioritized ? `${this.#name}.${priority}` : this.#name
    const message = { key: tenant, delayMs, maxDeliveries: attempts, backoffMs, headers: { name } }
    if (unlessWaiting !== undefined)
      return publishUnlessWaiting(this.#sluice, topic, data, { ...message, name: unlessWaiting })
    return this.#sluice.job(await this.#sluice.publish(topic, data, message))
  }

  work(handlers: Handlers, { concurrency = 1, globalConcurrency = 0 }: WorkerOptions = {}): void {
    if (globalConcurrency > 0 && this.#isPrioritized)
      throw new RangeError('A global concurrency needs a queue without priorities.')
    this.#worker = this.#sluice.work(
      this.#topics,
      // Workaround: jobs without a key count as one key, so the limit for each key applies to all of them.
      { order: 'fair', keyConcurrency: globalConcurrency, strict: true, concurrency, results: true },
      (message) => handlers[message.headers['name']!]!(message),
    )
  }

  setConcurrency(concurrency: number): void {
    if (this.#worker === undefined) throw new Error(`This server has no worker for ${this.#name}.`)
    this.#worker.setConcurrency(concurrency)
  }

  isPaused(): Promise<boolean> {
    return this.#queue.isPaused()
  }

  setPaused(isPaused: boolean): Promise<void> {
    return isPaused ? this.#queue.pause() : this.#queue.resume()
  }

  async data(job: Job): Promise<unknown> {
    return (await job.data()).json()
  }

  async counts(): Promise<Record<keyof JobCounts, number>> {
    const counts = Object.entries(await this.#queue.countJobs()).map(([state, { count }]) => [state, count])
    return Object.fromEntries(counts) as Record<keyof JobCounts, number>
  }

  async clearFailed(): Promise<number> {
    return (await this.#queue.discardJobs({ all: true })).discarded
  }

  async runAllNow(): Promise<void> {
    await this.#queue.promoteJobs({ all: true })
  }

  async drain(): Promise<void> {
    await this.#queue.cancelJobs({ all: true, states: ['waiting'] })
  }
}
