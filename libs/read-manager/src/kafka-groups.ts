import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import { groupLogPartitionOf, type KafkaGroupDetail, kafkaLagOf, type ResponseOf } from '@sluice/contracts'
import { BrokerError, GROUP_LOG } from '@sluice/domain'
import type { TopicInfo } from '@sluice/metadata'

type KafkaGroup = NonNullable<ResponseOf<'getGroup'>['kafka_group']>

interface Parts {
  readonly metadata: Pick<MetadataFollower, 'state'>
  readonly partitions: Pick<PartitionClient, 'kafkaGroups' | 'kafkaGroup' | 'offsets'>
}

/** The timeout is short, so that an unavailable group log does not hold up requests about Sluice's own groups. */
const TIME = { timeoutMs: 2000 }

/** Reads Kafka's consumer groups from their coordinators. The caller refreshes the metadata first. */
export class KafkaGroups {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Returns the response fields that list Kafka groups. There are none if the cluster has no group log. */
  async list(): Promise<Pick<ResponseOf<'listGroups'>, 'kafka_groups' | 'kafka_unavailable'>> {
    const { metadata, partitions } = this.#parts
    const log = metadata.state.topic(GROUP_LOG)
    if (log === undefined) return {}
    const lists = await Promise.all(
      log.partitions.map(({ groupId }) => partitions.kafkaGroups(groupId, TIME).catch(ignoreUnavailable)),
    )
    const groups = lists.flatMap((list) => list ?? []).sort((a, b) => a.group.localeCompare(b.group))
    return {
      kafka_groups: groups.map(({ group, state, memberCount, topics }) => ({
        group,
        protocol: 'kafka',
        state,
        member_count: memberCount,
        topics: [...topics],
      })),
      ...(lists.includes(undefined) ? { kafka_unavailable: true } : {}),
    }
  }

  /** Returns the response fields that describe a Kafka group. @throws BrokerError unless `mayBeUnavailable` is set */
  async find(
    group: string,
    { mayBeUnavailable }: { readonly mayBeUnavailable: boolean },
  ): Promise<Pick<ResponseOf<'getGroup'>, 'kafka_group' | 'kafka_unavailable'>> {
    try {
      const found = await this.#describe(group)
      return found === undefined ? {} : { kafka_group: found }
    } catch (error) {
      if (mayBeUnavailable && error instanceof BrokerError) return { kafka_unavailable: true }
      throw error
    }
  }

  async #describe(group: string): Promise<KafkaGroup | undefined> {
    const { metadata, partitions } = this.#parts
    const home = groupLogPartitionOf(group, metadata.state.topic(GROUP_LOG)?.partitions ?? [])
    const detail = home && (await partitions.kafkaGroup(home.groupId, group, TIME))
    if (detail === undefined) return undefined
    const topics = detail.topics.flatMap((name) => metadata.state.topic(name) ?? [])
    return {
      group,
      protocol: 'kafka',
      state: detail.state,
      generation: detail.generation,
      assignor: detail.assignor,
      members: detail.members.map((member) => ({
        member: member.memberId,
        instance_id: member.instanceId,
        client_id: member.clientId,
        client_host: member.clientHost,
        partitions: member.partitions.flatMap((id) => metadata.state.partitionByGroup(id)?.name ?? []),
      })),
      topics: await Promise.all(topics.map((topic) => this.#positions(topic, detail))),
    }
  }

  async #positions(topic: TopicInfo, { offsets }: KafkaGroupDetail): Promise<KafkaGroup['topics'][number]> {
    const cursors = new Map(offsets)
    const partitions = await Promise.all(
      topic.partitions.map(async ({ groupId, name }, index) => {
        const range = await this.#parts.partitions.offsets(groupId, 0, TIME)
        const cursor = cursors.get(groupId) ?? null
        const lag = cursor === null ? null : kafkaLagOf(cursor, range)
        return { partition: name, index, cursor, end: range.end, lag }
      }),
    )
    return { topic: topic.name, lag: partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0), partitions }
  }
}

/** Turns the failure of a request to a broker into `undefined`, and rethrows any other error. */
function ignoreUnavailable(error: unknown): undefined {
  if (!(error instanceof BrokerError)) throw error
  return undefined
}
