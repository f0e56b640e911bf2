import { isTransactionalBatch, producerOfClientBatch } from '@sluice/domain'
import { nextTurn } from '@sluice/foundation'
import { ErrorCode, PRODUCE, ProtocolError, type RequestOf, type ResponseOf } from '@sluice/kafka-protocol'
import type { PartitionInfo, TopicInfo } from '@sluice/metadata'
import type { TransactionalWriter } from '@sluice/partition'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import type { QueuedBatch } from '../forwarding/forward-queue.js'
import type { Forwarding } from '../forwarding/open-forwarding.js'
import { handle, type Handler, type RequestContext } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import type { Routing } from '../kafka-client.js'
import { type Failure, failureOf, KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { libraryOf } from '../producer-library.js'
import { aliasOf } from '../transactions/producer-id.js'
import { checkTransactScope } from '../transactions/transaction-access.js'
import type { Converted, Sender } from './batch-intake.js'
import { appendFailureOf, type BatchResult, discard, NOT_LEADER, storeBatch } from './batch-store.js'
import { DEFERRED, ProduceBudget, REQUEST_COST } from './produce-budget.js'

type Request = RequestOf<typeof PRODUCE>

interface Target {
  readonly topic: TopicInfo
  readonly partition: PartitionInfo
}

/** A request yields to the event loop after this much work. */
const STEP_COST = 4 * 1024 * 1024
const NO_BYTES = new Uint8Array()
const REPEATED: Failure = {
  errorCode: ErrorCode.INVALID_RECORD,
  errorMessage: 'A produce request must name each partition only once.',
}
const UNIDENTIFIED: Failure = {
  errorCode: ErrorCode.INVALID_RECORD,
  errorMessage: 'A transactional batch needs a transactional id and a producer id.',
}

export function produceHandler(parts: KafkaParts, forwarding: Forwarding): Handler {
  const producing = new Producing(parts, forwarding)
  return { ...handle(PRODUCE, (request, context) => producing.respond(request, context)), isPipelined: true }
}

/** Serves produce requests. A connection's next request starts once all batches of this one are proposed or queued, which keeps their order. */
class Producing {
  readonly #parts: KafkaParts
  readonly #forwarding: Forwarding
  /**
   * The connections that have had a batch deferred. Their requests get the largest budget, because KafkaJS
   * retries the whole request, which would otherwise stop at the same batch every time.
   */
  readonly #deferred = new WeakSet<KafkaAccess>()

  constructor(parts: KafkaParts, forwarding: Forwarding) {
    this.#parts = parts
    this.#forwarding = forwarding
  }

  async respond(request: Request, context: RequestContext): Promise<ResponseOf<typeof PRODUCE> | undefined> {
    const { client, clientId } = context
    client.library ??= libraryOf(firstBatchOf(request), context.version, clientId)
    if (request.acks === 0) client.skipsAcks = true
    if (typeof request.transactionalId === 'string') client.isTransactional = true
    const routing = client.routingOf(request.acks)
    const mayForward = routing !== 'local'
    if (mayForward) client.forwardedId = clientId
    const isPlain = client.mayBeKafkaJs && request.acks !== 0 && !hasSequences(request)
    if (isPlain && ++client.plainCount > 1) client.hasOverlappingCalls = true
    const pending = await this.#proposeAll(request, context, routing)
    context.startNext()
    let results = await Promise.all(pending)
    if (isPlain) client.plainCount--
    // KafkaJS asks a connected broker for the new leader, so it would never leave one that keeps the connection open.
    if (results.length > 0 && results.every(isNotLeader)) this.#parts.leaders.checkNotCutOff()
    if (request.acks === 0) {
      disconnectOnFailure(results)
      return undefined
    }
    // The batches are stored, so nothing is lost if the client's retry omits them.
    if (client.needsRedirect && isPlain && results.every((result) => !('errorCode' in result))) {
      client.needsRedirect = false
      results = results.map(() => NOT_LEADER)
    }
    const { holds } = this.#forwarding
    if (mayForward && !holds.isEmpty)
      await holds.awaitRelease(clientId, client.isTransactional ? () => client.hasQueuedRequest : undefined)
    let place = 0
    return {
      responses: request.topicData.map(({ name, partitionData }) => ({
        name,
        partitionResponses: partitionData.map(({ index }) => ({
          index,
          baseOffset: -1,
          ...results[place++]!,
        })),
      })),
    }
  }

  /** Proposes the batches in order until the request's budget is spent, and returns a pending result for each. */
  async #proposeAll(
    request: Request,
    context: RequestContext,
    routing: Routing,
  ): Promise<readonly Promise<BatchResult>[]> {
    const mayForward = routing !== 'local'
    const { intake, unsettled, forwarder } = this.#forwarding
    const sender = this.#senderOf(request, context)
    const { budget } = sender
    const pending: Promise<BatchResult>[] = []
    const seen = new Set<number>()
    let mayRefresh = true
    let hasAwaitedElsewhere = false
    let yieldAt = STEP_COST
    for (const { name, partitionData } of request.topicData) {
      if (partitionData.length === 0) continue
      const topic: TopicInfo | Failure = budget.isSpent
        ? DEFERRED
        : await this.#topicOf(name, request, context, mayRefresh).catch((error: unknown) => failureOf(error))
      if ('errorCode' in topic && topic.errorCode !== ErrorCode.TOPIC_AUTHORIZATION_FAILED) mayRefresh = false
      const mayPublish = context.access.allows('publish', name)
      for (const { index, records } of partitionData) {
        if (budget.cost >= yieldAt) {
          yieldAt = budget.cost + STEP_COST
          await nextTurn()
        }
        const batch = records ?? NO_BYTES
        budget.startBatch(batch.length)
        const writer = writerOf(request, batch, context.access)
        const open = mayPublish ? unsettled.add(name, index, batch, writer) : undefined
        const producer = { ...writer, firstSequence: open?.firstSequence }
        const target = 'errorCode' in topic ? topic : this.#admit(topic, index, seen, budget, routing)
        let appending: Promise<BatchResult>
        if ('errorCode' in target) {
          if (target === DEFERRED) this.#deferred.add(context.access)
          appending = Promise.resolve(target)
        } else {
          if (mayForward && forwarder.noteUse(context.client, target.partition) && !hasAwaitedElsewhere) {
            hasAwaitedElsewhere = true
            await forwarder.awaitElsewhere(context.clientId)
          }
          const converted =
            transactionFailureOf(request, batch) ??
            (await intake.convert(batch, target.topic, this.#leading(target), sender, writer))
          const sent = { records: batch, acks: request.acks, producer, signal: sender.signal }
          appending =
            'errorCode' in converted
              ? Promise.resolve(converted)
              : this.#store(target, converted, sent, context, mayForward)
        }
        pending.push(
          appending.then((result) => {
            open?.settle('errorCode' in result ? result.errorCode : ErrorCode.NONE)
            return result
          }),
        )
      }
    }
    return pending
  }

  #senderOf({ acks, topicData }: Request, { access, clientHost, signal }: RequestContext): Sender {
    // A producer with acks=0 never retries, and may disconnect as soon as it has sent its request.
    const needsMore = this.#deferred.has(access) || acks === 0
    return {
      client: `${access.name}/${clientHost}`,
      budget: new ProduceBudget({ topicData }, needsMore ? REQUEST_COST.max : REQUEST_COST.usual),
      signal: acks === 0 ? undefined : signal,
    }
  }

  /** Returns a batch's partition and adds it to `seen`, or returns the reason not to open the batch. */
  #admit(
    topic: TopicInfo,
    index: number,
    seen: Set<number>,
    budget: ProduceBudget,
    routing: Routing,
  ): Target | Failure {
    if (budget.isSpent) return DEFERRED
    try {
      const { topics } = this.#parts
      const partition = topics.partitionOf(topic, index)
      if (routing === 'reject') return NOT_LEADER
      if (routing !== 'forward') topics.leaderOf(topic, index)
      if (seen.has(partition.groupId)) return REPEATED
      seen.add(partition.groupId)
      return { topic, partition }
    } catch (error) {
      return appendFailureOf(error)
    }
  }

  #leading({ partition }: Target): PartitionReplica | undefined {
    const replica = this.#parts.replicas.get(partition.groupId)
    return replica?.isLeading === true ? replica : undefined
  }

  /** @param mayRefresh false if the request has already refreshed the metadata for a missing topic */
  async #topicOf(
    name: string,
    { acks, transactionalId }: Request,
    { access, version }: RequestContext,
    mayRefresh: boolean,
  ): Promise<TopicInfo> {
    access.check('publish', name)
    if (version < 3)
      throw new KafkaError(ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT, 'Use a client for Kafka 0.11 or later.')
    if (transactionalId !== null)
      checkTransactScope(access, transactionalId, this.#parts.source.state.settings)
    if (acks < -1 || acks > 1)
      throw new KafkaError(ErrorCode.INVALID_REQUIRED_ACKS, `acks must be 0, 1 or -1, not ${acks}.`)
    const { topics } = this.#parts
    if (!mayRefresh && topics.named(name) === undefined)
      throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `Topic ${name} does not exist.`)
    return topics.use(name)
  }

  /** Proposes a batch synchronously if this broker leads its partition. Otherwise, it forwards or rejects the batch. */
  #store(
    target: Target,
    converted: Converted,
    batch: QueuedBatch,
    context: RequestContext,
    mayForward: boolean,
  ): Promise<BatchResult> {
    const { forwarder } = this.#forwarding
    const { topic, partition } = target
    const leader = forwarder.isForwarding(context.client, partition)
      ? undefined
      : this.#leading(target)?.leader()
    const write = { topic, acks: batch.acks, producer: batch.producer }
    const local = leader && storeBatch(this.#parts.reader, leader, converted, write)
    if (local === undefined) discard(converted)
    if (mayForward) return forwarder.add(context, partition, batch, local)
    return local?.then((result) => ('isMoved' in result ? NOT_LEADER : result)) ?? Promise.resolve(NOT_LEADER)
  }
}

