import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import {
  formatJobCursor,
  formatJobId,
  type JobGroup,
  type KeyedJobId,
  type JobCount,
  type JobId,
  type JobListRequest,
  type JobView,
  type ScheduledPage,
} from '@sluice/contracts'
import {
  cancelledAtFor,
  delayedMatcher,
  expiresAtOf,
  jobNameOf,
  type JobSearch,
  labelOf,
  lastOfFullPage,
  type OptionalFilter,
  previewOf,
  receiptTicketOf,
  type ScheduledKey,
  type ScheduledMessage,
  scheduleIdOf,
  searchesContent,
  SearchMatcher,
  ticketOf,
} from '@sluice/domain'
import { asBuffer, Task } from '@sluice/foundation'
import { type ConsumerInfo, lineageOf, type PartitionInfo } from '@sluice/metadata'
import type { JobDirectory, LocatedJob } from './job-directory.js'
import { type DelayedJob, jobChanged, type JobKeys } from './job-keys.js'
import { filtersOf, type JobOwner, lineageOfAll } from './job-owners.js'
import {
  delayedPositionOf,
  type JobViewPage,
  titleFieldsOf,
  unstoredJobView,
  withReceiptId,
} from './job-view.js'

export interface DelayedJobsParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
  readonly jobDirectory: JobDirectory
  readonly jobKeys: Pick<JobKeys, 'scheduleLog'>
  readonly partitions: Pick<PartitionClient, 'listScheduled'>
  readonly timeoutMs: number
}

/** The most pages that one search or count reads from the schedule log, and the most messages in each page. */
const READ = { pagesMax: 8, messagesMax: 1000 } as const
const KEY_BYTES_MAX = 1024

/** Lists a group's delayed jobs by due time. The next tick of a schedule is not a job yet. */
export async function listDelayedJobs(
  parts: DelayedJobsParts,
  request: JobListRequest,
  owners: readonly JobOwner[],
): Promise<JobViewPage> {
  const { topic, after, countMax } = request
  const log = await parts.jobKeys.scheduleLog(topic)
  if (log === undefined) return { jobs: [] }
  const from: ScheduledKey = after?.kind === 'delayed' ? after.from : [0, 0]
  const { found, next } = await search(parts, log, {
    from,
    wanted: request,
    filters: filtersOf(owners),
    lineage: lineageOfAll(owners),
    countMax,
  })
  const task = new Task('job list', { owner: topic })
  const jobs = await task.map(found, (message) => listedViewOf(request, message))
  return { jobs, ...(next && { next: formatJobCursor({ kind: 'delayed', from: next }) }) }
}

/** Describes a delayed job, or the record of a cancelled one. */
export function listedViewOf(
  { topic, group }: JobGroup,
  message: ScheduledPage['messages'][number],
): JobView {
  const { dueAt, sequence, key, value } = message
  const { cancelled, headers, dedupKey, isTombstone } = message.details
  const view = unstoredJobView(
    { topic, group, id: idOf(message) },
    {
      kind: cancelled ? 'cancelled' : 'delayed',
      deliverAt: dueAt,
      offset: sequence,
      ticket: ticketOf(message),
    },
  )
  return {
    ...withReceiptOf(view, message),
    ...keyFieldOf(key),
    ...(!cancelled && optionFieldsOf(message)),
    ...titleFieldsOf({ name: jobNameOf((name) => headers?.[name]), dedupKey }),
    ...(cancelled && { finished_at: cancelled.at }),
    ...(isTombstone !== true && {
      message_preview: previewOf(value),
      message_bytes: cancelled?.sizeBytes ?? value.length,
    }),
  }
}

function anyMatcher(
  key: string | undefined,
  filters: Search['filters'],
): (message: ScheduledMessage) => boolean {
  const matchers = (filters ?? [undefined]).map((filter) => delayedMatcher(key, filter))
  return (message) => matchers.some((matches) => matches(message))
}

type SearchParts = Pick<DelayedJobsParts, 'partitions' | 'timeoutMs'>

