import type { TopicName, TopicSettingsChange } from '@sluice/domain'
import type { ConsumerInfo, GroupPeriods, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import {
  GROUP_KEYS,
  isWorkerGroup,
  letterTopicsOf,
  neededMsIn,
  periodMsIn,
  SHARED_KEYS,
  withEarlierLetterTopics,
  withOverruledIn,
  withPeriodIn,
} from '../../entities/group-periods.js'
import {
  isReplacedByGroup,
  ownPeriodMsOf,
  withOwnRetention,
  withReplacement,
} from '../../entities/own-retention.js'
import { type Change, merged } from '../outcome.js'
import type { ClusterTables } from '../tables.js'
import { successorOf } from '../takeovers.js'
import { sharersOf } from './effective-retention.js'
import { presumedOwnersOf } from './presumed-owners.js'
import { RetentionEdit } from './retention-edit.js'
import type { ChangedConsumer, RequestOptions, RetentionRules } from './retention-rules.js'

/**
 * Keeps a message for the longer of its topic's own period and its group's (ADR 80). The methods record who has asked for
 * what, and `withDerivedPeriod` derives the period that is in effect from those records alone.
 */
export const LONGEST_RETENTION: RetentionRules = {
  consumerChanged,
  groupReplaced,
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
  const hasMoved = before !== undefined && before.leases!.deadLetterTopic !== letterTopic
  if (hasMoved) edit.putConsumer(withLetterTopicsOf(tables, before, after))
  // Deriving a period reads every consumer of the topic, so it is skipped where no group has had a say.
  if (hasMoved || tables.topics.get(letterTopic)?.ownRetention?.retentionMs !== undefined)
    edit.affect(letterTopic, 'retentionMs')
  return edit.finish()
}

/** The periods are those at the end of the takeover, which can wait for running jobs while an operator changes them. */
function groupReplaced(tables: ClusterTables, predecessor: ConsumerInfo, successor: ConsumerInfo): Change {
  const edit = new RetentionEdit(tables)
  const { topic, leases, askedRetention, overruledIn = [] } = predecessor
  const heir = withOverruledIn({ ...successor, ...(askedRetention && { askedRetention }) }, overruledIn)
  const withFinished = withPeriodIn(heir, topic, 'retentionAckedMs', leases!.retentionAckedMs)
  edit.putConsumer(withLetterTopicsOf(tables, predecessor, withFinished))
  return edit.finish()
}

/** Passes a group's dead-letter topics on to its changed self or to its successor. Each period stays with its topic. */
function withLetterTopicsOf(
  { topics }: ClusterTables,
  before: ConsumerInfo,
  after: ConsumerInfo,
): ConsumerInfo {
  const { deadLetterTopic } = after.leases!
  const used = letterTopicsOf(before)
  const heir = withEarlierLetterTopics(
    after,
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
  { keepsOwn = false }: RequestOptions = {},
): Change {
  const edit = new RetentionEdit(tables)
  for (const { id, topic, leases } of groups) {
    checkReplacements(edit, tables.topics.get(topic)!)
    if (leases === undefined) continue
    for (const key of SHARED_KEYS) {
      const periodMs = periods[GROUP_KEYS[key]]
      if (periodMs !== undefined)
        givePeriod(tables, edit, tables.consumers.get(id)!, { key, periodMs, keepsOwn })
    }
    const group = tables.consumers.get(id)!
    if (group.leases!.retentionAckedMs !== undefined) edit.affect(topic, 'retentionAckedMs')
    for (const { name } of letterTopicsOf(group)) edit.affect(name, 'retentionMs')
  }
  return edit.finish()
}

/**
 * Gives a group a period. If that differs from the group's last request, it replaces a longer period of the topic, and
 * `withDerivedPeriod` undoes that at once unless the group is alone.
 */
function givePeriod(
  tables: ClusterTables,
  edit: RetentionEdit,
  group: ConsumerInfo,
  {
    key,
    periodMs,
    keepsOwn,
  }: { readonly key: SharedRetentionKey; readonly periodMs: number; readonly keepsOwn: boolean },
): void {
  const name = key === 'retentionAckedMs' ? group.topic : group.leases!.deadLetterTopic
  const askedMs = group.askedRetention?.[GROUP_KEYS[key]]
  const known = tables.topics.get(name)
  const shortensOwn = !keepsOwn && known !== undefined && periodMs < (ownPeriodMsOf(known, key) ?? 0)
  const askedRetention = { ...group.askedRetention, [GROUP_KEYS[key]]: periodMs }
  const isOfOtherKey = (topic: string): boolean => (topic === group.topic) !== (key === 'retentionAckedMs')
  const overruledIn = (group.overruledIn ?? []).filter(isOfOtherKey)
  edit.putConsumer(
    withOverruledIn({ ...withPeriodIn(group, name, key, periodMs), askedRetention }, overruledIn),
  )
  const isChange = askedMs !== null && askedMs !== periodMs
  if (isChange && shortensOwn && !hasSubscribers(tables, name) && !isOfSeveralGroups(tables, name, key))
    edit.changeTopic(name, key, (topic) => withReplacement(topic, key, true))
}

/** Returns true if an ephemeral consumer reads the topic. One with a period is a group that a request is still preparing. */
function hasSubscribers({ consumers }: ClusterTables, topic: string): boolean {
  return sharersOf(consumers, topic, 'retentionAckedMs').some(
    ({ isEphemeral, leases }) =>
      isEphemeral === true && (leases?.retentionAckedMs ?? leases?.deadLetterRetentionMs) === undefined,
  )
}

/** Returns true if several worker groups count as sharing a dead-letter topic, even if only one has used it. */
function isOfSeveralGroups(tables: ClusterTables, name: string, key: SharedRetentionKey): boolean {
  const ids = key === 'retentionMs' ? (presumedOwnersOf(tables, [name]).get(name) ?? []) : []
  return [...ids].filter((id) => isWorkerGroup(tables.consumers.get(id)!)).length > 1
}

function consumersDeleted(tables: ClusterTables, deleted: readonly ConsumerInfo[]): Change {
  const edit = new RetentionEdit(tables)
  for (const consumer of deleted) {
    const { id, topic, groupName, leases } = consumer
    if ((leases?.retentionAckedMs ?? consumer.askedRetention?.retentionAckedMs) !== undefined)
      edit.affect(topic, 'retentionAckedMs')
    // A successor owns the dead letters, and a consumer that was only prepared for a group has none.
    const leavesOrphans =
      groupName === undefined
        ? consumer.start !== 'group' && leases?.deadLetterRetentionMs === undefined
        : successorOf(tables.consumers, topic, id) === undefined
    for (const { name, retentionMs } of letterTopicsOf(consumer))
      edit.protectOrphans(name, {
        retentionMs: groupName === undefined ? 0 : keptMsIn(tables, consumer, name),
        isUnlimited: leavesOrphans && retentionMs === undefined,
      })
  }
  return edit.finish()
}

/** Returns how long a group's dead letters stay in a topic. They keep that period after the group has been deleted. */
function keptMsIn({ topics }: ClusterTables, group: ConsumerInfo, name: string): number {
  const topic = topics.get(name)
  const ownMs =
    topic === undefined || isReplacedByGroup(topic, 'retentionMs')
      ? null
      : ownPeriodMsOf(topic, 'retentionMs')
  return Math.max(neededMsIn(group, name, 'retentionMs'), ownMs ?? 0)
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
      withReplacement(withOrphanPeriod(topic, key, periodMs), key, false),
    )
    if (periodMs === null) removePeriods(tables, edit, name, key)
    else overruleOnlyGroup(tables, edit, name, key, periodMs)
  }
  return edit.finish()
}

