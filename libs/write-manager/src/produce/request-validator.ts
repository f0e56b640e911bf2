import { type ActivityReporter, type MetadataFollower, topicNotFound } from '@sluice/broker-client'
import { checkDueTime, type MessageInput, type ProduceRequest, sizeRejection } from '@sluice/contracts'
import {
  BrokerError,
  limitsTimestamps,
  type ProducerId,
  timestampFaultOf,
  type TopicName,
  withOutcome,
} from '@sluice/domain'
import { type Clock, laterTime } from '@sluice/foundation'
import { type PartitionInfo, type ProducerInfo, type TopicInfo, topicRulesOf } from '@sluice/metadata'
import { dedupGroupRejection } from './dedup/mistyped-group.js'
import { awaitClockVote } from './delays/delay-start.js'
import type { ScheduleLogs } from './delays/schedule-logs.js'
import { KeyFence } from './key-fence.js'
import type { PublishContext } from './part.js'
import { hasDedupKey, isPlacedById, type RequestIdentity } from './request-identity.js'

export interface ValidatorParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
  readonly activity: Pick<ActivityReporter, 'seen'>
  readonly scheduleLogs: ScheduleLogs
  readonly topics: { ensureTopic(topic: TopicName, by: string): Promise<void> }
  readonly clock: Clock
  /** `messageBytesMax` applies to a topic that sets no size limit. */
  readonly limits: { readonly messageBytesMax: number }
}

/** Older metadata is refreshed before an id is hashed, so that all write managers choose the same partition. */
const OLD_MS = 20_000
/** Older metadata is refreshed in the background when an id is hashed. */
const FRESH_MS = 5000

/**
 * Validates produce requests against the local copy of the metadata, which it refreshes before it rejects one.
 * Its checks return a promise only if they have to wait.
 */
export class RequestValidator {
  readonly #parts: ValidatorParts
  readonly #keyFence: KeyFence
  /** On the monotonic clock. */
  #refreshedAt = -Infinity

  constructor(parts: ValidatorParts) {
    this.#parts = parts
    this.#keyFence = new KeyFence(parts.metadata, parts.clock)
  }

  /**
   * Checks the producer, and creates the missing topic of a request without a producer. Returns the
   * identity with the scope of the producer's message ids.
   */
  admit(request: ProduceRequest, identity: RequestIdentity): RequestIdentity | Promise<RequestIdentity> {
    const { state } = this.#parts.metadata
    const { producerId, topic } = request
    const producer = producerId === undefined ? undefined : state.producer(producerId)
    const isKnown = producerId === undefined ? state.topic(topic) !== undefined : producer?.topic === topic
    return isKnown ? this.#admitted(identity, producer) : this.#admitAfterRefresh(request, identity)
  }

  /** Checks the messages against their topic. */
  validate(request: ProduceRequest, identity: RequestIdentity): PublishContext | Promise<PublishContext> {
    const ageMs = isPlacedById(request, identity) ? this.#parts.clock.monotonic() - this.#refreshedAt : 0
    if (identity.isRetry || ageMs > OLD_MS || this.#seemsInvalid(request))
      return this.#validateWaiting(request, identity, this.refresh())
    if (ageMs > FRESH_MS) void this.refresh().catch(() => undefined)
    return request.messages.some(isDelayed) || this.#keyFence.holds(request)
      ? this.#validateWaiting(request, identity)
      : this.#contextOf(request, identity, this.#topicOf(request), this.#logWithKeys(request))
  }

  async refresh(): Promise<void> {
    const asked = this.#parts.clock.monotonic()
    await this.#parts.metadata.refresh()
    this.#refreshedAt = Math.max(this.#refreshedAt, asked)
  }

  async #admitAfterRefresh(request: ProduceRequest, identity: RequestIdentity): Promise<RequestIdentity> {
    const { producerId } = request
    if (producerId !== undefined)
      return this.#admitted(identity, await this.#findProducer(request, producerId))
    await this.#createTopic(request, identity.by!)
    return identity
  }

