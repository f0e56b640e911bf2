import { brokerRpc, badResponse, emptyJson, partitionRpc } from '../calls/define-rpc.js'
import { list, struct, text, u32 } from '../calls/field.js'
import * as json from '../calls/json-shape.js'
import type { OffsetsResponse, PositionResponse } from './cursors.js'

const membersResponse = json.object({
  members: json.array(json.object({ member: json.string, partitions: json.array(json.number) })),
  moves: json.array(
    json.object({
      partition: json.number,
      from: json.optional(json.string),
      to: json.string,
      at: json.number,
      why: json.string,
    }),
  ),
})
export type MembersResponse = json.Of<typeof membersResponse>

export const permits = json.object({ granted: json.number, retryAfterMs: json.figure })
export type Permits = json.Of<typeof permits>

export const KAFKA_GROUP = {
  group: json.string,
  state: json.string,
  memberCount: json.number,
  /** The topics that the group subscribes to or has offsets for. */
  topics: json.array(json.string),
}
const summary = json.object(KAFKA_GROUP)
export type KafkaGroupSummary = json.Of<typeof summary>

/** Committed offsets by Raft group id. In a work queue, a partition without one has -1, so that all of it is lag. */
export const kafkaOffsets = json.array(json.pair(json.number, json.number))

const detail = json.object({
  ...KAFKA_GROUP,
  generation: json.number,
  assignor: json.string,
  members: json.array(
    json.object({
      memberId: json.string,
      instanceId: json.nullable(json.string),
      clientId: json.string,
      clientHost: json.string,
      /** Raft group ids. */
      partitions: json.array(json.number),
    }),
  ),
  offsets: kafkaOffsets,
})
export type KafkaGroupDetail = json.Of<typeof detail>

const query = json.object({
  group: json.optional(json.string),
  page: json.optional(json.object({ after: json.string, withOffsets: json.boolean })),
})
export type KafkaGroupsQuery = json.Of<typeof query>

const page = json.object({
  /** Ordered by the UTF-16 code units of their names. */
  groups: json.array(json.object({ ...KAFKA_GROUP, offsets: json.optional(kafkaOffsets) })),
  hasMore: json.boolean,
})
export type KafkaGroupPage = json.Of<typeof page>

const change = json.union(
  json.object({ kind: json.oneOf('delete'), group: json.string, topic: json.optional(json.string) }),
  json.object({ kind: json.oneOf('seek'), group: json.string, topic: json.string, offsets: kafkaOffsets }),
)
export type KafkaGroupChange = json.Of<typeof change>

/** Has Kafka's topic id and partition index. */
const partitionKey = json.object({ topicId: json.string, topic: json.string, partition: json.number })
export type KafkaPartitionKey = json.Of<typeof partitionKey>

const lowestOffset = json.object({ group: json.string, offset: json.number })
export type KafkaLowestOffset = json.Of<typeof lowestOffset>

/** RPCs to a group's coordinator: the leader of the topic's first partition, or for Kafka of a partition of the group log. */
export const GROUP_RPCS = {
  /** A member's heartbeat. Returns the numbers of the partitions that are assigned to it. */
  MEMBER: partitionRpc({
    method: 17,
    retry: 'query',
    isCommonPath: true,
    request: struct({
      consumerId: u32,
      /** The session timeout. With 0, the member leaves. */
      silenceMs: u32,
      member: text,
      /** The member's previous assignment. */
      had: list(u32),
    }),
    response: json.array(json.number),
  }),
  /** Takes a consumer id, and returns the assignment and its recent changes. */
  MEMBERS: partitionRpc({ method: 18, retry: 'query', request: u32, response: membersResponse }),
  /** Takes permits to deliver to a rate-limited consumer, or returns unused ones if `count` is negative. */
  TAKE_PERMITS: partitionRpc({
    method: 56,
    retry: 'query',
    isCommonPath: true,
    request: json.object({ consumerId: json.number, count: json.number, perSecond: json.number }),
    response: permits,
    // Taking permits twice only delays deliveries, but returning them twice would exceed the limit.
    isRetriable: ({ count }) => count > 0,
  }),
  /** Returns the details of `group`, a `page`, or else all summaries. */
  KAFKA_GROUPS: partitionRpc({
    method: 58,
    retry: 'query',
    request: query,
    response: json.union(json.array(summary), page),
  }),
  /** Deletes a group that has no members, or moves its offsets. */
  CHANGE_KAFKA_GROUP: partitionRpc({
    method: 110,
    retry: 'idempotent',
    request: change,
    response: emptyJson,
  }),
  /** Begins or ends a transaction at partitions and groups that the broker leads. Returns a Kafka error, or `null`. */
  TRANSACTION_STEP: brokerRpc({
    method: 216,
    retry: 'idempotent',
    isCommonPath: true,
    request: json.object({
      /** The partition log entry, in base64. */
      step: json.nonEmpty,
      partitions: json.array(json.number),
      groups: json.array(json.string),
    }),
    response: json.nullable(json.object({ errorCode: json.number, errorMessage: json.string })),
  }),
  /** Tells participants how to end their overdue transactions. The coordinator will end a `pending` one itself. */
  TRANSACTION_OUTCOMES: partitionRpc({
    method: 218,
    retry: 'query',
    isCommonPath: true,
    request: json.array(
      json.object({
        transactionalId: json.string,
        producerId: json.string,
        number: json.natural,
        participant: json.union(json.natural, json.string),
      }),
    ),
    response: json.array(json.oneOf('commit', 'abort', 'pending')),
  }),
  /** Returns the lowest offset of the coordinator's groups in each partition, or `null` where none of them consumes. */
  KAFKA_LOWEST_OFFSETS: partitionRpc({
    method: 111,
    retry: 'query',
    request: json.array(partitionKey),
    response: json.array(json.nullable(lowestOffset)),
  }),
}

/** Returns the group, if it exists, from the response to a KAFKA_GROUPS request that names it. */
export function kafkaGroupDetailIn(response: unknown): KafkaGroupDetail | undefined {
  return json.checked(json.array(detail), response, badResponse)[0]
}

/** Returns the offsets that can count as lag, from the position of consumer 0, which has read nothing. */
export function lagRangeOf({ logStart, unread }: PositionResponse): Omit<OffsetsResponse, 'cursor'> {
  return { logStart, end: logStart + unread }
}

/** Returns the lag of a committed offset, which a Kafka client may have set outside the partition's offset range. */
export function kafkaLagOf(offset: number, { logStart, end }: Omit<OffsetsResponse, 'cursor'>): number {
  return Math.max(end - Math.max(offset, logStart), 0)
}

/**
 * Returns the partition of the group log that stores a Kafka group, or `undefined` if the log has no partitions. The hash
 * is FNV-1a. It must never change, because groups would lose their offsets.
 */
export function groupLogPartitionOf<Partition>(
  group: string,
  partitions: readonly Partition[],
): Partition | undefined {
  let hash = 0x811c9dc5
  for (let i = 0; i < group.length; i++) hash = Math.imul(hash ^ group.charCodeAt(i), 0x01000193)
  // The low bits of the hash depend only on the low bits of the characters.
  return partitions[((hash ^ (hash >>> 16)) >>> 0) % partitions.length]
}
