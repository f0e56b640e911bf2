import { PartitionJobs } from '../jobs/partition-jobs.js'
import { type CallParts, handlers, leaderOf, reading } from './call-parts.js'
import { leaseParts, termsOf, withBoundedWait } from './lease-calls.js'

export const JOB_HANDLERS = handlers({
  JOB_STATUS: (parts, { raftGroupId, request }) =>
    reading(() => jobsOf(parts, raftGroupId).status(withBoundedWait(request))),
  CANCEL_JOB: (parts, { raftGroupId, request }) => reading(() => jobsOf(parts, raftGroupId).cancel(request)),
  RETRY_JOB: (parts, { raftGroupId, request }) =>
    reading(() => jobsOf(parts, raftGroupId).retry(request, termsOf(parts, raftGroupId, request.consumerId))),
  LIST_JOBS: (parts, { raftGroupId, request }) => reading(() => jobsOf(parts, raftGroupId).list(request)),
})

function jobsOf(parts: CallParts, raftGroupId: number): PartitionJobs {
  return new PartitionJobs(leaderOf(parts, raftGroupId), leaseParts(parts))
}
