import { brokerRpc, emptyJson, noBytes } from '../calls/define-rpc.js'
import * as json from '../calls/json-shape.js'
import { processReports } from './process-reports.js'
import { storageDamage } from './damage.js'
import { REPAIR_STATUS, stateDifference } from './verification.js'
import { KAFKA_GROUP, kafkaOffsets } from './groups.js'

const { array, boolean, figure, nullable, number, object, optional, pair, string } = json

/** A group is failing once this many different messages have failed, and none has succeeded. */
export const FAILING_MESSAGES_MIN = 3
/** Maximum number of messages in one MESSAGE_TIMES request. */
export const MESSAGE_TIMES_MAX = 500

/** Identifies one list of partitions that a broker has reported. `run` is random for each process. */
const statsRevision = object({ run: string, count: json.natural })
export type StatsRevision = json.Of<typeof statsRevision>

const statsRequest = object({
  /** Limits the idle groups to the most recently active ones, which keeps periodic samples cheap. */
  isBrief: optional(boolean),
  /** The revision of the caller's last brief statistics from this broker. */
  since: optional(statsRevision),
})
export type StatsRequest = json.Of<typeof statsRequest>

/** The committed position of a consumer group in one partition. Optional counts are absent if they are 0. */
const positionStats = object({
  consumerId: number,
  lag: figure,
  /** The part of `lag` that the group's filter is known to reject. */
  skipped: optional(figure),
  /** True if the filter rejects no other message of `lag`. */
  isScanned: optional(boolean),
  /** The offset of the oldest retained message that the group has not acknowledged. */
  first: figure,
  inFlight: optional(number),
  backingOff: optional(number),
  parked: optional(number),
  /** The number of named members, which only the topic's first partition knows. */
  members: optional(number),
  /** How long ago the oldest message in flight was delivered. */
  inFlightMs: optional(figure),
})
export type PositionStats = json.Of<typeof positionStats>

const partitionStats = object({
  groupId: number,
  start: number,
  end: number,
  /** Present if the partition ends with aborted messages, which start here and do not count as lag. */
  abortedFrom: optional(number),
  /** The brokers whose replica is unreachable or is catching up. */
  missing: optional(array(number)),
  positions: optional(array(positionStats)),
})
export type PartitionStats = json.Of<typeof partitionStats>

const kafkaGroupStats = object({
  ...KAFKA_GROUP,
  offsets: kafkaOffsets,
  /** How long the group has had no member and no commit. Absent if it has members. */
  idleMs: optional(figure),
  /** How long the coordinator has had the group. Absent if it is idle. */
  ageMs: optional(figure),
})
export type KafkaGroupStats = json.Of<typeof kafkaGroupStats>

/** The latest outcomes of a group's delivery attempts at one broker. */
const attemptStats = object({
  consumerId: number,
  successAgeMs: optional(figure),
  /**
   * Present if messages that were first delivered after the last success have failed. `deliveryAgesMs` says how long
   * ago that was, for the newest `FAILING_MESSAGES_MIN` of them.
   */
  failures: optional(object({ firstAgeMs: figure, lastAgeMs: figure, deliveryAgesMs: array(figure) })),
})
export type AttemptStats = json.Of<typeof attemptStats>

/** The latency that impaired a broker, and that of its peers at the time. */
const slowLatency = object({ latencyMs: figure, peersMs: figure })

const diskStats = object({
  /** What the disk holds, such as `database`. */
  user: string,
  freeBytes: figure,
  totalBytes: figure,
  /** Publishing stops when less than this is free. */
  freeBytesMin: figure,
  /** Why the broker rejects messages. */
  shortage: optional(string),
})

const limitUsage = object({
  name: string,
  used: figure,
  max: figure,
  /** For a limit per topic or partition, the one with the highest usage. */
  subject: optional(string),
  /** Sentences that say how to lower the usage or raise the limit. */
  remedy: optional(string),
})
export type LimitUsage = json.Of<typeof limitUsage>

