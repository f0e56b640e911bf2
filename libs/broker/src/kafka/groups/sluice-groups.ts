import { type CommittedOffset, type GroupTable, isCommitted } from '@sluice/kafka-groups'
import type { TopicInfo } from '@sluice/metadata'
import type { KafkaAccess } from '../kafka-access.js'
import type { KafkaParts } from '../kafka-parts.js'

const TIME = { timeoutMs: 3000 }

/**
 * Sluice's own consumer groups as Kafka clients see them: groups without members, whose offsets cannot be changed. A Kafka
 * group with the same name starts at their position, so that a service can change its client library.
 */
export class SluiceGroups {
  readonly #parts: Pick<KafkaParts, 'source' | 'topics' | 'client'>

  constructor(parts: Pick<KafkaParts, 'source' | 'topics' | 'client'>) {
    this.#parts = parts
  }

  /** Returns the names of the groups that a key may read, each with the topics in which it may. */
  readable(access: KafkaAccess): ReadonlyMap<string, readonly string[]> {
    const groups = new Map<string, string[]>()
    for (const { groupName, topic } of this.#parts.source.state.groupConsumers())
      if (mayReadTopic(access, topic)) groups.set(groupName!, [...(groups.get(groupName!) ?? []), topic])
    return groups
  }

  /**
   * Returns a group's position in those of the topics for which the Kafka group with its name has no offsets. With
   * leases, the position is the oldest unfinished message.
   * @throws BrokerError if a partition's leader does not respond
   */
  async inherited(
    group: string,
    names: readonly string[],
    { table, access }: { readonly table: GroupTable; readonly access: KafkaAccess },
  ): Promise<CommittedOffset[]> {
    const { source, topics } = this.#parts
    const positions = [...new Set(names)].flatMap((name) => {
      const consumer = source.state.consumerOfGroup(name, group)
      const topic = consumer && topics.named(name)
      if (consumer === undefined || topic === undefined || !mayReadTopic(access, name)) return []
      const hasOffsets = table.stored
        .topics(group)
        .some(
          ({ topicId, partitions }) =>
            topicId === topics.idOf(topic) && [...partitions.values()].some(isCommitted),
        )
      return hasOffsets ? [] : this.#positions(topic, consumer.id)
    })
    return Promise.all(positions)
  }

  #positions(topic: TopicInfo, consumerId: number): Promise<CommittedOffset>[] {
    const { client, topics } = this.#parts
    return topic.partitions.map(async ({ groupId }, partition) => {
      const { cursor } = await client.offsets(groupId, consumerId, TIME)
      return {
        topicId: topics.idOf(topic),
        topic: topic.name,
        partition,
        offset: cursor,
        leaderEpoch: -1,
        metadata: '',
      }
    })
  }
}

function mayReadTopic(access: KafkaAccess, topic: string): boolean {
  return access.mayView || access.allows('consume', topic)
}