/** Counts a group's delayed jobs that match none of the filters in `others`. */
export async function countUnmatched(
  parts: SearchParts,
  log: PartitionInfo,
  consumer: ConsumerInfo,
  others: readonly OptionalFilter[],
): Promise<JobCount> {
  const { found, next } = await search(parts, log, {
    from: [0, 0],
    filters: [consumer.leases!.filter],
    lineage: lineageOf(consumer),
    countMax: Infinity,
  })
  const isTaken = anyMatcher(undefined, others)
  return {
    count: found.filter((message) => !isTaken(message)).length,
    accuracy: next === undefined ? 'exact' : 'at_least',
  }
}

interface Search {
  readonly from: ScheduledKey
  /** The search ends before this key. */
  readonly to?: ScheduledKey | undefined
  readonly isCancelled?: boolean
  readonly wanted?: JobSearch
  readonly filters: readonly OptionalFilter[] | undefined
  /**
   * The ids of the consumers whose cancellations apply. A job that one of them has cancelled for its own group is
   * treated as cancelled.
   */
  readonly lineage: readonly number[]
  readonly countMax: number
}

interface Found extends Pick<ScheduledPage, 'hasUnsent'> {
  readonly found: ScheduledPage['messages']
  /** The position at which the search continues, if a limit has ended it. */
  readonly next?: ScheduledKey
}

export async function search(
  parts: SearchParts,
  log: PartitionInfo,
  { from, to = [Infinity, 0], wanted = {}, filters, lineage, countMax, isCancelled }: Search,
): Promise<Found> {
  const found = []
  let hasUnsent = false
  const isJob = anyMatcher(wanted.key, filters)
  const matcher = searchesContent(wanted) ? new SearchMatcher(wanted) : undefined
  const task = new Task('job list', { owner: log.name })
  let pageSize =
    (wanted.key ?? matcher ?? filters) === undefined
      ? Math.min(countMax + 1, READ.messagesMax)
      : READ.messagesMax
  let next = from
  for (let pages = 0; pages < READ.pagesMax; pages++) {
    const query = {
      kind: 'waiting',
      from: next,
      countMax: pageSize,
      includesUnsent: true,
      isCancelled,
      ...(isCancelled && { lineage }),
    } as const
    const page = await parts.partitions.listScheduled(log.groupId, query, parts)
    const messages = page.messages.filter(({ dueAt, sequence }) => (dueAt - to[0] || sequence - to[1]) < 0)
    hasUnsent ||= page.hasUnsent === true
    for (const message of messages.filter(isJob)) {
      if (matcher !== undefined && !(await task.run(matcher.matchesDelayed(message)))) continue
      if (cancelledAtFor(message.details.cancelledFor, lineage) !== undefined) continue
      if (found.length === countMax) return { found, next: [message.dueAt, message.sequence] }
      found.push(message)
    }
    const last = lastOfFullPage(page.messages, pageSize)
    if (last === undefined || messages.length < page.messages.length) return { found, hasUnsent }
    next = [last.dueAt, last.sequence + 1]
    pageSize = READ.messagesMax
  }
  return { found, next }
}

/**
 * Returns the job, or an `unknown` one if it is delayed and no owner's filter matches its message. The result stays
 * valid, because a message that replaces this one gets another ticket.
 * @throws BrokerError OVERLOADED
 */
export async function applyFilter(
  parts: DelayedJobsParts,
  owners: readonly JobOwner[],
  id: JobId,
  job: LocatedJob,
): Promise<LocatedJob> {
  const [{ topic }, filters] = [owners[0]!.consumer, filtersOf(owners)]
  if (job.kind !== 'delayed' || id.kind !== 'key' || filters === undefined) return job
  const message = await delayedMessage(parts, topic, job)
  if (message !== undefined) return anyMatcher(undefined, filters)(message) ? job : { kind: 'unknown' }
  const moved = await parts.jobDirectory.locate(topic, { ...id, ticket: job.ticket })
  if (moved.kind !== 'delayed') return moved
  throw jobChanged()
}

/** Makes a delayed job `cancelled` if the group has cancelled it for itself. */
export function applyCancellations(owners: readonly JobOwner[], job: LocatedJob): LocatedJob {
  if (job.kind !== 'delayed' || job.cancelledFor === undefined) return job
  return cancelledAtFor(job.cancelledFor, lineageOfAll(owners)) === undefined
    ? job
    : { ...job, kind: 'cancelled' }
}

/**
 * Reads a delayed job's message from the schedule log. Returns `undefined` if it has become due, or was cancelled or
 * replaced. After a move, it may be found at its new position. Its value may be empty, unless `needsValue` is set.
 */
