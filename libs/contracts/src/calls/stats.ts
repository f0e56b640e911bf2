import type { KafkaGroupSummary } from './kafka-groups.js'

/** The committed position of a consumer group in one partition. */
export interface PositionStats {
  readonly consumerId: number
  readonly lag: number
  /** The offset of the oldest retained message that the group has not acknowledged. */
  readonly first: number
  /** This count and the following ones are absent if they are 0. */
  readonly inFlight?: number
  readonly backingOff?: number
  readonly parked?: number
  /** The number of named members, which only the topic's first partition knows. */
  readonly members?: number
}

export interface PartitionStats {
  readonly groupId: number
  readonly start: number
  readonly end: number
  /** The brokers whose replica is unreachable or is catching up. Absent if there is none. */
  readonly missing?: readonly number[]
  readonly positions?: readonly PositionStats[]
}

export interface KafkaGroupStats extends KafkaGroupSummary {
  /** The committed offsets, by the Raft group id of their partition. */
  readonly offsets: readonly (readonly [partition: number, offset: number])[]
}

/** The fullest of a broker's disks. */
interface DiskStats {
  /** What the disk holds, such as `database`. */
  readonly user: string
  readonly freeBytes: number
  readonly totalBytes: number
  /** Publishing stops when less than this is free. */
  readonly freeBytesMin: number
  /** Why the broker rejects messages. Absent while it accepts them. */
  readonly shortage?: string
}

/** How much of a limit is used. For a limit per topic or partition, this is the highest use. */
export interface LimitUsage {
  readonly name: string
  readonly used: number
  readonly max: number
  /** What has this use, such as a partition's name. Absent for a limit of the cluster or the broker. */
  readonly subject?: string
}

/** The response of STATS: the partitions that a broker leads, and the Kafka groups that it coordinates. */
export interface BrokerStats {
  readonly partitions: readonly PartitionStats[]
  readonly kafkaGroups: readonly KafkaGroupStats[]
  /** The Raft group ids of the partitions of the group log whose groups are in `kafkaGroups`. */
  readonly groupLogs: readonly number[]
  readonly flushStall?: { readonly durationMs: number; readonly reason: string }
  /** This field and the next are absent before version 0.5.0. */
  readonly disk?: DiskStats
  readonly limits?: readonly LimitUsage[]
}

/** The response of PARTITION_SIZES. */
export type PartitionSizes = readonly (readonly [groupId: number, bytes: number])[]

/** One message in a MESSAGE_TIMES request. */
export type MessagePosition = readonly [groupId: number, offset: number]

/** Maximum number of messages in one MESSAGE_TIMES request. */
export const MESSAGE_TIMES_MAX = 500
