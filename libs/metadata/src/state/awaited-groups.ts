import { DEFAULT_GROUP, UNNAMED_GROUP } from '@sluice/domain'
import type { MetadataState } from './metadata-state.js'
import { ownersOf } from './replaced-groups.js'

/**
 * Returns the existing groups that must finish a unique job or a tick, as consumer ids by name. A group that was taken over
 * is replaced by its successors.
 */
export function awaitedGroups(
  state: MetadataState,
  topic: string,
  group: string,
): ReadonlyMap<string, number> {
  const name = group === UNNAMED_GROUP ? DEFAULT_GROUP : group
  const groups = new Map<string, number>(
    ownersOf(state, topic, name).running.map(({ groupName, id }) => [groupName!, id]),
  )
  if (groups.size > 0 || group !== UNNAMED_GROUP) return groups
  for (const id of state.consumersOf(topic)) {
    const groupName = state.consumer(id)?.groupName
    if (groupName !== undefined && state.successorOf(topic, id) === undefined) groups.set(groupName, id)
  }
  return groups
}

/**
 * Returns whether the group of a unique job or a tick is probably mistyped: it does not exist, although the topic has
 * worker groups. A job may be published before the topic's first worker starts, and before any worker of the default group.
 */
export function isMistypedGroup(state: MetadataState, topic: string, group: string): boolean {
  if (group === UNNAMED_GROUP || group === DEFAULT_GROUP) return false
  return awaitedGroups(state, topic, group).size === 0 && workerGroupsOf(state, topic).length > 0
}

/** Returns the names of a topic's groups with per-message acknowledgement. */
export function workerGroupsOf(state: MetadataState, topic: string): readonly string[] {
  return [...state.consumersOf(topic)].flatMap((id) => {
    const { ack, groupName } = state.consumer(id)!
    return ack === 'each' && groupName !== undefined ? [groupName] : []
  })
}
