import type { CancelJobsRequest } from '@sluice/contracts'
import type { BrokerError } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { type BulkRun, type CancelCounts, searchOf } from './bulk-page.js'
import { cancelDelayedOfKey } from './compat/delayed-of-key.js'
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

/** The delayed jobs that one cursor names. */
const NAMED_MAX = 500

/** Cancels the next selected delayed jobs. That needs the scope `publish` only if it removes one. */
export async function cancelDelayedJobs(run: Run, counts: CancelCounts): Promise<void> {
  const { parts, request, walk, checkScope } = run
  if (walk.delayed === undefined) return
  const log = await parts.jobKeys.scheduleLog(request.topic)
  const denial = denialOf(() => checkScope('publish', request.topic))
  if (log !== undefined)
    return (walk.isBounded ? cancelSelected : cancelDelayedOfKey)(run, counts, log, denial)
  await walk.endDelayed()
}

async function cancelSelected(
  run: Run,
  counts: CancelCounts,
  log: PartitionInfo,
  denial: BrokerError | undefined,
): Promise<void> {
  const { parts, request, owners, walk } = run
  const { isDryRun, isForAllGroups, isForOwnGroup = false } = request
  const readers = await readersOf(run, denial === undefined)
  const { places, ...audience } = audienceOf(owners, readers)
  const rejection = isForOwnGroup ? undefined : denial
  const call = {
    ...audience,
    ...searchOf(request),
    isForAllGroups,
    owners: owners.map(({ consumer }) => consumer.leases!.filter ?? null),
    consumerIds: isForOwnGroup ? owners.map(({ consumer }) => consumer.id) : undefined,
  }
  const sharing = new Set<number>()
  while (walk.delayed !== undefined && (await walk.pace())) {
    const { keys, ...position } = walk.delayed
    // Under a limit, a request cancels only the jobs that its cursor names, so that sending it again cancels no others.
    const isNaming = walk.left !== undefined && keys === undefined && !isDryRun
    const countMax =
      keys === undefined && walk.left !== undefined
        ? Math.min(walk.left, isNaming ? NAMED_MAX : Infinity)
        : undefined
    const isCounting = isDryRun || isNaming || rejection !== undefined
    const step = { ...call, ...position, keys, countMax, isDryRun: isCounting }
    const page = await walk.track(
      parts.partitions.cancelSelected(log.groupId, step, parts),
      ({ cancelled }) => !isCounting && cancelled > 0,
    )
    if (rejection !== undefined && page.cancelled > 0) throw rejection
    const taken = walk.take(page.keys ?? [])
    if (isNaming && taken.length > 0) {
      // The position stays, so that a job is found again if it moves or becomes due before the next request.
      walk.delayed = { ...position, keys: taken }
      break
    }
    counts.cancelled += page.cancelled
    if (keys === undefined) counts.skipped += page.skipped
    for (const index of page.sharing) sharing.add(index)
    counts.sharing = readers.flatMap(({ group }, i) => (sharing.has(places[i]!) ? (group ?? []) : [])).sort()
    if (page.next === undefined) await walk.endDelayed()
    else walk.delayed = { ...position, from: page.next, checkedTo: page.checkedTo }
  }
}

/** Removing a message takes it from later groups too, which a key without the scope `publish` must not do. */
async function readersOf({ parts, request, owners }: Run, mayPublish: boolean): Promise<readonly Reader[]> {
  if (request.isForOwnGroup === true) return mayPublish ? remainingReaders(parts, owners) : [ANY_READER]
  const kafka = request.isForAllGroups ? [] : await kafkaReaders(parts, request.topic)
  return [...otherReaders(parts.metadata.state, owners), ...kafka]
}
