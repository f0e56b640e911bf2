import type { PartitionClient } from '@sluice/broker-client'
import type { JobListRequest, JobPage, JobView } from '@sluice/contracts'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { JobDirectory } from './job-directory.js'
import { storedJobView } from './job-view.js'

interface JobListParts {
  readonly directory: ConsumerDirectory
  readonly jobDirectory: JobDirectory
  readonly partitions: Pick<PartitionClient, 'listJobs'>
  readonly timeoutMs: number
}

/** A page ends after this many requests to leaders, even if it is not full. */
const CALLS_MAX = 128

export async function listJobs(
  parts: JobListParts,
  request: JobListRequest,
): Promise<{ readonly jobs: readonly JobView[]; readonly next?: string }> {
  const { topic, state, from: start, countMax } = request
  const { id: consumerId } = await parts.jobDirectory.consumer(request)
  const jobs: JobView[] = []
  let callCount = 0
  for (const partition of await parts.directory.freshPartitions(topic)) {
    if (partition.number < start.partition) continue
    let from: number | undefined = partition.number === start.partition ? start.offset : 0
    while (from !== undefined) {
      const limit = countMax - jobs.length
      if (limit === 0 || callCount++ === CALLS_MAX) return { jobs, next: `${partition.number}-${from}` }
      const page: JobPage = await parts.partitions.listJobs(
        partition.groupId,
        { consumerId, state, from, limit },
        parts,
      )
      for (const report of page.jobs) jobs.push(storedJobView(request, partition, report))
      from = page.next
    }
  }
  return { jobs }
}
