import type { LeftJobs, LeftJobsRequest } from '@sluice/contracts'
import { type FilterJson, FilterMatcher } from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import { jobStatusOf } from '@sluice/partition'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import type { JobMessages } from '../delivery/reading/job-messages.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { type FoundJob, JobScan } from './job-scan.js'

/** Counts the next unfinished and failed jobs of a replaced consumer that none of its successors has. */
export async function countLeftJobs(
  leader: PartitionLeader,
  messages: JobMessages,
  { consumerId, from, to = Infinity, shares }: LeftJobsRequest,
  task: Task,
): Promise<LeftJobs> {
  await confirmAll(leader)
  const { replica } = leader
  const matcherOf = (filter: string | undefined): ((offset: number) => boolean) => {
    const matcher = filter === undefined ? undefined : new FilterMatcher(filter as FilterJson)
    return (offset) => matcher === undefined || !messages.isRejected(offset, matcher)
  }
  const tests = shares.map(({ filter, successorId, successorFilter }) => {
    const [wasTaken, matches] = [matcherOf(filter), matcherOf(successorFilter)]
    // A later successor with a wider filter has the dead letters, but not the jobs that were skipped before it started.
    return ({ offset, message, status }: FoundJob): boolean =>
      wasTaken(offset) ||
      (matches(offset) &&
        (status.state === 'failed' ||
          jobStatusOf(replica.consumers.leases(successorId), { offset }, message, undefined).state !==
            'unknown'))
  })
  const counts = { waiting: 0, failed: 0 }
  const end = Math.min(to, replica.nextOffset)
  const scan = new JobScan(leader, messages, { consumerId, states: ['waiting', 'retrying', 'failed'] }, task)
  const next = await scan.forEach(from, end, (job) => {
    if (job.message !== undefined && !tests.some((has) => has(job)))
      counts[job.status.state === 'failed' ? 'failed' : 'waiting']++
    return true
  })
  return next < end ? { ...counts, next } : counts
}
