import { TurnBudget } from '@sluice/foundation'
import {
  ASSIGNORS,
  type ConsumerHeartbeat,
  GROUP_LIMITS,
  type GroupTable,
  type HeartbeatResult,
  isLeave,
  JOIN_EPOCH,
} from '@sluice/kafka-groups'
import { CONSUMER_GROUP_HEARTBEAT, ErrorCode, type RequestOf } from '@sluice/kafka-protocol'
import { handle, type Handler, type RequestContext } from '../handler.js'
import { failureOf, KafkaError } from '../kafka-errors.js'
import { checkName, checkUse } from './group-access.js'
import { groupErrorOf } from './group-errors.js'
import type { GroupParts } from './group-parts.js'
import { TopicPatterns } from './topic-patterns.js'

type Request = RequestOf<typeof CONSUMER_GROUP_HEARTBEAT>
type Parts = GroupParts & { readonly patterns: TopicPatterns; readonly budget: TurnBudget }

/** The first version whose clients choose their member id. */
const OWN_ID_VERSION = 1
/** The total size of the groups whose heartbeats run in one turn of the event loop. Any heartbeat may run the assignor. */
const TURN_BYTES = 1024 * 1024

export function consumerHeartbeats(groupParts: GroupParts): Handler {
  const { source, topics } = groupParts
  const patterns = new TopicPatterns({ version: () => source.state.topicsVersion, all: () => topics.all() })
  const parts = { ...groupParts, patterns, budget: new TurnBudget(TURN_BYTES) }
  return handle(CONSUMER_GROUP_HEARTBEAT, async (request, context) => {
    try {
      const { assignment, ...result } = await respond(parts, request, context)
      return { ...result, assignment: assignment && { topicPartitions: assignment } }
    } catch (error) {
      return { ...failureOf(error), errorCode: groupErrorOf(error) }
    }
  })
}

async function respond(parts: Parts, request: Request, context: RequestContext): Promise<HeartbeatResult> {
  const { groupId, memberEpoch } = request
  const { access } = context
  const coordinator = await parts.coordinators.of(groupId)
  checkUse(access, coordinator.table, groupId)
  checkRequest(request, context)
  const heartbeat = toHeartbeat(
    request,
    context,
    await matchTopics(parts, coordinator.table, request, context),
  )
  // A join's size is unknown until its topics have been looked up.
  await parts.budget.spend(
    memberEpoch === JOIN_EPOCH ? TURN_BYTES : coordinator.table.shares.sizeBytesOf(groupId),
  )
  const { isReadOnly } = coordinator
  const result = await coordinator[isReadOnly ? 'read' : 'change']((table) => {
    checkUse(access, table, groupId, topicsToCheck(heartbeat))
    checkName(access, table, groupId, parts.source.state)
    return table.consumerHeartbeat(groupId, { ...heartbeat, isReadOnly })
  })
  // A deposed coordinator must neither renew a session that its successor ends, nor send a fatal rejection.
  if (!isReadOnly) await coordinator.read(() => undefined)
  return result
}

function checkRequest(request: Request, { version, onRejected }: RequestContext): void {
  const { serverAssignor, subscribedTopicNames } = request
  const { memberTopicsMax, groupBytesMax } = GROUP_LIMITS
  if (isHeartbeatAfterLeave(request))
    throw new KafkaError(ErrorCode.FENCED_MEMBER_EPOCH, 'The member has left the group, and must join again.')
  const problem = problemOf(request, version)
  if (problem !== undefined) {
    onRejected(problem)
    throw new KafkaError(ErrorCode.INVALID_REQUEST, problem)
  }
  if (serverAssignor !== null && !ASSIGNORS.some((name) => name === serverAssignor))
    throw new KafkaError(
      ErrorCode.UNSUPPORTED_ASSIGNOR,
      `Set group.remote.assignor to ${ASSIGNORS.join(' or ')}, not ${serverAssignor}.`,
    )
  const names = subscribedTopicNames ?? []
  if (names.length > memberTopicsMax || names.reduce((sum, name) => sum + name.length, 0) > groupBytesMax)
    throw new KafkaError(
      ErrorCode.GROUP_MAX_SIZE_REACHED,
      `A subscription can have at most ${memberTopicsMax} topics and ${groupBytesMax} bytes.`,
    )
}

