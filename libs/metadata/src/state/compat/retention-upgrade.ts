import { level10OverrideOf } from '../../compat/retention-override.js'
import type { ConsumerInfo, TopicInfo } from '../../entities/entities.js'
import { GROUP_KEYS, periodMsIn, SHARED_KEYS, withEarlierLetterTopics } from '../../entities/group-periods.js'
import { ownPeriodMsOf, withOverride } from '../../entities/own-retention.js'
import { type Change, merged } from '../outcome.js'
import { sharersOf } from '../retention/effective-retention.js'
import { removeRetention } from '../retention/removed-retention.js'
import { RetentionEdit } from '../retention/retention-edit.js'
import type { ClusterTables } from '../tables.js'
import { earlierLetterTopicsOf } from './level-10-retention.js'

/** Writes the records of `LONGEST_RETENTION` when the feature level is raised to it. No retention becomes shorter. */
export function upgradeRetentions(tables: ClusterTables): Change {
  const topics = [...tables.topics.values()]
  const edit = new RetentionEdit(tables)
  for (const topic of topics) recordEarlierLetterTopics(tables, edit, topic)
  for (const group of tables.consumers.groups()) recordAskedPeriods(tables, edit, group)
  for (const topic of topics) recordOverrides(tables, edit, topic)
  const recorded = edit.finish()

  // A dead-letter topic can have its period, or its lack of one, from a deleted consumer.
  const protection = new RetentionEdit(tables)
  for (const { name, settings, ownRetention } of topics) {
    const { retentionMs } = settings
    const derivedMs = tables.topics.get(name)!.settings.retentionMs ?? Infinity
    if (retentionMs !== undefined && derivedMs < retentionMs) protection.protectOrphans(name, { retentionMs })
    const mayHaveOrphans = derivedMs < Infinity || ownRetention?.retentionMs === null
    if (retentionMs === undefined && mayHaveOrphans) protection.protectOrphans(name, { isUnlimited: true })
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
  if (asked.length === 0) return
  const { deadLetterRetentionMs: letterRetentionMsMin } = leases
  edit.putConsumer({
    ...group,
    askedRetention: Object.fromEntries(asked),
    ...(letterRetentionMsMin !== undefined && { letterRetentionMsMin }),
  })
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
    if (override === 'removed') removeRetention(tables, edit, name, key)
    else
      edit.changeTopic(name, key, (current) => withOverride(current, key, isDoubtful ? undefined : override))
  }
}
