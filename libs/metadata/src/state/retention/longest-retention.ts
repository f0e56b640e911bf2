import type { TopicSettingsChange } from '@sluice/domain'
import type { ConsumerInfo, GroupPeriods, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import {
  GROUP_KEYS,
  isWorkerGroup,
  letterTopicsOf,
  periodMsIn,
  SHARED_KEYS,
  withEarlierLetterTopics,
  withPeriodIn,
} from '../../entities/group-periods.js'
import { ownPeriodMsOf, withOverride, withOwnRetention } from '../../entities/own-retention.js'
import { type Change, merged } from '../outcome.js'
import type { ClusterTables } from '../tables.js'
import { sharersOf } from './effective-retention.js'
import { RetentionEdit } from './retention-edit.js'
import type { ChangedConsumer, RetentionRules } from './retention-rules.js'

/**
 * Keeps a message for the longer of its topic's own period and its group's (ADR 80). The methods record who has asked for
 * what, and `withDerivedPeriod` derives the period that is in effect from those records alone.
 */
export const LONGEST_RETENTION: RetentionRules = {
  consumerChanged,
  groupsRequested,
  consumersDeleted,
  topicCreated,
  topicAltered,
  topicDeleted,
}

function consumerChanged(tables: ClusterTables, { before, after, periods }: ChangedConsumer): Change {
  const edit = new RetentionEdit(tables)
  if (after.isEphemeral !== true) checkReplacements(edit, tables.topics.get(after.topic)!)
  const letterTopic = after.leases?.deadLetterTopic
  if (letterTopic === undefined) return edit.finish()
  const hasMoved = before?.leases !== undefined && before.leases.deadLetterTopic !== letterTopic
  if (before?.leases !== undefined && (hasMoved || before.id !== after.id)) {
    const moved = withHistoryOf(tables, before, after)
    edit.putConsumer(moved)
    const askedMs = before.askedRetention?.deadLetterRetentionMs
    if (hasMoved && periods.deadLetterRetentionMs === undefined && askedMs !== undefined)
      extendLetters(tables, edit, moved, letterTopic, askedMs)
  }
  // Only a topic that groups have given a period needs its consumers to be counted.
  if (tables.topics.get(letterTopic)?.ownRetention?.retentionMs !== undefined)
    edit.affect(letterTopic, 'retentionMs')
  return edit.finish()
}

/** Passes a group's records on to its changed self or to its successor. Each period stays with its dead-letter topic. */
function withHistoryOf({ topics }: ClusterTables, before: ConsumerInfo, after: ConsumerInfo): ConsumerInfo {
  const { deadLetterTopic } = after.leases!
  const { askedRetention } = before
  const used = letterTopicsOf(before)
  const heir = withEarlierLetterTopics(
    { ...after, ...(askedRetention && { askedRetention }) },
    // A dead letter that is in flight can still create the topic that the group has just left.
    used.filter(({ name }, i) => name !== deadLetterTopic && (topics.has(name) || i === used.length - 1)),
  )
  const periodMs = used.find(({ name }) => name === deadLetterTopic)?.retentionMs
  return withPeriodIn(heir, deadLetterTopic, 'retentionMs', periodMs)
}

function groupsRequested(
  tables: ClusterTables,
  groups: readonly ConsumerInfo[],
  periods: GroupPeriods,
): Change {
  const edit = new RetentionEdit(tables)
  for (const { id, topic, leases } of groups) {
    checkReplacements(edit, tables.topics.get(topic)!)
    if (leases === undefined) continue
    for (const key of SHARED_KEYS) {
      const periodMs = periods[GROUP_KEYS[key]]
      if (periodMs !== undefined) givePeriod(tables, edit, tables.consumers.get(id)!, key, periodMs)
    }
    const group = tables.consumers.get(id)!
    if (group.leases!.retentionAckedMs !== undefined) edit.affect(topic, 'retentionAckedMs')
    for (const { name } of letterTopicsOf(group)) edit.affect(name, 'retentionMs')
  }
  return edit.finish()
}

/**
 * Gives a group a period, which also restores a removed retention. A period that differs from the group's last request
 * replaces the topic's own, and `withDerivedPeriod` undoes that at once unless the group is alone.
 */
function givePeriod(
  tables: ClusterTables,
  edit: RetentionEdit,
  group: ConsumerInfo,
  key: SharedRetentionKey,
  periodMs: number,
): void {
  const name = key === 'retentionAckedMs' ? group.topic : group.leases!.deadLetterTopic
  const isChange = group.askedRetention?.[GROUP_KEYS[key]] !== periodMs
  if (isChange || periodMsIn(group, name, key) !== periodMs) {
    const askedRetention = { ...group.askedRetention, [GROUP_KEYS[key]]: periodMs }
    edit.putConsumer({ ...withPeriodIn(group, name, key, periodMs), askedRetention })
  }
  edit.changeTopic(name, key, (topic) => {
    if (isChange && !hasSubscribers(tables, name)) return withOverride(topic, key, 'replaced')
    return topic.retentionOverrides?.[key] === 'removed' ? withOverride(topic, key, undefined) : topic
  })
  if (key === 'retentionMs' && isChange)
    for (const earlier of group.earlierLetterTopics ?? [])
      extendLetters(tables, edit, tables.consumers.get(group.id)!, earlier.name, periodMs)
}

/** Returns true if an ephemeral consumer reads the topic. One with leases is a group that a request is still preparing. */
function hasSubscribers({ consumers }: ClusterTables, topic: string): boolean {
  return sharersOf(consumers, topic, 'retentionAckedMs').some(
    ({ isEphemeral, leases }) => isEphemeral === true && leases === undefined,
  )
}

/** Extends whatever would delete a group's dead letters in a topic to a period that was given for another topic. */
function extendLetters(
  tables: ClusterTables,
  edit: RetentionEdit,
  group: ConsumerInfo,
  name: string,
  periodMs: number,
): void {
  const givenMs = letterTopicsOf(group).find((one) => one.name === name)?.retentionMs
  const topic = tables.topics.get(name)
  if (givenMs !== undefined) {
    if (givenMs < periodMs) edit.putConsumer(withPeriodIn(group, name, 'retentionMs', periodMs))
    edit.affect(name, 'retentionMs')
  } else if (topic !== undefined && periodMs > (ownPeriodMsOf(topic, 'retentionMs') ?? Infinity))
    edit.protectLetters(name, periodMs)
}

function consumersDeleted(tables: ClusterTables, deleted: readonly ConsumerInfo[]): Change {
  const edit = new RetentionEdit(tables)
  for (const consumer of deleted) {
    if (consumer.leases?.retentionAckedMs !== undefined) edit.affect(consumer.topic, 'retentionAckedMs')
    for (const { name, retentionMs } of letterTopicsOf(consumer))
      if (retentionMs !== undefined && isWorkerGroup(consumer)) edit.protectLetters(name, retentionMs)
      else if (consumer.isEphemeral === true) edit.affect(name, 'retentionMs')
  }
  return edit.finish()
}

/** Applies the periods of the groups that named the topic as their dead-letter topic before it existed. */
function topicCreated(tables: ClusterTables, name: string): Change {
  const edit = new RetentionEdit(tables)
  edit.affect(name, 'retentionMs')
  return edit.finish()
}

function topicAltered(tables: ClusterTables, before: TopicInfo, change: TopicSettingsChange): Change {
  const edit = new RetentionEdit(tables)
  const { name } = before
  tables.topics.set(name, withOwnRetention(before, tables.topics.get(name)!, change))
  checkReplacements(edit, before)
  for (const key of SHARED_KEYS) {
    const periodMs = change[key]
    if (periodMs === undefined) continue
    edit.changeTopic(name, key, (topic) =>
      withOverride(topic, key, periodMs === null ? 'removed' : undefined),
    )
    if (periodMs === null) continue
    if (key === 'retentionMs') edit.changeTopic(name, key, ({ letterRetentionMsMin: _, ...topic }) => topic)
    // No other group needs protection, so a shorter period takes effect.
    const [only, other] = sharersOf(tables.consumers, name, key).filter(isWorkerGroup)
    if (only !== undefined && other === undefined && periodMs < (periodMsIn(only, name, key) ?? 0))
      edit.putConsumer(withPeriodIn(only, name, key, undefined))
  }
  return edit.finish()
}

/** Removes the topic from the earlier dead-letter topics of all consumers. */
function topicDeleted(tables: ClusterTables, name: string, deleted: readonly ConsumerInfo[]): Change {
  const edit = new RetentionEdit(tables)
  for (const owner of sharersOf(tables.consumers, name, 'retentionMs')) {
    const { earlierLetterTopics: earlier = [] } = owner
    const kept = earlier.filter((one) => one.name !== name)
    if (kept.length < earlier.length) edit.putConsumer(withEarlierLetterTopics(owner, kept))
  }
  return merged([edit.finish(), consumersDeleted(tables, deleted)])
}

/** Has the retentions that a lone group has replaced derived again, because the topic may have gained a reader. */
function checkReplacements(edit: RetentionEdit, { name, retentionOverrides }: TopicInfo): void {
  for (const key of SHARED_KEYS) if (retentionOverrides?.[key] === 'replaced') edit.affect(name, key)
}
