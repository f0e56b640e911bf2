import { type DelayOptions, type JobStatus, SluiceError } from '@sluice/client'
import type { JobJson, JobsOptions } from 'bullmq'
import { ignoring, unsupported } from '../errors.js'
import { nextRunOf } from '../next-run.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { messageOptionsOf, uniqueJob } from '../rules/envelope.js'
import { customIdOf, deduplicationKeyOf, keyOf } from '../rules/ids.js'
import { type FinalState, keepsNothing } from '../rules/keep.js'
import { isDebounced } from '../rules/option-table.js'
import { isFinished, isGone, stateOf } from '../rules/states.js'
import { Sequence } from '../sequence.js'
import { raiseFlags } from './flags.js'
import { ruleOf } from './hiding.js'
import { JobPublisher } from './job-publisher.js'
import { findJob } from './lookup.js'
import { removeJob } from './removal.js'
import { trimRecent } from './trims.js'

/**
 * Publishes jobs in call order. The checks of concurrent calls overlap, but a call publishes only after the earlier calls
 * have started to publish.
 */
export class Producer {
  readonly #queue: SharedQueue
  readonly #publisher: JobPublisher
  /** Resolves when the latest job may be published. */
  #turn: Promise<unknown> = Promise.resolve()
  readonly #adding = new Set<Promise<unknown>>()
  /** Moves the originals of duplicates in call order, so that the latest call sets the due time. */
  readonly #rescheduling = new Sequence()
  readonly #trimRecent: Readonly<Record<FinalState, () => Promise<void>>> = {
    completed: nextRunOf(() => trimRecent(this.#queue, 'completed')),
    failed: nextRunOf(() => trimRecent(this.#queue, 'failed')),
  }

  constructor(queue: SharedQueue) {
    this.#queue = queue
    this.#publisher = new JobPublisher(queue)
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
    const { verifier, statuses } = this.#queue
    const status = await verifier.recovering(() => statuses.read(`key:${keyOf(id)}`))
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

  async #publish(json: JobJson, options: DelayOptions): Promise<string> {
    const { data, opts } = json
    const { sluice, events } = this.#queue
    const receipt = await this.#publisher.publish(data, options)
    const job = sluice.job(receipt)
    if (receipt.duplicate === true && opts.deduplication) {
      const { receiptId } =
        opts.deduplication.reschedule && !opts.deduplication.replace
          ? await this.#rescheduling.run(async () => this.#reschedule(await job.status(), json))
          : await job.status()
      // An application can pass a number, although BullMQ's type is a string.
      const id: unknown = opts.deduplication.id
      events.add('deduplicated', { jobId: receiptId, deduplicationId: String(id) })
      return receiptId
    }
    const jobId = customIdOf(opts) ?? job.id
    if (receipt.duplicate === true && options.dedupKey !== undefined) return this.#duplicated(jobId)
    this.#queue.earlyOutcomes.noteAdd(jobId)
    events.add('added', { jobId, name: options.headers!['name']! })
    if (options.deliverAt !== undefined) events.add('delayed', { jobId, delay: Number(options.deliverAt) })
    else events.add('waiting', { jobId })
    return jobId
  }

  /** Gives a delayed job the due time of its duplicate. As on Redis, a job that is no longer delayed stays as it is. */
  async #reschedule(original: JobStatus, duplicate: JobJson): Promise<JobStatus> {
    const { id, receiptId, state } = original
    if (stateOf(original) !== 'delayed') return original
    if (state === 'retrying')
      throw unsupported(
        `"deduplication.reschedule" for a job that has already run (${receiptId})`,
        'Remove the job, and add it again.',
      )
    const deliverAt = dueTimeOf(duplicate)
    const moved = await this.#queue.job(id).reschedule({ deliverAt }).catch(ignoring('JOB_NOT_DELAYED'))
    if (moved === undefined) return original
    await this.#queue.notes.set('delayMs', receiptId, delayOf(duplicate.opts))
    this.#queue.events.add('delayed', { jobId: receiptId, delay: deliverAt })
    return original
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

function publishOptionsOf(job: JobJson): DelayOptions {
  const { name, opts, timestamp } = job
  const message = messageOptionsOf(name, { opts, timestamp })
  const uniqueness = uniquenessOf(opts)
  const { scheduleId } = uniqueness
  return {
    ...message,
    ...uniqueness,
    ...(scheduleId !== undefined && { headers: { ...message.headers, 'bullmq-debounce': scheduleId } }),
    ...(delayOf(opts) > 0 && { deliverAt: dueTimeOf(job) }),
    acks: 'quorum',
  }
}

/** Returns the dedup key for a custom id or a deduplication id, or the schedule id for a debounced job. */
function uniquenessOf(options: JobsOptions): DelayOptions {
  const customId = customIdOf(options)
  if (!options.deduplication) return customId === undefined ? {} : uniqueJob(keyOf(customId))
  const key = deduplicationKeyOf(options.deduplication.id)
  return isDebounced(options) ? { scheduleId: key } : uniqueJob(key)
}

function delayOf({ delay = 0 }: JobsOptions): number {
  return delay > 0 ? Math.ceil(delay) : 0
}

/** Returns when a job is due. Like Redis, it accepts a numeric string as the timestamp. */
function dueTimeOf({ opts, timestamp }: JobJson): number {
  return Math.floor(timestamp) + delayOf(opts)
}
