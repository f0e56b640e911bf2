import type { LeaseRequest } from '@sluice/contracts'
import { type Available, availableOf, type ConsumerLeases, NO_HISTORY } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { lastAttemptOf } from '../leasing/last-attempts.js'
import { hasUnfiled } from '../filing/priority-filing.js'

/** A job that was next in order, but that a busy worker's request could not receive, because the job must run alone. */
interface Withheld {
  readonly offset: number
  /** The job's own delivery limit, which no lease may have recorded yet. */
  readonly ownLimit: number | undefined
}

/**
 * For how many consumers of one partition a withheld job is remembered. If it is forgotten, as after a failover, the
 * worker may have to finish all its jobs a second time before it receives that one.
 */
const CONSUMERS_MAX = 1000

/** Each consumer's withheld job, by consumer id, until an idle request finds that the job is no longer available. */
const withheldJobs = new WeakMap<PartitionLeader, Map<number, Withheld>>()

/** Remembers a job that must run alone. A worker of the consumer is about to finish its other jobs to receive it. */
export function noteWithheld(leader: PartitionLeader, consumerId: number, job: Withheld): void {
  const jobs = withheldJobs.get(leader) ?? new Map<number, Withheld>()
  withheldJobs.set(leader, jobs.set(consumerId, job))
  if (jobs.size > CONSUMERS_MAX) jobs.delete(jobs.keys().next().value!)
}

/** True if a job was withheld from the consumer. It may no longer be available. */
export function hasWithheld(leader: PartitionLeader, consumerId: number): boolean {
  return withheldJobs.get(leader)?.has(consumerId) === true
}

/**
 * Returns the withheld job if the request is from an idle worker, which receives it out of order. Otherwise the worker
 * would receive the jobs that have overtaken it meanwhile, and would have to become idle again, forever.
 */
export function withheldFor(
  leader: PartitionLeader,
  request: LeaseRequest,
  leases: ConsumerLeases,
): Available | undefined {
  const jobs = request.hasOthers ? undefined : withheldJobs.get(leader)
  const job = jobs?.get(request.consumerId)
  if (job === undefined) return undefined
  const available = availableAt(leader, request, leases, job.offset)
  if (available === undefined) jobs!.delete(request.consumerId)
  else if (lastAttemptOf(request, available.earlier, job.ownLimit) === 'alone') return available
  return undefined
}

function availableAt(
  leader: PartitionLeader,
  { order }: LeaseRequest,
  leases: ConsumerLeases,
  offset: number,
): Available | undefined {
  const job = { from: offset, to: offset + 1 }
  if (offset < leases.logStart) return undefined
  if (leases.priorities?.listOf(offset) !== undefined)
    return leases.roomForPrioritised > 0 ? { ...job, earlier: NO_HISTORY } : undefined
  if (offset >= leases.cursor) {
    // A job at the cursor is returned only in the order `any`, because in the others a new job's lease needs its key.
    const isNext = order === 'any' && offset === leases.cursor && !hasUnfiled(leader, leases, job.to)
    return isNext && leases.room > 0 && leases.nextCancelled > offset
      ? { ...job, earlier: undefined }
      : undefined
  }
  const [lease] = leases.within(offset, job.to)
  if (lease === undefined) return undefined
  // Fair order does not index its lists as available, but the first job of a key always is.
  const isAvailable =
    leases.keyed.isAvailable(lease) ||
    (lease.state === 'blocked' && leases.keyed.nextOfKey(lease.key) === lease)
  return isAvailable ? { ...availableOf(lease), ...job } : undefined
}
