import { hadFeature, type TopicSettingsChange } from '@sluice/domain'
import type { ConsumerInfo, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import { isWorkerGroup } from '../../entities/group-periods.js'
import {
  longestOf,
  ownPeriodMsOf,
  withEffectivePeriod,
  withoutDefaultRetention,
  withOwnRetention,
} from '../../entities/own-retention.js'
import { earlierLetterTopicsOf, groupLetterRetentionMsOf } from '../../entities/topic-settings.js'
import type { Change } from '../outcome.js'
import { presumedOwnersOf } from '../retention/presumed-owners.js'
import type { RetentionRules } from '../retention/retention-rules.js'
import type { ClusterTables } from '../tables.js'

/**
 * The rules of version 0.9.0, by which the commands from before the raise are replayed. A topic's only
 * worker group always replaces its period, and a group's dead-letter period reaches all of its dead-letter topics.
 */
export const LEVEL_10_RETENTION: RetentionRules = {
  consumerChanged: (tables, { after }) => ({ topics: protectLetters(tables, after) }),
  groupReplaced: () => ({}),
  groupsRequested: (tables, groups) => ({ topics: applyGroupRetentions(tables, groups) }),
  consumersDeleted: (tables, deleted) => ({ topics: endFinishedPeriods(tables, deleted) }),
  topicCreated: (tables, name) => ({ topics: retainNewTopic(tables, name) }),
  topicAltered,
  topicDeleted: () => ({}),
}

/** `null` turns a retention off until a group's retention is applied again. */
function topicAltered(tables: ClusterTables, before: TopicInfo, change: TopicSettingsChange): Change {
  if (!hadFeature(tables.settings.featureLevel, 'groupRetention')) return {}
  const { name } = before
  const consumers = overrideOnlyGroup(tables, name, change)
  tables.topics.set(name, withOwnRetention(before, tables.topics.get(name)!, change))
  if (typeof change.retentionAckedMs === 'number') retainFinished(tables, name)
  if (typeof change.retentionMs === 'number') retainLetters(tables, [name])
  return { consumers }
}

function endFinishedPeriods(tables: ClusterTables, deleted: readonly ConsumerInfo[]): TopicInfo[] {
  const retained = deleted.filter(({ leases }) => leases?.retentionAckedMs !== undefined)
  return [...new Set(retained.map(({ topic }) => topic))].flatMap((name) => retainFinished(tables, name))
}

/** Applies the retentions of groups to their topics, and to every topic that can have their dead letters. */
function applyGroupRetentions(tables: ClusterTables, groups: readonly ConsumerInfo[]): TopicInfo[] {
  const changed: TopicInfo[] = []
  const letterTopics = new Set<string>()
  for (const { topic, leases } of groups) {
    if (leases === undefined) continue
    const ownMs = tables.topics.get(topic)!.ownRetention?.retentionAckedMs
    if (typeof (leases.retentionAckedMs ?? ownMs) === 'number') changed.push(...retainFinished(tables, topic))
    if (leases.deadLetterRetentionMs !== undefined)
      for (const name of [leases.deadLetterTopic, ...earlierLetterTopicsOf(tables.topics.get(topic)!)])
        letterTopics.add(name)
  }
  return [...changed, ...retainLetters(tables, [...letterTopics])]
}

/** Keeps the retention that other groups have put on a consumer's dead-letter topic from deleting its dead letters. */
function protectLetters(tables: ClusterTables, { leases }: ConsumerInfo): TopicInfo[] {
  const topic = leases && tables.topics.get(leases.deadLetterTopic)
  return topic !== undefined && groupLetterRetentionMsOf(topic) !== undefined
    ? retainLetters(tables, [topic.name])
    : []
}

/**
 * Gives a topic the longest `retentionAckedMs` of its groups and itself, or that of its only group. A group without one has
 * no say, and the last group's value outlives it.
 */
function retainFinished(tables: ClusterTables, name: string): TopicInfo[] {
  const groups = groupsAmong(tables, tables.consumers.of(name))
  const periodsMs = groups.flatMap(({ leases }) => leases!.retentionAckedMs ?? [])
  if (periodsMs.length === 0) return []
  const topic = withoutDefaultRetention(tables.topics.get(name)!)
  const periodMs = longestOf([
    ...periodsMs,
    groups.length === 1 ? null : ownPeriodMsOf(topic, 'retentionAckedMs'),
  ])
  return store(tables, topic, 'retentionAckedMs', periodMs)
}

/**
 * Gives dead-letter topics a `retentionMs` that deletes no dead letter before its group's period ends. For a consumer
 * without a period, only the topic's own retention is a limit. The period of a topic's only owner replaces that limit.
 */
function retainLetters(tables: ClusterTables, names: readonly string[]): TopicInfo[] {
  return [...presumedOwnersOf(tables, names)].flatMap(([name, ids]) => {
    const topic = tables.topics.get(name)!
    const owners = Array.from(ids, (id) => tables.consumers.get(id)!.leases).filter(
      (one) => one !== undefined,
    )
    const periodsMs = owners.flatMap(({ deadLetterRetentionMs }) => deadLetterRetentionMs ?? [])
    if (periodsMs.length === 0 && topic.ownRetention?.retentionMs === undefined) return []
    if (topic.settings.retentionMs === undefined && !tables.consumers.sendDeadLettersTo(name)) return []
    const ownMs = ownPeriodMsOf(topic, 'retentionMs')
    const isUnlimited = ownMs === null && periodsMs.length < owners.length
    const periodMs =
      owners.length === 1 && periodsMs.length === 1 ? periodsMs[0]! : longestOf([...periodsMs, ownMs])
    return store(tables, topic, 'retentionMs', isUnlimited ? null : periodMs)
  })
}

/**
 * Removes the period of a topic's only group if a request sets the topic's own, because no other group needs protection.
 * @returns the changed consumers
 */
function overrideOnlyGroup(
  tables: ClusterTables,
  name: string,
  { retentionAckedMs, retentionMs }: TopicSettingsChange,
): ConsumerInfo[] {
  const remove = (
    ids: Iterable<number>,
    key: 'retentionAckedMs' | 'deadLetterRetentionMs',
  ): ConsumerInfo[] => {
    const [group, other] = groupsAmong(tables, ids)
    if (group?.leases?.[key] === undefined || other !== undefined) return []
    const { [key]: _, ...leases } = group.leases
    const changed = { ...group, leases }
    tables.consumers.put(changed)
    return [changed]
  }
  return [
    ...(retentionAckedMs === undefined ? [] : remove(tables.consumers.of(name), 'retentionAckedMs')),
    ...(retentionMs === undefined
      ? []
      : remove(presumedOwnersOf(tables, [name]).get(name)!, 'deadLetterRetentionMs')),
  ]
}

/** Applies the retentions of the groups that named a topic as their dead-letter topic before it existed. */
function retainNewTopic(tables: ClusterTables, name: string): TopicInfo[] {
  const { consumers } = tables
  const hasPeriod = (id: number): boolean => consumers.get(id)!.leases?.deadLetterRetentionMs !== undefined
  return [...consumers.deadLetterUsersOf(name)].some(hasPeriod) ? retainLetters(tables, [name]) : []
}

/** Returns the named groups with per-message acknowledgement. */
function groupsAmong({ consumers }: ClusterTables, ids: Iterable<number>): readonly ConsumerInfo[] {
  return Array.from(ids, (id) => consumers.get(id)!).filter(isWorkerGroup)
}

function store(
  tables: ClusterTables,
  topic: TopicInfo,
  key: SharedRetentionKey,
  periodMs: number | null,
): TopicInfo[] {
  const changed = withEffectivePeriod(topic, key, periodMs)
  if (changed === tables.topics.get(topic.name)) return []
  tables.topics.set(topic.name, changed)
  return [changed]
}
