import { type ConsumerId, hadFeature, type LeaseTerms, type ProducerId, type TopicName } from '@sluice/domain'
import type { CommandOf, MetadataCommand } from '../command/command.js'
import type { AuditEvent } from '../entities/audit-trail.js'
import {
  CHANGEABLE_SETTINGS,
  changedSettings,
  type ConsumerChange,
  newKeysOf,
  withConsumerChange,
} from '../entities/consumer-settings.js'
import type { ConsumerInfo, HealthCheck, TopicInfo } from '../entities/entities.js'
import { withoutDefaultRetention } from '../entities/own-retention.js'
import { type InheritedPause, inheritedPauseOf } from './inherited-pauses.js'
import { type Change, merged, type MetadataOutcome, rejected, topicNotFound } from './outcome.js'
import type { ChangedConsumer } from './retention/retention-rules.js'
import { retentionRulesOf } from './retention/rules-at-level.js'
import { reuseName } from './retired-groups.js'
import { withDefaultRetries } from './stored/immediate-retries.js'
import type { ClusterTables } from './tables.js'
import {
  commitTakeover,
  mayTakeOver,
  recordDeadLetterTopic,
  recordDeletedGroups,
  withPause,
} from './takeover-commands.js'
import { predecessorsAfter, successorsOf } from './takeovers.js'
import { noBrokerTakesReplicas } from './too-few-brokers.js'

/** A limit for each consumer group. The oldest address is dropped first. */
const HOSTS_MAX = 20

export function registerProducer(
  tables: ClusterTables,
  command: CommandOf<'register-producer'>,
): MetadataOutcome {
  const { originalId, isEphemeral } = command
  const known = tables.topics.get(command.topic)
  const topic =
    known ?? tables.newTopic(command.topic as TopicName, 1, tables.settings.replicationFactor, command)
  if (topic === undefined) return noBrokerTakesReplicas(tables)
  const producer = {
    id: tables.nextIds.producer++ as ProducerId,
    topic: topic.name,
    ...(isEphemeral && { isEphemeral }),
    ...(originalId !== undefined && { originalId: originalId as ProducerId }),
    ...firstHost(tables, command.host),
    createdAt: command.at,
  }
  tables.producers.put(producer)
  const changes: Change = {
    producers: [producer],
    healthChecks: [tables.health.registered('producer', producer.id, command.at)],
  }
  if (known === undefined) {
    changes.topics = [topic]
    changes.partitions = [...topic.partitions]
    changes.auditEvents = [tables.topicCreated(command, topic, `producer ${producer.id} registered for it`)]
  }
  return { result: { producerId: producer.id, topicCreated: known === undefined }, changes }
}

export function registerConsumer(
  tables: ClusterTables,
  command: CommandOf<'register-consumer'>,
): MetadataOutcome {
  const topic = tables.topics.get(command.topic)
  if (topic === undefined) return topicNotFound(command.topic)
  const { predecessorId: id } = command
  const predecessor = id === undefined ? undefined : tables.consumers.get(id)
  if (id !== undefined && (predecessor?.topic !== topic.name || predecessor.groupName === undefined))
    return rejected('GROUP_NOT_FOUND', 'The group to start from was just deleted.', 'start')
  const consumer = {
    id: tables.nextIds.consumer++ as ConsumerId,
    topic: topic.name,
    start: command.start,
    ack: command.ack,
    ...(command.isEphemeral && { isEphemeral: command.isEphemeral }),
    autoOffsetReset: command.autoOffsetReset ?? 'earliest',
    ...(command.leases === undefined ? {} : { leases: withRetentionsOf(predecessor, command.leases) }),
    ...(predecessor && { predecessors: predecessorsAfter(predecessor, tables.settings.featureLevel) }),
    ...firstHost(tables, command.host),
    ...(command.givenKeys && { givenKeys: withKeysOf(predecessor, command.givenKeys) }),
    createdAt: command.at,
  }
  tables.consumers.put(consumer)
  const healthChecks = [tables.health.registered('consumer', consumer.id, command.at)]
  const retained = keepDeadLetters(tables, {
    before: undefined,
    after: consumer,
  })
  return {
    result: { consumerId: consumer.id },
    changes: merged([{ consumers: [consumer], healthChecks }, retained]),
  }
}

