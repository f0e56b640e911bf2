import { Task } from '@sluice/foundation'
import {
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  DELETE_TOPICS,
  ErrorCode,
  type RequestOf,
  type ResponseOf,
} from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import { handle, type Handler } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import { type Failure, KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { checkTopicName, FIXED_PARTITIONS } from '../kafka-topics.js'
import { growTopics, startChanges, TOPIC_CHANGES } from './topic-changes.js'
import { changeOf, configsOf } from './topic-configs.js'

type NewTopic = RequestOf<typeof CREATE_TOPICS>['topics'][number]
type CreatedTopic = NonNullable<ResponseOf<typeof CREATE_TOPICS>['topics']>[number]
type Growth = RequestOf<typeof CREATE_PARTITIONS>['topics'][number]

/** Who asks for a change, and whether it is only validated. */
interface Asker {
  readonly access: KafkaAccess
  readonly validateOnly: boolean
}

const DENIED: Failure = {
  errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
  errorMessage: 'This request needs the scope admin for the topic.',
}
const UNKNOWN_ID: Failure = { errorCode: ErrorCode.UNKNOWN_TOPIC_ID, errorMessage: 'No topic has this id.' }
const UNKNOWN_NAME: Failure = {
  errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  errorMessage: 'The topic does not exist.',
}

export function topicHandlers(parts: KafkaParts): readonly Handler[] {
  const { topicPartitionsMax } = parts.config
  return [
    handle(CREATE_TOPICS, async ({ topics, validateOnly }, context) => {
      const results = await growTopics(parts.topics, context, {
        items: topics,
        growthOf: (topic) =>
          parts.topics.named(topic.name) === undefined
            ? Math.min(partitionCountOf(parts, topic), topicPartitionsMax)
            : 0,
        change: (topic) => createTopic(parts, topic, { access: context.access, validateOnly }),
      })
      const created = results.flatMap((result) =>
        'errorCode' in result ? [] : (parts.topics.named(result.name)?.partitions ?? []),
      )
      await parts.leaders.awaitElections(created)
      return { topics: results }
    }),
    handle(CREATE_PARTITIONS, async ({ topics, validateOnly }, context) => ({
      results: await growTopics(parts.topics, context, {
        items: topics,
        growthOf: ({ name, count }) =>
          Math.min(count, topicPartitionsMax) - (parts.topics.named(name)?.partitions.length ?? Infinity),
        change: (growth) =>
          administer(parts, growth.name, context.access, (topic) =>
            addPartitions(parts, topic, growth, { access: context.access, validateOnly }),
          ),
      }),
    })),
    handle(DELETE_TOPICS, async ({ topics, topicNames }, { access, tenant }) => {
      const run = await startChanges(parts.topics)
      const responses = await new Task(TOPIC_CHANGES, { owner: tenant }).map(
        [...topics, ...topicNames.map((name) => ({ name, topicId: undefined }))],
        async ({ name, topicId }) => {
          const found = name ?? parts.topics.withId(topicId ?? '')?.name
          const result = await run(() =>
            found === undefined
              ? UNKNOWN_ID
              : administer(parts, found, access, (topic) => deleteTopic(parts, topic, access)),
          )
          return { name, topicId, ...result }
        },
      )
      return { responses }
    }),
  ]
}

async function createTopic(
  parts: KafkaParts,
  wanted: NewTopic,
  { access, validateOnly }: Asker,
): Promise<Omit<CreatedTopic, 'errorCode'>> {
  const { topics, source, clock } = parts
  const { name, configs } = wanted
  access.check('admin', name)
  checkTopicName(name)
  const replicationFactor = replicationFactorOf(parts, wanted)
  const partitions = partitionCountOf(parts, wanted)
  checkPartitionCount(parts, partitions)
  const brokerCount = source.state.brokers().length
  if (replicationFactor !== -1 && (replicationFactor < 1 || replicationFactor > brokerCount))
    throw new KafkaError(
      ErrorCode.INVALID_REPLICATION_FACTOR,
      `The replication factor must be from 1 to ${brokerCount}, the number of brokers, not ${replicationFactor}.`,
    )
  const change = changeOf(new Map(configs.map((entry) => [entry.name, entry.value])))
  if (topics.named(name) !== undefined)
    throw new KafkaError(ErrorCode.TOPIC_ALREADY_EXISTS, `Topic ${name} already exists.`)
  if (validateOnly) {
    return {
      numPartitions: partitions,
      replicationFactor:
        replicationFactor === -1
          ? Math.min(source.state.settings.replicationFactor, brokerCount)
          : replicationFactor,
    }
  }
  const replicas = replicationFactor === -1 ? {} : { replicationFactor }
  await topics.propose({
    kind: 'create-topic',
    at: clock.now(),
    topic: name,
    partitions,
    ...replicas,
    ...change,
    ...FIXED_PARTITIONS,
    by: access.name,
  })
  const topic = await topics.find(name)
  return {
    topicId: topics.idOf(topic),
    numPartitions: partitions,
    replicationFactor: topic.partitions[0]!.replicas.length,
    configs: configsOf(topic, parts.config.messageBytesMax),
  }
}

function partitionCountOf({ config }: KafkaParts, { numPartitions, assignments }: NewTopic): number {
  if (assignments.length > 0) return assignments.length
  return numPartitions === -1 ? config.defaultPartitions : numPartitions
}

/** Returns a new topic's replication factor, or -1 for the default. @throws KafkaError if its assignment is invalid */
function replicationFactorOf(
  parts: KafkaParts,
  { numPartitions, replicationFactor, assignments }: NewTopic,
): number {
  if (assignments.length === 0) return replicationFactor
  if (numPartitions !== -1 || replicationFactor !== -1)
    throw new KafkaError(
      ErrorCode.INVALID_REQUEST,
      'With an assignment, the number of partitions and the replication factor must be -1.',
    )
  const indexes = assignments.map(({ partitionIndex }) => partitionIndex).sort((a, b) => a - b)
  if (indexes.some((index, place) => index !== place))
    throw invalidAssignment('An assignment must list each partition once, starting at 0.')
  checkAllBrokers(parts, assignments)
  return assignments[0]!.brokerIds.length
}

async function addPartitions(
  parts: KafkaParts,
  current: TopicInfo,
  { name, count, assignments }: Growth,
  { access, validateOnly }: Asker,
): Promise<object> {
  const { topics, leaders, clock } = parts
  let topic = validateOnly ? current : await topics.use(name)
  if (count <= topic.partitions.length)
    throw new KafkaError(
      ErrorCode.INVALID_PARTITIONS,
      `Topic ${name} already has ${topic.partitions.length} partitions.`,
    )
  checkPartitionCount(parts, count)
  if (assignments !== null && assignments.length > 0) {
    checkAllBrokers(parts, assignments)
    const addedCount = count - topic.partitions.length
    if (assignments.length !== addedCount || assignments[0]!.brokerIds.length !== topic.replicationFactor)
      throw invalidAssignment(
        `The assignment must list ${addedCount} partitions with ${topic.replicationFactor} replicas each.`,
      )
  }
  while (!validateOnly && topic.partitions.length < count) {
    await topics.propose({
      kind: 'add-partition',
      at: clock.now(),
      topic: name,
      expectedCount: topic.partitions.length,
      by: access.name,
    })
    topic = await topics.use(name)
  }
  await leaders.awaitElections(topic.partitions)
  return {}
}

async function deleteTopic(
  { topics, clock }: KafkaParts,
  topic: TopicInfo,
  access: KafkaAccess,
): Promise<{ readonly name: string; readonly topicId: string }> {
  const { name } = topic
  await topics.propose({
    kind: 'delete-topic',
    at: clock.now(),
    topic: name,
    groupId: topic.partitions[0]!.groupId,
    by: access.name,
  })
  return { name, topicId: topics.idOf(topic) }
}

/** Changes a topic if it exists and the client may. It returns failures, because throwing 100,000 takes a second. */
function administer<Result>(
  { topics }: KafkaParts,
  name: string,
  access: KafkaAccess,
  change: (topic: TopicInfo) => Result,
): Result | Failure {
  if (!access.allows('admin', name)) return DENIED
  const topic = topics.named(name)
  return topic === undefined ? UNKNOWN_NAME : change(topic)
}

function checkPartitionCount({ config }: KafkaParts, count: number): void {
  if (count < 1 || count > config.topicPartitionsMax)
    throw new KafkaError(
      ErrorCode.INVALID_PARTITIONS,
      `A topic has 1 to ${config.topicPartitionsMax} partitions (SLUICE_TOPIC_PARTITIONS_MAX), not ${count}.`,
    )
}

/** Sluice places replicas itself, so it can satisfy only an assignment that leaves no choice. */
function checkAllBrokers(
  { source }: KafkaParts,
  assignments: readonly { readonly brokerIds: readonly number[] }[],
): void {
  const all = source.state.brokers().map(({ id }) => id)
  if (
    !assignments.every(
      ({ brokerIds }) => brokerIds.length === all.length && all.every((id) => brokerIds.includes(id)),
    )
  )
    throw invalidAssignment(
      'Sluice places replicas itself. Remove the assignment, or assign each partition to all brokers.',
    )
}

function invalidAssignment(message: string): KafkaError {
  return new KafkaError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)
}
