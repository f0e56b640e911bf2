import { type JobGroup, type JobReport, type JobView, parseJobId } from '@sluice/contracts'
import { filtersCover } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from '../consumer-directory.js'
import { inheritedStatus } from './inherited-status.js'
import { type JobOwner, type JobOwnerParts, ownerAmong, statusLookups } from './job-owners.js'

/**
 * Returns the predecessors that also have jobs which the named group's filter rejects, as after a split. An outcome has
 * neither a key nor headers, so once a job's message is deleted, every successor of such a group sees the job. It is then
 * called shared.
 */
export function sharedPredecessors(
  { group }: JobGroup,
  owners: readonly JobOwner[],
): readonly ConsumerInfo[] {
  const filters = owners.map(({ consumer }) => consumer.leases!.filter)
  return owners
    .flatMap(({ predecessors }) => predecessors)
    .filter(({ groupName, leases }) => groupName !== group && !filtersCover(filters, leases!.filter))
}

/**
 * Returns true if a job may belong to another group: one of the `shared` predecessors has finished it, and no stored
 * message shows that it matches the owner's filter.
 * @param own the job's status in its owner, which has `isSkipped` if the message matches the owner's filter
 * @param predecessor the group that has finished the job
 */
export function isShared(
  shared: readonly ConsumerInfo[],
  own: JobReport,
  predecessor: ConsumerInfo | undefined,
): boolean {
  return own.isSkipped !== true && shared.some(({ id }) => id === predecessor?.id)
}

/** Returns the shared jobs among the completed and failed jobs of a list. */
export async function sharedAmong(
  parts: JobOwnerParts & { readonly directory: ConsumerDirectory },
  group: JobGroup,
  owners: readonly JobOwner[],
  views: readonly JobView[],
): Promise<ReadonlySet<JobView>> {
  const found = new Set<JobView>()
  const shared = sharedPredecessors(group, owners)
  if (shared.length === 0) return found
  // A completed job is looked up even if the list has its message, because the list has compared that message only with
  // the predecessor's filter.
  const jobs = views
    .filter((view) => view.state === 'completed' || (view.state === 'failed' && !listsMessage(view)))
    .map((view) => ({ view, ...positionOf(view) }))
  const partitions = await parts.directory.freshPartitions(group.topic)
  const lookUps = partitions.flatMap(({ number, groupId }) => {
    const local = jobs.filter(({ partition }) => partition === number)
    const positions = local.map(({ offset }) => ({ offset }))
    return statusLookups(parts, groupId, positions).map(async (statusIn, i) => {
      const { view } = local[i]!
      const { consumer, predecessors } = await ownerAmong(parts, owners, groupId, statusIn)
      const own = await statusIn(consumer)
      // A failure that the owner records can be a copy of a predecessor's.
      const uncopied = own.state === 'failed' ? ({ ...own, state: 'unknown' } as const) : own
      const { report, predecessor } = await inheritedStatus(uncopied, predecessors, statusIn)
      if (report.state === view.state && isShared(shared, own, predecessor)) found.add(view)
    })
  })
  await Promise.all(lookUps)
  return found
}

/** Returns whether a list has found a job's message. */
export function listsMessage({ key, message_bytes }: JobView): boolean {
  return key !== undefined || message_bytes !== undefined
}

/** Returns the position of a completed or failed job of a list. */
export function positionOf({ job_id, topic }: JobView): {
  readonly partition: number
  readonly offset: number
} {
  const id = parseJobId(job_id, topic)
  invariant(id.kind === 'stored', 'a completed or failed job in a list has the id of its position')
  return id
}
