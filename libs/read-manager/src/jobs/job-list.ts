import type { PartitionClient } from '@sluice/broker-client'
import {
  formatJobCursor,
  formatListCursor,
  type DeliveryCursor,
  isDeliveryOrder,
  isFinishOrder,
  type JobCursor,
  type JobListRequest,
  type JobView,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, Task } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from '../consumer-directory.js'
import { CancelledDelays, FIRST_CANCELLED } from './cancelled-delays.js'
import { type DelayedJobsParts, listDelayedJobs } from './delayed-jobs.js'
import { firstFinishCursor, listByFinishTime, type RankSource } from './finished-jobs.js'
import { inheritedPage } from './inherited-page.js'
import { withCutoff } from './job-age.js'
import { checkFollowsPriorities, checkJobFilter } from './job-filter.js'
import type { JobOwner } from './job-owners.js'
import { type JobViewPage, storedJobView } from './job-view.js'
import { firstMergeCursor, listByPublishTime } from './merged-jobs.js'
import { type ReadPage, scanJobs, SCANS_MAX } from './partition-scan.js'
import { walkPartitions } from './partition-walk.js'
import { firstDeliveryCursor, listByDelivery, type WaitingSource } from './waiting-jobs.js'

export interface JobListParts extends DelayedJobsParts {
  readonly clock: Clock
  readonly directory: ConsumerDirectory
  readonly partitions: Pick<
    PartitionClient,
    'searchJobs' | 'rankJobs' | 'rankWaitingJobs' | 'jobStatus' | 'countLeftJobs' | 'listScheduled'
  >
}

/** A job list's request, with options that only the read manager itself sets. */
export interface SectionsRequest extends JobListRequest {
  /** Lets the leaders omit each job's string fields, except for its key. */
  readonly isBrief?: boolean
  /** With `cutoffAt`: includes the jobs with an ordinary ack that have certainly finished by then. */
  readonly agesAcks?: boolean
  /** Lets the leaders omit the jobs that have finished after this time. */
  readonly rankedTo?: number | undefined
  /** Also lists the jobs that cannot be compared with the search, because their message was deleted. */
  readonly includesDeleted?: boolean
}

/** A list consists of sections, each with its own kind of cursor. */
interface Section {
  /** The cursor at which the section begins. The first section needs none. */
  readonly start?: JobCursor
  list(request: JobListRequest): Promise<JobViewPage>
}

const FINAL_STATES = ['completed', 'failed', 'cancelled'] as const
const STORED_STATES = ['waiting', 'active', 'retrying', ...FINAL_STATES] as const

/** A page in the order `partition` ends after this many reads of partitions, even if it is not full. */
const CALLS_MAX = 128
/**
 * The most partitions that a list supports in any order but `partition`. Its cursor has an offset for each partition,
 * and must fit into a URL.
 */
export const MERGED_PARTITIONS_MAX = 1000
/** The limit on the sum of the jobs that one request skips and the jobs that it returns. */
const PASSED_MAX = 1000

export async function listJobs(
  parts: JobListParts,
  asked: JobListRequest,
): Promise<JobViewPage & { readonly cutoff_at?: number }> {
  const request = withCutoff(parts.clock, asked)
  const { skipCount, countMax, cutoffAt } = request
  const { jobs, next } = await listSections(parts, {
    ...request,
    countMax: Math.min(skipCount + countMax, PASSED_MAX),
  })
  return {
    jobs: jobs.slice(skipCount),
    ...(next !== undefined && {
      next: formatListCursor(next, { skipCount: Math.max(skipCount - jobs.length, 0), cutoffAt }),
    }),
    ...(cutoffAt !== undefined && { cutoff_at: cutoffAt }),
  }
}

/**
 * Returns a page of a job list, which may span several sections. Unlike `listJobs`, it ignores `skipCount`, and needs
 * `cutoffAt` to be set already for a selection by age.
 */
export async function listSections(parts: JobListParts, request: SectionsRequest): Promise<JobViewPage> {
  const all = await sectionsOf(parts, request)
  const current = all.findIndex(({ start }) => start?.kind === request.after?.kind)
  const jobs: JobView[] = []
  for (const [i, section] of all.slice(Math.max(current, 0)).entries()) {
    const countMax = request.countMax - jobs.length
    if (countMax === 0) return { jobs, next: formatJobCursor(section.start!) }
    const page = await section.list({ ...request, countMax, after: i === 0 ? request.after : section.start })
    jobs.push(...page.jobs)
    if (page.next !== undefined) return { jobs, next: page.next }
  }
  return { jobs }
}

