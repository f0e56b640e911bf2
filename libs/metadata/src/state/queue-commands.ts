import { hadFeature, type TopicName } from '@sluice/domain'
import type { CommandOf } from '../command/command.js'
import { completedChange, type ConsumerChange } from '../entities/consumer-settings.js'
import type { ConsumerInfo, GroupPeriods, TopicInfo } from '../entities/entities.js'
import { neededMsIn } from '../entities/group-periods.js'
import { ownPeriodMsOf } from '../entities/own-retention.js'
import { unsetPartOfGroup } from '../entities/unset-group-settings.js'
import {
  assignName,
  changeConsumer,
  pauseConsumer,
  registerConsumer,
  takeoverRejected,
} from './actor-commands.js'
import { type InheritedPause, inheritedPauseOf } from './inherited-pauses.js'
import { type Change, merged, type MetadataOutcome, rejected, topicNotFound } from './outcome.js'
import { sharersOf } from './retention/effective-retention.js'
import { retentionRulesOf } from './retention/rules-at-level.js'
import type { ClusterTables } from './tables.js'
import { mayTakeOver } from './takeover-commands.js'
import { successorsOf } from './takeovers.js'
import { noBrokerTakesReplicas } from './too-few-brokers.js'

type Creation = CommandOf<'create-queue'>
type Member = Creation['topics'][number]

interface QueueLookups {
  topic(name: string): TopicInfo | undefined
  consumer(id: number): ConsumerInfo | undefined
  consumerOfGroup(topic: string, groupName: string): ConsumerInfo | undefined
}

/** The most partitions with which a request may create a topic. */
const PARTITIONS_MAX = 64

/** Returns the partition count of each topic that the command would create. */
export function topicsToCreate(state: QueueLookups, command: Creation): ReadonlyMap<string, number> {
  const { topics, groupName } = command
  const counts = new Map<string, number>()
  for (const { topic } of topics) if (state.topic(topic) === undefined) counts.set(topic, 1)
  for (const member of topics) {
    const { topic, preparedId } = member
    const change = changeFor(state, command, member)
    if (change.deadLetterRetentionMs === undefined) continue
    // A replacement may have inherited its dead-letter topic.
    const owner =
      state.consumerOfGroup(topic, groupName) ??
      (preparedId === undefined ? undefined : state.consumer(preparedId))
    const name = change.deadLetterTopic ?? owner?.leases?.deadLetterTopic ?? `${topic}.dead`
    if (counts.has(name) || state.topic(name) !== undefined) continue
    // The first failure would also give it as many partitions as its source has.
    counts.set(name, Math.min(state.topic(topic)?.partitions.length ?? 1, PARTITIONS_MAX))
  }
  return counts
}

/** Returns the settings that the command gives to the group in one topic. */
function changeFor(
  state: QueueLookups,
  command: Creation,
  { topic, unsetKeys = [] }: Member,
): ConsumerChange {
  const group = state.consumerOfGroup(topic, command.groupName)
  if (command.ifMissing !== true || group === undefined) return command.change
  return unsetPartOfGroup(state, group, command.change, unsetKeys)
}