/** An offset range in which replicas stored different messages. */
const difference = object({
  groupId: number,
  from: number,
  to: number,
  brokers: array(number),
  isRepaired: boolean,
  /** Set if they stored different job outcomes instead. */
  isOfOutcomes: optional(boolean),
  ...REPAIR_STATUS,
  ageMs: figure,
})

/** The open transaction that begins at a partition's last stable offset. */
const transactionHold = object({
  groupId: number,
  offset: number,
  transactionalId: string,
  keyId: optional(string),
  ageMs: figure,
  timeoutMs: number,
})

/** An unfinished job's timestamp, the later messages that its group has finished, and the broker's shortest period for those. */
const holdingJob = object({
  timestamp: figure,
  finishedCount: figure,
  estimatedBytes: figure,
  periodMsMin: figure,
})
export type HoldingJob = json.Of<typeof holdingJob>

const brokerStats = object({
  partitions: array(partitionStats),
  /** Present in brief statistics. */
  revision: optional(statsRevision),
  /** True if `partitions` omits those that are unchanged since the request's revision. */
  isDelta: optional(boolean),
  /** The Raft groups that it has begun to lead since it scanned `partitions`, which are cached. */
  newlyLed: optional(array(number)),
  kafkaGroups: array(kafkaGroupStats),
  /** The Raft group ids of the partitions of the group log whose groups are in `kafkaGroups`. */
  groupLogs: array(number),
  flushStall: optional(object({ durationMs: figure, reason: string })),
  /** The fullest disk. */
  disk: optional(diskStats),
  limits: optional(array(limitUsage)),
  /** Why one of the partitions rejects messages. */
  rejection: optional(string),
  databaseFailure: optional(string),
  /** Present if this process has found its database older than what that had committed. */
  databaseRollback: optional(object({ ageMs: figure })),
  /** Equal for brokers that share a PostgreSQL server, and `null` while unknown. */
  databaseServer: optional(nullable(string)),
  /** From this broker, and from the managers and load balancers. Despite the name, they also include stalls and limits. */
  certificates: optional(processReports),
  /** How the write-ahead log was lost or rolled back. Present until the broker has recovered. */
  lostLog: optional(string),
  slowDisk: optional(slowLatency),
  slowDatabase: optional(slowLatency),
  /** Present once a write to the log has waited for five seconds. */
  diskStalledMs: optional(figure),
  attempts: optional(array(attemptStats)),
  /**
   * The oldest message that `retention_acked_ms` cannot delete, with a phrase such as `group billing`. With
   * `exceedsDefault`, it is kept beyond a limit that the topic has copied from the cluster.
   */
  deletionHolds: optional(
    array(
      object({
        groupId: number,
        offset: figure,
        holder: string,
        job: optional(holdingJob),
        exceedsDefault: optional(boolean),
      }),
    ),
  ),
  /** The number of dead consumers with unread messages in a closing partition, and one of them. */
  shrinkBlocks: optional(array(object({ groupId: number, count: number, consumerId: number }))),
  /** The groups whose results were evicted after `keptMs`, before the end of their retention. */
  evictedResults: optional(
    array(object({ consumerId: number, keptMs: figure, isDiskFull: boolean, ageMs: figure })),
  ),
  /** The probably mistyped groups for which unique jobs or ticks are waiting. Only some, if there are many. */
  mistypedGroups: optional(array(object({ topic: string, group: string }))),
  /** Only the oldest, if there are many. */
  transactionHolds: optional(array(transactionHold)),
  /** Reported by the metadata leader, unless the voters are changing. `missing` ones are unreachable or catching up. */
  metadataGroup: optional(object({ voters: array(number), missing: array(number) })),
  differences: optional(array(difference)),
  stateDifferences: optional(array(stateDifference)),
  /** The worst first. */
  damage: optional(array(storageDamage)),
  /** Log entries by follower, summed over the partitions. */
  replicationLags: optional(array(pair(number, figure))),
  lateSchedules: optional(array(object({ topic: string, latenessMs: figure }))),
  /** A jump of the majority's clocks that the cluster time has yet to follow. Negative for a jump back. */
  heldJumpMs: optional(number),
  /** The last jump that it has followed, while some machine's clock has not made it. */
  contestedJumpMs: optional(number),
  /** How far append times are ahead of the cluster time at most, and some of their topics. */
  appendLead: optional(object({ sizeMs: figure, topics: array(string) })),
  /** Only access keys that are rate-limited, expired or revoked. */
  scheduleKeys: optional(
    array(
      object({
        keyId: string,
        topic: string,
        topics: optional(array(string)),
        count: number,
        hourlyTicks: figure,
      }),
    ),
  ),
  /** The running peers to which the link is broken, and the peers from which nothing arrives. */
  links: optional(object({ broken: array(number), silent: array(number) })),
  version: optional(string),
  /** The number of the cluster's Sluice groups whose positions were left out. */
  groupsOmitted: optional(object({ idle: number, live: number })),
  /** The number of this broker's Kafka groups that were left out. */
  kafkaGroupsOmitted: optional(object({ idle: number, live: number })),
})
export type BrokerStats = json.Of<typeof brokerStats>