/**
 * Returns the sections of a list, in order. The delayed jobs come first, because one that becomes due meanwhile is then
 * found in its partition.
 */
async function sectionsOf(parts: JobListParts, request: SectionsRequest): Promise<readonly Section[]> {
  const { states, order } = request
  const owners = await parts.jobDirectory.owners(request)
  checkJobFilter(parts.metadata.state, request, { includesFailed: states.includes('failed') })
  if (isDeliveryOrder(order)) return deliverySections(parts, { ...request, order }, owners)
  const delayed: Section = { list: (rest) => listDelayedJobs(parts, rest, owners) }
  if (states.every((state) => state === 'delayed')) return [delayed]
  const stored = await storedSections(parts, { ...request, order }, owners)
  if (isFinishOrder(order)) return stored
  const cancelled: Section = {
    start: { kind: 'cancelled', from: FIRST_CANCELLED },
    list: (rest) => new CancelledDelays(parts, owners).list(rest),
  }
  return [
    ...(states.includes('delayed') ? [delayed] : []),
    ...stored,
    ...(states.includes('cancelled') ? [cancelled] : []),
  ]
}

async function storedSections(
  parts: JobListParts,
  request: SectionsRequest & { readonly order: Exclude<JobListRequest['order'], DeliveryCursor['kind']> },
  owners: readonly JobOwner[],
): Promise<readonly Section[]> {
  const { topic, states: wanted, key, filter, dedupKey, text, search, cutoffAt, order } = request
  const { isBrief, agesAcks, rankedTo } = request
  const partitions = await parts.directory.freshPartitions(topic)
  const { consumer, predecessors } = owners[0]!
  const isWanted = (state: (typeof wanted)[number]): boolean => wanted.includes(state)
  const finalStates = FINAL_STATES.filter(isWanted)
  const states = isFinishOrder(order) ? finalStates : STORED_STATES.filter(isWanted)
  const selection = {
    consumerId: consumer.id,
    states,
    key,
    filter,
    dedupKey,
    text,
    search,
    cutoffAt,
    isBrief,
    includesDeleted: request.includesDeleted,
  }
  const task = new Task('job list', { owner: topic })
  const read: ReadPage = ({ groupId }, range) =>
    owners.length === 1 && predecessors.length === 0
      ? scanJobs(parts, groupId, { ...selection, ...range })
      : inheritedPage(parts, groupId, owners, { ...selection, ...range })
  if (order === 'partition')
    return [
      {
        start: { kind: order, partition: 1, offset: 0 },
        list: (rest) => byPartition(rest, partitions, read, task),
      },
    ]
  checkMergeable(partitions.length)
  if (!isFinishOrder(order)) return [mergedSection(order, partitions, read, task)]
  const consumerIds = new Set(
    owners.flatMap((one) => [one.consumer, ...one.predecessors]).map(({ id }) => id),
  )
  const sources = partitions.flatMap((partition) =>
    Array.from(consumerIds, (consumerId): RankSource => ({
      partition,
      rank: (query) =>
        parts.partitions.rankJobs(partition.groupId, { ...query, consumerId, states: finalStates }, parts),
    })),
  )
  const cancelled = isWanted('cancelled') ? new CancelledDelays(parts, owners) : undefined
  const start = firstFinishCursor(order)
  const ranked: Section = {
    start,
    list: (rest) =>
      listByFinishTime(
        { ...rest, cutoffAt: rankedTo === undefined ? cutoffAt : Math.min(rankedTo, cutoffAt ?? Infinity) },
        rest.after?.kind === order ? rest.after : start,
        sources,
        read,
        task,
        cancelled,
      ),
  }
  // A selection by age omits the section of the jobs without a finish time, because they have no age.
  if (cutoffAt !== undefined && agesAcks !== true) return [ranked]
  const readUnranked: ReadPage = (partition, range) =>
    read(partition, { ...range, isUnranked: true, agesAcks })
  return order === 'finished'
    ? [ranked, mergedSection('newest', partitions, readUnranked, task)]
    : [mergedSection('oldest', partitions, readUnranked, task, { prefersLast: true }), ranked]
}

