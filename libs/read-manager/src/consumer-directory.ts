import { type MetadataFollower, topicNotFound } from '@sluice/broker-client'
import { BrokerError, type ConsumerId, type TopicName } from '@sluice/domain'
import type { ConsumerInfo, PartitionInfo, TopicInfo } from '@sluice/metadata'

export interface ConsumerIdentity {
  readonly consumerId: ConsumerId
  readonly topic: TopicName
  /** `topic` or `topic_name`, as the client sent it, for error responses. */
  readonly topicField: string
}

/** The most standalone consumers that the directory remembers. Forgetting one costs a refresh. */
const STANDALONE_MAX = 10_000

/**
 * Looks up consumers, topics and partitions in the metadata. After a miss it refreshes the metadata and looks again, so
 * that a registration which has just been confirmed is always found.
 */
export class ConsumerDirectory {
  readonly #metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  /** The ephemeral consumers with leases that were still no groups after a refresh. */
  readonly #standalone = new Set<ConsumerId>()

  constructor(metadata: Pick<MetadataFollower, 'state' | 'refresh'>) {
    this.#metadata = metadata
  }

  /** @throws BrokerError TOPIC_NOT_FOUND, CONSUMER_NOT_FOUND, CONSUMER_TOPIC_MISMATCH */
  async consumer(identity: ConsumerIdentity): Promise<ConsumerInfo> {
    const known = this.#metadata.state.consumer(identity.consumerId)
    if (known?.topic === identity.topic && !this.#mayBeGroup(known)) return known
    await this.#metadata.refresh()
    const { state } = this.#metadata
    if (state.topic(identity.topic) === undefined) throw topicNotFound(identity.topic, identity.topicField)
    const consumer = state.consumer(identity.consumerId)
    if (consumer === undefined)
      throw new BrokerError('CONSUMER_NOT_FOUND', `consumer ${identity.consumerId} is not registered`, {
        field: 'consumer_id',
      })
    if (consumer.topic !== identity.topic)
      throw new BrokerError(
        'CONSUMER_TOPIC_MISMATCH',
        `consumer ${consumer.id} is registered for topic ${consumer.topic}, not ${identity.topic}`,
        { field: 'consumer_id' },
      )
    if (this.#standalone.size === STANDALONE_MAX) this.#standalone.clear()
    if (this.#mayBeGroup(consumer)) this.#standalone.add(consumer.id)
    return consumer
  }

  /** Like `consumer`, but refreshes the metadata if the consumer appears paused: it may just have been resumed. */
  async reader(identity: ConsumerIdentity): Promise<ConsumerInfo> {
    const known = await this.consumer(identity)
    if (known.isPaused !== true) return known
    await this.#metadata.refresh()
    return this.consumer(identity)
  }

  /** Returns true if a consumer may be a new group, which lacks its name and its inherited pause until it is named. */
  #mayBeGroup({ id, isEphemeral, leases }: ConsumerInfo): boolean {
    return isEphemeral === true && leases !== undefined && !this.#standalone.has(id)
  }

  /** @throws BrokerError TOPIC_NOT_FOUND */
  async topic(name: TopicName): Promise<TopicInfo> {
    const known = this.#metadata.state.topic(name)
    if (known !== undefined) return known
    await this.#metadata.refresh()
    const topic = this.#metadata.state.topic(name)
    if (topic === undefined) throw topicNotFound(name, 'topic')
    return topic
  }

  /** @throws BrokerError PARTITION_NOT_FOUND naming the field `partition` */
  async partition(topic: TopicName, number: number): Promise<PartitionInfo> {
    const known = this.#metadata.state.partition(topic, number)
    if (known !== undefined) return known
    await this.#metadata.refresh()
    const { state } = this.#metadata
    const partition = state.partition(topic, number)
    if (partition === undefined)
      throw new BrokerError(
        'PARTITION_NOT_FOUND',
        `partition ${topic}.${number} does not exist; topic ${topic} has ${state.partitionsOf(topic).length} partitions`,
        { field: 'partition' },
      )
    return partition
  }

  /** Sorted by number. A partition that was just added may be missing. */
  partitions(topic: TopicName): readonly PartitionInfo[] {
    return this.#metadata.state.partitionsOf(topic)
  }

  /** Like `partitions`, but refreshes the metadata first, so that none is missing. */
  async freshPartitions(topic: TopicName): Promise<readonly PartitionInfo[]> {
    await this.#metadata.refresh()
    return this.partitions(topic)
  }
}

export function hasNoMembers({ id }: ConsumerInfo): BrokerError {
  return new BrokerError(
    'INVALID_REQUEST',
    `consumer ${id} has no members: member requires "ack": "each" with "order": "partition"`,
    { field: 'member' },
  )
}
