import type { JobStatus, PublishOptions, ScheduleInfo, ScheduleOptions } from '@sluice/client'
import type { JobJson, JobsOptions, RepeatableOptions } from 'bullmq'
import { ignoring, unsupported } from '../errors.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { envelopeOf, messageOptionsOf, uniqueJob } from '../rules/envelope.js'
import { keyOf, parseTickId, tickHeaders, tickId } from '../rules/ids.js'
import { cronOf, localZone, timeZoneOf } from '../rules/repeat.js'
import { baseJson } from './job-json.js'

interface Scheduler {
  readonly id: string
  readonly data: string
  readonly jobOptions: JobsOptions
  readonly repeat: RepeatableOptions
  /** Whether BullMQ has computed that a pattern's first job is due now, as with `immediately`. */
  readonly isDue: boolean
}

interface TimingContext {
  readonly stored: ScheduleInfo | undefined
  /** Whether the stored schedule is deleted, because it has reached a limit. */
  readonly restarts: boolean
  readonly now: number
  /** Decides the values of `H` in a pattern. */
  readonly seed: string
}

/** The header of a schedule whose first job was published separately, because a schedule never ticks immediately. */
const EXTRA_RUN = 'bullmq-extra-run'
/** Equal upserts within this period share their immediate first job, even if it is already running. */
const CONCURRENT_MS = 1000

/** Stores a job scheduler as a schedule. Returns the time of its next job. */
export async function upsertScheduler(queue: SharedQueue, scheduler: Scheduler): Promise<number> {
  const { id, data, jobOptions } = scheduler
  const { name, ...repeat } = scheduler.repeat
  if (jobOptions.deduplication)
    throw unsupported(
      '"deduplication" in a job scheduler',
      'Omit it, because a tick is dropped while the previous job is unfinished.',
    )
  const message = messageOptionsOf(name, { opts: { ...jobOptions, repeat } })
  await queue.readyFor('hazard')
  const [stored] = await queue.sluice.schedules(queue.topic, { id })
  const restarts = stored !== undefined && hasReachedLimit(stored, repeat)
  // If the stored schedule's only job has not started, the new schedule starts now, and adopts that job.
  const previous = restarts && (await isOnlyJobWaiting(queue, stored)) ? undefined : stored
  const existing = restarts ? undefined : stored
  const now = Date.now()
  const timing = timingOf(scheduler.repeat, { stored: previous, restarts, now, seed: `${queue.topic}/${id}` })
  const runsNow = timing.every === undefined ? scheduler.isDue : timing.startAt === now
  const hasExtraRun = runsNow || existing?.headers?.[EXTRA_RUN] !== undefined
  const limit = repeat.limit === undefined ? undefined : repeat.limit - Number(hasExtraRun)
  const startsNow = runsNow && timing.every !== undefined
  // A schedule whose first job runs now is stored without a start time. Its first tick is then after one interval, and
  // concurrent upserts store the same schedule.
  const startAt = startsNow ? undefined : timing.startAt
  const neverTicks = limit === 0 || Number(startsNow ? now + timing.every : startAt) > Number(repeat.endDate)
  const options: ScheduleOptions = {
    ...message,
    ...timing,
    ...(neverTicks ? { startAt: undefined, endAt: now } : { startAt, limit, endAt: repeat.endDate }),
    headers: { ...message.headers, ...(hasExtraRun && { [EXTRA_RUN]: 'true' }) },
    overlap: 'skip',
    value: data,
  }
  // An active schedule is deleted only once the broker has accepted its replacement.
  if (restarts && stored.state !== 'finished') await queue.sluice.schedule(queue.topic, id, options)
  if (restarts) await queue.sluice.unschedule(queue.topic, id)
  const { nextRunAt } = await queue.sluice.schedule(queue.topic, id, options)
  const start = restarts ? `${stored.nextRunAt ?? stored.endAt}/${stored.lastRun?.publishedAt}` : nextRunAt
  const isFirst = !startsNow || start === undefined || (await claimStart(queue, `${id}/${start}`))
  if (!runsNow || !isFirst) return nextRunAt ?? now
  const first = { ...message, headers: { ...message.headers, ...tickHeaders(id, now) } }
  return publishFirstJob(queue, scheduler, first, stored === undefined)
}

