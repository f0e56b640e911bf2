import { BrokerError, GROUP_LOG, isTopicName } from '@sluice/domain'
import { TurnBudget } from '@sluice/foundation'
import {
  DESCRIBE_CLUSTER,
  ErrorCode,
  METADATA,
  type RequestOf,
  type ResponseOf,
} from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import { handle, type Handler, type RequestContext } from '../handler.js'
import { mapInSteps } from '../in-steps.js'
import type { KafkaAccess } from '../kafka-access.js'
import { attempt, KafkaError } from '../kafka-errors.js'
import type { Leadership } from '../kafka-leaders.js'
import type { KafkaParts } from '../kafka-parts.js'
import { FIXED_PARTITIONS } from '../kafka-topics.js'

type Request = RequestOf<typeof METADATA>
type Wanted = NonNullable<Request['topics']>[number]
type TopicMetadata = NonNullable<ResponseOf<typeof METADATA>['topics']>[number]
type Unavailable = Wanted & { readonly errorCode: ErrorCode }

interface Node {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
}

/** Kafka's numbers of the operations that each scope allows: read; write; create, delete and alter; describe. */
const OPERATIONS = { consume: [3], publish: [4], admin: [5, 6, 7, 11], describe: [8, 10] } as const
/** The most that one Metadata request creates. The client asks again for the other topics. */
const CREATED_MAX = { topics: 100, partitions: 1000 }
const PARTITIONS_PER_TURN = 2500

export function clusterHandlers(parts: KafkaParts): readonly Handler[] {
  const budget = new TurnBudget(PARTITIONS_PER_TURN)
  return [
    handle(METADATA, (request, context) => describe(parts, budget, request, context)),
    handle(DESCRIBE_CLUSTER, ({ includeClusterAuthorizedOperations }, { listener, access }) => ({
      clusterId: parts.source.state.clusterId,
      controllerId: parts.brokerId,
      brokers: nodesOf(parts, listener, new Set()).map((node) => ({ ...node, brokerId: node.nodeId })),
      clusterAuthorizedOperations: includeClusterAuthorizedOperations ? clusterOperations(access) : undefined,
    })),
  ]
}

async function describe(
  parts: KafkaParts,
  budget: TurnBudget,
  request: Request,
  context: RequestContext,
): Promise<ResponseOf<typeof METADATA>> {
  const { access, client, listener, version } = context
  const wanted = version === 0 && request.topics?.length === 0 ? null : request.topics
  const found =
    wanted === null
      ? await allTopics(parts, access)
      : await lookUp(parts, wanted, request.allowAutoTopicCreation, access)
  await budget.spend(
    found.reduce((sum, topic) => sum + ('errorCode' in topic ? 1 : topic.partitions.length), 0),
  )
  const partitions = found.flatMap((topic) => ('errorCode' in topic ? [] : topic.partitions))
  const known = await parts.leaders.afterFirstElections(partitions)
  const redirects = client.needsGuessedLeaders(version) && parts.leaders.seemsCutOff
  const leaders = redirects ? parts.leaders.withGuesses(partitions, known) : known
  // KafkaJS asks again for a topic that the response omits.
  const topics = redirects
    ? found.filter((topic) => !('errorCode' in topic) || topic.errorCode !== ErrorCode.LEADER_NOT_AVAILABLE)
    : found
  const leading = new Set(Array.from(leaders.values(), ({ leader }) => leader))
  if (leading.has(0) || (leading.size === 0 && !redirects) || topics.some((topic) => 'errorCode' in topic))
    parts.leaders.checkNotCutOff()
  const running = nodesOf(parts, listener, leading, redirects)
  const online = new Set(running.map(({ nodeId }) => nodeId))
  return {
    brokers: client.needsStoppedCoordinators(version, wanted !== null && wanted.length > 0)
      ? nodesOf(parts, listener, leading.union(possibleCoordinators(parts)))
      : running,
    clusterId: parts.source.state.clusterId,
    controllerId: online.has(parts.brokerId) ? parts.brokerId : running[0]?.nodeId,
    topics: topics.map((topic) =>
      'errorCode' in topic
        ? {
            errorCode: topic.errorCode,
            name: topic.name ?? (version < 12 ? '' : null),
            topicId: topic.topicId,
          }
        : {
            ...describeTopic(parts, topic, leaders, online),
            topicAuthorizedOperations: request.includeTopicAuthorizedOperations
              ? topicOperations(access, topic.name)
              : undefined,
          },
    ),
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? clusterOperations(access)
      : undefined,
  }
}

async function allTopics({ topics, source }: KafkaParts, access: KafkaAccess): Promise<readonly TopicInfo[]> {
  // A client expects to see the topic that it has just created at another broker. Without a quorum, the old list serves.
  if (source.ready) await source.refresh().catch(() => undefined)
  return topics.all().filter(({ name }) => access.allows('describe', name))
}

