import type { JobsOptions, QueueEventsOptions, RepeatableOptions, WorkerOptions } from 'bullmq'
import { unsupported } from '../errors.js'
import { tickId } from '../jobs/envelope.js'
import { listSchedulers, nextTimeOf, schedulerFields, upsertScheduler } from '../jobs/schedulers.js'
import { limitedMsOf, perSecond } from '../queue/rate-limit.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { rangeOf } from '../range.js'
import { Sequence } from '../sequence.js'
import { UnsupportedMethods } from './unsupported-methods.js'

export interface QueueParts {
  readonly queue: SharedQueue
  readonly name: string
  readonly options: WorkerOptions & QueueEventsOptions
}

type SchedulerArguments = [
  id: string,
  nextAt: number,
  data: string,
  jobOptions: JobsOptions,
  repeat: RepeatableOptions,
  ...unused: unknown[],
]

/** BullMQ's result for a rate limit that is not in effect. */
const NO_TTL = -2

/** The methods of `IQueueBackend` for a queue's name, pause, rate limits and job schedulers. */
export class SettingMethods extends UnsupportedMethods {
  readonly qualifiedName: string
  readonly keys = {}
  protected readonly queue: SharedQueue
  protected readonly options: QueueParts['options']
  readonly #schedulerEdits = new Sequence()

  constructor({ queue, name, options }: QueueParts) {
    super()
    this.qualifiedName = `${options.prefix ?? 'bull'}:${name}`
    this.queue = queue
    this.options = options
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`
  }

  async pause(isPaused: boolean): Promise<void> {
    const { native, notes, events } = this.queue
    await this.queue.refresh()
    if (!isPaused) await notes.delete('flag', 'paused')
    await (isPaused ? native.pause() : native.resume())
    events.add(isPaused ? 'paused' : 'resumed')
    if (isPaused) await notes.set('flag', 'paused', true)
  }

  async setQueueMeta(values: Record<string, string | number>): Promise<number> {
    if ('concurrency' in values)
      throw unsupported(
        'setGlobalConcurrency()',
        'Set the "concurrency" of each worker, or use the recipe for a concurrency limit for all workers.',
      )
    const { native, notes } = this.queue
    await this.queue.ready()
    if ('max' in values)
      await native.create({
        rateLimit: perSecond({ max: Number(values['max']), duration: Number(values['duration']) }),
      })
    return (
      await Promise.all(Object.entries(values).map(([name, value]) => notes.set('meta', name, String(value))))
    ).length
  }

  async removeQueueMetaFields(fields: string[]): Promise<number> {
    const { native, notes } = this.queue
    await this.queue.refresh()
    if (fields.includes('max') && notes.get('meta', 'max') !== undefined)
      await native.create({ rateLimit: notes.get('rate', 'limiter') ?? 0 })
    return (await Promise.all(fields.map((name) => notes.delete('meta', name)))).filter(Boolean).length
  }

  async getQueueMeta(): Promise<Record<string, string>> {
    const { native, notes } = this.queue
    await this.queue.refresh()
    const meta = Object.fromEntries(notes.names('meta').map((name) => [name, notes.get('meta', name)!]))
    return (await native.isPaused()) ? { ...meta, paused: '1' } : meta
  }

  async getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    const meta = await this.getQueueMeta()
    return fields.map((field) => meta[field] ?? null)
  }

  async getQueueMetaField(field: string): Promise<string | null> {
    return (await this.getQueueMeta())[field] ?? null
  }

  async hasQueueMetaField(field: string): Promise<boolean> {
    return field in (await this.getQueueMeta())
  }

  async setRateLimit(durationMs: number): Promise<void> {
    await this.queue.ready()
    await this.queue.notes.set('time', 'limitedUntil', Date.now() + durationMs)
    await this.queue.refresh()
  }

  async removeRateLimitKey(): Promise<number> {
    await this.queue.refresh()
    return Number(
      limitedMsOf(this.queue.notes) > 0 && (await this.queue.notes.delete('time', 'limitedUntil')),
    )
  }

  async getRateLimitTtl(maxJobs = 0): Promise<number> {
    await this.queue.refresh()
    const leftMs = limitedMsOf(this.queue.notes)
    if (leftMs > 0) return leftMs
    return maxJobs > 0 ? 0 : NO_TTL
  }

  async addJobScheduler(
    ...[id, nextAt, data, jobOptions, repeat]: SchedulerArguments
  ): Promise<[string, number]> {
    if (this.options.settings?.repeatStrategy !== undefined && repeat.every === undefined)
      throw unsupported(
        'the setting "repeatStrategy"',
        'Use a cron pattern, or add each delayed job from the previous one.',
      )
    const scheduler = { id, data, jobOptions, repeat, isDue: nextAt <= Date.now() }
    const time = await this.#schedulerEdits.run(() => upsertScheduler(this.queue, scheduler))
    return [tickId(id, time), Math.max(time - Date.now(), 0)]
  }

  /** A worker asks for a scheduler's next job, which the broker has already planned. */
  updateJobSchedulerNextMillis(): Promise<null> {
    return Promise.resolve(null)
  }

  /** Returns 0 if the scheduler existed. */
  removeJobScheduler(id: string): Promise<number> {
    return this.#schedulerEdits.run(async () => {
      await this.queue.ready()
      return (await this.queue.sluice.unschedule(this.queue.topic, id)) ? 0 : 1
    })
  }

  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const [schedule] = await listSchedulers(this.queue, id)
    return schedule ? [Object.entries(schedulerFields(schedule)).flat(), nextTimeOf(schedule)] : [null, null]
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return (await listSchedulers(this.queue, id)).length > 0
  }

  async getJobSchedulerData(id: string): Promise<Record<string, string>> {
    const [schedule] = await listSchedulers(this.queue, id)
    return schedule ? schedulerFields(schedule) : {}
  }

  async getJobSchedulersRange(start: number, end: number, isAscending: boolean): Promise<string[]> {
    const schedules = await listSchedulers(this.queue)
    return rangeOf(isAscending ? schedules : schedules.reverse(), start, end).flatMap((schedule) => [
      schedule.id,
      nextTimeOf(schedule),
    ])
  }

  async getJobSchedulersCount(): Promise<number> {
    return (await listSchedulers(this.queue)).length
  }
}
