import type { PartitionClient } from '@sluice/broker-client'
import type { JobReport, JobStatusRequest, LeftJobsRequest } from '@sluice/contracts'
import type { FilterJson, GroupId } from '@sluice/domain'
import { type ConsumerInfo, lineageOf, type MetadataState, sharesOf } from '@sluice/metadata'
import { inheritedStatus } from './inherited-status.js'

/** A group that has jobs of the group that a request names. After a split or a narrower filter, there are several. */
export interface JobOwner {
  readonly consumer: ConsumerInfo
  /** The existing groups that it has taken over, newest first. Each has the outcomes of the jobs that it finished. */
  readonly predecessors: readonly ConsumerInfo[]
  /**
   * Whether other groups have replaced this one. It then runs nothing, and has only the jobs that its successors have
   * left behind.
   */
  readonly isReplaced: boolean
  /** The parts of its jobs that its successors have taken over, described by their filters. */
  readonly shares: LeftJobsRequest['shares']
}

export interface JobOwnerParts {
  readonly partitions: Pick<PartitionClient, 'jobStatus' | 'countLeftJobs'>
  readonly timeoutMs: number
}

type Positions = JobStatusRequest['jobs']
type StatusIn = (consumer: ConsumerInfo) => Promise<JobReport>

export function takenShares(state: MetadataState, consumer: ConsumerInfo): LeftJobsRequest['shares'] {
  return sharesOf(state, consumer).map(({ filter, successor }) => ({
    filter,
    successorId: successor.id,
    successorFilter: successor.leases!.filter,
  }))
}

/** Returns the owners' filters, or `undefined` if one of them has none, and so receives every message. */
export function filtersOf(owners: readonly JobOwner[]): readonly FilterJson[] | undefined {
  const filters = owners.flatMap(({ consumer }) => consumer.leases!.filter ?? [])
  return filters.length === owners.length ? filters : undefined
}

/** Returns the consumer ids whose cancellations of delayed jobs apply to the owners. */
export function lineageOfAll(owners: readonly JobOwner[]): readonly number[] {
  return [...new Set(owners.flatMap(({ consumer }) => lineageOf(consumer)))]
}

/** Returns the owner of each of a partition's jobs. */
export function findOwners(
  parts: JobOwnerParts,
  owners: readonly JobOwner[],
  raftGroupId: GroupId,
  jobs: Positions,
): Promise<readonly JobOwner[]> {
  return Promise.all(
    statusLookups(parts, raftGroupId, jobs).map((statusIn) =>
      ownerAmong(parts, owners, raftGroupId, statusIn),
    ),
  )
}

/**
 * Returns the owner of one job, which is the group whose filter matches it. If several owners match, as all do once the
 * message is deleted, a running group that has a status for the job is preferred.
 */
export async function ownerAmong(
  parts: JobOwnerParts,
  owners: readonly JobOwner[],
  raftGroupId: GroupId,
  statusIn: StatusIn,
): Promise<JobOwner> {
  if (owners.length === 1) return owners[0]!
  const reports = await Promise.all(owners.map(({ consumer }) => statusIn(consumer)))
  const matching = owners
    .map((owner, i) => ({ owner, own: reports[i]! }))
    .filter(({ own }) => own.isRejected !== true)
  const running = matching.filter(({ owner }) => !owner.isReplaced)
  const knowing = running.find(({ own }) => own.state !== 'unknown')
  if (knowing !== undefined) return knowing.owner
  for (const { owner, own } of running)
    if ((await inheritedStatus(own, owner.predecessors, statusIn)).predecessor !== undefined) return owner
  // A job that still waits in a replaced group belongs to that group. A successor with a wider filter matches the job
  // too, but does not have the job if an earlier takeover left it behind.
  for (const { owner, own } of running.length > 0 ? matching : []) {
    if (own.state !== 'waiting' && own.state !== 'retrying') continue
    if (running.some((one) => hasGapAfter(one.owner, owner.consumer.id))) continue
    const request = {
      consumerId: owner.consumer.id,
      from: own.offset,
      to: own.offset + 1,
      shares: owner.shares,
    }
    if ((await parts.partitions.countLeftJobs(raftGroupId, request, parts)).waiting > 0) return owner
  }
  return matching[0]?.owner ?? owners[0]!
}

/**
 * Returns true if a deleted group lies between a predecessor's direct successor and this owner in the chain of
 * takeovers. That group may have finished jobs that the direct successor left in the predecessor.
 */
function hasGapAfter({ consumer, predecessors }: JobOwner, predecessorId: number): boolean {
  return (consumer.predecessors ?? [])
    .filter(({ id }) => id > predecessorId)
    .slice(0, -1)
    .some(({ id }) => predecessors.every((one) => one.id !== id))
}

/** Returns a function for each job that reads its status in a consumer. The functions share one lookup per consumer. */
export function statusLookups(
  parts: JobOwnerParts,
  raftGroupId: GroupId,
  jobs: Positions,
): readonly StatusIn[] {
  const lookups = new Map<number, Promise<ReadonlyMap<number, JobReport>>>()
  const lookUp = async (consumerId: number): Promise<ReadonlyMap<number, JobReport>> => {
    const reports = new Map<number, JobReport>()
    // The request is repeated for the jobs that a response omits. It never omits all of them, so the loop ends.
    for (let left = [...jobs.keys()]; left.length > 0; left = left.filter((i) => !reports.has(i))) {
      const request = { consumerId, jobs: left.map((i) => jobs[i]!), waitMs: 0 }
      for (const { index, job } of await parts.partitions.jobStatus(raftGroupId, request, parts))
        reports.set(left[index]!, job)
    }
    return reports
  }
  return jobs.map((_, i) => async ({ id }) => {
    if (!lookups.has(id)) lookups.set(id, lookUp(id))
    return (await lookups.get(id)!).get(i)!
  })
}