function firstBatchOf({ topicData }: Request): Uint8Array {
  return topicData[0]?.partitionData[0]?.records ?? NO_BYTES
}

/** A producer is idempotent for all its batches or for none. */
function hasSequences(request: Request): boolean {
  return producerOfClientBatch(firstBatchOf(request)) !== undefined
}

function writerOf(
  { transactionalId }: Request,
  batch: Uint8Array,
  { tenant, producerSpace }: KafkaAccess,
): TransactionalWriter {
  const producer = producerOfClientBatch(batch)
  return {
    transactionalId: isTransactionalBatch(batch) ? (transactionalId ?? undefined) : undefined,
    principal: tenant,
    alias: producerSpace === undefined ? undefined : producer && aliasOf(producer.producerId, producerSpace),
  }
}

function transactionFailureOf({ transactionalId }: Request, batch: Uint8Array): Failure | undefined {
  if (!isTransactionalBatch(batch)) return undefined
  return transactionalId === null || producerOfClientBatch(batch) === undefined ? UNIDENTIFIED : undefined
}

/** A producer with acks=0 learns of a failure only by losing its connection, and then refreshes its metadata. */
function disconnectOnFailure(results: readonly BatchResult[]): void {
  for (const result of results) if ('errorCode' in result) throw new ProtocolError(result.errorMessage)
}

function isNotLeader(result: BatchResult): boolean {
  return 'errorCode' in result && result.errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER
}
