import { type DelayOptions, type JobStatus, SluiceError } from '@sluice/client'
import type { JobJson, JobsOptions } from 'bullmq'
import { ignoring, unsupported } from '../errors.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { messageOptionsOf, uniqueJob } from '../rules/envelope.js'
import { customIdOf, deduplicationKeyOf, keyOf } from '../rules/ids.js'
import { isDebounced } from '../rules/option-table.js'
import { stateOf } from '../rules/states.js'
import { Sequence } from '../sequence.js'
import { noteHolder } from './edited-job.js'
import { JobPublisher } from './job-publisher.js'

/**
 * Publishes jobs in call order. The checks of concurrent calls overlap, but a call publishes only after the earlier calls
 * have started to publish.
 */
export class Producer {
  readonly #queue: SharedQueue
  readonly #publisher: JobPublisher
  /** Resolves when the checks of every `add()` so far have ended, so that the next call may publish. */
  #turn: Promise<unknown> = Promise.resolve()
  readonly #adding = new Set<Promise<unknown>>()
  /** Reschedules the delayed jobs that new jobs duplicate, in call order, so that the latest call sets the due time. */
  readonly #rescheduling = new Sequence()
  /** Publishes the jobs whose ids had to be freed first, in call order. */
  readonly #republishing = new Sequence()
  /** The jobs with custom ids that were published in this turn of the event loop. */
  readonly #justPublished = new Map<string, Promise<string>>()

  constructor(queue: SharedQueue) {
    this.#queue = queue
    this.#publisher = new JobPublisher(queue)
  }

  /** Adds jobs, and returns their ids once they are durable. An unsupported option in one job rejects all of them. */
  async add(jobs: readonly JobJson[], onAdded?: (index: number, id: string) => void): Promise<string[]> {
    const options = jobs.map(publishOptionsOf)
    const previous = this.#turn
    const checked = Promise.all([
      Promise.all(jobs.map(({ opts }) => this.#prepare(opts, jobs.length > 1))),
      previous,
    ])
    this.#turn = checked.then(
      () => undefined,
      () => previous,
    )
    const adding = checked.then(([exists]) =>
      idsOf(
        jobs.map(async (job, index) => {
          const customId = customIdOf(job.opts)
          const id = await (customId === undefined
            ? this.#publish(job, options[index]!)
            : exists[index] === true
              ? this.#duplicated(customId)
              : this.#publishUnique(customId, options[index]!, job.data))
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
   * Prepares the queue for a new job, and returns whether the job's custom id is known to be taken. Only a job of a bulk is
   * checked before its publish, because the bulk's later jobs would overtake one that has to be published again.
   */
  async #prepare(options: JobsOptions, isInBulk: boolean): Promise<boolean> {
    const queue = this.#queue
    await queue.readyFor('hazard')
    const id = customIdOf(options)
    if (id === undefined) return false
    queue.waits.seen.forget(id)
    return isInBulk && queue.verifier.recovering(() => queue.store.isTaken(id))
  }

  /**
   * Publishes a job with a custom id. As on Redis, of the jobs that are added with one id in the same turn of the event
   * loop, only the first runs, even if it is removed as it finishes.
   */
  #publishUnique(id: string, options: DelayOptions, data: string): Promise<string> {
    const first = this.#justPublished.get(id)
    if (first !== undefined)
      return first.then(
        () => this.#duplicated(id),
        () => this.#claim(id, options, data),
      )
    if (this.#justPublished.size === 0) setImmediate(() => this.#justPublished.clear())
    const adding = this.#claim(id, options, data)
    this.#justPublished.set(id, adding)
    return adding
  }

  /**
   * Publishes a job with its custom id as the dedup key, so that the broker decides whether the id is free. If the job
   * is a duplicate of one that Redis would have removed by now, that removal is applied, and the job is published
   * again.
   */
  async #claim(id: string, options: DelayOptions, data: string): Promise<string> {
    const { locks, sluice, store, waits } = this.#queue
    const unique: DelayOptions = { ...options, dedupKey: keyOf(id), dedupUntil: 'removed' }
    for (let freed: string | undefined; ;) {
      const noteSeen = waits.seen.expect(id)
      const running = locks.get(id)
      const receipt = await this.#publisher.publish(data, unique)
      const original = sluice.job(receipt).id
      noteSeen(original)
      if (receipt.duplicate !== true && running !== undefined) running.isReplaced = true
      if (receipt.duplicate !== true) return this.#added(id, original, options)
      const duplicated = (): Promise<string> =>
        noteHolder(this.#queue, id, original).then(() => this.#duplicated(id))
      // The job counts as a duplicate if the same original still holds the key after its removal, as it can while
      // another group of the topic has that job.
      if (original === freed) return duplicated()
      const isFreed = store.isFreed((freed = original))
      await Promise.all([isFreed, this.#republishing.run(() => isFreed)])
      if (!(await isFreed)) return duplicated()
    }
  }

  async #publish(json: JobJson, options: DelayOptions): Promise<string> {
    const { data, opts } = json
    const { sluice, events } = this.#queue
    const receipt = await this.#publisher.publish(data, options)
    const job = sluice.job(receipt)
    if (receipt.duplicate === true && opts.deduplication) {
      const original =
        opts.deduplication.reschedule && !opts.deduplication.replace
          ? await this.#rescheduling.run(async () => this.#reschedule(await job.status(), json))
          : await job.status().catch(ignoring('GROUP_NOT_FOUND'))
      const receiptId = original?.receiptId ?? job.id
      // An application can pass a number, although BullMQ's type is a string.
      const id: unknown = opts.deduplication.id
      events.add('deduplicated', { jobId: receiptId, deduplicationId: String(id) })
      return receiptId
    }
    return this.#added(job.id, job.id, options)
  }

  #added(jobId: string, receiptId: string, options: DelayOptions): string {
    const { events } = this.#queue
    this.#queue.waits.noteAdd(jobId, receiptId)
    events.add('added', { jobId, name: options.headers!['name']! })
    if (options.deliverAt !== undefined) events.add('delayed', { jobId, delay: Number(options.deliverAt) })
    else events.add('waiting', { jobId })
    return jobId
  }

  /** Gives a delayed job the due time of its duplicate. As on Redis, a job that is no longer delayed stays as it is. */
  async #reschedule(original: JobStatus, duplicate: JobJson): Promise<JobStatus> {
    const { id, receiptId, state } = original
    if (stateOf(this.#queue.notes, original) !== 'delayed') return original
    if (state === 'retrying')
      throw unsupported(
        `"deduplication.reschedule" for a job that has already run (${receiptId})`,
        'Remove the job, and add it again.',
      )
    const deliverAt = dueTimeOf(duplicate)
    // This is part of a publish, which concerns every group.
    const moved = await this.#queue
      .job(id)
      .reschedule({ deliverAt, forAllGroups: true })
      .catch(ignoring('JOB_NOT_DELAYED'))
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

/**
 * Waits for the ids of the jobs that one call adds. The jobs are published separately, so if only some fail, the error
 * gives the indexes of the failed jobs.
 */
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

/** Returns the dedup key for a deduplication id, or the schedule id for a debounced job. */
function uniquenessOf(options: JobsOptions): DelayOptions {
  if (!options.deduplication) return {}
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
