import { type CommittedOffset, type GroupTable, isCommitted } from '@sluice/kafka-groups'
import type { TopicInfo } from '@sluice/metadata'
import type { KafkaAccess } from '../kafka-access.js'
import type { KafkaParts } from '../kafka-parts.js'
import { ResetDetector } from './reset-detector.js'

interface Viewer {
  readonly table: GroupTable
  readonly access: KafkaAccess
}

interface StandIn {
  readonly topic: TopicInfo
  readonly consumerId: number
}

const TIME = { timeoutMs: 3000 }

/**
 * Sluice's own consumer groups as Kafka clients see them: groups without members, whose offsets cannot be changed. A Kafka
 * group with the same name starts at their position, so that a service can change its client library.
 */
export class SluiceGroups {
  readonly #parts: Pick<KafkaParts, 'source' | 'topics' | 'client'>
  readonly #resets = new ResetDetector()

  constructor(parts: Pick<KafkaParts, 'source' | 'topics' | 'client'>) {
    this.#parts = parts
  }

  /** Returns the names of the groups that a key may read, each with the topics in which it may. */
  readable(access: KafkaAccess): ReadonlyMap<string, readonly string[]> {
    const groups = new Map<string, string[]>()
    for (const { groupName, topic } of this.#parts.source.state.groupConsumers()) {
      if (!mayReadTopic(access, topic)) continue
      if (!groups.has(groupName!)) groups.set(groupName!, [])
      groups.get(groupName!)!.push(topic)
    }
    return groups
  }

  noteTool(access: KafkaAccess): void {
    this.#resets.noteTool(access)
  }

  noteFetch(access: KafkaAccess, group: string, offsets: readonly CommittedOffset[]): void {
    for (const offset of offsets) {
      const consumer = this.#parts.source.state.consumerOfGroup(offset.topic, group)
      if (consumer !== undefined) this.#resets.noteFetch(access, consumer.id, offset)
    }
  }

  /** Returns the topics in which a commit without membership tries to reset a Sluice group. */
  resetTopics(
    group: string,
    offsets: readonly CommittedOffset[],
    { table, access }: Viewer,
  ): ReadonlySet<string> {
    const readOnly = this.#readOnly(
      group,
      offsets.map(({ topic }) => topic),
      table,
    )
    const resets = offsets.filter((offset) => {
      const consumerId = readOnly.get(offset.topic)
      return consumerId !== undefined && this.#resets.isReset(access, consumerId, offset)
    })
    return new Set(resets.map(({ topic }) => topic))
  }

  /** Returns true if a tool joins an empty group to reset a Sluice group, as the admin client of KafkaJS does. */
  joinsToReset(group: string, topics: readonly string[], { table, access }: Viewer): boolean {
    return (
      this.#resets.isTool(access) &&
      table.subscriptions(group).size === 0 &&
      this.#readOnly(group, topics, table).size > 0
    )
  }

  /** Returns those of the topics in which a Sluice group has a position and the Kafka group with its name has none. */
  standIns(group: string, names: readonly string[], table: GroupTable): ReadonlyMap<string, StandIn> {
    const { source, topics } = this.#parts
    const standIns = new Map<string, StandIn>()
    for (const name of new Set(names)) {
      const consumer = source.state.consumerOfGroup(name, group)
      const topic = consumer && topics.named(name)
      if (consumer === undefined || topic === undefined) continue
      const topicId = topics.idOf(topic)
      if (
        !topic.partitions.some((_, partition) =>
          isCommitted(table.stored.offset(group, { topicId, partition })),
        )
      )
        standIns.set(name, { topic, consumerId: consumer.id })
    }
    return standIns
  }

  /**
   * Returns a group's position in those of the topics for which the Kafka group with its name has no offsets. With
   * leases, the position is the oldest unfinished message.
   * @throws BrokerError if a partition's leader does not respond
   */
  async inherited(
    group: string,
    names: readonly string[],
    { table, access }: Viewer,
  ): Promise<CommittedOffset[]> {
    const positions = [...this.standIns(group, names, table).values()]
      .filter(({ topic }) => mayReadTopic(access, topic.name))
      .flatMap((standIn) => this.#positions(standIn))
    return Promise.all(positions)
  }

  /** Returns, by topic, the consumer ids of the Sluice groups that Kafka clients see or that have replaced the Kafka group. */
  #readOnly(group: string, topics: readonly string[], table: GroupTable): ReadonlyMap<string, number> {
    const standIns = this.standIns(group, topics, table)
    const consumerIds = new Map<string, number>()
    for (const topic of topics) {
      const consumer = this.#parts.source.state.consumerOfGroup(topic, group)
      if (consumer !== undefined && (consumer.start === 'kafka' || standIns.has(topic)))
        consumerIds.set(topic, consumer.id)
    }
    return consumerIds
  }

  #positions({ topic, consumerId }: StandIn): Promise<CommittedOffset>[] {
    const { client, topics } = this.#parts
    return topic.partitions.map(async ({ groupId: raftGroupId }, partition) => {
      const { cursor } = await client.offsets(raftGroupId, consumerId, TIME)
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
