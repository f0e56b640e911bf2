import { type DelayOptions, SluiceError } from '@sluice/client'
import type { JobJson, JobsOptions } from 'bullmq'
import { ignoring, unsupported } from '../errors.js'
import { nextRunOf } from '../next-run.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { messageOptionsOf, uniqueJob } from '../rules/envelope.js'
import { customIdOf, deduplicationKeyOf, keyOf } from '../rules/ids.js'
import { type FinalState, keepsNothing } from '../rules/keep.js'
import { isFinished, isGone } from '../rules/states.js'
import { raiseFlags } from './flags.js'
import { ruleOf } from './hiding.js'
import { findJob } from './lookup.js'
import { removeJob } from './removal.js'
import { trimRecent } from './trims.js'

/**
 * Publishes jobs in call order. The checks of concurrent calls overlap, but a call publishes only after the earlier calls
 * have started to publish.
 */
export class Producer {
  readonly #queue: SharedQueue
  /** Resolves when the latest job may be published. */
  #turn: Promise<unknown> = Promise.resolve()
  readonly #adding = new Set<Promise<unknown>>()
  readonly #trimRecent: Readonly<Record<FinalState, () => Promise<void>>> = {
    completed: nextRunOf(() => trimRecent(this.#queue, 'completed')),
    failed: nextRunOf(() => trimRecent(this.#queue, 'failed')),
  }

  constructor(queue: SharedQueue) {
    this.#queue = queue
  }

  /** Adds jobs, and returns their ids once they are durable. An unsupported option in one job rejects all of them. */
  async add(jobs: readonly JobJson[], onAdded?: (index: number, id: string) => void): Promise<string[]> {
    const options = jobs.map(publishOptionsOf)
    const previous = this.#turn
    const checked = Promise.all([Promise.all(jobs.map(({ opts }) => this.#prepare(opts))), previous])
    this.#turn = checked.then(
      () => undefined,
      () => previous,
    )
    const adding = checked.then(([exists]) =>
      /** Waits for the ids of a bulk. Its jobs are published separately, so if only some fail, the error gives their indexes. */
      idsOf(
        jobs.map(async (job, index) => {
          const id =
            exists[index] === true
              ? this.#duplicated(job.opts.jobId!)
              : await this.#publish(job, options[index]!)
          onAdded?.(index, id)
          return id
        }),
      ),
    )
    this.#adding.add(adding)
    return adding.finally(() => this.#adding.delete(adding))
  }

  async flush(): Promise<void> {
    await Promise.allSettled(this.#adding)
  }

  /**
   * Raises the job's flags, and returns whether its custom id is taken. A finished job has freed its dedup key, but keeps
   * its custom id until it is removed.
   */
  async #prepare(options: JobsOptions): Promise<boolean> {
    await raiseFlags(this.#queue, options)
    const id = customIdOf(options)
    if (id === undefined) return false
    const status = await this.#queue.statuses.read(`key:${keyOf(id)}`)
    return isFinished(status) ? this.#isKept(id) : !isGone(status)
  }

  /**
   * Returns whether a finished job still exists after the pending removals. Redis removes jobs as a job finishes, so a job
   * that only awaits its trim must not make a new job a duplicate.
   */
  async #isKept(id: string): Promise<boolean> {
    const queue = this.#queue
    const job = await findJob(queue, id)
    if (job?.state !== 'completed' && job?.state !== 'failed') return job !== undefined
    const removing = keepsNothing(ruleOf(queue.notes, job, job.state))
      ? removeJob(queue, job)
      : this.#trimRecent[job.state]()
    await removing.catch(ignoring('FORBIDDEN'))
    return (await findJob(queue, id)) !== undefined
  }

  async #publish({ name, data, opts }: JobJson, options: DelayOptions): Promise<string> {
    const { sluice, topic, events } = this.#queue
    const receipt = await sluice.publish(topic, data, options)
    const job = sluice.job(receipt)
    if (receipt.duplicate === true && opts.deduplication !== undefined) {
      const { receiptId } = await job.status()
      events.add('deduplicated', { jobId: receiptId, deduplicationId: opts.deduplication.id })
      return receiptId
    }
    const jobId = customIdOf(opts) ?? job.id
    if (receipt.duplicate === true && options.dedupKey !== undefined) return this.#duplicated(jobId)
    events.add('added', { jobId, name })
    if (options.deliverAt !== undefined) events.add('delayed', { jobId, delay: Number(options.deliverAt) })
    else events.add('waiting', { jobId })
    return jobId
  }

  #duplicated(jobId: string): string {
    this.#queue.events.add('duplicated', { jobId })
    return jobId
  }
}

/** Jobs are added one by one, so the error of a bulk says which of them were added. */
async function idsOf(adding: readonly Promise<string>[]): Promise<string[]> {
  if (adding.length === 1) return [await adding[0]!]
  const results = await Promise.allSettled(adding)
  const failed = results.flatMap((result, index) => (result.status === 'rejected' ? index : []))
  if (failed.length === 0 || failed.length === results.length) return Promise.all(adding)
  const cause = (results[failed[0]!] as PromiseRejectedResult).reason as Error
  const text = `addBulk() has added ${results.length - failed.length} of ${results.length} jobs. Those at the indexes ${failed.join(', ')} failed: ${cause.message}`
  const code = cause instanceof SluiceError ? cause.code : 'INVALID_MESSAGE'
  throw new SluiceError(code, text, { retriable: false, outcome: 'unknown', cause })
}

function publishOptionsOf({ name, opts, timestamp }: JobJson): DelayOptions {
  const { delay = 0 } = opts
  const message = messageOptionsOf(name, { opts, timestamp })
  const uniqueness = uniquenessOf(opts)
  const { scheduleId } = uniqueness
  return {
    ...message,
    ...uniqueness,
    ...(scheduleId !== undefined && { headers: { ...message.headers, 'bullmq-debounce': scheduleId } }),
    ...(delay > 0 && { deliverAt: timestamp + Math.ceil(delay) }),
    acks: 'quorum',
  }
}

/** Returns the dedup key for a custom id or a deduplication id, or the schedule id for a debounced job. */
function uniquenessOf(options: JobsOptions): DelayOptions {
  const customId = customIdOf(options)
  if (options.deduplication === undefined) return customId === undefined ? {} : uniqueJob(keyOf(customId))
  const { id, ttl = 0, extend, replace, keepLastIfActive } = options.deduplication
  if (keepLastIfActive === true)
    throw unsupported(
      '"deduplication.keepLastIfActive"',
      'Use the recipe for a job that is unique only while it waits.',
    )
  if (customId !== undefined) throw unsupported('"jobId" together with "deduplication"', 'Pass one of them.')
  if (ttl <= 0 && replace !== true) return uniqueJob(deduplicationKeyOf(id))
  if (ttl > 0 && ttl === options.delay && extend === true && replace === true)
    return { scheduleId: deduplicationKeyOf(id) }
  throw unsupported(
    'this use of "deduplication.ttl" or "deduplication.replace"',
    'To debounce, pass "extend", "replace" and a "ttl" that equals "delay". To throttle, put the time slot into "jobId".',
  )
}
