import { type TopicName, withFirstDelay } from '@sluice/domain'
import type { CommandOf } from '../command/command.js'
import type { ConsumerInfo, GroupPeriods, TopicInfo } from '../entities/entities.js'
import { neededMsIn } from '../entities/group-periods.js'
import { ownPeriodMsOf } from '../entities/own-retention.js'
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
export function topicsToCreate(
  state: QueueLookups,
  { topics, groupName, change, ifMissing }: Creation,
): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const { topic } of topics) if (state.topic(topic) === undefined) counts.set(topic, 1)
  if (change.deadLetterRetentionMs === undefined) return counts
  for (const { topic, preparedId } of topics) {
    const group = state.consumerOfGroup(topic, groupName)
    if (ifMissing === true && group !== undefined) continue
    // A replacement may have inherited its dead-letter topic.
    const owner = group ?? (preparedId === undefined ? undefined : state.consumer(preparedId))
    const name = change.deadLetterTopic ?? owner?.leases?.deadLetterTopic ?? `${topic}.dead`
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
      consumer: (id) => consumers.get(id),
      consumerOfGroup: (topic) => consumers.ofGroup(topic, groupName),
    },
    command,
  )
  if (missing.size > 0 && tables.placeable().length === 0) return noBrokerTakesReplicas(tables)

  const names = topics.map(({ topic }) => topic)
  const pause = inheritedPauseOf(tables, groupName, names)
  const ifMissing = command.ifMissing === true
  const requested = names.filter((topic) => !ifMissing || consumers.ofGroup(topic, groupName) === undefined)
  const leftPeriodsMs = requested.map((topic) => (ifMissing ? leftPeriodMsOf(tables, topic) : 0))
  const steps = [
    ...Array.from(missing, ([name, partitionCount]) => addTopic(tables, command, name, partitionCount)),
    ...topics.flatMap((member) => join(tables, command, member, pause)),
  ]
  const groups = requested.map((topic) => consumers.ofGroup(topic, groupName)!)
  const retain = (some: readonly ConsumerInfo[], periods: GroupPeriods): Change =>
    retentionRulesOf(tables).groupsRequested(tables, some, periods, { keepsOwn: ifMissing })
  const retained = [retain(groups, command.change)]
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
  { topics, consumers }: ClusterTables,
  { groupName, order, filter }: Creation,
  { topic, preparedId, newTerms }: Member,
): boolean {
  const known = consumers.ofGroup(topic, groupName)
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
  const origin = isSource ? command : { at: command.at }
  const topic = tables.newTopic(name as TopicName, partitionCount, replicationFactor, origin, change)!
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
  if (known !== undefined && command.ifMissing === true) return named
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
