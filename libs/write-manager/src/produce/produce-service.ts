import {
  type ActivityReporter,
  type MetadataFollower,
  type PartitionClient,
  topicNotFound,
} from '@sluice/broker-client'
import { checkDueTime, type ProduceRequest, sizeRejection } from '@sluice/contracts'
import { BrokerError, type Durability, hasFeature } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import {
  messageBytesMaxOf,
  type PartitionInfo,
  type ProducerInfo,
  type TopicInfo,
  topicRulesOf,
} from '@sluice/metadata'
import type { BatchAccumulators } from './batch-accumulators.js'
import type { RequestIdentity } from './request-identity.js'
import { DedupKeyGuard } from './dedup-key-guard.js'
import { findUnderOwnIds, wasLevelJustRaised } from './compat/unshared-ids.js'
import { EarlierTries } from './earlier-tries.js'
import { checkLevel } from './feature-check.js'
import { MessagePartitioner, type PartLimits, type PlacedPart, type Placing } from './message-partitioner.js'
import { partialFailure, type PartOutcome } from './partial-failure.js'
import { partialResult } from './partial-result.js'
import { type Published, publishedOf, withJobId } from './published.js'
import { oncePerId } from './repeated-ids.js'
import { RequestOrder } from './request-order.js'
import { withOriginalTimestamps } from './original-timestamps.js'
import { withOwnAttempts } from './own-attempts.js'
import type { ScheduleLogs } from './schedule-logs.js'
import { storeFromSource } from './source-parts.js'
import type { StoredPart, Storing } from './stored-part.js'
import { findAged, timestampRejection, withUnknownOutcome } from './timestamp-check.js'
import type { TracedBatches } from './traced-batches.js'

export interface PublishResult {
  /** In request order. */
  readonly messages: readonly Published[]
  /** The weakest durability among the messages. */
  readonly durability: Durability
}

export interface PublishingLimits extends PartLimits {
  readonly produceTimeoutMs: number
  /** The size limit of a topic that sets none. */
  readonly messageBytesMax: number
}

type KeyLookup =
  'addTickets' | 'advanceSource' | 'resolveKeys' | 'findDedupKeys' | 'findIdempotencyKeys' | 'jobStatus'
type Turn = ReturnType<RequestOrder['turnOf']>

interface StoreOptions {
  readonly tries: EarlierTries
  readonly acks: Durability
}

/** Older metadata is refreshed before an id is hashed, so that all write managers choose the same partition. */
const OLD_MS = 20_000
/** Older metadata is refreshed in the background when an id is hashed. */
const FRESH_MS = 5000

export class Publishing {
  readonly #metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  readonly #activity: Pick<ActivityReporter, 'seen'>
  readonly #accumulators: BatchAccumulators
  readonly #client: Pick<PartitionClient, KeyLookup>
  readonly #clock: Clock
  readonly #partitioner: MessagePartitioner
  readonly #dedupKeys: DedupKeyGuard
  readonly #scheduleLogs: ScheduleLogs
  readonly #order = new RequestOrder()
  readonly #timeoutMs: number
  readonly #messageBytesMax: number
  readonly #traced: Pick<TracedBatches, 'note'> | undefined
  /** On the monotonic clock. */
  #refreshedAt = -Infinity

