// A request to create a topic that exists applies what no request has set, so that the start order decides no setting (ADR 92).
import { type RetentionKey, TOPIC_SETTINGS, type TopicSettingsChange } from '@sluice/domain'
import type { CommandOf } from '../command/command.js'
import type { PartitionInfo, TopicInfo } from '../entities/entities.js'
import { isWorkerGroup, SHARED_KEYS } from '../entities/group-periods.js'
import { keyMoveText } from '../entities/key-moves.js'
import {
  defaultKeysOf,
  withoutDefaultRetention,
  withOwnRetention,
  withReplacement,
} from '../entities/own-retention.js'
import { withGivenLayout } from '../entities/topic-layout.js'
import { RETENTION_FIELDS, withSettingsChange } from '../entities/topic-settings.js'
import {
  isEmptyRequest,
  shortensRetention,
  type TopicRequest,
  unsetPartOf,
} from '../entities/unset-settings.js'
import { merged, type MetadataOutcome, rejected } from './outcome.js'
import { sharersOf } from './retention/effective-retention.js'
import { RetentionEdit } from './retention/retention-edit.js'
import type { ClusterTables } from './tables.js'
import { noBrokerTakesReplicas, tooFewBrokers } from './too-few-brokers.js'
import { changeText, withTopicChange } from './topic-change.js'
import { replicateLog, tooManyPartitions, topicExists } from './topic-commands.js'

type Fill = CommandOf<'fill-topic'>
type Key = keyof TopicSettingsChange

interface SettingsPlan {
  readonly own: TopicSettingsChange
  /** Inherited limits that get a longer value. As the topic's own, they would delete the unfinished jobs that it stores. */
  readonly extended: TopicSettingsChange
  /** The settings that would shorten the retention of stored messages, or that need `force`. */
  readonly withheld: readonly Key[]
  /** As in a new topic, a retention or compaction replaces all of the cluster's defaults. */
  readonly replacesDefaults: boolean
}

/** The result lists the API fields that are still unset in `withheld`. */
export function fillTopic(tables: ClusterTables, command: Fill): MetadataOutcome {
  const topic = tables.topics.get(command.topic)
  if (topic?.partitions[0]?.groupId !== command.groupId)
    return rejected('OVERLOADED', `topic ${command.topic} was deleted during the request; retry it`)
  const unset = unsetPartOf(topic, command)
  if (isEmptyRequest(unset)) return topicExists(topic.name)
  const { partitions: wanted, settings: _, ...others } = unset
  const { replicationFactor = topic.replicationFactor } = unset
  const partitions = wanted !== undefined && canHave(topic, wanted, unset) ? wanted : undefined
  if (partitions !== wanted && topic.isImplicit === true) return tooLate(topic, wanted!)
  const addedCount = Math.max((partitions ?? 0) - topic.partitions.length, 0)
  if ((partitions ?? 0) > tables.settings.partitionsPerTopicMax) return tooManyPartitions(tables)
  if (addedCount > 0 && tables.placeable().length === 0) return noBrokerTakesReplicas(tables)
  if (replicationFactor > topic.replicationFactor && replicationFactor > tables.placeable().length)
    return tooFewBrokers(tables, replicationFactor)

  const rehashed = { ...topic, keyPartitions: partitions ?? topic.keyPartitions }
  const plan = planSettings(tables, rehashed, command, unset.settings ?? {})
  const fields = plan.withheld.map((key) => TOPIC_SETTINGS[key].field)
  const result = { withheld: partitions === wanted ? fields : ['partitions', ...fields] }
  const layout = { ...others, ...(partitions !== undefined && { partitions }) }
  if (isEmptyRequest(layout) && !changesSettings(topic, plan)) return { result, changes: {} }

  const added = Array.from({ length: addedCount }, (_, i): PartitionInfo =>
    tables.newPartition(topic.name, topic.nextNumber + i, replicationFactor, command.at)!,
  )
  const filled: TopicInfo = {
    ...withTopicChange(withGivenLayout(withPlan(topic, plan), layout), layout),
    replicationFactor,
    partitions: [...topic.partitions, ...added],
    keyPartitions: partitions ?? topic.keyPartitions,
    nextNumber: topic.nextNumber + addedCount,
  }
  tables.topics.set(topic.name, filled)
  const edit = new RetentionEdit(tables)
  for (const key of SHARED_KEYS)
    if (plan.own[key] !== undefined)
      edit.changeTopic(topic.name, key, (one) => withReplacement(one, key, false))
  const text = changeText({ ...layout, settings: { ...plan.own, ...plan.extended } })
  const auditEvents = [tables.record(command, 'topic-changed', `topic/${topic.name}`, text)]
  const topics = [filled, ...replicateLog(tables, filled)]
  return { result, changes: merged([{ topics, partitions: added, auditEvents }, edit.finish()]) }
}

