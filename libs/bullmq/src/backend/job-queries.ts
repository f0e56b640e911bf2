import type { JobJson, JobState, JobType } from 'bullmq'
import { firstOf } from '../first-of.js'
import { noteHolder } from '../jobs/edited-job.js'
import { storedJson } from '../jobs/job-json.js'
import { countJobs, listIds } from '../jobs/lists.js'
import { findJob } from '../jobs/lookup.js'
import { awaitOutcome, type Outcome, readOutcome } from '../jobs/outcomes.js'
import { findNextTick } from '../jobs/schedulers.js'
import { applyTrims } from '../jobs/trims.js'
import { clientListOf } from '../queue/presence.js'
import { lockOf } from '../queue/lock.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { deduplicationKeyOf } from '../rules/ids.js'
import { rangeOf } from '../rules/ranges.js'
import { isFinished, isGone, stateOf, stateOfType } from '../rules/states.js'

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
    const noteSeen = this.#queue.waits.seen.expect(id)
    const tick = await findNextTick(this.#queue, id)
    const job = tick ? undefined : await findJob(this.#queue, id)
    if (job === undefined) return tick
    noteSeen(job.receiptId)
    await noteHolder(this.#queue, id, job.receiptId)
    const json = storedJson(this.#queue.notes, job, job.data)
    return { ...json, progress: lockOf(this.#queue.locks, id, job.receiptId)?.job.progress ?? json.progress }
  }

  async getState(id: string): Promise<JobState | 'unknown'> {
    if ((await findNextTick(this.#queue, id)) !== undefined) return 'delayed'
    const job = await findJob(this.#queue, id)
    return job ? stateOf(this.#queue.notes, job) : 'unknown'
  }

  async isJobInState(state: string, id: string): Promise<boolean> {
    return (await this.getState(id)) === stateOfType(state)
  }

  async isFinished(id: string, withValue = false): Promise<number | Outcome> {
    return withValue
      ? awaitOutcome(this.#queue, id, this.#toKey(id))
      : (await readOutcome(this.#queue, id, this.#toKey(id)))[0]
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
}