  constructor(parts: {
    readonly metadata: Pick<MetadataFollower, 'state' | 'refresh'>
    readonly activity: Pick<ActivityReporter, 'seen'>
    readonly accumulators: BatchAccumulators
    readonly client: Pick<PartitionClient, KeyLookup>
    readonly scheduleLogs: ScheduleLogs
    readonly clock: Clock
    readonly limits: PublishingLimits
    /** If absent, requests are not traced. */
    readonly traced?: Pick<TracedBatches, 'note'> | undefined
  }) {
    const { accumulators, limits } = parts
    this.#metadata = parts.metadata
    this.#activity = parts.activity
    this.#accumulators = accumulators
    this.#client = parts.client
    this.#scheduleLogs = parts.scheduleLogs
    this.#clock = parts.clock
    this.#timeoutMs = limits.produceTimeoutMs
    this.#messageBytesMax = limits.messageBytesMax
    this.#traced = parts.traced
    this.#partitioner = new MessagePartitioner(limits, accumulators)
    this.#dedupKeys = new DedupKeyGuard({
      client: parts.client,
      clock: parts.clock,
      timeoutMs: this.#timeoutMs,
    })
  }

  /**
   * Publishes a request's messages, and resolves once every message is stored, by this request or by an earlier attempt
   * of it. A message is stored when a quorum of its partition's replicas has it, or when the leader has it if the
   * request or the topic has `acks: leader`.
   * @throws BrokerError TOPIC_NOT_FOUND, PRODUCER_NOT_FOUND, PRODUCER_TOPIC_MISMATCH, PARTITION_NOT_FOUND,
   * MESSAGE_TOO_LARGE, UNSUPPORTED_VERSION, OUT_OF_ORDER, OVERLOADED or NO_QUORUM if nothing is stored; TIMEOUT with outcome
   * `unknown` if messages may be stored. If only some messages are stored, the error says which.
   */
  publish(request: ProduceRequest, identity: RequestIdentity): Promise<PublishResult> {
    const published = this.#publish(request, identity, this.#order.turnOf(request))
    if (identity.isClients && !request.single && request.partialAfterMs === undefined)
      this.#order.remember(request, identity.requestId, published)
    return published.then((result) =>
      result.messages.some(({ duplicate }) => duplicate === true)
        ? this.#withOriginals(request, result)
        : result,
    )
  }

  async #withOriginals(
    { topic }: ProduceRequest,
    { messages, durability }: PublishResult,
  ): Promise<PublishResult> {
    const parts = { state: this.#metadata.state, client: this.#client, clock: this.#clock }
    return { messages: (await withOriginalTimestamps(parts, topic, messages)).map(withJobId), durability }
  }

  async #publish(request: ProduceRequest, sent: RequestIdentity, turn: Turn): Promise<PublishResult> {
    const { originalId } = await this.#checkProducer(request)
    const identity = originalId === undefined ? sent : { ...sent, originalId }
    if (request.clockOffsetMs !== undefined)
      await checkLevel(this.#metadata, 'clock_offset_ms', 'appendTimes')
    if (hasDedupKey(request)) await this.#checkDedupLevel(request)
    if (request.source !== undefined) await checkLevel(this.#metadata, 'source', 'sources')
    if (request.messages.some(({ value }) => value === null)) {
      const isDelayed = request.messages.some(({ value, delay }) => value === null && delay !== undefined)
      await checkLevel(this.#metadata, 'tombstone', isDelayed ? 'delayedTombstones' : 'kafka')
    }
    this.#activity.seen('producer', request.producerId)
    try {
      return await this.#publishTo(await this.#topicFor(request, identity), request, identity, turn)
    } catch (error) {
      if (!isClosed(error) || request.messages.some(({ partition }) => partition !== undefined)) throw error
      // The partition was closed before this process learned of it. Messages that name no partition are placed again.
      await this.#refresh()
      await this.#checkProducer(request)
      return this.#publishTo(await this.#topicFor(request, identity), request, identity, turn)
    }
  }

  spreads(topic: string): boolean {
    return this.#partitioner.chooser.spreads(topic)
  }

  retain(exists: (topic: string) => boolean): void {
    this.#partitioner.chooser.retain(exists)
  }

  async #publishTo(
    topic: TopicInfo,
    request: ProduceRequest,
    identity: RequestIdentity,
    turn: Turn,
  ): Promise<PublishResult> {
    const isDelayed = request.messages.some(({ delay }) => delay !== undefined)
    const scheduleLog = isDelayed ? await this.#scheduleLogFor(request) : this.#logWithKeys(request)
    const placing = {
      request,
      identity,
      topic,
      groups: this.#metadata.state,
      scheduleLog,
      now: this.#clock.now(),
    }
    const untimely = timestampRejection(request, topicRulesOf(topic), placing.now)
    if (untimely !== undefined) return this.#resultOf(request, await this.#findAged(placing, untimely))
    if (request.source !== undefined) {
      await turn?.()
      const senders = {
        accumulators: this.#accumulators,
        client: this.#client,
        guard: this.#dedupKeys,
        timeoutMs: this.#timeoutMs,
      }
      return this.#resultOf(request, await storeFromSource(placing, senders))
    }
    const sharesIds = this.#sharesIds(placing)
    const found =
      sharesIds && wasLevelJustRaised(this.#metadata.state.settings, placing.now)
        ? await findUnderOwnIds(placing, this.#partitioner, (parts) => this.#triesOf(parts))
        : []
    const parts = sharesIds
      ? this.#partitioner.placeInRuns(placing, new Set(found.flatMap(({ part }) => part.places)))
      : this.#placeUnshared(placing)
    // A pipelined request waits only now, so that its records are prepared while the previous request is being stored.
    if (turn !== undefined) await turn()
    const tries = this.#triesOf(parts)
    const acks = this.#acksOf(request, topic)
    const storeEach = (part: PlacedPart): Promise<StoredPart> => this.#store(part, { tries, acks })
    const store =
      parts.length > 1 && request.messages.some(({ messageId }) => messageId !== undefined)
        ? oncePerId(storeEach)
        : storeEach
    const storing = hasDedupKey(request)
      ? await this.#storeKeyed(placing, parts, store)
      : parts.map((part) => ({ part, stored: store(part) }))
    return this.#resultOf(request, found.length === 0 ? storing : [...found, ...storing])
  }

  async #storeKeyed(
    placing: Placing,
    parts: readonly PlacedPart[],
    store: (part: PlacedPart) => Promise<StoredPart>,
  ): Promise<readonly Storing[]> {
    const storing = await this.#dedupKeys.store(placing, parts, store)
    if (!hasFeature(this.#metadata.state.settings.featureLevel, 'heldKeys')) return storing
    return withOwnAttempts(placing, storing, { client: this.#client, timeoutMs: this.#timeoutMs })
  }

  async #checkDedupLevel({ messages, source }: ProduceRequest): Promise<void> {
    if (messages.some(({ dedupGroup }) => dedupGroup !== undefined))
      await checkLevel(this.#metadata, 'dedup_until', 'heldKeys')
    else if (
      messages.some(({ dedupKey, delay }) => dedupKey !== undefined && (delay ?? source) !== undefined)
    )
      await checkLevel(this.#metadata, 'dedup_key', 'heldKeys', 'dedup_key with a delay or a source')
    else await checkLevel(this.#metadata, 'dedup_key', 'dedupKeys')
  }

  /** Returns the topic's schedule log if it may hold one of the request's dedup keys. */
  #logWithKeys(request: ProduceRequest): PartitionInfo | undefined {
    const { state } = this.#metadata
    return hasDedupKey(request) && hasFeature(state.settings.featureLevel, 'heldKeys')
      ? state.scheduleLog(request.topic)
      : undefined
  }

  async #findAged(placing: Placing, rejection: BrokerError): Promise<readonly Storing[]> {
    const { request, identity } = placing
    if (request.source !== undefined) throw withUnknownOutcome(rejection)
    if (!this.#partitioner.placesById(request, identity))
      throw identity.isRetry ? withUnknownOutcome(rejection) : rejection
    const parts = this.#sharesIds(placing)
      ? this.#partitioner.placeInRuns(placing, new Set())
      : this.#partitioner.placeEach(placing)
    return findAged(placing, parts, rejection, { client: this.#client, timeoutMs: this.#timeoutMs })
  }

  async #resultOf(request: ProduceRequest, storing: readonly Storing[]): Promise<PublishResult> {
    const rules = () => topicRulesOf(this.#metadata.state.topic(request.topic))
    const waitMs = request.partialAfterMs
    if (waitMs !== undefined) return partialResult(request, storing, { waitMs, rules: rules() })
    if (request.messages.length > 1) return this.#awaitAll(request, storing)
    const { part } = storing[0]!
    const stored = await storing[0]!.stored
    return { messages: publishedOf(request, part, stored, rules()), durability: stored.stored.durability }
  }

  /** Without the feature, a retry may reach an older write manager that uses one idempotency key per message. */
  #sharesIds({ request, identity }: Placing): boolean {
    return (
      request.messages.length > 1 &&
      hasFeature(this.#metadata.state.settings.featureLevel, 'sharedDedupIds') &&
      this.#partitioner.placesById(request, identity)
    )
  }

  #placeUnshared(placing: Placing): readonly PlacedPart[] {
    return this.#partitioner.placesById(placing.request, placing.identity)
      ? this.#partitioner.placeEach(placing)
      : this.#partitioner.placeFreely(placing)
  }

  #triesOf(parts: readonly PlacedPart[]): EarlierTries {
    return new EarlierTries(parts, this.#client, { timeoutMs: this.#timeoutMs })
  }

  async #awaitAll(request: ProduceRequest, parts: readonly Storing[]): Promise<PublishResult> {
    const settled = await Promise.allSettled(parts.map(({ stored }) => Promise.resolve(stored)))
    const published: Published[] = new Array<Published>(request.messages.length)
    const rules = topicRulesOf(this.#metadata.state.topic(request.topic))
    const outcomes: PartOutcome[] = []
    for (const [i, outcome] of settled.entries()) {
      const { part } = parts[i]!
      const { places } = part
      if (outcome.status === 'rejected') {
        const error: unknown = outcome.reason
        outcomes.push({ partition: part.partition.name, places, kind: 'failed', error })
        continue
      }
      const { partition, stored } = outcome.value
      const { baseOffset, durability } = stored
      outcomes.push({ partition: partition.name, places, kind: 'stored', baseOffset, durability })
      for (const [k, one] of publishedOf(request, part, outcome.value, rules).entries())
        published[places[k]!] = one
    }
    if (outcomes.some(({ kind }) => kind === 'failed')) throw partialFailure(outcomes, published.length)
    const isLeaders = outcomes.some((outcome) => outcome.kind === 'stored' && outcome.durability === 'leader')
    return { messages: published, durability: isLeaders ? 'leader' : 'quorum' }
  }

  /** Older brokers support only `quorum`. */
  #acksOf({ acks }: ProduceRequest, { settings }: TopicInfo): Durability {
    const isKnown = hasFeature(this.#metadata.state.settings.featureLevel, 'leaderAcks')
    return isKnown ? (acks ?? settings.acks ?? 'quorum') : 'quorum'
  }

  /**
   * Stores a request's messages for one partition. They are queued synchronously, so that each partition keeps the
   * request's order, unless an earlier attempt has to be looked up in other partitions first.
   */
  #store(part: PlacedPart, { tries, acks }: StoreOptions): Promise<StoredPart> {
    if (part.earlier.length === 0) return this.#send(part, acks)
    return tries.find(part).then((found) => found ?? this.#send(part, acks))
  }

  async #send(part: PlacedPart, acks: Durability): Promise<StoredPart> {
    const { partition, records, sizeBytes, identity } = part
    this.#traced?.note(identity.id)
    const accumulator = this.#accumulators.to(partition)
    return { partition, stored: await accumulator.add(records, sizeBytes, identity, acks) }
  }

  /**
   * Returns the request's topic. The metadata is refreshed first if the request names an unknown partition, has a
   * message that seems to break a limit, is a retry, or hashes an id over partitions that may be out of date.
   */
  async #topicFor(request: ProduceRequest, identity: RequestIdentity): Promise<TopicInfo> {
    const isUnknown = (number: number | undefined): boolean =>
      number !== undefined && this.#metadata.state.partition(request.topic, number) === undefined
    const isNamed = request.messages.some(({ partition }) => isUnknown(partition))
    const byId = this.#partitioner.placesById(request, identity)
    const bounds = topicRulesOf(this.#metadata.state.topic(request.topic))
    let rejection = this.#sizeRejection(request)
    const breaksLimit = (rejection ?? timestampRejection(request, bounds, this.#clock.now())) !== undefined
    if (isNamed || breaksLimit || identity.isRetry || (byId && this.#isOlderThan(OLD_MS))) {
      await this.#refresh()
      rejection = this.#sizeRejection(request)
    } else if (byId && this.#isOlderThan(FRESH_MS)) void this.#refresh().catch(() => undefined)
    const topic = this.#metadata.state.topic(request.topic)
    if (topic === undefined) throw topicNotFound(request.topic, request.topicField)
    if (rejection !== undefined) throw rejection
    return topic
  }

  #sizeRejection(request: ProduceRequest): BrokerError | undefined {
    const { state } = this.#metadata
    const topic = state.topic(request.topic)
    const bytesMax = messageBytesMaxOf(topic?.settings, state.settings.featureLevel, this.#messageBytesMax)
    return sizeRejection(request, bytesMax)
  }

  #isOlderThan(ms: number): boolean {
    return this.#clock.monotonic() - this.#refreshedAt > ms
  }

  async #refresh(): Promise<void> {
    const asked = this.#clock.monotonic()
    await this.#metadata.refresh()
    this.#refreshedAt = Math.max(this.#refreshedAt, asked)
  }

  async #checkProducer(request: ProduceRequest): Promise<ProducerInfo> {
    const known = this.#metadata.state.producer(request.producerId)
    return known?.topic === request.topic ? known : this.#findProducer(request)
  }

  /**
   * Validates the delays of a request's messages, and returns the topic's schedule log.
   * @throws BrokerError INVALID_REQUEST, UNSUPPORTED_VERSION
   */
  async #scheduleLogFor({ topic, messages, single }: ProduceRequest): Promise<PartitionInfo> {
    const now = this.#clock.now()
    for (const [i, { delay }] of messages.entries())
      if (delay !== undefined) checkDueTime(delay, now, single ? '' : `messages[${i}].`)
    await checkLevel(this.#metadata, 'delay_ms', 'sources')
    if (messages.some(({ delay }) => delay?.cancels === true))
      await checkLevel(this.#metadata, 'cancel_schedule_id', 'sourceCancellations')
    return this.#scheduleLogs.open(topic)
  }

  async #findProducer({ producerId, topic, topicField }: ProduceRequest): Promise<ProducerInfo> {
    await this.#metadata.refresh()
    const { state } = this.#metadata
    if (state.topic(topic) === undefined) throw topicNotFound(topic, topicField)
    const producer = state.producer(producerId)
    if (producer === undefined)
      throw new BrokerError('PRODUCER_NOT_FOUND', `producer ${producerId} is not registered`, {
        field: 'producer_id',
      })
    if (producer.topic !== topic)
      throw new BrokerError(
        'PRODUCER_TOPIC_MISMATCH',
        `producer ${producerId} is registered for topic ${producer.topic}, not ${topic}`,
        { field: 'producer_id' },
      )
    return producer
  }
}

function hasDedupKey({ messages }: ProduceRequest): boolean {
  return messages.some(({ dedupKey }) => dedupKey !== undefined)
}

/** Returns whether nothing was stored because a partition is closed or has been deleted, possibly with its topic. */
function isClosed(error: unknown): boolean {
  if (!(error instanceof BrokerError) || error.outcome !== 'no') return false
  return error.code === 'PARTITION_CLOSED' || error.code === 'TOPIC_NOT_FOUND'
}
