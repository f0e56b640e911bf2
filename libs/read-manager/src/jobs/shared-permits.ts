import type { MetadataFollower } from '@sluice/broker-client'
import { type Permits, RPC, type SharedPermitsCall } from '@sluice/contracts'
import { BrokerError, type TopicName } from '@sluice/domain'
import type { ConsumerInfo } from '@sluice/metadata'
import { GroupNotFound } from '../group-not-found.js'

type Metadata = Pick<MetadataFollower, 'state' | 'refresh' | 'callLeader'>

/**
 * Takes the permits of a shared rate limit. They come from the metadata leader, so that an unavailable topic does not
 * stop a worker's other topics.
 */
export class SharedPermits {
  readonly #metadata: Metadata
  readonly #timeoutMs: number

  constructor(metadata: Metadata, timeoutMs: number) {
    this.#metadata = metadata
    this.#timeoutMs = timeoutMs
  }

  /** @throws BrokerError GROUP_NOT_FOUND, INVALID_REQUEST */
  async take(
    consumer: ConsumerInfo,
    otherTopics: readonly TopicName[],
    demand: Omit<SharedPermitsCall, 'consumerIds'>,
  ): Promise<Permits> {
    const consumerIds = [consumer.id]
    for (const topic of otherTopics) consumerIds.push((await this.#groupIn(topic, consumer)).id)
    // A request is retried only if it hands back no unused permits. Taking permits twice only delays messages, but
    // handing them back twice would exceed the limit.
    const options = { timeoutMs: this.#timeoutMs, retriable: demand.unused === 0 }
    return this.#metadata.callLeader(RPC.SHARED_PERMITS, { consumerIds, ...demand }, options)
  }

  async #groupIn(topic: TopicName, { id, groupName }: ConsumerInfo): Promise<ConsumerInfo> {
    if (groupName === undefined)
      throw new BrokerError('INVALID_REQUEST', `other_topics needs a group, and consumer ${id} has none`, {
        field: 'other_topics',
      })
    if (this.#metadata.state.consumerOfGroup(topic, groupName) === undefined) await this.#metadata.refresh()
    const consumer = this.#metadata.state.consumerOfGroup(topic, groupName)
    if (consumer === undefined) throw new GroupNotFound(groupName, topic)
    return consumer
  }
}