/** The dead letters of deleted consumers take the topic's new period, and keep it if a lone group replaces that. */
function withOrphanPeriod(topic: TopicInfo, key: SharedRetentionKey, periodMs: number | null): TopicInfo {
  const { orphanedLetters } = topic
  if (key !== 'retentionMs' || orphanedLetters === undefined) return topic
  return {
    ...topic,
    orphanedLetters:
      periodMs === null ? { ...orphanedLetters, isUnlimited: true } : { retentionMs: periodMs },
  }
}

/** Removes the periods that groups have been given for a topic. What they have asked for still protects their jobs. */
export function removePeriods(
  tables: ClusterTables,
  edit: RetentionEdit,
  name: string,
  key: SharedRetentionKey,
): void {
  for (const group of sharersOf(tables.consumers, name, key))
    if (periodMsIn(group, name, key) !== undefined)
      edit.putConsumer(withPeriodIn(group, name, key, undefined))
}

/** Lets a topic's shorter period take effect if it has one worker group, because no other group needs protection. */
function overruleOnlyGroup(
  tables: ClusterTables,
  edit: RetentionEdit,
  name: TopicName,
  key: SharedRetentionKey,
  periodMs: number,
): void {
  const [only, other] = sharersOf(tables.consumers, name, key).filter(isWorkerGroup)
  if (only === undefined || other !== undefined) return
  if (neededMsIn(only, name, key) <= periodMs || isOfSeveralGroups(tables, name, key)) return
  const others = (only.overruledIn ?? []).filter((one) => one !== name && tables.topics.has(one))
  edit.putConsumer(withOverruledIn(withPeriodIn(only, name, key, undefined), [...others, name]))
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
function checkReplacements(edit: RetentionEdit, topic: TopicInfo): void {
  for (const key of SHARED_KEYS) if (isReplacedByGroup(topic, key)) edit.affect(topic.name, key)
}