/** Returns whether a schedule has reached its own limit or the upsert's, so that the upsert must restart its count. */
function hasReachedLimit(
  stored: ScheduleInfo,
  { limit = Infinity }: Pick<RepeatableOptions, 'limit'>,
): boolean {
  const { state, headers = {}, tickCount = 0 } = stored
  const hasFinished = state === 'finished' && envelopeOf(headers).opts.repeat?.limit !== undefined
  return hasFinished || tickCount + Number(EXTRA_RUN in headers) >= limit
}

/** Returns whether a schedule never ticks, and its immediate first job has not started. */
async function isOnlyJobWaiting(
  { statuses }: SharedQueue,
  { id, nextRunAt, lastRun }: ScheduleInfo,
): Promise<boolean> {
  if (nextRunAt !== undefined || lastRun !== undefined) return false
  const reading = statuses.read(`key:${keyOf(`repeat:${id}`)}`)
  // No job has started before a worker has created the group. A key without `consume` cannot tell.
  const status = await reading.catch(ignoring('GROUP_NOT_FOUND', 'FORBIDDEN'))
  return status === undefined || status.state === 'waiting'
}

/**
 * Publishes a scheduler's immediate first job, and returns the time of the job that will run. It adopts such a job instead
 * if that is still waiting, or if a concurrent upsert has published it. A new scheduler adopts no job with other content,
 * which a removed scheduler with the same id has left.
 */
async function publishFirstJob(
  { sluice, topic }: SharedQueue,
  { id, data }: Scheduler,
  message: PublishOptions & { readonly headers: Record<string, string> },
  isNew: boolean,
): Promise<number> {
  const timeOf = ({ headers }: Pick<typeof message, 'headers'>): number =>
    Date.parse(headers['scheduled-at']!)
  // If an unfinished job with other content holds the dedup key, the next key is derived from that job's id. Concurrent
  // upserts derive the same keys, so they publish only one job.
  for (let key = `repeat:${id}`; ;) {
    const receipt = await sluice.publish(topic, data, { ...message, ...uniqueJob(keyOf(key)) })
    if (receipt.duplicate !== true) return timeOf(message)
    const job = sluice.job(receipt)
    const found = await Promise.all([job.data(), job.status()]).catch(ignoring('GROUP_NOT_FOUND'))
    // Before a worker has created the group, the job is waiting, but cannot be read.
    if (found === undefined && !isNew) return timeOf(message)
    if (found !== undefined) {
      const [original, { state }] = found
      const isSame =
        Buffer.from(data).equals(original.bytes) &&
        ['name', 'bullmq'].every((name) => original.headers[name] === message.headers[name])
      const isConcurrent = isSame && timeOf(original) > timeOf(message) - CONCURRENT_MS
      if (isConcurrent || (state === 'waiting' && (isSame || !isNew))) return timeOf(original)
    }
    key = `repeat:${id}/${job.id}`
  }
}

/**
 * Removes a scheduler with its next job, and returns whether the scheduler existed. A job that is already due stays.
 * Redis removes such a job only if no worker has fetched since it became due, and the broker does not record that.
 */
export async function removeScheduler(queue: SharedQueue, id: string): Promise<boolean> {
  const [schedule] = await listSchedulers(queue, id)
  if (!(await queue.sluice.unschedule(queue.topic, id))) return false
  const time = schedule?.nextRunAt
  if (time !== undefined) queue.events.add('removed', { jobId: tickId(id, time), prev: 'delayed' })
  return true
}

/**
 * Returns true for only one of the processes that start a scheduler together. Each publishes an empty batch of events
 * with the same dedup key, and the broker reports all but one as duplicates.
 */
async function claimStart({ sluice, events }: SharedQueue, start: string): Promise<boolean> {
  return (await sluice.publish(events.topic.name, '[]', { dedupKey: keyOf(start) })).duplicate !== true
}

/**
 * Returns a scheduler's cron pattern or interval, and its start. As on Redis, an unchanged interval keeps its next tick,
 * even if `startDate` has changed, or the count restarts.
 */