/** A group that replaces another keeps its retentions, unless it has its own. */
function withRetentionsOf(predecessor: ConsumerInfo | undefined, terms: LeaseTerms): LeaseTerms {
  const { retentionAckedMs, deadLetterRetentionMs } = { ...predecessor?.leases, ...terms }
  return {
    ...terms,
    ...(retentionAckedMs !== undefined && { retentionAckedMs }),
    ...(deadLetterRetentionMs !== undefined && { deadLetterRetentionMs }),
  }
}

/** What has been set for a group also counts as set for its replacement. */
function withKeysOf(predecessor: ConsumerInfo | undefined, givenKeys: readonly string[]): readonly string[] {
  if (predecessor === undefined) return givenKeys
  const inherited = predecessor.givenKeys ?? CHANGEABLE_SETTINGS.map(({ key }) => key)
  return [...new Set([...inherited, ...givenKeys])].sort()
}

function firstHost(tables: ClusterTables, host: string | undefined): { readonly hosts?: readonly string[] } {
  return host === undefined || !hadFeature(tables.settings.featureLevel, 'clientHosts')
    ? {}
    : { hosts: [host] }
}

export function noteMemberHost(
  tables: ClusterTables,
  { id, host }: CommandOf<'note-member-host'>,
): MetadataOutcome {
  const consumer = tables.consumers.get(id)
  if (consumer === undefined || consumer.hosts?.includes(host) === true) return { result: {}, changes: {} }
  const changed = { ...consumer, hosts: [...(consumer.hosts ?? []), host].slice(-HOSTS_MAX) }
  tables.consumers.put(changed)
  return { result: {}, changes: { consumers: [changed] } }
}

/**
 * Ids are never reused, so an unknown id below the next id was already deregistered or deleted with its topic. The
 * command then succeeds without a change.
 */
export function deregister(tables: ClusterTables, command: CommandOf<'deregister'>): MetadataOutcome {
  const { actor: kind, id, topic } = command
  const actors = tables.clients(kind)
  const actor = actors.get(id)
  if (actor === undefined && id < tables.nextIds[kind]) return { result: { removed: false }, changes: {} }
  if (actor?.topic !== topic) return notRegistered(kind, command, actor)
  if (command.lastSeenAtMax !== undefined && tables.health.get(kind, id)!.lastSeenAt > command.lastSeenAtMax)
    return { result: { isActive: true }, changes: {} }
  const consumers = kind === 'consumer' ? [tables.consumers.get(id)!] : []
  actors.remove(id)
  tables.health.remove(kind, id)
  return {
    result: { removed: true },
    changes: { ...recordDeletedGroups(tables, consumers, command), removed: [{ kind, id }] },
  }
}

/** If the group already has a consumer, removes the new one and returns the existing one's id. */
export function nameConsumer(tables: ClusterTables, command: CommandOf<'name-consumer'>): MetadataOutcome {
  const { topic, groupName, otherTopics = [] } = command
  const outcome = assignName(tables, command, inheritedPauseOf(tables, groupName, otherTopics))
  const group = tables.consumers.ofGroup(topic, groupName)
  if (group === undefined) return outcome
  // A second group brings back the topic's own retention, and a removed consumer may have lifted that of the dead letters.
  const retained = retentionRulesOf(tables).groupsRequested(tables, [group], {})
  return { ...outcome, changes: merged([outcome.changes, retained]) }
}

export function takeoverRejected(groupName: string): MetadataOutcome {
  return rejected(
    'GROUP_MISMATCH',
    `Group ${groupName} cannot start from a group that was just resumed, deleted or taken over.`,
    'start',
  )
}

