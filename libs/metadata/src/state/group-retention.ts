import { hasFeature, type RetentionKey, type TopicSettingsChange } from '@sluice/domain'
import type { ConsumerInfo, TopicInfo } from '../entities/entities.js'
import { groupLetterRetentionMsOf, RETENTION_FIELDS, withSettingsChange } from '../entities/topic-settings.js'
import type { ClusterTables } from './tables.js'

// A topic's `settings` hold the retention in effect, so that no reader has to know about groups. The functions here derive
// it from the groups' settings and the topic's own. Those that take the tables return the topics that they have changed.

type SharedKey = keyof NonNullable<TopicInfo['ownRetention']>

/** Applies the retentions of groups to their topics, and to every topic that can have their dead letters. */
export function applyGroupRetentions(tables: ClusterTables, groups: readonly ConsumerInfo[]): TopicInfo[] {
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
export function protectLetters(tables: ClusterTables, { leases }: ConsumerInfo): TopicInfo[] {
  const topic = leases && tables.topics.get(leases.deadLetterTopic)
  return topic !== undefined && groupLetterRetentionMsOf(topic) !== undefined
    ? retainLetters(tables, [topic.name])
    : []
}

/**
 * Gives a topic the longest `retentionAckedMs` of its groups and itself, or that of its only group. A group without one has
 * no say, and the last group's value outlives it.
 */
export function retainFinished(tables: ClusterTables, name: string): TopicInfo[] {
  const groups = groupsAmong(tables, tables.consumers.of(name))
  const periodsMs = groups.flatMap(({ leases }) => leases!.retentionAckedMs ?? [])
  if (periodsMs.length === 0) return []
  const topic = withoutDefaultRetention(tables.topics.get(name)!)
  const periodMs = longest(periodsMs, groups.length === 1 ? null : ownOf(topic, 'retentionAckedMs'))
  return store(tables, topic, 'retentionAckedMs', periodMs)
}

/**
 * Gives dead-letter topics a `retentionMs` that deletes no dead letter before its group's period ends. For a consumer
 * without a period, only the topic's own retention is a limit. The period of a topic's only owner replaces that limit.
 */
function retainLetters(tables: ClusterTables, names: readonly string[]): TopicInfo[] {
  return [...letterOwnersOf(tables, names)].flatMap(([name, ids]) => {
    const topic = tables.topics.get(name)!
    const owners = Array.from(ids, (id) => tables.consumers.get(id)!.leases).filter(
      (one) => one !== undefined,
    )
    const periodsMs = owners.flatMap(({ deadLetterRetentionMs }) => deadLetterRetentionMs ?? [])
    if (periodsMs.length === 0 && topic.ownRetention?.retentionMs === undefined) return []
    if (topic.settings.retentionMs === undefined && !tables.consumers.sendDeadLettersTo(name)) return []
    const ownMs = ownOf(topic, 'retentionMs')
    const isUnlimited = ownMs === null && periodsMs.length < owners.length
    const periodMs = owners.length === 1 && periodsMs.length === 1 ? periodsMs[0]! : longest(periodsMs, ownMs)
    return store(tables, topic, 'retentionMs', isUnlimited ? null : periodMs)
  })
}

/** Returns the ids of the consumers that can have dead letters in each of the topics that exist. */
function letterOwnersOf(
  { topics, consumers }: ClusterTables,
  names: readonly string[],
): ReadonlyMap<string, ReadonlySet<number>> {
  const existing = names.filter((name) => topics.has(name))
  const owners = new Map(existing.map((name) => [name, new Set(consumers.deadLetterUsersOf(name))]))
  const add = (name: string, source: string): void => {
    if (owners.has(name)) for (const id of consumers.of(source)) owners.get(name)!.add(id)
  }
  if (owners.size === 0) return owners
  for (const name of existing) if (name.endsWith('.dead')) add(name, name.slice(0, -'.dead'.length))
  for (const { name: source, formerDeadLetterTopics } of topics.values())
    if (formerDeadLetterTopics !== undefined) for (const name of formerDeadLetterTopics) add(name, source)
  return owners
}

/** A change of the dead-letter topic below feature level 6 left no record, so the default one is always included. */
function earlierLetterTopicsOf({ name, formerDeadLetterTopics = [] }: TopicInfo): readonly string[] {
  return [`${name}.dead`, ...formerDeadLetterTopics]
}

/**
 * Removes the period of a topic's only group if a request sets the topic's own, because no other group needs protection.
 * @returns the changed consumers
 */
export function overrideOnlyGroup(
  tables: ClusterTables,
  name: string,
  { retentionAckedMs, retentionMs }: TopicSettingsChange = {},
): ConsumerInfo[] {
  if (!hasFeature(tables.settings.featureLevel, 'groupRetention')) return []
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
      : remove(letterOwnersOf(tables, [name]).get(name)!, 'deadLetterRetentionMs')),
  ]
}