function timingOf(
  repeat: RepeatableOptions,
  { stored, restarts, now, seed }: TimingContext,
): ScheduleOptions {
  const { pattern, every, tz, offset = 0, startDate } = repeat
  if (every === undefined)
    return {
      cron: cronOf(pattern!, seed),
      timeZone: timeZoneOf(tz, localZone()),
      startAt: startDate,
    }
  const previous = envelopeOf(stored?.headers).opts.repeat
  if (stored?.every === every && (previous?.offset ?? 0) === (repeat.offset ?? 0)) {
    const isOver = stored.state === 'finished' && (startDate ?? 0) > now
    if (!restarts && !isOver) return { every, startAt: stored.startAt }
    // A schedule whose only job ran at once has ended at that time.
    const nextAt = stored.nextRunAt ?? (stored.lastRun?.publishedAt ?? stored.endAt ?? -Infinity) + every
    if (restarts && nextAt > now) return { every, startAt: nextAt }
  }
  if (startDate !== undefined) return { every, startAt: Math.max(startDate, now) }
  return { every, startAt: offset > 0 ? now - (now % every) + offset : now }
}

/** Returns the schedules, with the earliest next tick first. */
export async function listSchedulers(queue: SharedQueue, id?: string | number): Promise<ScheduleInfo[]> {
  await queue.ready()
  const schedules = await queue.sluice.schedules(queue.topic, id === undefined ? {} : { id: String(id) })
  return schedules.sort((a, b) => a.deliverAt - b.deliverAt)
}

/** Returns whether a job with a scheduler's id is that scheduler's latest tick, or else its immediate first job. */
export function isLatestJob({ lastRun, headers = {} }: ScheduleInfo, job: JobStatus): boolean {
  return lastRun === undefined ? EXTRA_RUN in headers : lastRun.jobId === job.id
}

export function nextTimeOf({ nextRunAt, lastRun }: ScheduleInfo): string {
  return String(nextRunAt ?? lastRun?.publishedAt ?? 0)
}

/** Returns a schedule in the format that BullMQ parses. */
export function schedulerFields(schedule: ScheduleInfo): Record<string, string> {
  const { headers = {}, every, cron, timeZone, tickCount = 0, state, value } = schedule
  const { repeat, ...options } = envelopeOf(headers).opts
  const isNative = repeat === undefined
  const fields = Object.entries<unknown>({
    ...(repeat ?? (every === undefined ? { pattern: cron, tz: timeZone } : { every })),
    name: headers['name'] ?? schedule.id,
    ic: tickCount + Number(EXTRA_RUN in headers) + Number(state === 'active'),
    data: isNative ? undefined : value,
    opts: JSON.stringify(options),
  })
  return Object.fromEntries(
    fields.filter(([, field]) => (field ?? '{}') !== '{}').map(([key, field]) => [key, String(field)]),
  )
}

/** Returns each active scheduler's next job, which BullMQ shows as a delayed job. */
export async function nextTicks(
  queue: SharedQueue,
): Promise<{ readonly id: string; readonly dueAt: number }[]> {
  const active = (await listSchedulers(queue)).filter(({ state }) => state === 'active')
  return active.map(({ id, deliverAt }) => ({ id: tickId(id, deliverAt), dueAt: deliverAt }))
}

/** Returns the job with this id if it is a scheduler's next job, for which no message exists yet. */
export async function findNextTick(queue: SharedQueue, jobId: string): Promise<JobJson | undefined> {
  const tick = parseTickId(jobId)
  if (tick === undefined) return undefined
  const [schedule] = await listSchedulers(queue, tick.schedulerId)
  if (schedule?.nextRunAt !== tick.time) return undefined
  const headers = { ...schedule.headers, ...tickHeaders(tick.schedulerId, tick.time) }
  const job = baseJson(queue.notes, jobId, { headers, bytes: Buffer.from(schedule.value ?? '') }, Date.now())
  return { ...job, delay: Math.max(tick.time - job.timestamp, 0) }
}

export async function rejectNextTick(queue: SharedQueue, jobId: string, method: string): Promise<void> {
  if ((await findNextTick(queue, jobId)) !== undefined)
    throw unsupported(
      `${method} for the next job of a scheduler`,
      'Use upsertJobScheduler(), removeJobScheduler() or sluice.runSchedule().',
    )
}