  #admitted(identity: RequestIdentity, producer: ProducerInfo | undefined): RequestIdentity {
    if (producer === undefined) return identity
    const { id, originalId } = producer
    this.#parts.activity.seen('producer', id)
    return originalId === undefined ? identity : { ...identity, originalId }
  }

  async #validateWaiting(
    request: ProduceRequest,
    identity: RequestIdentity,
    refreshing?: Promise<void>,
  ): Promise<PublishContext> {
    if (refreshing !== undefined) await refreshing
    let topic = this.#topicOf(request)
    const tooLarge = this.#sizeRejection(request)
    if (tooLarge !== undefined) throw tooLarge
    const mistyped = dedupGroupRejection(this.#parts.metadata.state, request)
    // The topic's first worker may have started since an earlier attempt was accepted.
    if (mistyped !== undefined) throw identity.isRetry ? withOutcome(mistyped, 'unknown') : mistyped
    if (this.#keyFence.holds(request)) {
      await this.#keyFence.pass(request, identity.isRetry)
      topic = this.#topicOf(request)
    }
    if (!request.messages.some(isDelayed))
      return this.#contextOf(request, identity, topic, this.#logWithKeys(request))
    await this.#checkDelays(request)
    return this.#contextOf(request, identity, topic, await this.#parts.scheduleLogs.open(request.topic))
  }

  #topicOf({ topic: name, topicField }: ProduceRequest): TopicInfo {
    const topic = this.#parts.metadata.state.topic(name)
    if (topic === undefined) throw topicNotFound(name, topicField)
    return topic
  }

  #contextOf(
    request: ProduceRequest,
    identity: RequestIdentity,
    topic: TopicInfo,
    scheduleLog: PartitionInfo | undefined,
  ): PublishContext {
    const { metadata, clock } = this.#parts
    const now = clock.now()
    const jumpMs = clock.jump?.sizeMs ?? 0
    return {
      request,
      identity,
      topic,
      cluster: metadata.state,
      acks: request.acks ?? topic.settings.acks ?? 'quorum',
      now,
      jumpMs,
      clock,
      scheduleLog,
      ticketBase: scheduleLog === undefined ? 0 : metadata.state.ticketBases(topic.name).at(-1)!,
      timestampRejection: timestampRejection(request, topic, now, jumpMs),
    }
  }

  async #findProducer({ topic, topicField }: ProduceRequest, producerId: ProducerId): Promise<ProducerInfo> {
    await this.#parts.metadata.refresh()
    const { state } = this.#parts.metadata
    if (state.topic(topic) === undefined) throw topicNotFound(topic, topicField)
    const producer = state.producer(producerId)
    if (producer?.topic === topic) return producer
    const details = { field: 'producer_id' }
    if (producer === undefined)
      throw new BrokerError('PRODUCER_NOT_FOUND', `producer ${producerId} is not registered`, details)
    const message = `producer ${producerId} is registered for topic ${producer.topic}, not ${topic}`
    throw new BrokerError('PRODUCER_TOPIC_MISMATCH', message, details)
  }

  /** A request that the new topic would reject does not create it. */
  async #createTopic(request: ProduceRequest, by: string): Promise<void> {
    const { metadata, topics } = this.#parts
    await this.refresh()
    if (metadata.state.topic(request.topic) !== undefined) return
    if (request.messages.some(({ partition = 1 }) => partition > 1))
      throw topicNotFound(request.topic, request.topicField)
    const tooLarge = this.#sizeRejection(request)
    if (tooLarge !== undefined) throw tooLarge
    await this.#checkDelays(request)
    await topics.ensureTopic(request.topic, by).catch((error: unknown) => {
      throw withOutcome(error, 'no')
    })
  }

  #sizeRejection(request: ProduceRequest): BrokerError | undefined {
    const { metadata, limits } = this.#parts
    const { settings } = metadata.state.topic(request.topic) ?? {}
    return sizeRejection(request, settings?.messageBytesMax ?? limits.messageBytesMax)
  }

  /** Returns whether a message is too large, names an unknown partition or a mistyped group, or has a timestamp out of bounds. */
  #seemsInvalid(request: ProduceRequest): boolean {
    if (this.#sizeRejection(request) !== undefined) return true
    const { metadata, clock } = this.#parts
    if (dedupGroupRejection(metadata.state, request) !== undefined) return true
    let hasTimestamp = false
    for (const { partition, timestamp } of request.messages) {
      if (partition !== undefined && metadata.state.partition(request.topic, partition) === undefined)
        return true
      hasTimestamp ||= timestamp !== undefined
    }
    if (!hasTimestamp) return false
    const topic = metadata.state.topic(request.topic)
    return timestampRejection(request, topic, clock.now(), clock.jump?.sizeMs) !== undefined
  }

  async #checkDelays(request: ProduceRequest): Promise<void> {
    const { metadata, clock } = this.#parts
    await awaitClockVote(clock, metadata)
    const now = laterTime(clock)
    for (const [i, { delay }] of request.messages.entries())
      if (delay !== undefined) checkDueTime(delay, now, request.single ? '' : `messages[${i}].`)
  }

  /** Returns the topic's schedule log if it may hold one of the request's dedup keys. */
  #logWithKeys(request: ProduceRequest): PartitionInfo | undefined {
    return hasDedupKey(request) ? this.#parts.metadata.state.scheduleLog(request.topic) : undefined
  }
}

function isDelayed({ delay }: MessageInput): boolean {
  return delay !== undefined
}

/** Returns the error for a timestamp outside its topic's bounds, if the producer has set one. */
export function timestampRejection(
  { messages, single }: ProduceRequest,
  topic: TopicInfo | undefined,
  now: number,
  jumpMs: number | undefined,
): BrokerError | undefined {
  const bounds = topicRulesOf(topic)
  if (!limitsTimestamps(bounds)) return undefined
  for (const [i, { timestamp }] of messages.entries()) {
    const fault = timestamp === undefined ? undefined : timestampFaultOf(timestamp, bounds, now, jumpMs)
    if (fault !== undefined)
      return new BrokerError('INVALID_REQUEST', fault, {
        field: single ? 'timestamp' : `messages[${i}].timestamp`,
      })
  }
  return undefined
}
