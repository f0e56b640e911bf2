import { hadFeature } from '@sluice/domain'
import type { ClusterSettings, ConsumerInfo, TopicInfo } from '../entities/entities.js'
import type { Change } from './outcome.js'
import type { ClusterTables } from './tables.js'
import { successorOf } from './takeovers.js'

/** Per topic. The oldest name is dropped first. */
export const RETIRED_GROUPS_MAX = 256

interface NameLookups {
  readonly settings: ClusterSettings
  topic(name: string): TopicInfo | undefined
  successorOf(topic: string, groupName: string): ConsumerInfo | undefined
}

/** Returns true if a new group with this name needs an explicit start, because workers of an earlier one may return. */
export function isRetiredName(state: NameLookups, topic: string, groupName: string): boolean {
  if (!hadFeature(state.settings.featureLevel, 'retiredGroups')) return false
  const isRecorded = state.topic(topic)?.retiredGroups?.includes(groupName) === true
  // A group that was deleted at an earlier level is known only to its successors.
  return isRecorded || state.successorOf(topic, groupName) !== undefined
}

/** Records the names of the groups that were just deleted by force or after a replacement, and of their deleted predecessors. */
export function retireNames(
  { settings, topics, consumers }: ClusterTables,
  deleted: readonly ConsumerInfo[],
  { isForced = false }: { readonly isForced?: boolean | undefined } = {},
): Change {
  if (!hadFeature(settings.featureLevel, 'retiredGroups')) return {}
  const changed = new Map<string, TopicInfo>()
  for (const { id, topic, groupName, isPaused, takers, predecessors = [] } of deleted) {
    if (groupName === undefined) continue
    const wasReplaced = isPaused === true && (takers ?? successorOf(consumers, topic, id)) !== undefined
    const names = predecessors
      .map((one) => one.groupName)
      .filter((name) => consumers.ofGroup(topic, name) === undefined)
      .reverse()
    if (isForced || wasReplaced) names.push(groupName)
    if (names.length === 0) continue
    const known = topics.get(topic)!
    const newest = new Set(names)
    const earlier = (known.retiredGroups ?? []).filter((name) => !newest.has(name))
    const retired = { ...known, retiredGroups: [...earlier, ...newest].slice(-RETIRED_GROUPS_MAX) }
    topics.set(topic, retired)
    changed.set(topic, retired)
  }
  return { topics: [...changed.values()] }
}

/** Removes the record of a name that a new group has taken. */
export function reuseName({ topics }: ClusterTables, topic: string, groupName: string): Change {
  const { retiredGroups = [], ...known } = topics.get(topic)!
  if (!retiredGroups.includes(groupName)) return {}
  const others = retiredGroups.filter((name) => name !== groupName)
  const changed = { ...known, ...(others.length > 0 && { retiredGroups: others }) }
  topics.set(topic, changed)
  return { topics: [changed] }
}