/** Like `nameConsumer`, but leaves the retentions to the caller. */
export function assignName(
  tables: ClusterTables,
  command: Pick<CommandOf<'name-consumer'>, 'id' | 'topic' | 'groupName'>,
  pause: InheritedPause,
): MetadataOutcome {
  const { id, topic, groupName } = command
  const consumer = tables.consumers.get(id)
  const known = tables.consumers.ofGroup(topic, groupName)
  if (known === undefined) {
    if (consumer?.topic !== topic) return notRegistered('consumer', command, consumer)
    if (consumer.start === 'group' && !mayTakeOver(tables, consumer)) return takeoverRejected(groupName)
    const replaced = consumer.start === 'group' ? commitTakeover(tables, consumer) : []
    // Its registration can have been prepared before the raise.
    const backsOff = hadFeature(tables.settings.featureLevel, 'givenGroupSettings')
    const named = {
      ...(backsOff ? withDefaultRetries(consumer, tables.settings) : consumer),
      groupName,
      ...pause,
    }
    delete named.isEphemeral
    tables.consumers.put(named)
    const reused = reuseName(tables, topic, groupName)
    const retained = replaced.map((predecessor) =>
      retentionRulesOf(tables).groupReplaced(tables, predecessor, named),
    )
    return {
      result: { consumerId: id },
      changes: merged([{ consumers: [named, ...replaced] }, reused, ...retained]),
    }
  }
  const result = { consumerId: known.id }
  if (consumer === undefined || consumer.groupName !== undefined) return { result, changes: {} }
  tables.consumers.remove(id)
  tables.health.remove('consumer', id)
  return { result, changes: { removed: [{ kind: 'consumer', id }] } }
}

export function alterConsumer(tables: ClusterTables, command: CommandOf<'alter-consumer'>): MetadataOutcome {
  const { id, topic, change } = command
  const consumer = tables.consumers.get(id)
  if (consumer?.topic !== topic) return notRegistered('consumer', command, consumer)
  const changes = changeConsumer(tables, command, consumer, change)
  const affectsRetention = change.retentionAckedMs ?? change.deadLetterRetentionMs ?? change.deadLetterTopic
  if (affectsRetention === undefined) return { result: {}, changes }
  const retained = retentionRulesOf(tables).groupsRequested(tables, [tables.consumers.get(id)!], change)
  return { result: {}, changes: merged([changes, retained]) }
}

/** Leaves the consumer's retentions to the caller. */
export function changeConsumer(
  tables: ClusterTables,
  command: MetadataCommand,
  consumer: ConsumerInfo,
  change: ConsumerChange,
): Change {
  const { id, topic } = consumer
  const settings = changedSettings(consumer, change).map(
    ({ field, from, to }) => `${field} from ${from} to ${to}`,
  )
  if (settings.length === 0 && newKeysOf(consumer, change).length === 0) return {}
  const changed = withConsumerChange(consumer, change)
  tables.consumers.put(changed)
  if (settings.length === 0) return { consumers: [changed] }
  const reason = `group ${consumer.groupName ?? id} of topic ${topic}: ${settings.join(', ')}`
  const event = tables.recordOfGroup(command, 'consumer-changed', id, reason)
  const topics = recordFormerDeadLetterTopic(tables, consumer, changed)
  return merged([
    { consumers: [changed], topics, auditEvents: [event] },
    keepDeadLetters(tables, { before: consumer, after: changed }),
  ])
}

export function pauseConsumer(tables: ClusterTables, command: CommandOf<'pause-consumer'>): MetadataOutcome {
  const { id, topic, isPaused } = command
  const consumer = tables.consumers.get(id)
  if (consumer?.topic !== topic) return notRegistered('consumer', command, consumer)
  const endsAutomatically = (consumer.takeoverAttemptAt ?? consumer.pauseSources) !== undefined
  if ((consumer.isPaused ?? false) === isPaused && !endsAutomatically) return { result: {}, changes: {} }
  const changed = [withPause(consumer, isPaused), ...(isPaused ? [] : detachedSuccessors(tables, consumer))]
  for (const one of changed) tables.consumers.put(one)
  return { result: {}, changes: { consumers: changed } }
}

export function resumeUnreplaced(
  tables: ClusterTables,
  command: CommandOf<'resume-unreplaced'>,
): MetadataOutcome {
  const { id, topic } = command
  if (tables.consumers.get(id)?.isPaused === true && successorsOf(tables.consumers, topic, id).length > 0)
    return { result: { isReplaced: true }, changes: {} }
  return pauseConsumer(tables, { ...command, kind: 'pause-consumer', isPaused: false })
}

