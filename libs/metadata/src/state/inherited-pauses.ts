import { hadFeature } from '@sluice/domain'
import type { MetadataCommand } from '../command/command.js'
import type { ConsumerInfo } from '../entities/entities.js'
import type { Change } from './outcome.js'
import type { ClusterTables } from './tables.js'
import { withPause } from './takeover-commands.js'
import { successorOf, successorsOf } from './takeovers.js'

export type InheritedPause = Pick<ConsumerInfo, 'isPaused' | 'pauseSources'>

/**
 * Returns the pause that a new group takes from its queue. It has one if some of the queue's topics have the group, and
 * an operator has paused it in all of those.
 */
export function inheritedPauseOf(
  { consumers, settings }: ClusterTables,
  groupName: string,
  topics: readonly string[],
): InheritedPause {
  const groups = topics.flatMap((topic) => consumers.ofGroup(topic, groupName) ?? [])
  const isHeld = ({ id, topic, isPaused, takeoverAttemptAt }: ConsumerInfo): boolean =>
    isPaused === true && takeoverAttemptAt === undefined && successorsOf(consumers, topic, id).length === 0
  if (groups.length === 0 || !groups.every(isHeld)) return {}
  if (!hadFeature(settings.featureLevel, 'pauseSources')) return { isPaused: true }
  return { isPaused: true, pauseSources: groups.map(({ id }) => id) }
}

/**
 * Ends the inherited pauses of which a command has resumed a source, or has deleted or replaced the last source.
 * @param changes what the command has changed
 */
export function endInheritedPauses(
  tables: ClusterTables,
  command: MetadataCommand,
  changes: Change,
): Change | undefined {
  const { consumers } = tables
  if (consumers.inheritingPause.size === 0) return undefined
  const touched = new Set<number>(changes.consumers?.map(({ id }) => id))
  for (const removal of changes.removed ?? []) if (removal.kind === 'consumer') touched.add(removal.id)
  if (touched.size === 0) return undefined
  const changed: ConsumerInfo[] = []
  // A group can be the source of another with a lower id, so the passes repeat. The order makes them deterministic.
  for (let count = -1; count < changed.length;) {
    count = changed.length
    for (const id of [...consumers.inheritingPause].sort((a, b) => a - b)) {
      const group = consumers.get(id)!
      const sources = group.pauseSources!
      if (!sources.some((one) => touched.has(one)) || !hasEnded(tables, sources)) continue
      changed.push(withoutInheritedPause(tables, group, command.at))
      consumers.put(changed.at(-1)!)
      touched.add(id)
    }
  }
  const auditEvents = changed
    .filter(({ isPaused }) => isPaused !== true)
    .map(({ id, groupName, topic }) => {
      const reason = `group ${groupName!} of topic ${topic}: resumed, because the pause that it inherited has ended`
      return tables.recordOfGroup(command, 'consumer-changed', id, reason)
    })
  return { consumers: changed, auditEvents }
}

function hasEnded({ consumers }: ClusterTables, sourceIds: readonly number[]): boolean {
  const sources = sourceIds.flatMap((id) => consumers.get(id) ?? [])
  return (
    sources.some(({ isPaused }) => isPaused !== true) ||
    sources.every(({ topic, id }) => successorOf(consumers, topic, id) !== undefined)
  )
}

/** A group that is being replaced stays paused for that takeover, and resumes only if the takeover is abandoned. */
function withoutInheritedPause({ consumers }: ClusterTables, group: ConsumerInfo, at: number): ConsumerInfo {
  const isBeingReplaced = successorsOf(consumers, group.topic, group.id).length > 0
  return isBeingReplaced ? { ...withPause(group, true), takeoverAttemptAt: at } : withPause(group, false)
}
