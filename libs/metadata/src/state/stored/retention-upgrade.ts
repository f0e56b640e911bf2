import { hasDeadLetterName } from '@sluice/domain'
import { level10OverrideOf } from '../../stored/retention-override.js'
import type { ConsumerInfo, TopicInfo } from '../../entities/entities.js'
import { GROUP_KEYS, periodMsIn, SHARED_KEYS, withEarlierLetterTopics } from '../../entities/group-periods.js'
import { ownPeriodMsOf, withReplacement } from '../../entities/own-retention.js'
import { earlierLetterTopicsOf } from '../../entities/topic-settings.js'
import { type Change, merged } from '../outcome.js'
import { sharersOf } from '../retention/effective-retention.js'
import { removePeriods } from '../retention/longest-retention.js'
import { RetentionEdit } from '../retention/retention-edit.js'
import type { ClusterTables } from '../tables.js'

/** Writes the records of `LONGEST_RETENTION` when the feature level is raised to it. No retention becomes shorter. */
export function upgradeRetentions(tables: ClusterTables): Change {
  const topics = [...tables.topics.values()]
  const edit = new RetentionEdit(tables)
  for (const topic of topics) recordEarlierLetterTopics(tables, edit, topic)
  for (const group of tables.consumers.groups()) recordAskedPeriods(tables, edit, group)
  for (const topic of topics) recordOverrides(tables, edit, topic)
  const recorded = edit.finish()

  // A dead-letter topic can have its period, or its lack of one, from a deleted consumer.
  const hasDeletedConsumers = tables.consumers.size < tables.nextIds.consumer - 1
  const protection = new RetentionEdit(tables)
  for (const { name, settings, ownRetention } of topics) {
    const { retentionMs } = settings
    const derivedMs = tables.topics.get(name)!.settings.retentionMs ?? Infinity
    const wasShared = ownRetention?.retentionMs !== undefined
    const isUsed = tables.consumers.letterOwnersOf(name).size > 0
    const mayHaveOrphans = wasShared || (hasDeletedConsumers && (isUsed || hasDeadLetterName(name)))
    if (retentionMs === undefined) {
      if (mayHaveOrphans || derivedMs < Infinity) protection.protectOrphans(name, { isUnlimited: true })
    } else if (derivedMs < retentionMs || (wasShared && hasDeletedConsumers) || (mayHaveOrphans && !isUsed))
      protection.protectOrphans(name, { retentionMs })
  }
  return merged([recorded, protection.finish()])
}

/** Earlier levels record only that some consumer of the topic has used a dead-letter topic, so all of them count. */
function recordEarlierLetterTopics(tables: ClusterTables, edit: RetentionEdit, topic: TopicInfo): void {
  const used = [...new Set(earlierLetterTopicsOf(topic))].flatMap((name) => tables.topics.get(name) ?? [])
  if (used.length === 0) return
  for (const consumer of sharersOf(tables.consumers, topic.name, 'retentionAckedMs')) {
    const current = consumer.leases?.deadLetterTopic
    const earlier = used.filter(({ name }) => name !== current).map(({ name }) => ({ name }))
    if (current !== undefined && earlier.length > 0)
      edit.putConsumer(withEarlierLetterTopics(consumer, earlier))
  }
}

/** A topic's own period may have replaced the group's, which the group's next request would then only repeat. */
function recordAskedPeriods(tables: ClusterTables, edit: RetentionEdit, group: ConsumerInfo): void {
  const { leases } = group
  if (leases === undefined) return
  const asked = SHARED_KEYS.flatMap((key) => {
    const topic = tables.topics.get(key === 'retentionAckedMs' ? group.topic : leases.deadLetterTopic)
    const hasOwn =
      topic !== undefined && topic.hasDefaultRetention !== true && ownPeriodMsOf(topic, key) !== null
    const periodMs = leases[GROUP_KEYS[key]] ?? (hasOwn ? null : undefined)
    return periodMs === undefined ? [] : [[GROUP_KEYS[key], periodMs] as const]
  })
  if (asked.length > 0) edit.putConsumer({ ...group, askedRetention: Object.fromEntries(asked) })
}

function recordOverrides(tables: ClusterTables, edit: RetentionEdit, topic: TopicInfo): void {
  const { name } = topic
  for (const key of SHARED_KEYS) {
    const group = sharersOf(tables.consumers, name, key).find(
      (one) => periodMsIn(one, name, key) !== undefined,
    )
    const override = group && level10OverrideOf(topic, key)
    // A group that has moved may have brought its period from the earlier topic.
    const isDoubtful = key === 'retentionMs' && group?.earlierLetterTopics !== undefined
    if (override === 'removed') removePeriods(tables, edit, name, key)
    edit.changeTopic(name, key, (current) =>
      withReplacement(current, key, override === 'replaced' && !isDoubtful),
    )
  }
}