/**
 * Records a request's retention settings as the topic's own, and extends them for its groups. `null` turns a retention off
 * until a group sets it again.
 * @param before the topic without the change, which the tables already have
 */
export function recordOwnRetention(
  tables: ClusterTables,
  before: TopicInfo,
  change: TopicSettingsChange = {},
): void {
  const isUnchanged = (key: string): boolean => change[key as RetentionKey] === undefined
  if (!hasFeature(tables.settings.featureLevel, 'groupRetention') || RETENTION_FIELDS.every(isUnchanged))
    return
  const { defaultRetentionKeys: _, ownRetention = {}, ...topic } = tables.topics.get(before.name)!
  const defaults = defaultKeysOf(before).filter(isUnchanged)
  const own = Object.entries(ownRetention).filter(([key]) => isUnchanged(key))
  tables.topics.set(topic.name, {
    ...topic,
    ...(defaults.length > 0 && { defaultRetentionKeys: defaults }),
    ...(own.length > 0 && { ownRetention: Object.fromEntries(own) }),
  })
  if (typeof change.retentionAckedMs === 'number') retainFinished(tables, topic.name)
  if (typeof change.retentionMs === 'number') retainLetters(tables, [topic.name])
}

/** Applies the retentions of the groups that named a topic as their dead-letter topic before it existed. */
export function retainNewTopic(tables: ClusterTables, name: string): void {
  const { consumers } = tables
  const hasPeriod = (id: number): boolean => consumers.get(id)!.leases?.deadLetterRetentionMs !== undefined
  if ([...consumers.deadLetterUsersOf(name)].some(hasPeriod)) retainLetters(tables, [name])
}

/** Returns the same object if the topic has no retention from the cluster. */
export function withoutDefaultRetention(topic: TopicInfo): TopicInfo {
  const { hasDefaultRetention, defaultRetentionKeys, ...rest } = topic
  if (hasDefaultRetention === undefined && defaultRetentionKeys === undefined) return topic
  const removed = Object.fromEntries(defaultKeysOf(topic).map((key) => [key, null]))
  const own = Object.entries(topic.ownRetention ?? {}).map(
    ([key, ms]) => [key, key in removed ? null : ms] as const,
  )
  return withSettingsChange(
    { ...rest, ...(own.length > 0 && { ownRetention: Object.fromEntries(own) }) },
    removed,
  )
}

/** Returns the named groups with per-message acknowledgement. */
function groupsAmong({ consumers }: ClusterTables, ids: Iterable<number>): readonly ConsumerInfo[] {
  return Array.from(ids, (id) => consumers.get(id)!).filter(
    ({ groupName, leases }) => groupName !== undefined && leases !== undefined,
  )
}

function defaultKeysOf(topic: TopicInfo): readonly RetentionKey[] {
  if (topic.hasDefaultRetention !== true) return topic.defaultRetentionKeys ?? []
  return RETENTION_FIELDS.filter((key) => topic.settings[key] !== undefined) as RetentionKey[]
}

/** A value without a record is the topic's own, also if a released client library has set it for a queue. */
function ownOf({ ownRetention, settings }: TopicInfo, key: SharedKey): number | null {
  return ownRetention?.[key] === undefined ? (settings[key] ?? null) : ownRetention[key]
}

function longest(periodsMs: readonly number[], ownMs: number | null): number | null {
  return periodsMs.reduce((most, periodMs) => Math.max(most ?? 0, periodMs), ownMs)
}

function store(
  tables: ClusterTables,
  topic: TopicInfo,
  key: SharedKey,
  periodMs: number | null,
): TopicInfo[] {
  const isCurrent = topic === tables.topics.get(topic.name) && topic.ownRetention?.[key] !== undefined
  if (isCurrent && (topic.settings[key] ?? null) === periodMs) return []
  const ownRetention = { ...topic.ownRetention, [key]: ownOf(topic, key) }
  const changed = { ...withSettingsChange(topic, { [key]: periodMs }), ownRetention }
  tables.topics.set(topic.name, changed)
  return [changed]
}