/**
 * Returns the sections of a list in delivery order, or in its reverse. The jobs of a replaced group that no successor
 * has taken over never run, so they count as the last to be delivered, and match no `priority`.
 */
async function deliverySections(
  parts: JobListParts,
  request: JobListRequest & { readonly order: DeliveryCursor['kind'] },
  owners: readonly JobOwner[],
): Promise<readonly Section[]> {
  const { topic, key, filter, dedupKey, text, search, cutoffAt, priority, order, after } = request
  const consumers = owners.flatMap(({ consumer, isReplaced }) => (isReplaced ? [] : consumer))
  if (priority !== undefined) checkFollowsPriorities(consumers, 'priority')
  const partitions = await parts.directory.freshPartitions(topic)
  checkMergeable(partitions.length * consumers.length)
  const cursor = after?.kind === order ? after : firstDeliveryCursor(order, parts.clock.now())
  const states = (['waiting', 'retrying'] as const).filter((state) => request.states.includes(state))
  const selection = { states, key, filter, dedupKey, text, search, cutoffAt }
  const query = { states, priority, startedAt: cursor.startedAt, isReversed: order === 'reverse-delivery' }
  const sources = partitions.flatMap((partition) =>
    consumers.map(({ id: consumerId, leases }): WaitingSource => ({
      partition,
      isFiltered: leases!.filter !== undefined,
      read: ({ groupId }, range) => scanJobs(parts, groupId, { ...selection, ...range, consumerId }),
      rank: (page) =>
        parts.partitions.rankWaitingJobs(partition.groupId, { ...query, ...page, consumerId }, parts),
    })),
  )
  const task = new Task('job list', { owner: topic })
  const ranked: Section = { start: cursor, list: (rest) => listByDelivery(rest, cursor, sources, task) }
  const replaced = owners.filter(({ isReplaced }) => isReplaced && priority === undefined)
  const readLeft: ReadPage = ({ groupId }, range) =>
    inheritedPage(parts, groupId, owners, { ...selection, ...range }, replaced)
  // The section of the replaced groups' jobs is omitted if there is no such group, unless the cursor is in that
  // section. The cursor's group may have been deleted since the previous request.
  if (replaced.length === 0 && (after === undefined || after.kind === order)) return [ranked]
  return order === 'delivery'
    ? [ranked, mergedSection('oldest', partitions, readLeft, task)]
    : [mergedSection('newest', partitions, readLeft, task, { prefersLast: true }), ranked]
}

/** @throws BrokerError INVALID_REQUEST */
function checkMergeable(partitionCount: number): void {
  if (partitionCount > MERGED_PARTITIONS_MAX)
    throw new BrokerError(
      'INVALID_REQUEST',
      `a topic with more than ${MERGED_PARTITIONS_MAX} partitions needs "order": "partition"`,
      { field: 'order' },
    )
}

function mergedSection(
  order: 'oldest' | 'newest',
  partitions: readonly PartitionInfo[],
  read: ReadPage,
  task: Task,
  ties?: { readonly prefersLast: boolean },
): Section {
  return {
    start: firstMergeCursor(order),
    list: (rest) => listByPublishTime({ ...rest, order }, partitions, read, task, ties),
  }
}

async function byPartition(
  request: JobListRequest,
  partitions: readonly PartitionInfo[],
  read: ReadPage,
  task: Task,
): Promise<JobViewPage> {
  const jobs: JobView[] = []
  let work = 0
  const hasRoom = (callCount: number): boolean =>
    jobs.length < request.countMax && callCount < CALLS_MAX && work < SCANS_MAX
  const rest = await walkPartitions(partitions, request.after, hasRoom, async (partition, from) => {
    const page = await read(partition, { from, limit: request.countMax - jobs.length })
    if (task.isDue(page.jobs.length)) await task.yield()
    for (const report of page.jobs) jobs.push(storedJobView(request, partition, report))
    work += Math.max(page.work ?? 0, Number(page.next !== undefined))
    return page.next
  })
  return { jobs, ...rest }
}
