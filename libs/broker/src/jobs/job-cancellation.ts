import type { CancelledJobs, CancelRangeRequest } from '@sluice/contracts'
import { afterChange, BrokerError } from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import {
  type ConsumerLeases,
  type JobMessage,
  type JobStatus,
  jobStatusOf,
  type LeaseOperation,
} from '@sluice/partition'
import { confirmAll, confirmedLeases } from '../delivery/groups/consumer-state.js'
import type { JobMessages } from '../delivery/reading/job-messages.js'
import { awaitOutcomeRoom } from '../delivery/acks/outcome-room.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { isListed } from './job-candidates.js'
import { type FoundJob, JobScan } from './job-scan.js'

/** Cancelled jobs that the cursor has not reached, per consumer and partition. */
export const CANCELLED_AHEAD_MAX = 1_000_000
/** The limit does not apply within this many offsets after the cursor, whose bits fit into `CANCELLED_PAGES_MAX` pages. */
export const CANCELLABLE_SPAN = 8_000_000
/** The most jobs that one request cancels, and its share of a scan's work. Both bound how long it delays other partitions. */
const SLICE = { jobsMax: 128, workDivisor: 32 } as const

/**
 * Returns the operation that cancels a job, unless the job has finished. Propose it before the next `await`.
 * @throws BrokerError JOB_LIMIT
 */
export function cancellationOf(
  leader: PartitionLeader,
  { consumerId, offset }: { readonly consumerId: number; readonly offset: number },
  { timestamp, keyHash }: JobMessage,
): LeaseOperation | undefined {
  const leases = leader.proposedLeases(consumerId)
  if (leases.isFinished(offset, keyHash)) return undefined
  if (offset > leases.cursor + CANCELLABLE_SPAN && leases.cancelledAheadCount >= CANCELLED_AHEAD_MAX)
    throw new BrokerError(
      'JOB_LIMIT',
      `in ${leader.replica.info.name}, the group has reached its limit of ${CANCELLED_AHEAD_MAX} cancelled jobs that its workers have not reached; cancel older jobs first, or seek past them`,
      { component: 'broker', outcome: 'no' },
    )
  const key = leases.find(offset, keyHash)?.key
  return { kind: 'cancel', consumerId, offset, timestamp, at: leases.now, ...(key !== undefined && { key }) }
}

/**
 * Nacks a job whose cancellation has just been proposed, in place of its worker, which makes the job `cancelled`. A dead
 * job keeps its lease, because a read manager is storing its dead letter.
 */
export async function endCancelledLease(
  leader: PartitionLeader,
  { consumerId, offset }: { readonly consumerId: number; readonly offset: number },
  { keyHash }: JobMessage,
): Promise<void> {
  const lease = leader.proposedLeases(consumerId).find(offset, keyHash)
  if (lease?.state !== 'leased' || lease.cancellation === undefined || lease.isDead === true) return
  const messages = [{ requestId: lease.requestId, from: offset, to: offset + 1 }]
  await leader.updateConsumer({ kind: 'nack', consumerId, messages, until: 0, error: '' })
}

/** Cancels the next selected jobs. @throws BrokerError JOB_LIMIT, OVERLOADED */
export async function cancelRange(
  leader: PartitionLeader,
  messages: JobMessages,
  { from, to, isDryRun, ...selection }: CancelRangeRequest,
  task: Task,
): Promise<CancelledJobs> {
  const { consumerId } = selection
  await confirmAll(leader)
  if (!isDryRun) await awaitOutcomeRoom(leader, consumerId, 'acknowledge')
  const end = Math.min(to, leader.replica.nextOffset)
  const scan = new JobScan(leader, messages, { ...selection, workDivisor: SLICE.workDivisor }, task)
  const jobs: FoundJob[] = []
  const next = await scan.forEach(
    from,
    end,
    (job) => (isDryRun || jobs.length < SLICE.jobsMax) && jobs.push(job) > 0,
  )
  if (task.isDue(jobs.length)) await task.yield()
  const states =
    isDryRun || jobs.length === 0
      ? jobs.map(({ status }) => (isListed(status.state, ['active']) ? 'cancelling' : 'cancelled'))
      : await cancelFound(leader, selection, jobs)
  return {
    cancelled: states.filter((state) => state === 'cancelled').length,
    cancelling: states.filter((state) => state === 'cancelling').length,
    ...(next < end && { next }),
  }
}

/** Returns the resulting state of each job. */
async function cancelFound(
  leader: PartitionLeader,
  { consumerId, states }: Pick<CancelRangeRequest, 'consumerId' | 'states'>,
  jobs: readonly FoundJob[],
): Promise<readonly JobStatus['state'][]> {
  const stateIn = (leases: ConsumerLeases, { offset, message }: FoundJob): JobStatus['state'] =>
    jobStatusOf(leases, { offset }, message, undefined).state
  // A worker may have received a job since the scan.
  const proposed = leader.proposedLeases(consumerId)
  const selected = jobs.filter((job) => (states as readonly string[]).includes(stateIn(proposed, job)))
  let proposedCount = 0
  const cancelled = Promise.all(
    selected.map(async ({ offset, message }) => {
      const operation = cancellationOf(leader, { consumerId, offset }, message!)
      if (operation === undefined) return
      proposedCount++
      await leader.updateConsumer(operation)
    }),
  )
  const confirmed = cancelled.then(() => confirmedLeases(leader, consumerId))
  // The group can reach its limit in the middle of the jobs.
  const leases = await (proposedCount > 0 ? afterChange(confirmed) : confirmed)
  return jobs.map((job) => stateIn(leases, job))
}
