import { hadFeature, type TopicName } from '@sluice/domain'
import type { CommandOf } from '../command/command.js'
import type { ConsumerInfo, TopicInfo } from '../entities/entities.js'
import { type Change, merged, type MetadataOutcome, rejected } from './outcome.js'
import { retentionRulesOf } from './retention/rules-at-level.js'
import { retireNames } from './retired-groups.js'
import type { ClusterTables } from './tables.js'
import { takeoverConflict } from './takeover-conflicts.js'
import { sharesAmong, successorsOf } from './takeovers.js'

const TAKERS_MAX = 64
const UNCHANGED: MetadataOutcome = { result: {}, changes: {} }

/** Leaves the pause of an operator, or of a finished takeover, as it is. */
export function beginTakeover(
  { consumers }: ClusterTables,
  { id, topic, at }: CommandOf<'begin-takeover'>,
): MetadataOutcome {
  const consumer = consumers.get(id)
  if (consumer?.topic !== topic)
    return rejected('GROUP_NOT_FOUND', 'The group to start from was just deleted.', 'start')
  if (consumer.isPaused === true && consumer.takeoverAttemptAt === undefined) return UNCHANGED
  const paused = { ...consumer, isPaused: true, takeoverAttemptAt: at }
  consumers.put(paused)
  return { result: {}, changes: { consumers: [paused] } }
}

/** Also removes the consumers of the attempts, so that none can finish with an outdated copy. */
export function abandonTakeover(
  tables: ClusterTables,
  command: CommandOf<'abandon-takeover'>,
): MetadataOutcome {
  const { consumers, health } = tables
  const consumer = consumers.get(command.id)
  if (consumer?.takeoverAttemptAt === undefined) return UNCHANGED
  const attempts = successorsOf(consumers, consumer.topic, consumer.id)
  const times = [
    consumer.takeoverAttemptAt,
    ...attempts.map(({ id }) => health.get('consumer', id)!.lastSeenAt),
  ]
  if (times.some((at) => at > command.lastSeenAtMax)) return UNCHANGED
  for (const { id } of attempts) {
    consumers.remove(id)
    health.remove('consumer', id)
  }
  const resumed = withPause(consumer, false)
  consumers.put(resumed)
  const reason = `group ${consumer.groupName!} of topic ${consumer.topic}: resumed, because its replacement was abandoned`
  return {
    result: {},
    changes: {
      consumers: [resumed],
      removed: attempts.map(({ id }) => ({ kind: 'consumer', id })),
      auditEvents: [tables.recordOfGroup(command, 'consumer-changed', consumer.id, reason)],
    },
  }
}

/** Such a pause does not end automatically. */
export function withPause(consumer: ConsumerInfo, isPaused: boolean): ConsumerInfo {
  const changed = { ...consumer, isPaused }
  delete changed.takeoverAttemptAt
  delete changed.takers
  delete changed.pauseSources
  return changed
}

export function mayTakeOver(
  { consumers, settings }: ClusterTables,
  { topic, predecessors: [first] = [], leases }: ConsumerInfo,
): boolean {
  const predecessor = first && consumers.get(first.id)
  if (predecessor === undefined) return false
  const shares = sharesAmong(successorsOf(consumers, topic, predecessor.id), predecessor.id)
  if (!hadFeature(settings.featureLevel, 'groupSplits')) return shares.length === 0
  const groups = {
    settings,
    consumer: (id: number) => consumers.get(id),
    successorsOf: ({ id }: { readonly id: number }) => successorsOf(consumers, topic, id),
  }
  return takeoverConflict(groups, predecessor, leases?.filter) === undefined
}

/** Returns the changed predecessor. The caller checks `mayTakeOver` first. */
export function commitTakeover(
  { consumers, settings }: ClusterTables,
  { id: takerId, predecessors, leases }: ConsumerInfo,
): readonly ConsumerInfo[] {
  if (!hadFeature(settings.featureLevel, 'groupSplits')) return []
  const predecessor = consumers.get(predecessors![0]!.id)!
  const filter = leases?.filter
  const takers = [...(predecessor.takers ?? []), { id: takerId, ...(filter && { filter }) }].slice(
    -TAKERS_MAX,
  )
  const replaced = { ...withPause(predecessor, true), takers }
  consumers.put(replaced)
  return [replaced]
}

/**
 * Records the retired names of deleted groups, and what their successors still need: their dead-letter topics and filters.
 * Their retention ends.
 */
export function recordDeletedGroups(
  tables: ClusterTables,
  deleted: readonly ConsumerInfo[],
  options?: Pick<CommandOf<'deregister'>, 'isForced'>,
): Change {
  if (!hadFeature(tables.settings.featureLevel, 'groupSplits')) return {}
  const topics = new Map<string, TopicInfo>()
  const consumers = new Map<number, ConsumerInfo>()
  for (const { id, topic, leases, isPaused, predecessors = [] } of deleted) {
    const successors = isPaused === true ? successorsOf(tables.consumers, topic, id) : []
    if (successors.length === 0) continue
    const { deadLetterTopic, filter = null } = leases!
    topics.set(topic, recordDeadLetterTopic(tables, topic, deadLetterTopic))
    if (predecessors.every((one) => tables.consumers.get(one.id) === undefined)) continue
    for (const successor of successors) {
      const changed = {
        ...successor,
        predecessors: successor.predecessors!.map((one) => (one.id === id ? { ...one, filter } : one)),
      }
      tables.consumers.put(changed)
      consumers.set(changed.id, changed)
    }
  }
  return merged([
    { topics: [...topics.values()], consumers: [...consumers.values()] },
    retireNames(tables, deleted, options),
    retentionRulesOf(tables).consumersDeleted(tables, deleted),
  ])
}

/** Records a topic that may still have dead letters of another, and drops the recorded ones that have been deleted. */
export function recordDeadLetterTopic(
  tables: ClusterTables,
  source: TopicName,
  former: TopicName,
): TopicInfo {
  const topic = tables.topics.get(source)!
  const kept = (topic.formerDeadLetterTopics ?? []).filter(
    (name) => name !== former && tables.topics.has(name),
  )
  const changed = { ...topic, formerDeadLetterTopics: [...kept, former] }
  tables.topics.set(topic.name, changed)
  return changed
}
