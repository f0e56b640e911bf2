import type { PartitionClient } from '@sluice/broker-client'
import type { JobPage, ScanJobsRequest } from '@sluice/contracts'
import { type GroupId, searchesContent } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'

/** A page of a list takes about this many times a leader's limit on work, however many partitions it reads. */
export const SCANS_MAX = 4

/** Reads a part of a list from one partition. */
export type ReadPage = (
  partition: PartitionInfo,
  range: Pick<ScanJobsRequest, 'from' | 'limit' | 'isReversed' | 'offsets' | 'isUnranked' | 'workDivisor'>,
) => Promise<JobPage>

interface Parts {
  readonly partitions: Pick<PartitionClient, 'scanJobs' | 'searchJobs'>
  readonly timeoutMs: number
}

/** Returns true if a broker before version 0.7.0 would ignore a field that selects jobs. */
export function needsSearch(request: ScanJobsRequest): boolean {
  return (
    searchesContent(request) ||
    (request.offsets ?? request.cutoffAt) !== undefined ||
    request.isUnranked === true
  )
}

/** @throws BrokerError UNSUPPORTED_VERSION if the partition's leader cannot apply the request */
export function scanJobs(parts: Parts, raftGroupId: GroupId, request: ScanJobsRequest): Promise<JobPage> {
  return parts.partitions[needsSearch(request) ? 'searchJobs' : 'scanJobs'](raftGroupId, request, parts)
}
