import type { JobsOptions, RepeatableOptions, WorkerOptions } from 'bullmq'
import {
  listSchedulers,
  nextTimeOf,
  removeScheduler,
  schedulerFields,
  upsertScheduler,
} from '../jobs/schedulers.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { tickId } from '../rules/ids.js'
import { rejectUnsupported } from '../rules/option-table.js'
import { rangeOf } from '../rules/ranges.js'
import { normalizedRepeat } from '../rules/repeat.js'
import { Sequence } from '../sequence.js'

type SchedulerArguments = [
  id: string | number,
  nextAt: number,
  data: string,
  jobOptions: JobsOptions,
  repeat: RepeatableOptions,
  ...unused: unknown[],
]

/** The methods of `IQueueBackend` for job schedulers. */
export class JobSchedulers {
  readonly #queue: SharedQueue
  readonly #options: WorkerOptions
  /** Applies upserts and removals in call order. */
  readonly #schedulerEdits = new Sequence()

  constructor(queue: SharedQueue, options: WorkerOptions) {
    this.#queue = queue
    this.#options = options
  }

  async addJobScheduler(
    ...[givenId, nextAt, data, jobOptions, givenRepeat]: SchedulerArguments
  ): Promise<[string, number]> {
    const id = String(givenId)
    const repeat = normalizedRepeat(givenRepeat)
    rejectUnsupported.scheduler({ repeat, settings: this.#options.settings ?? {} })
    const scheduler = { id, data, jobOptions, repeat, isDue: nextAt <= Date.now() }
    const time = await this.#schedulerEdits.run(() => upsertScheduler(this.#queue, scheduler))
    return [tickId(id, time), Math.max(time - Date.now(), 0)]
  }

  /** Does nothing. A worker calls it to add a scheduler's next job, which the broker has already planned. */
  updateJobSchedulerNextMillis(): Promise<null> {
    return Promise.resolve(null)
  }

  /** Removes a scheduler. Returns 0 if it existed, and 1 otherwise. */
  async removeJobScheduler(id: string | number): Promise<number> {
    return (await this.#schedulerEdits.run(() => removeScheduler(this.#queue, String(id)))) ? 0 : 1
  }

  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const [schedule] = await listSchedulers(this.#queue, id)
    return schedule ? [Object.entries(schedulerFields(schedule)).flat(), nextTimeOf(schedule)] : [null, null]
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return (await listSchedulers(this.#queue, id)).length > 0
  }

  async getJobSchedulerData(id: string): Promise<Record<string, string>> {
    const [schedule] = await listSchedulers(this.#queue, id)
    return schedule ? schedulerFields(schedule) : {}
  }

  async getJobSchedulersRange(start: number, end: number, isAscending: boolean): Promise<string[]> {
    const schedules = await listSchedulers(this.#queue)
    return rangeOf(isAscending ? schedules : schedules.reverse(), start, end).flatMap((schedule) => [
      schedule.id,
      nextTimeOf(schedule),
    ])
  }

  async getJobSchedulersCount(): Promise<number> {
    return (await listSchedulers(this.#queue)).length
  }
}
