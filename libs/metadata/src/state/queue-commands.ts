import { hasFeature, type TopicName, withFirstDelay } from '@sluice/domain'
import type { CommandOf } from '../command/command.js'
import type { ConsumerChange } from '../entities/consumer-settings.js'
import type { ConsumerInfo, TopicInfo } from '../entities/entities.js'
import { unsetPartOfGroup, withGivenKeys } from '../entities/unset-settings.js'
import {
  assignName,
  changeConsumer,
  pauseConsumer,
  registerConsumer,
  takeoverRejected,
} from './actor-commands.js'
import { type InheritedPause, inheritedPauseOf } from './inherited-pauses.js'
import { type Change, merged, type MetadataOutcome, rejected, topicNotFound } from './outcome.js'
import { retentionRulesOf } from './retention/rules-at-level.js'
import type { ClusterTables } from './tables.js'
import { mayTakeOver } from './takeover-commands.js'
import { successorsOf } from './takeovers.js'
import { noBrokerTakesReplicas } from './too-few-brokers.js'

type Creation = CommandOf<'create-queue'>
type Member = Creation['topics'][number]

interface QueueLookups {
  topic(name: string): TopicInfo | undefined
  consumerOfGroup(topic: string, groupName: string): ConsumerInfo | undefined
}

/** The most partitions with which a request may create a topic. */
const PARTITIONS_MAX = 64

/** Returns the partition count of each topic that the command would create. */
export function topicsToCreate(
  state: QueueLookups,
  { topics, groupName, change, ifMissing }: Creation,
): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const { topic } of topics) if (state.topic(topic) === undefined) counts.set(topic, 1)
  if (change.deadLetterRetentionMs === undefined) return counts
  for (const { topic } of topics) {
    const group = state.consumerOfGroup(topic, groupName)
    if (ifMissing === true && group !== undefined) continue
    const name = change.deadLetterTopic ?? group?.leases?.deadLetterTopic ?? `${topic}.dead`
    if (counts.has(name) || state.topic(name) !== undefined) continue
    // The first failure would also give it as many partitions as its source has.
    counts.set(name, Math.min(state.topic(topic)?.partitions.length ?? 1, PARTITIONS_MAX))
  }
  return counts
}

/** Every check comes before the first change. With the result `isStale`, nothing has changed, and the proposer starts again. */
export function createQueue(tables: ClusterTables, command: Creation): MetadataOutcome {
  const { consumers } = tables
  const { groupName, topics } = command
  if (!topics.every((member) => isCurrent(tables, command, member)))
    return { result: { isStale: true }, changes: {} }
  for (const { topic, preparedId } of topics) {
    if (preparedId === undefined || consumers.ofGroup(topic, groupName) !== undefined) continue
    const prepared = consumers.get(preparedId)!
    if (prepared.start === 'group' && !mayTakeOver(tables, prepared)) return takeoverRejected(groupName)
  }
  const missing = topicsToCreate(
    {
      topic: (name) => tables.topics.get(name),
      consumerOfGroup: (topic) => consumers.ofGroup(topic, groupName),
    },
    command,
  )
  if (missing.size > 0 && tables.placeable().length === 0) return noBrokerTakesReplicas(tables)

  const names = topics.map(({ topic }) => topic)
  const pause = inheritedPauseOf(tables, groupName, names)
  const ifMissing = command.ifMissing === true
  const changes = names.map((topic): ConsumerChange => {
    const known = ifMissing ? consumers.ofGroup(topic, groupName) : undefined
    return known ? unsetPartOfGroup(known, tables.topics.get(topic)!, command.change) : command.change
  })
  const created = names.filter((topic) => consumers.ofGroup(topic, groupName) === undefined)
  const steps = [
    ...Array.from(missing, ([name, partitionCount]) => addTopic(tables, command, name, partitionCount)),
    ...topics.flatMap((member, i) => join(tables, { ...command, change: changes[i]! }, member, pause)),
    ...created.map((topic) => recordGivenKeys(tables, consumers.ofGroup(topic, groupName)!, command)),
  ]
  const retain = (requested: readonly string[], periods: ConsumerChange): Change => {
    const groups = requested.map((topic) => consumers.ofGroup(topic, groupName)!)
    return retentionRulesOf(tables).groupsRequested(tables, groups, periods, { keepsOwn: ifMissing })
  }
  const retained = [retain(ifMissing ? created : names, command.change)]
  const { retentionAckedMs } = command.change
  const filled = names.filter(
    (_, i) => changes[i] !== command.change && changes[i]!.retentionAckedMs !== undefined,
  )
  if (ifMissing && retentionAckedMs !== undefined) retained.push(retain(filled, { retentionAckedMs }))
  return { result: {}, changes: merged([...steps, ...retained]) }
}

