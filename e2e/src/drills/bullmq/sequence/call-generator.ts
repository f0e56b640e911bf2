import type { Random } from '@sluice/foundation'
import type { JobsOptions } from 'bullmq'
import { pick } from '../../pick.js'
import { type NewJob, PRIORITIES, type Script, STATES } from '../application/protocol.js'
import type { Step } from './step.js'

const HOUR_MS = 3_600_000
/** There are few custom ids, so that calls often meet an earlier job. */
const CUSTOM_IDS = ['id-a', 'id-b', 'id-c', 'id-d', 'id-e']
const DEDUPLICATION_IDS = ['key-a', 'key-b']

type Keep = NonNullable<JobsOptions['removeOnComplete']>

/** Returns a delay that does not end during a seed. Later jobs are due later, however long each step takes. */
export function delayMsOf(index: number): number {
  return HOUR_MS + index * 600_000
}

/** Draws random calls on a small queue. With retries, it draws none whose result depends on the order of the jobs. */
export class CallGenerator {
  readonly #random: Random
  readonly #hasRetries: boolean
  readonly #common: JobsOptions
  /** The custom ids, and the names of the other jobs. */
  readonly #jobs: string[] = []
  #count = 0

  /** @param common options that every job gets */
  constructor(random: Random, hasRetries: boolean, common: JobsOptions = {}) {
    this.#random = random
    this.#hasRetries = hasRetries
    this.#common = common
  }

  add(count: number = pick(this.#random, [1, 1, 1, 2, 5])): Step {
    return { kind: 'add', jobs: Array.from({ length: count }, () => this.#newJob(this.#identity())) }
  }

  /** Adds a job for every custom id, which shows the ids that are taken. */
  addCustomIds(): Step {
    return { kind: 'add', jobs: CUSTOM_IDS.map((jobId) => this.#newJob({ jobId })) }
  }

  /** Adds a job that finishes at once, and then removes the jobs in its state that are older than `age` seconds. */
  addTrimming(age: number): Step {
    const data = { outcomes: [pick(this.#random, ['complete', 'fail'])] }
    const opts = { removeOnComplete: { age }, removeOnFail: { age }, ...this.#common }
    return { kind: 'add', jobs: [this.#named(data, opts)] }
  }

  change(): Step {
    const job = this.#job()
    const changes: Step[] = [
      { kind: 'job', job, call: ['promote'] },
      { kind: 'job', job, call: ['updateData', this.#script()] },
    ]
    if (this.#hasRetries) changes.push(this.retry(), this.retry())
    else changes.push({ kind: 'job', job, call: ['changeDelay', delayMsOf(this.#count++)] })
    return pick(this.#random, changes)
  }

  retry(): Step {
    return this.chance(0.5)
      ? { kind: 'job', job: this.#job(), call: ['retry'] }
      : { kind: 'queue', call: ['retryJobs'] }
  }

  removal(): Step {
    return pick<() => Step>(this.#random, [
      () => ({ kind: 'remove', job: this.#job() }),
      () => ({ kind: 'job', job: this.#job(), call: ['remove'] }),
      () => ({ kind: 'queue', call: ['drain', this.chance(0.5)] }),
      () => this.clean(pick(this.#random, ['now', 'now', 'now', 'an hour ago'])),
      () => this.clean('now'),
      () => ({ kind: 'obliterate', force: this.chance(0.75) }),
    ])()
  }

  clean(before: Extract<Step, { kind: 'clean' }>['before']): Step {
    const type = pick(this.#random, [
      'completed',
      'completed',
      'failed',
      'failed',
      'wait',
      'prioritized',
      'delayed',
    ])
    return { kind: 'clean', type, limit: this.#hasRetries ? 0 : pick(this.#random, [0, 1, 2]), before }
  }

  page(): Step {
    const [start, end] = pick(this.#random, [
      [0, 0],
      [0, 2],
      [1, 3],
      [-2, -1],
    ])
    return { kind: 'page', state: pick(this.#random, STATES), start, end, isAscending: this.chance(0.5) }
  }

  keep(): Keep {
    const byOrder: Keep[] = [1, 3, { count: 2 }, { age: 3600, count: 1 }]
    return pick<Keep>(this.#random, [
      true,
      false,
      { count: 0 },
      { age: 3600 },
      ...(this.#hasRetries ? [] : byOrder),
    ])
  }

  chance(probability: number): boolean {
    return this.#random.next() < probability
  }

  #identity(): JobsOptions {
    const jobId = pick(this.#random, CUSTOM_IDS)
    const deduplication = { id: pick(this.#random, DEDUPLICATION_IDS) }
    return pick<JobsOptions>(this.#random, [{}, {}, { jobId }, { jobId }, { deduplication }])
  }

  #newJob(identity: JobsOptions): NewJob {
    const opts: JobsOptions = { ...identity }
    if (this.chance(0.2)) opts.delay = delayMsOf(this.#count)
    if (!this.#hasRetries && this.chance(0.25)) opts.priority = pick(this.#random, PRIORITIES)
    if (this.chance(0.25)) opts.removeOnComplete = this.keep()
    if (this.chance(0.25)) opts.removeOnFail = this.keep()
    if (this.#hasRetries && this.chance(0.5)) {
      opts.attempts = pick(this.#random, [2, 3])
      if (this.chance(0.4))
        opts.backoff = { type: pick(this.#random, ['fixed', 'exponential']), delay: HOUR_MS }
    }
    // On Sluice, a failed job would take its deduplication id again when it is retried.
    if (this.#hasRetries && opts.deduplication !== undefined) opts.removeOnFail = true
    return this.#named(this.#script(), { ...opts, ...this.#common })
  }

  #named(data: Script, opts: JobsOptions): NewJob {
    const name = `job-${this.#count++}`
    this.#jobs.push(opts.jobId ?? name)
    return { name, data, opts }
  }

  #script(): Script {
    const outcome = (): Script['outcomes'][number] =>
      pick(this.#random, ['complete', 'complete', 'fail', 'fail', 'unrecoverable'])
    return {
      outcomes: Array.from({ length: this.#hasRetries ? 3 : 1 }, outcome),
      result: pick(this.#random, [null, 0, '', 'text', false, { list: [1] }]),
      reportsProgress: this.chance(0.2),
    }
  }

  /** Returns one of the latest jobs, which are the most likely to exist. */
  #job(): string {
    return pick(this.#random, this.#jobs.slice(-12))
  }
}