export async function delayedMessage(
  parts: DelayedJobsParts,
  topic: string,
  { deliverAt, offset, ticket, label }: Pick<DelayedJob, 'deliverAt' | 'offset'> & Partial<DelayedJob>,
  { needsValue = false } = {},
): Promise<ScheduledPage['messages'][number] | undefined> {
  const log = await parts.jobKeys.scheduleLog(topic)
  const job = ticket === undefined || label === undefined ? undefined : { ticket, label }
  const lookup = { job, omitsValue: !needsValue }
  const query = { kind: 'waiting', from: [deliverAt, offset], countMax: 1, lookup } as const
  const page = log && (await parts.partitions.listScheduled(log.groupId, query, parts))
  return page?.messages.find(
    (message) =>
      (message.sequence === offset && message.dueAt === deliverAt) || ticketOf(message) === job?.ticket,
  )
}

/**
 * Completes the status of a delayed job from its message: the key, deadline, priority and maximum of deliveries, and
 * the job id and receipt id, which a reschedule does not change.
 */
export async function withDelayedKey(parts: DelayedJobsParts, view: JobView): Promise<JobView> {
  if (view.state !== 'delayed') return view
  const message = await delayedMessage(parts, view.topic, delayedPositionOf(view))
  if (message === undefined) return view
  return {
    ...withReceiptOf({ ...view, job_id: formatJobId(idOf(message), view.topic) }, message),
    ...keyFieldOf(message.key),
    ...optionFieldsOf(message),
  }
}

export function withReceiptOf(view: JobView, message: ScheduledPage['messages'][number]): JobView {
  return withReceiptId(view, { ...idOf(message), ticket: receiptTicketOf(message) })
}

function idOf(message: ScheduledPage['messages'][number]): KeyedJobId {
  return { kind: 'key', key: labelOf(message), ticket: ticketOf(message) }
}

export function optionFieldsOf({
  details,
  dueAt,
}: ScheduledMessage): Pick<JobView, 'expires_at' | 'priority' | 'max_deliveries'> {
  const expiresAt = expiresAtOf(details, dueAt)
  const { priority = 0, deliveriesMax } = details.options ?? {}
  return {
    ...(expiresAt !== undefined && { expires_at: expiresAt }),
    ...(priority !== 0 && { priority }),
    ...(deliveriesMax !== undefined && { max_deliveries: deliveriesMax }),
  }
}

function keyFieldOf(key: Uint8Array | null): Pick<JobView, 'key'> {
  return key === null ? {} : { key: asBuffer(key).toString('utf8', 0, KEY_BYTES_MAX) }
}

export async function countDelayedJobs(
  parts: DelayedJobsParts,
  owners: readonly JobOwner[],
): Promise<JobCount> {
  const [{ topic }, filters] = [owners[0]!.consumer, filtersOf(owners)]
  const log = await parts.jobKeys.scheduleLog(topic)
  if (log === undefined) return { count: 0, accuracy: 'exact' }
  const lineage = lineageOfAll(owners)
  if (filters !== undefined) {
    const { found, next, hasUnsent } = await search(parts, log, {
      from: [0, 0],
      filters,
      lineage,
      countMax: Infinity,
    })
    const accuracy = hasUnsent === true ? 'estimate' : 'exact'
    return { count: found.length, accuracy: next === undefined ? accuracy : 'at_least' }
  }
  // The log's count includes the next tick of each schedule, which is not a job yet.
  let [tickCount, after] = [0, '']
  for (let pageCount = 1; ; pageCount++) {
    const query = {
      kind: 'recurring',
      after,
      countMax: READ.messagesMax,
      lineage,
      includesUnsent: true,
    } as const
    const page = await parts.partitions.listScheduled(log.groupId, query, parts)
    const { waitingCount, groupCancelledCount = 0, hasUnsent = false, messages } = page
    const last = lastOfFullPage(messages, query.countMax)
    tickCount += messages.length
    if (last === undefined || pageCount === READ.pagesMax)
      return {
        count: Math.max(waitingCount - groupCancelledCount - tickCount, 0),
        accuracy: !hasUnsent && last === undefined ? 'exact' : 'estimate',
      }
    after = scheduleIdOf(last.name!)
  }
}
