import type { TopicSettingsChange } from '@sluice/domain'
import type { ConsumerInfo, GroupPeriods, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import {
  GROUP_KEYS,
  isWorkerGroup,
  letterTopicsOf,
  neededMsIn,
  SHARED_KEYS,
  withEarlierLetterTopics,
  withPeriodIn,
} from '../../entities/group-periods.js'
import { withOverride, withOwnRetention } from '../../entities/own-retention.js'
import { type Change, merged } from '../outcome.js'
import type { ClusterTables } from '../tables.js'
import { successorOf } from '../takeovers.js'
import { removeRetention } from './removed-retention.js'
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

function consumerChanged(tables: ClusterTables, { before, after }: ChangedConsumer): Change {
  const edit = new RetentionEdit(tables)
  if (after.isEphemeral !== true) checkReplacements(edit, tables.topics.get(after.topic)!)
  const letterTopic = after.leases?.deadLetterTopic
  if (letterTopic === undefined) return edit.finish()
  if (
    before?.leases !== undefined &&
    (before.id !== after.id || before.leases.deadLetterTopic !== letterTopic)
  )
    edit.putConsumer(withHistoryOf(tables, before, after))
  // Deriving a period reads every consumer of the topic, so it is skipped where no group has had a say.
  const isShared = tables.topics.get(letterTopic)?.ownRetention?.retentionMs !== undefined
  if (isShared || before?.letterRetentionMsMin !== undefined) edit.affect(letterTopic, 'retentionMs')
  return edit.finish()
}

/** Passes a group's records on to its changed self or to its successor. Each period stays with its dead-letter topic. */
function withHistoryOf({ topics }: ClusterTables, before: ConsumerInfo, after: ConsumerInfo): ConsumerInfo {
  const { deadLetterTopic } = after.leases!
  const { askedRetention, letterRetentionMsMin } = before
  const used = letterTopicsOf(before)
  const heir = withEarlierLetterTopics(
    {
      ...after,
      ...(askedRetention && { askedRetention }),
      ...(letterRetentionMsMin !== undefined && { letterRetentionMsMin }),
    },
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
  const askedMs = group.askedRetention?.[GROUP_KEYS[key]]
  edit.putConsumer({
    ...withPeriodIn(group, name, key, periodMs),
    askedRetention: { ...group.askedRetention, [GROUP_KEYS[key]]: periodMs },
    ...(key === 'retentionMs' && { letterRetentionMsMin: periodMs }),
  })
  const isChange = askedMs !== null && askedMs !== periodMs
  edit.changeTopic(name, key, (topic) => {
    if (isChange && !hasSubscribers(tables, name)) return withOverride(topic, key, 'replaced')
    return topic.retentionOverrides?.[key] === 'removed' ? withOverride(topic, key, undefined) : topic
  })
}

/** Returns true if an ephemeral consumer reads the topic. One with a period is a group that a request is still preparing. */
function hasSubscribers({ consumers }: ClusterTables, topic: string): boolean {
  return sharersOf(consumers, topic, 'retentionAckedMs').some(
    ({ isEphemeral, leases }) =>
      isEphemeral === true && (leases?.retentionAckedMs ?? leases?.deadLetterRetentionMs) === undefined,
  )
}

function consumersDeleted(tables: ClusterTables, deleted: readonly ConsumerInfo[]): Change {
  const edit = new RetentionEdit(tables)
  for (const consumer of deleted) {
    const { id, topic, groupName, leases } = consumer
    if (leases?.retentionAckedMs !== undefined) edit.affect(topic, 'retentionAckedMs')
    // A successor owns the dead letters, and a consumer that was only prepared for a group has none.
    const leavesOrphans =
      groupName === undefined
        ? consumer.start !== 'group' && leases?.deadLetterRetentionMs === undefined
        : successorOf(tables.consumers, topic, id) === undefined
    for (const { name, retentionMs } of letterTopicsOf(consumer))
      edit.protectOrphans(name, {
        retentionMs: groupName === undefined ? 0 : neededMsIn(consumer, name, 'retentionMs'),
        isUnlimited: leavesOrphans && retentionMs === undefined,
      })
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
    if (periodMs === null) removeRetention(tables, edit, name, key)
    else if (periodMs !== undefined) setOwnPeriod(tables, edit, name, key, periodMs)
  }
  return edit.finish()
}

function setOwnPeriod(
  tables: ClusterTables,
  edit: RetentionEdit,
  name: string,
  key: SharedRetentionKey,
  periodMs: number,
): void {
  edit.changeTopic(name, key, (topic) => {
    const { orphanedLetters: _, ...unprotected } = topic
    return withOverride(key === 'retentionMs' ? unprotected : topic, key, undefined)
  })
  // If the topic has one group, no other needs protection, so a shorter period takes effect.
  const [only, other] = sharersOf(tables.consumers, name, key).filter(isWorkerGroup)
  if (only === undefined || other !== undefined || neededMsIn(only, name, key) <= periodMs) return
  const { letterRetentionMsMin: _, ...unprotected } = only
  edit.putConsumer(withPeriodIn(key === 'retentionMs' ? unprotected : only, name, key, undefined))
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