/**
 * After max.poll.interval.ms, librdkafka 2.14 can send an ordinary heartbeat with the epoch of a join. INVALID_REQUEST
 * would be fatal for it, whereas a fenced member rejoins.
 */
function isHeartbeatAfterLeave({ memberEpoch, rebalanceTimeoutMs, subscribedTopicNames }: Request): boolean {
  return memberEpoch === JOIN_EPOCH && rebalanceTimeoutMs === -1 && subscribedTopicNames === null
}

function problemOf(request: Request, version: number): string | undefined {
  const { groupId, memberId, instanceId, rackId, memberEpoch } = request
  const { nameLengthMax } = GROUP_LIMITS
  const isJoin = memberEpoch === JOIN_EPOCH
  if ([groupId, memberId, instanceId, rackId].some((id) => id !== null && id.length > nameLengthMax))
    return `The ids of a group, member, instance and rack can have at most ${nameLengthMax} characters.`
  if (groupId === '' || instanceId === '') return 'The group id and the instance id must not be empty.'
  if (memberId === '' && (!isJoin || version >= OWN_ID_VERSION)) return 'The member id must not be empty.'
  if (memberEpoch < 0 && !isLeave(memberEpoch)) return `The member epoch ${memberEpoch} is not valid.`
  if (!isJoin) return undefined
  if (request.rebalanceTimeoutMs <= 0) return 'A join needs a positive rebalance timeout.'
  if ((request.topicPartitions?.length ?? 0) > 0)
    return 'A member must give up its partitions before it joins.'
  return (request.subscribedTopicNames ?? request.subscribedTopicRegex) === null
    ? 'A join needs topic names or a pattern.'
    : undefined
}

/** Resolves the member's pattern on each heartbeat, because only a request has the scopes of its key. */
async function matchTopics(
  { patterns }: Parts,
  table: GroupTable,
  { groupId, memberId, memberEpoch, subscribedTopicRegex }: Request,
  context: RequestContext,
): Promise<readonly string[] | null> {
  if (isLeave(memberEpoch)) return null
  const known = memberEpoch === JOIN_EPOCH ? undefined : table.stored.members(groupId).get(memberId)
  const pattern = subscribedTopicRegex ?? known?.profile.pattern ?? ''
  if (pattern === '' || !context.access.mayConsumeAny) return subscribedTopicRegex === null ? null : []
  return (await patterns.match(pattern, context)).filter((topic) => context.access.allows('consume', topic))
}

/** A pattern needs no check, because it matches only topics that the key may consume. */
function topicsToCheck({ epoch, changes }: ConsumerHeartbeat): readonly string[] | undefined {
  const names = changes.namedTopics ?? []
  return names.length > 0 || epoch === JOIN_EPOCH ? names : undefined
}

function toHeartbeat(
  request: Request,
  { clientId, clientHost, access }: RequestContext,
  matchedTopics: readonly string[] | null,
): ConsumerHeartbeat {
  const { rebalanceTimeoutMs, subscribedTopicNames } = request
  return {
    memberId: request.memberId,
    instanceId: request.instanceId,
    clientId,
    clientHost,
    epoch: request.memberEpoch,
    owned: request.topicPartitions,
    principal: access.principal,
    changes: {
      rackId: request.rackId,
      rebalanceTimeoutMs: rebalanceTimeoutMs > 0 ? rebalanceTimeoutMs : null,
      assignor: ASSIGNORS.find((name) => name === request.serverAssignor) ?? null,
      namedTopics: subscribedTopicNames && [...new Set(subscribedTopicNames)].sort(),
      pattern: request.subscribedTopicRegex,
      matchedTopics,
    },
  }
}
