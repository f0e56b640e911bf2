import { filtersCover, filtersOverlap, hadFeature, type OptionalFilter } from '@sluice/domain'
import type { ConsumerInfo } from '../entities/entities.js'
import { isOrReplaces, sharesAmong } from './takeovers.js'

interface Groups {
  readonly settings: { readonly featureLevel: number }
  consumer(id: number): ConsumerInfo | undefined
  successorsOf(group: Pick<ConsumerInfo, 'topic' | 'id'>): readonly ConsumerInfo[]
}

/** Returns the reason why no group with this filter may start from `group`. Each job must have one owner. */
export function takeoverConflict(
  groups: Groups,
  group: ConsumerInfo,
  filter: OptionalFilter,
): string | undefined {
  const taken = successorConflict(groups, group, filter)
  if (taken !== undefined || !hadFeature(groups.settings.featureLevel, 'groupSplits')) return taken
  if (filtersCover([group.leases?.filter], filter)) return undefined
  return siblingConflict(groups, group, filter) ?? restConflict(groups, group, filter)
}

function successorConflict(groups: Groups, group: ConsumerInfo, filter: OptionalFilter): string | undefined {
  const shares = sharesAmong(groups.successorsOf(group), group.id)
  const jobs = `jobs of group ${group.groupName!} in ${group.topic}`
  const rival = shares.find(({ successor }) => filtersOverlap(successor.leases?.filter, filter))
  if (rival === undefined)
    return shares.some((share) => filtersOverlap(share.filter, filter))
      ? `A group that has been deleted took over some of these ${jobs}. To run them again, start the new group at a time instead.`
      : undefined
  const name = rival.successor.groupName!
  return filtersOverlap(rival.filter, filter)
    ? `Group ${name} has already taken over the ${jobs}. Join it, or start from it. To split a group, the new groups need filters that do not overlap.`
    : `The filter overlaps that of group ${name}, so both would run the same jobs. To run the left-behind ${jobs} that ${name} matches, seek it back. That also replays completed jobs, and any left-behind job whose status is unknown.`
}

function siblingConflict(groups: Groups, group: ConsumerInfo, filter: OptionalFilter): string | undefined {
  const { topic, groupName, predecessors = [] } = group
  const oldest = predecessors.at(-1)
  const sibling = (oldest === undefined ? [] : groups.successorsOf({ topic, id: oldest.id })).find(
    (one) =>
      one.groupName !== undefined &&
      !isOrReplaces(group, one.id) &&
      filtersOverlap(one.leases?.filter, filter),
  )?.groupName
  return (
    sibling &&
    `Groups ${groupName!} and ${sibling} of topic ${topic} come from a split, and the new group would also run jobs of ${sibling}. Use a filter that does not overlap, or delete ${sibling} first.`
  )
}

function restConflict(
  groups: Groups,
  { predecessors = [] }: ConsumerInfo,
  filter: OptionalFilter,
): string | undefined {
  const keeper = predecessors
    .flatMap(({ id }) => groups.consumer(id) ?? [])
    .find((old) => {
      const taken = sharesAmong(groups.successorsOf(old), old.id).map((share) => share.filter)
      return !filtersCover([...new Set(taken)], old.leases?.filter, filter)
    })?.groupName
  return (
    keeper &&
    `The filter also matches the jobs that were left behind in group ${keeper}, and the new group would skip them. Start a separate group from ${keeper} for those, or delete ${keeper} first.`
  )
}
