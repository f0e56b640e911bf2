import type { KafkaGroupDetail, KafkaGroupStats, KafkaGroupSummary } from '@sluice/contracts'
import {
  type ConsumerGroupDescription,
  type GroupDescription,
  type GroupTable,
  isCommitted,
  NO_OFFSET,
  PartitionSet,
} from '@sluice/kafka-groups'
import { assignedPartitions } from '@sluice/kafka-protocol'
import type { KafkaTopics } from '../kafka-topics.js'

/** Describes Kafka groups in the terms of Sluice's RPCs. */
export class GroupViews {
  readonly #topics: KafkaTopics

  constructor(topics: KafkaTopics) {
    this.#topics = topics
  }

  stats(table: GroupTable, group: string): KafkaGroupStats {
    const idleMs = table.idleMs(group)
    const summary = this.summary(table, group)
    return {
      ...summary,
      offsets: this.#offsets(table, summary),
      ...(idleMs === undefined ? { ageMs: Math.round(table.ageMs(group)) } : { idleMs }),
    }
  }

  summary(table: GroupTable, group: string): KafkaGroupSummary {
    const { state, members } = table.describe(group)!
    const names = new Set([
      ...table.subscriptions(group),
      ...table.stored.topics(group).map(({ topic }) => topic),
    ])
    const topics = [...names].flatMap((name) => (name === null ? [] : (this.#topics.named(name)?.name ?? [])))
    return { group, state, memberCount: members.length, topics: topics.sort() }
  }

  detail(table: GroupTable, group: string): KafkaGroupDetail {
    const description = table.describe(group)!
    const { generation, protocol, members } = description
    const partitions = this.#partitionsByMember(description)
    const summary = this.summary(table, group)
    return {
      ...summary,
      generation,
      assignor: protocol,
      members: members.map(({ memberId, instanceId, clientId, clientHost }, i) => ({
        memberId,
        instanceId,
        clientId,
        clientHost,
        partitions: partitions[i]!,
      })),
      offsets: this.#offsets(table, summary),
    }
  }

  #partitionsByMember({ type, state, members }: GroupDescription | ConsumerGroupDescription): number[][] {
    if (type === 'classic')
      return members.map(({ topics, assignment }) =>
        state === 'Stable' && topics !== null ? this.#assigned(assignment) : [],
      )
    return members.map(({ owned }) =>
      new PartitionSet(owned)
        .toList()
        .flatMap(({ topicId, partitions }) =>
          partitions.flatMap((index) => this.#topics.withId(topicId)?.partitions[index]?.groupId ?? []),
        ),
    )
  }

  #assigned(assignment: string): number[] {
    return (assignedPartitions(Buffer.from(assignment, 'base64')) ?? []).flatMap(({ topic, partitions }) =>
      partitions.flatMap((index) => this.#topics.named(topic)?.partitions[index]?.groupId ?? []),
    )
  }

  #offsets(table: GroupTable, { group, topics }: KafkaGroupSummary): KafkaGroupDetail['offsets'] {
    const held = topics
      .filter((name) => this.#topics.queueIdOf(name) !== undefined)
      .flatMap((name) => this.#topics.named(name)!.partitions.map((one) => [one.groupId, NO_OFFSET] as const))
    const committed = table.stored
      .offsets(group)
      .filter(isCommitted)
      .flatMap(({ topicId, partition: index, offset }) => {
        const partition = this.#topics.withId(topicId)?.partitions[index]
        return partition === undefined ? [] : [[partition.groupId, offset] as const]
      })
    return [...new Map<number, number>([...held, ...committed])]
  }
}

/**
 * Returns the views of the first groups, up to and including the one with which their JSON reaches `bytesMax`. It runs as a
 * task, and skips the groups that are deleted meanwhile.
 */
export function* viewsUpTo<View>(
  bytesMax: number,
  table: GroupTable,
  groups: readonly string[],
  viewOf: (group: string) => View,
): Generator<number, { readonly views: View[]; readonly leftCount: number }> {
  const views: View[] = []
  let sizeBytes = 0
  for (const [i, group] of groups.entries()) {
    if (sizeBytes >= bytesMax) return { views, leftCount: groups.length - i }
    yield 1
    if (table.describe(group) === undefined) continue
    const view = viewOf(group)
    sizeBytes += Buffer.byteLength(JSON.stringify(view))
    views.push(view)
  }
  return { views, leftCount: 0 }
}