/** A resumed group has its own jobs again, and so also those of its predecessors. */
function detachedSuccessors(
  { consumers }: ClusterTables,
  { id, topic, groupName }: ConsumerInfo,
): readonly ConsumerInfo[] {
  return (groupName === undefined ? [] : successorsOf(consumers, topic, id)).map((successor) => {
    const all = successor.predecessors!
    return {
      ...successor,
      predecessors: all.slice(
        0,
        all.findIndex((one) => one.id === id),
      ),
    }
  })
}

/** Rejects an id that is unknown, or is registered for another topic. */
function notRegistered(
  kind: 'producer' | 'consumer',
  { id, topic }: { readonly id: number; readonly topic: string },
  actor: { readonly topic: string } | undefined,
): MetadataOutcome {
  const code = kind === 'producer' ? 'PRODUCER' : 'CONSUMER'
  if (actor === undefined)
    return rejected(`${code}_NOT_FOUND`, `${kind} ${id} is not registered`, `${kind}_id`)
  return rejected(
    `${code}_TOPIC_MISMATCH`,
    `${kind} ${id} is registered for topic ${actor.topic}, not ${topic}`,
    `${kind}_id`,
  )
}

export function noteActivity(tables: ClusterTables, command: CommandOf<'activity'>): MetadataOutcome {
  const healthChecks: HealthCheck[] = []
  const auditEvents: AuditEvent[] = []
  const goesBack = hadFeature(tables.settings.featureLevel, 'lastSeenCorrection')
  const seen = { producer: command.producers, consumer: command.consumers, broker: command.brokers }
  for (const type of ['producer', 'consumer', 'broker'] as const) {
    const deadAfterMs = tables.settings.deadAfterMs[type]
    const { changed, revived } = tables.health.seen(type, seen[type], {
      now: command.at,
      deadAfterMs,
      goesBack,
    })
    for (const check of changed) healthChecks.push(check)
    for (const check of revived) auditEvents.push(statusChanged(tables, command, check))
  }
  return { result: {}, changes: { healthChecks, auditEvents } }
}

export function mark(tables: ClusterTables, command: CommandOf<'mark'>): MetadataOutcome {
  const healthChecks = [...tables.health.mark(command.marks, command.at)]
  const auditEvents = healthChecks.map((check) => statusChanged(tables, command, check))
  return { result: {}, changes: { healthChecks, auditEvents } }
}

export function noteClock(tables: ClusterTables, command: CommandOf<'note-clock'>): MetadataOutcome {
  const { process, isWrong, reason } = command
  const event = tables.record(command, isWrong ? 'clock-wrong' : 'clock-right', process, reason)
  return { result: {}, changes: { auditEvents: [event] } }
}

function statusChanged(
  tables: ClusterTables,
  command: MetadataCommand,
  { type, id, status, reason }: HealthCheck,
): AuditEvent {
  if (type === 'consumer' && tables.consumers.get(id)?.groupName !== undefined)
    return tables.recordOfGroup(command, `consumer-${status}`, id, reason)
  return tables.record(command, `${type}-${status}`, `${type}/${id}`, reason)
}

/** Removes the retention that a consumer's dead-letter topic took from the cluster's default, or from other groups. */
function keepDeadLetters(tables: ClusterTables, change: ChangedConsumer): Change {
  const { leases } = change.after
  const topic = leases && tables.topics.get(leases.deadLetterTopic)
  const hasDefaults =
    topic?.hasDefaultRetention === true ||
    (topic?.defaultRetentionKeys !== undefined && hadFeature(tables.settings.featureLevel, 'inheritedLimits'))
  const topics = hasDefaults ? [withoutDefaultRetention(topic)] : []
  for (const changed of topics) tables.topics.set(changed.name, changed)
  return merged([{ topics }, retentionRulesOf(tables).consumerChanged(tables, change)])
}

/**
 * Records the dead-letter topic that a consumer stops using, so that retention still finds its dead letters.
 * @returns the changed topics
 */
function recordFormerDeadLetterTopic(
  tables: ClusterTables,
  before: ConsumerInfo,
  after: ConsumerInfo,
): TopicInfo[] {
  const former = before.leases?.deadLetterTopic
  if (former === undefined || former === after.leases?.deadLetterTopic) return []
  if (!hadFeature(tables.settings.featureLevel, 'ackedRetention')) return []
  return [recordDeadLetterTopic(tables, before.topic, former)]
}