function lookupsOf({ topics, consumers }: ClusterTables): QueueLookups {
  return {
    topic: (name) => topics.get(name),
    consumer: (id) => consumers.get(id),
    consumerOfGroup: (topic, groupName) => consumers.ofGroup(topic, groupName),
  }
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
  const lookups = lookupsOf(tables)
  const missing = topicsToCreate(lookups, command)
  if (missing.size > 0 && tables.placeable().length === 0) return noBrokerTakesReplicas(tables)

  const names = topics.map(({ topic }) => topic)
  const pause = inheritedPauseOf(tables, groupName, names)
  const ifMissing = command.ifMissing === true
  const requested = names.filter((topic) => !ifMissing || consumers.ofGroup(topic, groupName) === undefined)
  const leftPeriodsMs = requested.map((topic) => (ifMissing ? leftPeriodMsOf(tables, topic) : 0))
  const changes = topics.map((member) => changeFor(lookups, command, member))
  const steps = [
    ...Array.from(missing, ([name, partitionCount]) => addTopic(tables, command, name, partitionCount)),
    ...topics.flatMap((member, i) => join(tables, { ...command, change: changes[i]! }, member, pause)),
  ]
  const groups = requested.map((topic) => consumers.ofGroup(topic, groupName)!)
  const retain = (some: readonly ConsumerInfo[], periods: GroupPeriods): Change =>
    retentionRulesOf(tables).groupsRequested(tables, some, periods, { keepsOwn: ifMissing })
  const keeping = groups.filter((group) => topics[names.indexOf(group.topic)]!.keepsMessages === true)
  const { retentionAckedMs: _, ...withoutPeriod } = command.change
  const retained = [
    retain(
      groups.filter((group) => !keeping.includes(group)),
      command.change,
    ),
  ]
  if (keeping.length > 0) retained.push(retain(keeping, withoutPeriod))
  for (const [i, { topic }] of topics.entries())
    if (!requested.includes(topic) && Object.keys(changes[i]!).length > 0)
      retained.push(retain([consumers.ofGroup(topic, groupName)!], changes[i]!))
  // The prepared consumer of a request that has lost a race is removed, and may have lifted the dead letters' retention.
  const lost = topics.filter(
    ({ topic, preparedId }) => preparedId !== undefined && !requested.includes(topic),
  )
  for (const { topic } of lost) retained.push(retain([consumers.ofGroup(topic, groupName)!], {}))
  for (const [i, retentionAckedMs] of leftPeriodsMs.entries())
    if (retentionAckedMs > (command.change.retentionAckedMs ?? 0))
      retained.push(retain([groups[i]!], { retentionAckedMs }))
  return { result: {}, changes: merged([...steps, ...retained]) }
}

/** Returns the period for finished jobs that has outlived a deleted group, or 0. Any other group's period would end it. */
function leftPeriodMsOf({ topics, consumers }: ClusterTables, name: string): number {
  const [topic, key] = [topics.get(name), 'retentionAckedMs' as const]
  const periodMs = topic?.settings[key] ?? 0
  if (topic === undefined || periodMs <= (ownPeriodMsOf(topic, key) ?? 0)) return 0
  return sharersOf(consumers, name, key).some((one) => neededMsIn(one, name, key) > 0) ? 0 : periodMs
}

/** Returns false if the topic or its group has changed in a way that the proposer has not checked or prepared. */
function isCurrent(
  tables: ClusterTables,
  { groupName, order, filter, change, ifMissing }: Creation,
  { topic, preparedId, newTerms }: Member,
): boolean {
  const { topics, consumers } = tables
  const known = consumers.ofGroup(topic, groupName)
  if (known === undefined)
    return topics.has(topic)
      ? preparedId !== undefined && consumers.get(preparedId)?.topic === topic
      : newTerms !== undefined
  if (known.leases === undefined) return false
  const wasOvertaken = ifMissing === true && (preparedId ?? newTerms) !== undefined
  if (wasOvertaken && Object.keys(unsetPartOfGroup(lookupsOf(tables), known, change)).length > 0) return false
  const { order: ownOrder = 'any', filter: ownFilter } = known.leases
  return (order ?? ownOrder) === ownOrder && (filter ?? ownFilter) === ownFilter
}

/** A topic that gets a retention from the queue takes none from the cluster's default. */
function addTopic(tables: ClusterTables, command: Creation, name: string, partitionCount: number): Change {
  const { replicationFactor } = tables.settings
  const isSource = command.topics.some(({ topic }) => topic === name)
  const hasRetention = !isSource || command.change.retentionAckedMs !== undefined
  const change = hasRetention ? { settings: { retentionMs: null } } : {}
  const origin = isSource ? command : { at: command.at }
  const created = tables.newTopic(name as TopicName, partitionCount, replicationFactor, origin, change)!
  // No request has removed the topic's `retentionMs`, so one may still set it.
  const topic = hadFeature(tables.settings.featureLevel, 'unsetTopicSettings')
    ? { ...created, givenKeys: [] }
    : created
  tables.topics.set(name, topic)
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
  const { topic, preparedId, newTerms, givenKeys } = member
  const known = tables.consumers.ofGroup(topic, groupName)
  const name = (id: number): Change => assignName(tables, { id, topic, groupName }, pause).changes
  const named = preparedId === undefined ? [] : [name(preparedId)]
  if (known !== undefined && command.ifMissing === true && known.givenKeys === undefined) return named
  if (known !== undefined)
    return [...named, changeConsumer(tables, command, known, completedChange(known, change))]
  if (preparedId !== undefined) return named
  const { changes } = registerConsumer(tables, {
    kind: 'register-consumer',
    at,
    topic,
    start,
    ack: 'each',
    leases: newTerms!,
    ...(givenKeys && { givenKeys }),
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