/** Starts a new group's record. A successor has none, because it inherits settings from its predecessor. */
function recordGivenKeys(
  tables: ClusterTables,
  group: ConsumerInfo,
  { change, ifMissing }: Creation,
): Change {
  if (!hasFeature(tables.settings.featureLevel, 'ifMissing') || group.start === 'group') return {}
  // An ordinary request without a period has chosen to keep finished jobs, so `ifMissing` must not start to delete them.
  const givenKeys = ifMissing === true ? [] : ['retentionAckedMs']
  const recorded = withGivenKeys<ConsumerInfo>({ ...group, givenKeys }, change)
  tables.consumers.put(recorded)
  return { consumers: [recorded] }
}

/** Returns false if the topic or its group has changed in a way that the proposer has not checked or prepared. */
function isCurrent(
  { topics, consumers }: ClusterTables,
  { groupName, order, filter }: Creation,
  { topic, preparedId, newTerms, knownId }: Member,
): boolean {
  const known = consumers.ofGroup(topic, groupName)
  if (knownId !== undefined && knownId !== known?.id) return false
  if (known === undefined)
    return topics.has(topic)
      ? preparedId !== undefined && consumers.get(preparedId)?.topic === topic
      : newTerms !== undefined
  if (known.leases === undefined) return false
  const { order: ownOrder = 'any', filter: ownFilter } = known.leases
  return (order ?? ownOrder) === ownOrder && (filter ?? ownFilter) === ownFilter
}

/** A topic that gets a retention from the queue takes none from the cluster's default. */
function addTopic(tables: ClusterTables, command: Creation, name: string, partitionCount: number): Change {
  const { replicationFactor } = tables.settings
  const isSource = command.topics.some(({ topic }) => topic === name)
  const hasRetention = !isSource || command.change.retentionAckedMs !== undefined
  const change = hasRetention ? { settings: { retentionMs: null } } : {}
  const topic = tables.newTopic(name as TopicName, partitionCount, replicationFactor, command.at, change)!
  const event = tables.topicCreated(command, topic, `queue ${command.groupName} needs it`)
  return { topics: [topic], partitions: [...topic.partitions], auditEvents: [event] }
}

function join(
  tables: ClusterTables,
  command: Creation,
  member: Member,
  pause: InheritedPause,
): readonly Change[] {
  const { groupName, change, at, start, host } = command
  const { topic, preparedId, newTerms } = member
  const known = tables.consumers.ofGroup(topic, groupName)
  const name = (id: number): Change => assignName(tables, { id, topic, groupName }, pause).changes
  const named = preparedId === undefined ? [] : [name(preparedId)]
  if (known !== undefined)
    return [...named, changeConsumer(tables, command, known, withFirstDelay(change, known.leases!.retry))]
  if (preparedId !== undefined) return named
  const { changes } = registerConsumer(tables, {
    kind: 'register-consumer',
    at,
    topic,
    start,
    ack: 'each',
    leases: newTerms!,
    autoOffsetReset: change.autoOffsetReset ?? 'earliest',
    ...(host !== undefined && { host }),
  })
  return [changes, name(changes.consumers![0]!.id)]
}

export function pauseQueue(tables: ClusterTables, command: CommandOf<'pause-queue'>): MetadataOutcome {
  const { groupName, topics, isPaused, at } = command
  const groups: ConsumerInfo[] = []
  for (const topic of topics) {
    if (!tables.topics.has(topic)) return topicNotFound(topic)
    const group = tables.consumers.ofGroup(topic, groupName)
    if (group === undefined)
      return rejected('GROUP_NOT_FOUND', `topic ${topic} has no group ${groupName}`, 'group')
    const successors = group.isPaused === true ? successorsOf(tables.consumers, topic, group.id) : []
    if (successors.length > 0)
      return rejected('GROUP_MISMATCH', replacedQueueText(group, successors), 'group')
    groups.push(group)
  }
  const steps = groups.map(
    ({ id, topic }) => pauseConsumer(tables, { kind: 'pause-consumer', at, id, topic, isPaused }).changes,
  )
  return { result: {}, changes: merged(steps) }
}

/** A replaced group is always paused, but its jobs run, so neither its pause nor a change of it means anything. */
export function replacedQueueText(
  { topic, groupName }: ConsumerInfo,
  successors: readonly ConsumerInfo[],
): string {
  const names = successors.flatMap((successor) => successor.groupName ?? [])
  const replacement = names.length === 0 ? 'is being replaced' : `has been replaced by ${names.join(', ')}`
  return `In topic ${topic}, group ${groupName!} ${replacement}. Use the new group's name.`
}
