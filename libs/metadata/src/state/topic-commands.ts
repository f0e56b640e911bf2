import { hadFeature, scheduleLogOf, type TopicName } from '@sluice/domain'
import type { Removal, TopicInfo } from '../entities/entities.js'
import { keyMoveText } from '../entities/key-moves.js'
import { withFixedKeys, withGivenLayout } from '../entities/topic-layout.js'
import { isClosing, nextToClose, openPartitions } from '../entities/topic-partitions.js'
import { unsetPartOfTopic } from '../entities/unset-settings.js'
import { merged, type MetadataOutcome, rejected, topicNotFound } from './outcome.js'
import { endMoves } from './replica-commands.js'
import { retentionRulesOf } from './retention/rules-at-level.js'
import type { ClusterTables } from './tables.js'
import { withFirstTicketBase } from './ticket-bases.js'
import { noBrokerTakesReplicas, tooFewBrokers } from './too-few-brokers.js'
import { changeText, withTopicChange } from './topic-change.js'
import type { CommandOf } from '../command/command.js'

export function createTopic(tables: ClusterTables, command: CommandOf<'create-topic'>): MetadataOutcome {
  if (tables.topics.has(command.topic)) return topicExists(command.topic)
  if (command.partitions > tables.settings.partitionsPerTopicMax) return tooManyPartitions(tables)
  if (command.replicationFactor !== undefined && command.replicationFactor > tables.placeable().length)
    return tooFewBrokers(tables, command.replicationFactor)
  const replicationFactor = command.replicationFactor ?? tables.settings.replicationFactor
  const topic = tables.newTopic(
    command.topic as TopicName,
    command.partitions,
    replicationFactor,
    command,
    command,
  )
  if (topic === undefined) return noBrokerTakesReplicas(tables)
  if (topic.unsetLayout !== undefined) {
    const given = { ...command, ...(command.hasDefaultCount && { partitions: undefined }) }
    const { isImplicit: _, ...explicit } = topic
    tables.topics.set(topic.name, withGivenLayout(command.isImplicit ? topic : explicit, given))
  }
  retentionRulesOf(tables).topicCreated(tables, topic.name)
  return {
    result: { topic: topic.name, partitions: topic.partitions.map((partition) => partition.name) },
    changes: {
      topics: [tables.topics.get(topic.name)!],
      partitions: [...topic.partitions],
      auditEvents: [tables.topicCreated(command, topic, 'asked for')],
    },
  }
}

export function topicExists(name: string): MetadataOutcome {
  return rejected('TOPIC_EXISTS', `topic ${name} exists`, 'topic_name')
}

export function tooManyPartitions({ settings }: ClusterTables): MetadataOutcome {
  return rejected(
    'PARTITION_LIMIT',
    `a topic has at most ${settings.partitionsPerTopicMax} partitions`,
    'partitions',
  )
}

/** Gives a topic's replication factor to its schedule log, and returns the log if that changes it. */
export function replicateLog({ topics }: ClusterTables, { name, replicationFactor }: TopicInfo): TopicInfo[] {
  const log = topics.get(scheduleLogOf(name))
  if (log === undefined || log.replicationFactor === replicationFactor) return []
  const changed = { ...log, replicationFactor }
  topics.set(log.name, changed)
  return [changed]
}

/** Returns the rejection of a change that would move keys without consent. */
function keyMoveRejection(
  { settings }: ClusterTables,
  { keepsKeys }: { readonly keepsKeys?: true },
  [before, after]: readonly [TopicInfo, TopicInfo],
  count: number | undefined,
): MetadataOutcome | undefined {
  const text = keepsKeys && keyMoveText(before, after, count, settings.featureLevel)
  return text === undefined ? undefined : rejected('PARTITION_LIMIT', text, 'force')
}

/** A rebalance carries out a new replication factor. */
export function alterTopic(tables: ClusterTables, command: CommandOf<'alter-topic'>): MetadataOutcome {
  const topic = tables.topics.get(command.topic)
  if (topic === undefined) return topicNotFound(command.topic)
  if (command.ifMissing === true) return alterUnset(tables, topic, command)
  const { replicationFactor = topic.replicationFactor } = command
  if (replicationFactor > topic.replicationFactor && replicationFactor > tables.placeable().length)
    return tooFewBrokers(tables, replicationFactor)
  const recorded = hadFeature(tables.settings.featureLevel, 'topicLayout')
    ? withGivenLayout(topic, command)
    : topic
  const altered = { ...withTopicChange(recorded, command), replicationFactor }
  const rejection = keyMoveRejection(tables, command, [topic, altered], command.partitions)
  if (rejection !== undefined) return rejection
  tables.topics.set(topic.name, altered)
  const topics = [altered, ...replicateLog(tables, altered)]
  const { consumers = [] } = retentionRulesOf(tables).topicAltered(tables, topic, command.settings ?? {})
  topics[0] = tables.topics.get(topic.name)!
  const event = tables.record(command, 'topic-changed', `topic/${topic.name}`, changeText(command))
  const changes = { topics, ...(consumers.length > 0 && { consumers }), auditEvents: [event] }
  return { result: { topic: topic.name }, changes }
}

