import type { JobStatus } from '@sluice/client'
import type { JobJson, JobState, JobType } from 'bullmq'
import { codeOf, missingJob } from '../errors.js'
import { firstOf } from '../first-of.js'
import { storedJson } from '../jobs/job-json.js'
import { finalEventOf, lastEventOf, removedEventOf } from '../jobs/last-event.js'
import { countJobs, listIds } from '../jobs/lists.js'
import { findJob, findStatus } from '../jobs/lookup.js'
import { findNextTick } from '../jobs/schedulers.js'
import { applyTrims } from '../jobs/trims.js'
import type { QueueEvent } from '../queue/event-writer.js'
import { clientListOf } from '../queue/presence.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { deduplicationKeyOf, parseTickId } from '../rules/ids.js'
import { rangeOf } from '../rules/ranges.js'
import { isFinished, isGone, stateOf, stateOfType } from '../rules/states.js'

/** BullMQ's codes for the result of `isFinished()`. */
const OUTCOMES = { missing: -1, unfinished: 0, completed: 1, failed: 2 }

/** The methods of `IQueueBackend` that read jobs. */
export class JobQueries {
  readonly #queue: SharedQueue
  /** Returns the name that a job has in BullMQ's error messages. */
  readonly #toKey: (id: string) => string

  constructor(queue: SharedQueue, toKey: (id: string) => string) {
    this.#queue = queue
    this.#toKey = toKey
  }

  async getJobData(id: string): Promise<JobJson | undefined> {
    const tick = await findNextTick(this.#queue, id)
    const job = tick ? undefined : await findJob(this.#queue, id)
    if (job === undefined) return tick
    const json = storedJson(this.#queue.notes, job, job.data)
    return { ...json, progress: this.#queue.locks.get(id)?.job.progress ?? json.progress }
  }

  async getState(id: string): Promise<JobState | 'unknown'> {
    if ((await findNextTick(this.#queue, id)) !== undefined) return 'delayed'
    const job = await findJob(this.#queue, id)
    return job ? stateOf(job) : 'unknown'
  }

  async isJobInState(state: string, id: string): Promise<boolean> {
    return (await this.getState(id)) === stateOfType(state)
  }

  async isFinished(id: string, withValue = false): Promise<number | [number, string]> {
    if (!withValue) return (await this.#outcomeOf(id))[0]
    // BullMQ does not handle a rejection in `waitUntilFinished()`, which would end the process. Without a group, no job has run.
    return this.#queue.verifier
      .recovering(() => this.#outcomeOf(id))
      .catch((error: unknown): [number, string] =>
        codeOf(error) === 'GROUP_NOT_FOUND'
          ? [OUTCOMES.unfinished, '']
          : [OUTCOMES.missing, `Cannot wait for job ${id}: ${(error as Error).message}`],
      )
  }

  async getDeduplicationJobId(id: string): Promise<string | null> {
    await this.#queue.ready()
    const key = deduplicationKeyOf(id)
    const status = await this.#queue.job(`key:${key}`).status()
    if (!isFinished(status) && !isGone(status)) return status.receiptId
    const [debounced] = await firstOf(
      this.#queue.native.jobs({
        state: 'delayed',
        filter: { headers: { 'bullmq-debounce': key } },
        limit: 1,
      }),
    )
    return debounced?.receiptId ?? null
  }

  async getJobLogs(
    id: string,
    start: number,
    end: number,
    isAscending: boolean,
  ): Promise<{ logs: string[]; count: number }> {
    const job = await findJob(this.#queue, id)
    const rows = job ? await this.#queue.logs.read(job.receiptId) : []
    return { logs: rangeOf(isAscending ? rows : rows.reverse(), start, end), count: rows.length }
  }

  async getCounts(types: JobType[], dueBefore?: number): Promise<number[]> {
    await applyTrims(this.#queue)
    await this.#queue.refresh()
    return countJobs(this.#queue, types.map(stateOfType), dueBefore)
  }

  async getCountsPerPriority(priorities: number[]): Promise<number[]> {
    await this.#queue.ready()
    return this.#queue.store.countPerPriority(priorities)
  }

  async getRanges(types: JobType[], start = 0, end = 1, isAscending = false): Promise<[string][]> {
    await applyTrims(this.#queue)
    await this.#queue.refresh()
    const lists = types.map((type) => listIds(this.#queue, stateOfType(type), { start, end, isAscending }))
    return (await Promise.all(lists)) as [string][]
  }

  async getClientList(): Promise<string[]> {
    await this.#queue.refresh()
    return [clientListOf(this.#queue.notes)]
  }

  /**
   * Returns a job's outcome with its result or error, and watches an unfinished job for `waitUntilFinished()`. It also finds
   * the result of a removed job, because `removeOnComplete` must not fail a wait that starts after the completion.
   */
  async #outcomeOf(id: string): Promise<[number, string]> {
    const queue = this.#queue
    if (parseTickId(id) !== undefined && (await findNextTick(queue, id)) !== undefined)
      return [OUTCOMES.unfinished, '']
    const addedId = queue.earlyOutcomes.receiptIdOf(id)
    let reading: Promise<JobStatus | undefined> | undefined
    const read = (): Promise<JobStatus | undefined> => (reading ??= findStatus(queue, id))
    const job =
      addedId === undefined
        ? read().then(
            (status) => status?.receiptId,
            () => undefined,
          )
        : Promise.resolve(addedId)
    const waits = Array.from(queue.readers, ({ waits }) => waits.begin(id, job))
    try {
      const event =
        waits.length > 0 && addedId !== undefined ? await queue.earlyOutcomes.lastEventOf(id) : undefined
      if (event !== undefined) return outcomeOf(event)
      // If the application has closed its `QueueEvents` meanwhile, no status is requested, because the request could keep
      // the process from exiting.
      if (waits.length > 0 && queue.readers.size === 0) return [OUTCOMES.unfinished, '']
      const status = await read()
      const final = status ? finalEventOf(queue, id, status) : await removedEventOf(queue, id)
      if (final !== undefined) return outcomeOf(final)
      if (status === undefined) return [OUTCOMES.missing, missingJob(this.#toKey(id), 'isFinished').message]
      for (const wait of waits.splice(0))
        wait.watch(status.receiptId, (signal) => lastEventOf(queue, id, status, signal))
      return [OUTCOMES.unfinished, '']
    } finally {
      for (const wait of waits) wait.end()
    }
  }
}

/**
 * Converts a job's last event to the result of `isFinished()`. A completed job whose result is unavailable counts as
 * failed, because BullMQ rejects a wait only for a failed or missing job.
 */
function outcomeOf({ event, returnvalue, failedReason = '' }: QueueEvent): [number, string] {
  return event === 'completed'
    ? [OUTCOMES.completed, String(returnvalue)]
    : [OUTCOMES.failed, String(failedReason)]
}
