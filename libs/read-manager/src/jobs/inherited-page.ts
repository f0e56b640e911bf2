import type { PartitionClient } from '@sluice/broker-client'
import type { JobPage, JobReport, ScanJobsRequest } from '@sluice/contracts'
import type { GroupId } from '@sluice/domain'
import { canBeInherited, inheritedStatus } from './inherited-status.js'
import { type JobOwner, ownerAmong, statusLookups } from './job-owners.js'
import { scanJobs } from './partition-scan.js'

interface Parts {
  readonly partitions: Pick<PartitionClient, 'searchJobs' | 'jobStatus' | 'countLeftJobs'>
  readonly timeoutMs: number
}

/**
 * Lists one partition's jobs across groups that have taken over from one another. Each job appears once, with the
 * status from the group that `ownerAmong` and `inheritedStatus` choose. Only the `listed` groups are scanned, and also
 * the owners' predecessors if a final state is requested.
 */
export async function inheritedPage(
  parts: Parts,
  raftGroupId: GroupId,
  owners: readonly JobOwner[],
  request: Omit<ScanJobsRequest, 'consumerId'>,
  listed = owners,
): Promise<JobPage> {
  const earlier = request.states.some(canBeInherited)
    ? owners.flatMap(({ predecessors }) => predecessors)
    : []
  const consumerIds = [
    ...new Set([...listed.map(({ consumer }) => consumer), ...earlier].map(({ id }) => id)),
  ]
  const isReversed = request.isReversed === true
  const compare = (a: number, b: number): number => (isReversed ? b - a : a - b)
  /** The `from` of a page that begins with the job. */
  const startOf = ({ offset }: JobReport): number => offset + Number(isReversed)
  const workDivisor = (request.workDivisor ?? 1) * consumerIds.length
  const pages = await Promise.all(
    consumerIds.map((consumerId) => scanJobs(parts, raftGroupId, { ...request, consumerId, workDivisor })),
  )
  const [end] = pages.flatMap(({ next }) => next ?? []).sort(compare)
  const lists = await Promise.all(
    pages.map(async (page, age) => {
      const jobs = page.jobs.filter((job) => end === undefined || compare(startOf(job), end) < 0)
      const lookups = statusLookups(
        parts,
        raftGroupId,
        jobs.map(({ offset }) => ({ offset })),
      )
      const sources = await Promise.all(
        lookups.map(async (lookUp, i) => {
          const { consumer, predecessors } = await ownerAmong(parts, owners, raftGroupId, lookUp)
          const statusIn: typeof lookUp = async (one) =>
            one.id === consumerIds[age] ? jobs[i]! : lookUp(one)
          return (
            (await inheritedStatus(await statusIn(consumer), predecessors, statusIn)).predecessor ?? consumer
          )
        }),
      )
      return jobs.filter((_, i) => sources[i]!.id === consumerIds[age])
    }),
  )
  // Duplicates are removed by offset, because a job that changes between the requests can be in two lists.
  const byOffset = new Map(lists.reverse().flatMap((jobs) => jobs.map((job) => [job.offset, job] as const)))
  const jobs = [...byOffset.values()].sort((a, b) => compare(a.offset, b.offset))
  const [omitted] = jobs.splice(request.limit)
  const next = omitted === undefined ? end : startOf(omitted)
  const work = pages.reduce((sum, page) => sum + (page.work ?? 0), 0)
  if (next === undefined) return { jobs, work }
  return { jobs, next, nextTimestamp: pages.find((page) => page.next === next)?.nextTimestamp, work }
}