function alterUnset(
  tables: ClusterTables,
  topic: TopicInfo,
  command: CommandOf<'alter-topic'>,
): MetadataOutcome {
  const { ifMissing: _, growthMax, ...rest } = command
  const settings = unsetPartOfTopic(topic, command.settings ?? {})
  const limitsGrowth =
    growthMax !== undefined &&
    topic.givenKeys !== undefined &&
    (topic.growth ?? topic.growthMax) === undefined &&
    topic.partitions.length <= (growthMax ?? 0)
  if (Object.keys(settings).length === 0 && !limitsGrowth)
    return { result: { topic: topic.name }, changes: {} }
  return alterTopic(tables, { ...rest, settings, ...(limitsGrowth && { growthMax }) })
}

export function closePartition(
  tables: ClusterTables,
  command: CommandOf<'close-partition'>,
): MetadataOutcome {
  const topic = tables.topics.get(command.topic)
  if (topic === undefined) return topicNotFound(command.topic)
  const count = openPartitions(topic).length
  if (command.expectedCount !== undefined && command.expectedCount !== count)
    return { result: { closed: false }, changes: {} }
  if (topic.fixedPartitions === true)
    return rejected(
      'PARTITION_LIMIT',
      `topic ${topic.name} cannot shrink, because Kafka clients use it and address its partitions by position`,
      'partitions',
    )
  const partition = nextToClose(topic)
  if (partition === undefined)
    return rejected(
      'PARTITION_LIMIT',
      `topic ${topic.name} cannot shrink below the ${topic.keyPartitions} partitions that it was created with, because its keys map to them`,
      'partitions',
    )
  const shrunk = {
    ...withFixedKeys(topic),
    closing: [...topic.closing, partition.number],
    ...(hadFeature(tables.settings.featureLevel, 'keptClosedPartitions') && { lastClosedAt: command.at }),
  }
  tables.topics.set(topic.name, shrunk)
  tables.closing.add(topic.name)
  const event = tables.record(command, 'partition-closed', `partition/${partition.name}`, 'asked for')
  return {
    result: { closed: true, partition: partition.number },
    changes: { topics: [shrunk], auditEvents: [event] },
  }
}

/** Idempotent. */
export function fixKeyPartitions(
  tables: ClusterTables,
  command: CommandOf<'fix-key-partitions'>,
): MetadataOutcome {
  const topic = tables.topics.get(command.topic)
  if (topic === undefined) return topicNotFound(command.topic)
  return { result: {}, changes: { topics: fixKeys(tables, [topic]) } }
}

/** Makes the `keyPartitions` of topics final, and returns those that change. */
export function fixKeys({ topics }: ClusterTables, some: readonly TopicInfo[]): TopicInfo[] {
  const changed = some.filter(({ canRehash }) => canRehash).map(withFixedKeys)
  for (const topic of changed) topics.set(topic.name, topic)
  return changed
}

export function noteClosingSeek(
  tables: ClusterTables,
  command: CommandOf<'note-closing-seek'>,
): MetadataOutcome {
  const topic = tables.topics.get(command.topic)
  if (topic === undefined) return topicNotFound(command.topic)
  const changed = { ...topic, closingSeekCount: (topic.closingSeekCount ?? 0) + 1 }
  tables.topics.set(topic.name, changed)
  return { result: {}, changes: { topics: [changed] } }
}

/** Idempotent. */
export function removePartition(
  tables: ClusterTables,
  command: CommandOf<'remove-partition'>,
): MetadataOutcome {
  const partition = tables.partitions.get(command.groupId)
  if (partition === undefined) return { result: { removed: false }, changes: {} }
  const topic = tables.topics.get(partition.topic)!
  if (!isClosing(topic, partition.number))
    return rejected('PARTITION_LIMIT', `partition ${partition.name} still accepts messages: close it first`)
  if (
    command.newestConsumer !== undefined &&
    hadFeature(tables.settings.featureLevel, 'keptClosedPartitions')
  )
    return rejected('PARTITION_LIMIT', `cannot remove partition ${partition.name}: it still has messages`)
  let newest = 0
  for (const id of tables.consumers.of(topic.name)) newest = Math.max(newest, id)
  if (command.newestConsumer !== undefined && newest > command.newestConsumer)
    return rejected(
      'PARTITION_LIMIT',
      `cannot remove partition ${partition.name}: consumer ${newest} has not read it yet`,
    )
  if (command.newestConsumer !== undefined && command.seekCount !== topic.closingSeekCount)
    return rejected('PARTITION_LIMIT', `cannot remove partition ${partition.name}: a seek may replay it`)
  const rest = {
    ...topic,
    partitions: topic.partitions.filter(({ number }) => number !== partition.number),
    closing: topic.closing.filter((number) => number !== partition.number),
  }
  tables.topics.set(topic.name, rest)
  if (rest.closing.length === 0) tables.closing.delete(topic.name)
  tables.forgetPartition(partition)
  const event = tables.record(command, 'partition-removed', `partition/${partition.name}`, command.reason)
  return {
    result: { removed: true },
    changes: {
      topics: [rest],
      removed: [{ kind: 'partition', groupId: partition.groupId, partition }],
      auditEvents: [event, ...endMoves(tables, command, [partition])],
    },
  }
}

