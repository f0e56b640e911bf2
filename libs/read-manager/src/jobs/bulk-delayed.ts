import type { CancelJobsRequest } from '@sluice/contracts'
import { type BulkRun, type CancelCounts, searchOf } from './bulk-page.js'
import { walkDelayed } from './delayed-walk.js'
import { denialOf } from './job-commands.js'
import {
  ANY_READER,
  audienceOf,
  kafkaReaders,
  otherReaders,
  type Reader,
  remainingReaders,
} from './other-groups.js'

type Run = BulkRun<CancelJobsRequest>

/**
 * Cancels the next selected delayed jobs. The scope `publish` and the topic's other groups matter only if such a job is
 * found, and the cancellation is not for its own group alone.
 */
export async function cancelDelayedJobs(run: Run, counts: CancelCounts): Promise<void> {
  const { parts, request, owners, walk, checkScope } = run
  if (walk.delayed === undefined) return
  const log = await parts.jobKeys.scheduleLog(request.topic)
  if (log === undefined) return walk.endDelayed()
  const denial = denialOf(() => checkScope('publish', request.topic))
  const { isForAllGroups, isForOwnGroup = false } = request
  const readers = await readersOf(run, denial === undefined)
  const { places, ...audience } = audienceOf(owners, readers)
  const shared = isForOwnGroup
    ? undefined
    : await parts.sharing.rejectionOf('cancel', request, request.givenForAllGroups)
  const rejection = isForOwnGroup ? undefined : (denial ?? shared)
  const call = {
    ...audience,
    ...searchOf(request),
    isForAllGroups,
    owners: owners.map(({ consumer }) => consumer.leases!.filter ?? null),
    consumerIds: isForOwnGroup ? owners.map(({ consumer }) => consumer.id) : undefined,
  }
  const sharing = new Set<number>()
  await walkDelayed(run, rejection, {
    async send(step) {
      const page = await parts.partitions.cancelSelected(log.groupId, { ...call, ...step }, parts)
      // A shared job causes the rejection even where the leader would only skip it.
      return { ...page, count: page.cancelled + (shared === undefined ? 0 : page.skipped) }
    },
    add(page, { keys }) {
      counts.cancelled += page.cancelled
      if (keys === undefined) counts.skipped += page.skipped
      for (const index of page.sharing) sharing.add(index)
      counts.sharing = readers
        .flatMap(({ group }, i) => (sharing.has(places[i]!) ? (group ?? []) : []))
        .sort()
    },
  })
}

/**
 * Returns the other consumers that would receive the delayed jobs. For a cancellation in one group without the scope
 * `publish`, that is `ANY_READER`: removing a message would take it from later groups too, which such an access key
 * must not do.
 */
async function readersOf({ parts, request, owners }: Run, mayPublish: boolean): Promise<readonly Reader[]> {
  if (request.isForOwnGroup === true) return mayPublish ? remainingReaders(parts, owners) : [ANY_READER]
  const kafka = request.isForAllGroups ? [] : await kafkaReaders(parts, request.topic)
  return [...otherReaders(parts.metadata.state, owners), ...kafka]
}
