import type { PartitionClient } from '@sluice/broker-client'
import type { JobCount, JobCounts, JobGroup, ResponseOf } from '@sluice/contracts'
import type { ConsumerInfo } from '@sluice/metadata'
import { type JobListParts, listJobs } from './job-list.js'
import { countLeftBehind, type LeftBehindParts } from './left-behind.js'
import { withScheduleCounts } from './schedule-counts.js'
import { sharedAmong, sharedPredecessors } from './shared-jobs.js'

interface JobCountsParts extends JobListParts, LeftBehindParts {
  readonly metadata: JobListParts['metadata']
  readonly partitions: JobListParts['partitions'] & Pick<PartitionClient, 'countJobs'>
}

/** The accuracies other than `exact`, least accurate first. A sum is only as accurate as its least accurate part. */
const INEXACT = ['estimate', 'at_least'] as const
/**
 * The most finished jobs of one state that are counted by listing them. A replacement spreads such jobs over several
 * groups, and only a list has each of them once.
 */
const LISTED_MAX = 1000

export async function countJobs(
  parts: JobCountsParts,
  group: JobGroup,
): Promise<Omit<ResponseOf<'countJobs'>, 'status'>> {
  const owners = await parts.jobDirectory.owners(group)
  const running = owners.flatMap(({ consumer, isReplaced }) => (isReplaced ? [] : consumer))
  const predecessors = new Map(owners.flatMap((owner) => owner.predecessors).map((one) => [one.id, one]))
  const partitions = await parts.directory.freshPartitions(group.topic)
  const countsOf = ({ id: consumerId }: ConsumerInfo): Promise<JobCounts>[] =>
    partitions.map(({ groupId }) =>
      parts.partitions.countJobs(groupId, { consumerId, isSparse: false }, parts),
    )
  const {
    delayed,
    withdrawn,
    stored: [own, earlier, left],
  } = await withScheduleCounts(parts, owners, () =>
    Promise.all([
      Promise.all(running.flatMap(countsOf)),
      Promise.all([...predecessors.values()].flatMap(countsOf)),
      Promise.all(
        owners.filter(({ isReplaced }) => isReplaced).map(({ consumer }) => countLeftBehind(parts, consumer)),
      ),
    ]),
  )
  const sum = (state: keyof JobCounts, all = own): JobCount => totalOf(all.map((counts) => counts[state]))
  const withLeft = (state: 'waiting' | 'failed', taken: JobCount): JobCount =>
    totalOf([
      taken,
      ...left.flatMap((one) => (one === undefined ? [] : { count: one[state], accuracy: one.accuracy })),
    ])
  const mayInherit = (state: keyof JobCounts): boolean =>
    earlier.some((counts) => counts[state].count > 0 || counts[state].accuracy !== 'exact')
  // A new group copies the failed and cancelled jobs of the group that it replaces, unless their messages were deleted.
  // Its count is therefore a lower bound if a replaced group has any such jobs. After a split it is an estimate, because
  // several successors can have a copy of the same job.
  const isSplit = running.length > 1 || sharedPredecessors(group, owners).length > 0
  const copied = (state: 'failed' | 'cancelled'): JobCount =>
    mayInherit(state)
      ? totalOf([sum(state), { count: 0, accuracy: isSplit ? 'estimate' : 'at_least' }])
      : sum(state)
  const summed = {
    waiting: withLeft('waiting', sum('waiting')),
    active: sum('active'),
    retrying: { ...sum('retrying'), due: own.reduce((total, { retrying }) => total + retrying.due, 0) },
    // A sum over several groups is an estimate, because after a seek a job can have completed in two of them.
    completed: mayInherit('completed')
      ? { ...sum('completed', [...own, ...earlier]), accuracy: 'estimate' as const }
      : sum('completed'),
    failed: withLeft('failed', copied('failed')),
    // A sum over several successors is an estimate, because each has a copy of every earlier cancellation.
    cancelled: totalOf([
      withdrawn,
      running.length > 1 && sum('cancelled').count > 0
        ? { ...sum('cancelled'), accuracy: 'estimate' }
        : copied('cancelled'),
    ]),
  }
  if (owners.length === 1 && predecessors.size === 0) return { delayed, ...summed }
  const listed = async (state: keyof JobCounts): Promise<JobCount> => {
    if (summed[state].accuracy === 'exact' || summed[state].count > LISTED_MAX) return summed[state]
    const query = {
      states: [state],
      skipCount: 0,
      includesData: false,
      key: undefined,
      order: 'partition',
      after: undefined,
      countMax: LISTED_MAX,
    } as const
    const { jobs, next } = await listJobs(parts, { ...group, ...query })
    if (next !== undefined) return summed[state]
    const shared = await sharedAmong(parts, group, owners, jobs)
    return { count: jobs.length, accuracy: shared.size === 0 ? 'exact' : 'estimate' }
  }
  const [completed, failed, cancelled] = await Promise.all([
    listed('completed'),
    listed('failed'),
    listed('cancelled'),
  ])
  return { delayed, ...summed, completed, failed, cancelled }
}

export function totalOf(counts: readonly JobCount[]): JobCount {
  return {
    count: counts.reduce((total, { count }) => total + count, 0),
    accuracy: INEXACT.find((accuracy) => counts.some((one) => one.accuracy === accuracy)) ?? 'exact',
  }
}
