import { level10OverrideOf } from '../../compat/retention-override.js'
import type { ConsumerInfo, TopicInfo } from '../../entities/entities.js'
import { GROUP_KEYS, periodMsIn, SHARED_KEYS, withEarlierLetterTopics } from '../../entities/group-periods.js'
import { withOverride } from '../../entities/own-retention.js'
import { type Change, merged } from '../outcome.js'
import { sharersOf } from '../retention/effective-retention.js'
import { RetentionEdit } from '../retention/retention-edit.js'
import type { ClusterTables } from '../tables.js'
import { earlierLetterTopicsOf } from './level-10-retention.js'

/** Writes the records of `LONGEST_RETENTION` when the feature level is raised to it. No retention becomes shorter. */
export function upgradeRetentions(tables: ClusterTables): Change {
  const topics = [...tables.topics.values()]
  const edit = new RetentionEdit(tables)
  for (const topic of topics) recordEarlierLetterTopics(tables, edit, topic)
  for (const group of tables.consumers.groups()) recordAskedPeriods(edit, group)
  for (const topic of topics) recordOverrides(tables, edit, topic)
  const recorded = edit.finish()

  // A dead-letter topic can have its period from a deleted group, or from one that has moved on.
  const protection = new RetentionEdit(tables)
  for (const { name, settings } of topics)
    if ((tables.topics.get(name)!.settings.retentionMs ?? Infinity) < (settings.retentionMs ?? 0))
      protection.protectLetters(name, settings.retentionMs!)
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

function recordAskedPeriods(edit: RetentionEdit, group: ConsumerInfo): void {
  const asked = Object.values(GROUP_KEYS).flatMap((key) =>
    group.leases?.[key] === undefined ? [] : [[key, group.leases[key]] as const],
  )
  if (asked.length > 0) edit.putConsumer({ ...group, askedRetention: Object.fromEntries(asked) })
}

function recordOverrides(tables: ClusterTables, edit: RetentionEdit, topic: TopicInfo): void {
  for (const key of SHARED_KEYS) {
    if (topic.ownRetention?.[key] === undefined && topic.settings[key] !== undefined) continue
    const group = sharersOf(tables.consumers, topic.name, key).find(
      (one) => periodMsIn(one, topic.name, key) !== undefined,
    )
    const override = group && level10OverrideOf(topic, key)
    // Deriving the period now could limit a topic that the earlier rules have left unlimited.
    if (override === undefined && topic.settings[key] === undefined) continue
    // A group that has moved may have brought its period from the earlier topic.
    const isDoubtful =
      override === 'replaced' && key === 'retentionMs' && group!.earlierLetterTopics !== undefined
    edit.changeTopic(topic.name, key, (current) =>
      withOverride(current, key, isDoubtful ? undefined : override),
    )
  }
}
