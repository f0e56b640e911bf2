import type { PartitionClient } from '@sluice/broker-client'
import type { JobPage, JobReport, ScanJobsRequest } from '@sluice/contracts'
import type { GroupId } from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'

/**
 * The work that one page of a list may cause, however many partitions it reads, as a rough multiple of the work that a
 * leader allows for one scan.
 */
export const SCANS_MAX = 4
/** The most ranks (sort keys of jobs) that one request fetches from all partitions together. */
export const RANKS_MAX = 50_000
/** How many ranked jobs a search reads in one round. */
export const READ_AT_ONCE = 1000

/** Reads a part of a list from one partition. */
export type ReadPage = (
  partition: PartitionInfo,
  range: Pick<
    ScanJobsRequest,
    'from' | 'limit' | 'isReversed' | 'offsets' | 'isUnranked' | 'agesAcks' | 'workDivisor'
  >,
) => Promise<JobPage>

interface Parts {
  readonly partitions: Pick<PartitionClient, 'searchJobs'>
  readonly timeoutMs: number
}

/**
 * Reads the jobs at the given offsets of a partition. The leader reads in offset order, and may stop early, but not
 * before it has read the first job.
 * @returns a lookup of the reports. It gives `null` for a job that the list does not select, and `undefined` for one
 * that was not read.
 */
export async function readOffsets(
  read: ReadPage,
  partition: PartitionInfo,
  { offsets: given, workDivisor }: { readonly offsets: readonly number[]; readonly workDivisor: number },
  task: Task,
): Promise<(offset: number) => JobReport | null | undefined> {
  const offsets = [...new Set(given)].sort((a, b) => a - b)
  const range = { offsets, from: offsets[0]!, limit: offsets.length, workDivisor }
  const { jobs, next = Infinity } = await read(partition, range)
  if (task.isDue(jobs.length)) await task.yield()
  const reports = new Map(jobs.map((job) => [job.offset, job]))
  return (offset) => (offset < next ? (reports.get(offset) ?? null) : undefined)
}

export function scanJobs(parts: Parts, raftGroupId: GroupId, request: ScanJobsRequest): Promise<JobPage> {
  return parts.partitions.searchJobs(raftGroupId, request, parts)
}
