import { type AddRequest, GROUP_LIMITS } from '@sluice/kafka-groups'
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  ErrorCode,
  INIT_PRODUCER_ID,
  ProtocolError,
  type RequestOf,
  type ResponseOf,
} from '@sluice/kafka-protocol'
import { topicLookup } from '../apis/topic-lookup.js'
import { groupErrorOf } from '../groups/group-errors.js'
import type { GroupParts } from '../groups/group-parts.js'
import { handle, type Handler, type RequestContext } from '../handler.js'
import { mapInSteps } from '../in-steps.js'
import { failureOf, KafkaError } from '../kafka-errors.js'
import type { ResponseHolds } from '../forwarding/response-holds.js'
import { forwardAdd, hasCoordinatorMoved } from './forwarded-adds.js'
import { newProducerId } from './producer-id.js'
import { checkTransactScope, TransactionAccess } from './transaction-access.js'
import type { Requester, TransactionCoordinator } from './transaction-coordinator.js'

type Producer = Omit<RequestOf<typeof END_TXN>, 'committed'>

/** The first versions that know PRODUCER_FENCED. Earlier ones get INVALID_PRODUCER_EPOCH. */
const FENCED_VERSION = { init: 4, others: 2 }
/**
 * The version with which KafkaJS adds participants. That client never retries EndTxn, so it has no delayed
 * duplicates, and its commit would fail if the connection were closed.
 */
const KAFKAJS_ADD_VERSION = 1
/** The responses have no field for a message, so the broker logs the reasons for these codes. */
const LOGGED: readonly ErrorCode[] = [
  ErrorCode.INVALID_REQUEST,
  ErrorCode.INVALID_TRANSACTION_TIMEOUT,
  ErrorCode.POLICY_VIOLATION,
  ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
]

export function producerRequestHandlers(parts: GroupParts, holds: ResponseHolds): readonly Handler[] {
  const requests = new ProducerRequests(parts)
  return [
    handle(INIT_PRODUCER_ID, (request, context) => requests.init(request, context)),
    handle(ADD_PARTITIONS_TO_TXN, (request, context) => requests.addPartitions(request, context)),
    handle(ADD_OFFSETS_TO_TXN, (request, context) => requests.addOffsets(request, context)),
    handle(END_TXN, async (request, context) => {
      const response = await requests.end(request, context)
      if (context.client.forwardedId !== undefined) await holds.awaitRelease(context.clientId)
      return response
    }),
  ]
}

/** Serves the requests that a producer sends to its transaction coordinator. */
class ProducerRequests {
  readonly #parts: GroupParts

  constructor(parts: GroupParts) {
    this.#parts = parts
  }

  async init(
    request: RequestOf<typeof INIT_PRODUCER_ID>,
    context: RequestContext,
  ): Promise<ResponseOf<typeof INIT_PRODUCER_ID>> {
    const { transactionalId, transactionTimeoutMs: timeoutMs, producerId, producerEpoch: epoch } = request
    // An idempotent producer that asks for a new epoch gets a new id, as in Kafka.
    if (transactionalId === null) return { producerId: newProducerId(), producerEpoch: 0 }
    try {
      const [coordinator, requester] = await this.#open(transactionalId, context)
      const next = await coordinator.init(requester, {
        ...requester.access.claimant,
        timeoutMs,
        // A new producer of @platformatic/kafka sends the id 0 instead of -1.
        current: producerId > 0n ? { producerId, epoch } : undefined,
      })
      return { producerId: next.producerId, producerEpoch: next.epoch }
    } catch (error) {
      return { errorCode: reportError(error, context, FENCED_VERSION.init), producerEpoch: -1 }
    }
  }

