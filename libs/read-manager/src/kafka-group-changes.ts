import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import { groupLogPartitionOf, type ResponseOf, type SeekKafkaGroupRequest } from '@sluice/contracts'
import { BrokerError, GROUP_LOG, type GroupId } from '@sluice/domain'
import { isClosing, type PartitionInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from './consumer-directory.js'

interface Parts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  readonly directory: Pick<ConsumerDirectory, 'partition' | 'partitions'>
  readonly partitions: Pick<
    PartitionClient,
    'kafkaGroup' | 'changeKafkaGroup' | 'offsets' | 'position' | 'timeOffset'
  >
  readonly timeoutMs: number
}

/** Deletes and moves Kafka groups. Both throw BrokerError GROUP_NOT_FOUND or GROUP_NOT_EMPTY. */
export class KafkaGroupChanges {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Returns the topics whose offsets were deleted. */
  async delete(group: string, topic: string | undefined): Promise<readonly string[]> {
    const { logId, topics } = await this.#find(group, topic)
    await this.#parts.partitions.changeKafkaGroup(logId, { kind: 'delete', group, topic }, this.#parts)
    return topic === undefined ? topics : [topic]
  }

  /** @throws BrokerError PARTITION_NOT_FOUND, OFFSET_OUT_OF_RANGE */
  async seek({
    group,
    topic,
    partition,
    target,
  }: SeekKafkaGroupRequest): Promise<ResponseOf<'seekKafkaGroup'>['partitions']> {
    const { directory, partitions, metadata } = this.#parts
    const { logId } = await this.#find(group, topic)
    const closing = metadata.state.topic(topic)?.closing ?? []
    const moved =
      partition === undefined
        ? directory.partitions(topic).filter(({ number }) => !isClosing({ closing }, number))
        : [await directory.partition(topic, partition)]
    const offsets = await Promise.all(
      moved.map(async (info) => [info.groupId, await this.#offsetOf(info, target)] as const),
    )
    await partitions.changeKafkaGroup(logId, { kind: 'seek', group, topic, offsets }, this.#parts)
    return moved.map(({ name }, i) => ({ partition: name, cursor: offsets[i]![1] }))
  }

  async #find(
    group: string,
    topic: string | undefined,
  ): Promise<{ readonly logId: GroupId; readonly topics: readonly string[] }> {
    const { metadata, partitions } = this.#parts
    await metadata.refresh()
    const log = groupLogPartitionOf(group, metadata.state.partitionsOf(GROUP_LOG))
    const topics = log && (await partitions.kafkaGroup(log.groupId, group, this.#parts))?.topics
    if (log !== undefined && topics !== undefined && (topic === undefined || topics.includes(topic)))
      return { logId: log.groupId, topics }
    const where = topic === undefined ? 'There is' : `Topic ${topic} has`
    throw new BrokerError('GROUP_NOT_FOUND', `${where} no Kafka group ${group}.`, {
      field: 'group',
      outcome: 'no',
    })
  }

  async #offsetOf(
    { groupId, name }: PartitionInfo,
    target: SeekKafkaGroupRequest['target'],
  ): Promise<number> {
    const { partitions } = this.#parts
    if (target.kind === 'time') return partitions.timeOffset(groupId, target.ms, this.#parts)
    if (target.kind === 'latest') return (await partitions.offsets(groupId, 0, this.#parts)).end
    const { logStart, end } = await partitions.position(groupId, 0, this.#parts)
    if (target.kind !== 'offset') return logStart
    if (target.offset >= logStart && target.offset <= end) return target.offset
    throw new BrokerError(
      'OFFSET_OUT_OF_RANGE',
      `Offset ${target.offset} is outside ${name}. Use an offset from ${logStart} to ${end}.`,
      { field: 'offset', outcome: 'no' },
    )
  }
}