/** Returns true if the topic can become one that was created with `count` partitions. */
function canHave(topic: TopicInfo, count: number, { growth = topic.growth }: TopicRequest): boolean {
  if (topic.partitions.length > count)
    return topic.keyPartitions === count && growth !== undefined && growth?.by !== 'off'
  return topic.keyPartitions === count || topic.canRehash === true
}

function tooLate({ name, partitions, keyPartitions }: TopicInfo, count: number): MetadataOutcome {
  const reason =
    partitions.length > count
      ? `it already has ${partitions.length}`
      : `its keys or delayed messages are already hashed to ${keyPartitions}`
  return rejected(
    'PARTITION_LIMIT',
    `topic ${name} was created by a worker or a publish, and cannot get ${count} partitions, because ${reason}; omit partitions, or use a new topic`,
    'partitions',
  )
}

function planSettings(
  { consumers, settings: { featureLevel } }: ClusterTables,
  topic: TopicInfo,
  command: Fill,
  unset: TopicSettingsChange,
): SettingsPlan {
  const isStoring = command.isEmpty !== true
  const keys = Object.keys(unset) as Key[]
  const compacted: TopicInfo = { ...topic, settings: { ...topic.settings, retentionByKey: true } }
  // A request that passes a growth itself has consented to it, as for a new topic.
  const revivesKeys =
    unset.retentionByKey === true &&
    command.growth === undefined &&
    keyMoveText(topic, compacted, undefined, featureLevel) !== undefined
  const withheld = keys.filter(
    (key) =>
      (isStoring && shortensRetention(topic, { [key]: unset[key] })) ||
      (key === 'retentionByKey' && revivesKeys),
  )
  const keepsJobs = isStoring && sharersOf(consumers, topic.name, 'retentionAckedMs').some(isWorkerGroup)
  const isExtension = (key: Key): boolean =>
    keepsJobs &&
    key !== 'retentionAckedMs' &&
    unset[key] !== null &&
    defaultKeysOf(topic).some((one) => one === key)
  const applied = keys.filter((key) => !withheld.includes(key))
  const pick = (some: readonly Key[]): TopicSettingsChange =>
    Object.fromEntries(some.map((key) => [key, unset[key]]))
  const { settings = {} } = command
  const replacing = RETENTION_FIELDS.filter((key) => settings[key] !== undefined)
  if (settings.retentionByKey === true) replacing.push('retentionByKey')
  return {
    own: pick(applied.filter((key) => !isExtension(key))),
    extended: pick(applied.filter(isExtension)),
    withheld,
    replacesDefaults: replacing.length > 0 && replacing.every((key) => applied.includes(key)),
  }
}

function changesSettings(topic: TopicInfo, { own, extended, replacesDefaults }: SettingsPlan): boolean {
  const changes = (key: RetentionKey): boolean =>
    extended[key] === undefined ? replacesDefaults : extended[key] !== topic.settings[key]
  return Object.keys(own).length > 0 || defaultKeysOf(topic).some(changes)
}

function withPlan(topic: TopicInfo, { own, extended, replacesDefaults }: SettingsPlan): TopicInfo {
  const base = replacesDefaults ? withoutDefaultRetention(topic) : topic
  const changed = withSettingsChange(
    withOwnRetention(base, withTopicChange(base, { settings: own }), own),
    extended,
  )
  const defaultRetentionKeys = Object.keys(extended) as RetentionKey[]
  return replacesDefaults && defaultRetentionKeys.length > 0 ? { ...changed, defaultRetentionKeys } : changed
}