/** A flush to PostgreSQL that has failed or is overdue. Meanwhile, the data is safe in the write-ahead log. */
const flushStall = object({
  durationMs: json.natural,
  reason: string,
  /** Names of the partitions whose rows the database rejects, at most 100. Empty when no partition is at fault. */
  partitions: array(string),
})
export type FlushStall = json.Of<typeof flushStall>

const brokerStatus = object({
  version: string,
  /** The file system of the write-ahead log. */
  disk: object({ freeBytes: json.natural, totalBytes: json.natural }),
  /** The Raft groups that the broker leads, each with its approximate bytes in the database. */
  led: array(pair(json.natural, json.natural)),
  leadsMetadata: optional(boolean),
  /** Number of messages ever appended to those partitions. */
  appended: optional(json.natural),
  /** The replication lag in log entries by follower, summed over those partitions. */
  behind: array(pair(json.natural, json.natural)),
  flushStall: optional(flushStall),
})
export type BrokerStatus = json.Of<typeof brokerStatus>

/** Returns the approximate bytes of each partition, by Raft group id. */
export function partitionSizes(statuses: Iterable<BrokerStatus>): ReadonlyMap<number, number> {
  return new Map(Array.from(statuses).flatMap(({ led }) => led))
}

export type PartitionSizes = readonly (readonly [groupId: number, bytes: number])[]
export type MessagePosition = readonly [groupId: number, offset: number]

export const STATS_RPCS = {
  /** Serves operators and rebalance planning. */
  BROKER_STATUS: brokerRpc({ method: 23, retry: 'query', request: noBytes, response: brokerStatus }),
  /** Describes the partitions that a broker leads, and the Kafka groups that it coordinates. */
  STATS: brokerRpc({ method: 91, retry: 'query', request: statsRequest, response: brokerStats }),
  PARTITION_SIZES: brokerRpc({
    method: 92,
    retry: 'query',
    request: emptyJson,
    response: array(pair(number, number)),
  }),
  /** Returns when the message at each position was appended, or `null` if the broker does not have it. */
  MESSAGE_TIMES: brokerRpc({
    method: 93,
    retry: 'query',
    request: array(pair(number, figure)),
    response: array(nullable(number)),
  }),
  /** Runs a user's query on the broker's database. `isCut` means that the result has more rows. */
  SQL: brokerRpc({
    method: 37,
    retry: 'query',
    request: object({ query: string, rowsMax: json.positive }),
    response: object({ columns: array(string), rows: array(array(nullable(string))), isCut: boolean }),
  }),
}
