import type { JobReport, PromoteJobsRequest, ResponseOf } from '@sluice/contracts'
import { type ChangeCounts, changeJobs, hasMessage } from './bulk-changes.js'
import { allEnded, type BulkParts, type BulkRun, JOBS_AT_ONCE, openWalk, searchOf } from './bulk-page.js'
import { bulkResponse, checkTakeovers } from './bulk-response.js'
import { walkDelayed } from './delayed-walk.js'
import { type CheckScope, denialOf } from './job-commands.js'
import { checkJobFilter } from './job-filter.js'
import { audienceOf } from './other-groups.js'
import { PromotionWalk } from './promotion-walk.js'

/**
 * Promotes the next selected jobs. An operation's first request changes no job and only returns a cursor, because a
 * request is safe to resend only if it has a cursor.
 */
export async function promoteJobs(
  parts: BulkParts,
  request: PromoteJobsRequest,
  checkScope: CheckScope,
): Promise<Omit<ResponseOf<'promoteJobs'>, 'status'>> {
  const { metadata, jobDirectory } = parts
  const owners = await jobDirectory.owners(request)
  checkJobFilter(metadata.state, request, { includesFailed: false })
  const walk = await openWalk(parts, request, PromotionWalk)
  const run = { parts, request, owners, walk, checkScope }
  const sums = { changed: 0, skipped: 0 }
  const runSteps = async (): Promise<void> => {
    await changeJobs(run, sums, {
      states: ['retrying'],
      isSkipped: (job) => !hasMessage(job),
      // A retrying job without `retryAt` needs no promotion, because its backoff has already ended.
      isNeeded: ({ retryAt }) => retryAt !== undefined,
      apply: async (jobs, scopeOf) => (jobs[0] ? endBackoffs(run, jobs, scopeOf(jobs[0]).tallyId) : []),
    })
    if (walk.range === undefined && (request.isDryRun || request.after !== undefined))
      await promoteDelayed(run, sums)
  }
  return bulkResponse(run, () => ({ promoted: sums.changed }), runSteps).finally(() => checkTakeovers(run))
}

/**
 * Ends the jobs' backoffs, and returns for each job whether it had one. If the group was split into several, each of
 * them is asked, because only the one that has a job knows its backoff. A replaced group runs no jobs, and is not
 * asked.
 */
async function endBackoffs(
  { parts, owners, walk }: BulkRun,
  jobs: readonly JobReport[],
  tallyId: number | undefined,
): Promise<readonly boolean[]> {
  const running = owners.filter(({ isReplaced }) => !isReplaced)
  const ended: number[] = []
  for (const left = jobs.map(({ offset }) => offset); left.length > 0;) {
    const offsets = left.splice(0, JOBS_AT_ONCE)
    const sent = running.map(({ consumer }) =>
      walk.track(
        parts.partitions.endBackoffs(
          walk.partition.groupId,
          { consumerId: consumer.id, offsets, tallyId },
          parts,
        ),
        ({ length }) => length > 0,
      ),
    )
    ended.push(...(await allEnded(sent)).flat())
  }
  const promoted = new Set(ended)
  return jobs.map(({ offset }) => promoted.has(offset))
}

/** Promotes the next selected delayed jobs. The scope `publish` and the topic's other groups matter only if such a job is found. */
async function promoteDelayed(run: BulkRun, sums: ChangeCounts): Promise<void> {
  const { parts, request, owners, walk, checkScope } = run
  if (walk.delayed === undefined) return
  const log = await parts.jobKeys.scheduleLog(request.topic)
  if (log === undefined) return walk.endDelayed()
  const { id } = walk.delayed.tally!
  let reported = walk.delayed.tally!.count
  const call = {
    ...searchOf(request),
    owners: owners.map(({ consumer }) => consumer.leases!.filter ?? null),
    lineage: audienceOf(owners, []).lineages.own,
    tallyId: id,
  }
  const rejection =
    denialOf(() => checkScope('publish', request.topic)) ??
    (await parts.sharing.rejectionOf('move', request, request.givenForAllGroups))
  await walkDelayed(run, rejection, {
    async send(step) {
      const page = await parts.partitions.promoteSelected(log.groupId, { ...call, ...step }, parts)
      return { ...page, count: page.promoted }
    },
    add({ promoted, tally }) {
      // The step adds the larger of `promoted` and the growth of `tally`, the leader's running count of promoted
      // jobs. The tally includes the jobs of attempts whose response was lost, but a new leader restarts it at 0.
      sums.changed += Math.max(promoted, tally - reported)
      reported = tally
      walk.delayed &&= { ...walk.delayed, tally: { id, count: tally } }
    },
  })
}