/**
 * Also deletes the topic's schedule log and clients, whose ids are never reused. If `groupId` does not match, the
 * intended topic is already deleted.
 */
export function deleteTopic(tables: ClusterTables, command: CommandOf<'delete-topic'>): MetadataOutcome {
  const topic = tables.topics.get(command.topic)
  if (command.groupId !== undefined && topic?.partitions[0]?.groupId !== command.groupId)
    return { result: { topic: command.topic }, changes: {} }
  if (topic === undefined) return topicNotFound(command.topic)
  const log = tables.topics.get(scheduleLogOf(topic.name))
  const topics = log === undefined ? [topic] : [topic, log]
  const partitions = topics.flatMap((one) => one.partitions)
  for (const { name } of topics) tables.topics.delete(name)
  tables.closing.delete(topic.name)
  const removed = topics.map(({ name }): Removal => ({ kind: 'topic', name }))
  for (const partition of partitions) {
    tables.forgetPartition(partition)
    removed.push({ kind: 'partition', groupId: partition.groupId, partition })
  }
  const consumers = Array.from(tables.consumers.of(topic.name), (id) => tables.consumers.get(id)!)
  const actors = { producer: tables.producers, consumer: tables.consumers }
  for (const kind of ['producer', 'consumer'] as const)
    for (const id of actors[kind].removeOf(topic.name)) {
      tables.health.remove(kind, id)
      removed.push({ kind, id })
    }
  const reason = `asked for: ${topic.partitions.length} partitions went`
  const deleted = tables.record(command, 'topic-deleted', `topic/${topic.name}`, reason)
  return {
    result: { topic: topic.name },
    changes: {
      ...retentionRulesOf(tables).topicDeleted(tables, topic.name, consumers),
      removed,
      auditEvents: [deleted, ...endMoves(tables, command, partitions)],
    },
  }
}

export function addPartition(tables: ClusterTables, command: CommandOf<'add-partition'>): MetadataOutcome {
  const topic = tables.topics.get(command.topic)
  if (topic === undefined) return topicNotFound(command.topic)
  const count = openPartitions(topic).length
  if (command.expectedCount !== undefined && command.expectedCount !== count)
    return { result: { partition: count, added: false }, changes: {} }
  if (count >= tables.settings.partitionsPerTopicMax)
    return rejected(
      'PARTITION_LIMIT',
      `topic ${topic.name} has ${count} partitions, which is the limit`,
      'topic_name',
    )
  const rejection = keyMoveRejection(tables, command, [topic, topic], count + 1)
  if (rejection !== undefined) return rejection
  const partition = tables.newPartition(topic.name, topic.nextNumber, topic.replicationFactor, command.at)
  if (partition === undefined) return noBrokerTakesReplicas(tables)
  // Automatic growth has no author.
  const isAsked = command.by !== undefined && topic.unsetLayout !== undefined
  const grown: TopicInfo = {
    ...(isAsked ? { ...withFixedKeys(topic), hasAddedPartition: true } : topic),
    partitions: [...topic.partitions, partition],
    nextNumber: topic.nextNumber + 1,
  }
  tables.topics.set(topic.name, grown)
  return {
    result: { partition: partition.number, added: true },
    changes: {
      topics: [grown],
      partitions: [partition],
      auditEvents: [
        tables.record(
          command,
          'partition-added',
          `partition/${partition.name}`,
          command.expectedCount === undefined ? 'asked for' : 'the topic grew',
        ),
      ],
    },
  }
}

export function createScheduleLog(
  tables: ClusterTables,
  command: CommandOf<'create-schedule-log'>,
): MetadataOutcome {
  const name = scheduleLogOf(command.topic) as TopicName
  if (tables.topics.has(name)) return { result: {}, changes: {} }
  const known = tables.topics.get(command.topic)
  if (known === undefined && !command.createsTopic) return topicNotFound(command.topic)
  const topic =
    known ?? tables.newTopic(command.topic as TopicName, 1, tables.settings.replicationFactor, command)
  const created = topic && tables.newTopic(name, 1, topic.replicationFactor, { at: command.at })
  if (topic === undefined || created === undefined) return noBrokerTakesReplicas(tables)
  const log = withFirstTicketBase(tables, created)
  const added = known === undefined ? [topic, log] : [log]
  // The scheduler places messages by `keyPartitions`.
  const topics = fixKeys(tables, [topic])
  const partitions = added.flatMap((one) => one.partitions)
  const auditEvents =
    known === undefined ? [tables.topicCreated(command, topic, 'a schedule was set for it')] : []
  return { result: {}, changes: merged([{ topics: added, partitions, auditEvents }, { topics }]) }
}