async function lookUp(
  parts: KafkaParts,
  wanted: readonly Wanted[],
  mayCreate: boolean,
  access: KafkaAccess,
): Promise<readonly (TopicInfo | Unavailable)[]> {
  const { topics, config } = parts
  const known = (asked: Wanted): TopicInfo | undefined =>
    isById(asked) ? topics.withId(asked.topicId) : topics.named(asked.name!)
  const isCurrent =
    wanted.every((one) => known(one) !== undefined) || (await attempt(() => topics.refresh())) === undefined
  const createdMax = Math.min(CREATED_MAX.topics, CREATED_MAX.partitions / config.defaultPartitions)
  const missing: string[] = []
  const resolve = (asked: Wanted): TopicInfo | ErrorCode => {
    const topic = known(asked)
    if (topic === undefined && isById(asked)) return ErrorCode.UNKNOWN_TOPIC_ID
    const name = topic?.name ?? asked.name!
    if (!access.allows('describe', name)) return ErrorCode.TOPIC_AUTHORIZATION_FAILED
    if (topic !== undefined) return topic
    if (!isTopicName(name)) return ErrorCode.INVALID_TOPIC_EXCEPTION
    if (!isCurrent) return ErrorCode.LEADER_NOT_AVAILABLE
    if (!(mayCreate && config.createsTopics && access.allows('publish', name)))
      return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    if (missing.length < createdMax) missing.push(name)
    return ErrorCode.LEADER_NOT_AVAILABLE
  }
  const byId = new Map<string, TopicInfo | Unavailable>()
  const byName = new Map<string, TopicInfo | Unavailable>()
  await mapInSteps(wanted, (asked) => {
    const [results, key] = isById(asked) ? [byId, asked.topicId] : [byName, asked.name!]
    if (results.has(key)) return
    const found = resolve(asked)
    results.set(
      key,
      typeof found === 'number' ? { name: asked.name, topicId: asked.topicId, errorCode: found } : found,
    )
  })
  for (const topic of await Promise.all(missing.map((name) => attempt(() => create(parts, name, access)))))
    if (!('errorCode' in topic)) byName.set(topic.name, topic)
  return [...byName.values(), ...byId.values()]
}

function isById({ name, topicId }: Wanted): boolean {
  return name === null || (name === '' && /[^0]/.test(topicId))
}

async function create(
  { topics, clock, config }: KafkaParts,
  name: string,
  access: KafkaAccess,
): Promise<TopicInfo> {
  try {
    await topics.propose({
      kind: 'create-topic',
      at: clock.now(),
      topic: name,
      partitions: config.defaultPartitions,
      hasDefaultCount: true,
      isImplicit: true,
      ...FIXED_PARTITIONS,
      by: access.name,
    })
  } catch (error) {
    if (!(error instanceof BrokerError && error.code === 'TOPIC_EXISTS'))
      throw new KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, 'The topic could not be created yet.')
  }
  return topics.find(name)
}

function describeTopic(
  parts: KafkaParts,
  topic: TopicInfo,
  leaders: ReadonlyMap<number, Leadership>,
  online: ReadonlySet<number>,
): TopicMetadata {
  const partitions = topic.partitions.map(({ groupId: raftGroupId, replicas }, partitionIndex) => {
    const { leader, term } = leaders.get(raftGroupId)!
    const hasLeader = online.has(leader)
    return {
      errorCode: hasLeader ? ErrorCode.NONE : ErrorCode.LEADER_NOT_AVAILABLE,
      partitionIndex,
      leaderId: hasLeader ? leader : -1,
      leaderEpoch: term,
      replicaNodes: replicas,
      isrNodes: replicas.filter((id) => online.has(id)),
      offlineReplicas: replicas.filter((id) => !online.has(id)),
    }
  })
  return { name: topic.name, topicId: parts.topics.idOf(topic), partitions }
}

function possibleCoordinators({ source }: KafkaParts): ReadonlySet<number> {
  return new Set(source.state.partitionsOf(GROUP_LOG).flatMap(({ replicas }) => replicas))
}

/** Returns the reachable brokers, and those in `required`. */
function nodesOf(
  { source, leaders, brokerId, isLagging }: KafkaParts,
  listener: string,
  required: ReadonlySet<number>,
  redirects = false,
): readonly Node[] {
  // Clients forget the brokers that are not listed, which may be the only ones that can serve them.
  const listsAll = leaders.isInMinority
  const nodes = source.state.brokers().flatMap(({ id, rack }) => {
    const address = leaders.addressOf(id, listener)
    // A KafkaJS consumer stops permanently if its coordinator is not listed.
    const isNeeded = required.has(id) || leaders.isSilentCoordinator(id)
    if (address === undefined || !(listsAll || leaders.isReachable(id) || isNeeded)) return []
    return { nodeId: id, host: address.host, port: address.port, rack: rack === '' ? null : rack }
  })
  // Clients then send their next requests for the metadata, and their changes to it, to other brokers.
  const omitsSelf = (redirects || isLagging()) && !required.has(brokerId) && nodes.length > 1
  return omitsSelf ? nodes.filter(({ nodeId }) => nodeId !== brokerId) : nodes
}

function topicOperations(access: KafkaAccess, topic: string): number {
  const verbs = ['consume', 'publish', 'admin', 'describe'] as const
  return bitsOf(verbs.flatMap((verb) => (access.allows(verb, topic) ? OPERATIONS[verb] : [])))
}

function clusterOperations(access: KafkaAccess): number {
  return bitsOf([...(access.mayView ? OPERATIONS.describe : []), ...(access.isOperator ? [5] : [])])
}

function bitsOf(operations: readonly number[]): number {
  return operations.reduce((bits, operation) => bits | (1 << operation), 0)
}