  /** Adds all of the partitions, or none. */
  async addPartitions(
    request: RequestOf<typeof ADD_PARTITIONS_TO_TXN>,
    context: RequestContext,
  ): Promise<ResponseOf<typeof ADD_PARTITIONS_TO_TXN>> {
    const lookUp = topicLookup(this.#parts.topics, context.access, 'publish')
    const checked = await mapInSteps(request.topics, async ({ name, partitions }) => {
      const topic = await lookUp(name)
      return partitions.map((index): ErrorCode | undefined => {
        if (typeof topic !== 'number')
          return index in topic.partitions ? undefined : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        return topic === ErrorCode.NOT_LEADER_OR_FOLLOWER ? ErrorCode.COORDINATOR_NOT_AVAILABLE : topic
      })
    })
    const errorCode = checked.every((codes) => codes.every((code) => code === undefined))
      ? await this.#addOrForward(request, context)
      : ErrorCode.OPERATION_NOT_ATTEMPTED
    return {
      results: request.topics.map(({ name, partitions }, t) => ({
        name,
        results: partitions.map((partitionIndex, p) => ({
          partitionIndex,
          errorCode: checked[t]![p] ?? errorCode,
        })),
      })),
    }
  }

  /** TxnOffsetCommit checks the scopes for the group, because only the group's coordinator knows its topics. */
  async addOffsets(
    request: RequestOf<typeof ADD_OFFSETS_TO_TXN>,
    context: RequestContext,
  ): Promise<ResponseOf<typeof ADD_OFFSETS_TO_TXN>> {
    const { groupId } = request
    const errorCode = await this.#add(request, context, () => {
      if (groupId === '' || groupId.length > GROUP_LIMITS.nameLengthMax)
        throw new KafkaError(ErrorCode.INVALID_GROUP_ID, 'The group id is empty or too long.')
      return { partitions: [], topics: [], groups: [groupId] }
    })
    return { errorCode }
  }

  /** @throws ProtocolError to close a connection that the producer may have abandoned */
  async end(
    request: RequestOf<typeof END_TXN>,
    context: RequestContext,
  ): Promise<ResponseOf<typeof END_TXN>> {
    const { transactionalId, producerId, producerEpoch: epoch, committed } = request
    try {
      const [coordinator, requester] = await this.#open(transactionalId, context)
      const outcome = committed ? 'commit' : 'abort'
      const result = await coordinator.end(requester, {
        producerId,
        epoch,
        outcome,
        connectedAt: context.connectedAt,
      })
      if (result === 'decided') return { errorCode: ErrorCode.NONE }
    } catch (error) {
      return { errorCode: reportError(error, context, FENCED_VERSION.others) }
    }
    throw new ProtocolError(
      'An EndTxn on an old connection may belong to an earlier transaction. The producer must retry it on a new connection.',
    )
  }

  async #addOrForward(
    request: RequestOf<typeof ADD_PARTITIONS_TO_TXN>,
    context: RequestContext,
  ): Promise<ErrorCode> {
    const { client, clientId, version } = context
    const mayForward = version === KAFKAJS_ADD_VERSION && client.needsForwarding(-1)
    if (mayForward) client.forwardedId = clientId
    const errorCode = await this.#add(request, context, () => this.#partitionsOf(request))
    if (!mayForward || !hasCoordinatorMoved(errorCode)) return errorCode
    const { transactionalId, producerId, producerEpoch: epoch } = request
    try {
      const { partitions, topics } = await this.#partitionsOf(request)
      if (partitions.length === 0) return errorCode
      const forwarded = await forwardAdd(
        this.#parts,
        { transactionalId, producerId, epoch, partitions, topics },
        context,
      )
      if (forwarded === ErrorCode.NONE) return forwarded
      throw new KafkaError(
        forwarded,
        `The coordinator of ${transactionalId} did not add the forwarded partitions.`,
      )
    } catch (error) {
      return reportError(error, context, FENCED_VERSION.others)
    }
  }

  async #add(
    { transactionalId, producerId, producerEpoch: epoch }: Producer,
    context: RequestContext,
    resolve: () => Added | Promise<Added>,
  ): Promise<ErrorCode> {
    const { connectedAt, version } = context
    try {
      const [coordinator, requester] = await this.#open(transactionalId, context)
      const added = await resolve()
      if (added.partitions.length + added.groups.length === 0) return ErrorCode.NONE
      const { claimant } = requester.access
      const retriesEnd = version !== KAFKAJS_ADD_VERSION
      await coordinator.add(requester, { ...added, ...claimant, producerId, epoch, connectedAt, retriesEnd })
      return ErrorCode.NONE
    } catch (error) {
      return reportError(error, context, FENCED_VERSION.others)
    }
  }

  async #partitionsOf(request: RequestOf<typeof ADD_PARTITIONS_TO_TXN>): Promise<Added> {
    const partitions = new Set<number>()
    const topics = new Set<string>()
    const named = request.topics.filter((topic) => topic.partitions.length > 0)
    await mapInSteps(named, async ({ name, partitions: indexes }) => {
      const topic = await this.#parts.topics.use(name)
      topics.add(name)
      for (const index of indexes) {
        const partition = topic.partitions[index]
        if (partition === undefined)
          throw new KafkaError(
            ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
            `A partition of ${name} was just removed.`,
          )
        partitions.add(partition.groupId)
      }
    })
    return { partitions: [...partitions], topics: [...topics], groups: [] }
  }

  async #open(
    transactionalId: string,
    { access, signal }: RequestContext,
  ): Promise<readonly [TransactionCoordinator, Requester]> {
    const parts = this.#parts
    const { settings } = parts.source.state
    checkTransactScope(access, transactionalId, settings)
    const { transactions } = await parts.coordinators.of(transactionalId)
    return [transactions, { transactionalId, signal, access: new TransactionAccess(access, parts) }]
  }
}

type Added = Pick<AddRequest, 'partitions' | 'topics' | 'groups'>

/** Returns the code of an error for the request's version, and logs the reason if an operator can fix it. */
function reportError(
  error: unknown,
  { version, onRejected }: RequestContext,
  fencedVersion: number,
): ErrorCode {
  const errorCode = groupErrorOf(error)
  if (LOGGED.includes(errorCode)) onRejected(failureOf(error).errorMessage)
  return errorCode === ErrorCode.PRODUCER_FENCED && version < fencedVersion
    ? ErrorCode.INVALID_PRODUCER_EPOCH
    : errorCode
}
