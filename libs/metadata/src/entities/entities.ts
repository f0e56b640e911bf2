import type {
  BrokerId,
  ConsumerId,
  FilterJson,
  GroupId,
  LeaseTerms,
  ProducerId,
  RetentionKey,
  RetryDefaults,
  TopicName,
  TopicSettings,
} from '@sluice/domain'
import type { AuditEvent } from './audit-trail.js'
import type { ExpirySettings } from './client-expiry.js'
import type { FeatureRange } from './feature-level.js'
import type { TopicGrowth } from './topic-growth.js'
import type { ErasedRun } from './erased-offsets.js'

export type ConsumerStart = 'earliest' | 'latest' | 'kafka' | 'group' | { readonly time: number }

type AutoOffsetReset = 'earliest' | 'none'

type AckMode = 'auto' | 'manual' | 'each'

export type ActorType = 'producer' | 'consumer' | 'broker'

/** All times in this file are in milliseconds since the epoch. */
export interface BrokerInfo {
  readonly id: BrokerId
  readonly host: string
  readonly port: number
  /** The UUID of the broker's data directory, as 32 hex digits. Empty until the broker has registered. */
  readonly uuid: string
  /** Empty if none is configured. */
  readonly rack: string
  readonly state: BrokerState
  /** Absent until the broker reports its levels, which the first version never does. */
  readonly features?: FeatureRange
  /** The advertised addresses of the broker's Kafka listeners. Absent if it has never had one. */
  readonly kafka?: readonly KafkaAddress[]
  readonly createdAt: number
}

export interface KafkaAddress {
  readonly name: string
  readonly host: string
  readonly port: number
}

/**
 * A broker's membership state.
 * - `joining`: newly added, and not yet assigned its share of replicas.
 * - `active`: in normal service.
 * - `maintenance`: keeps its replicas, but gives up leaderships and receives no new replicas.
 * - `removing`: is drained and then removed.
 * - `evicted`: like `removing`, but its replicas are dropped even if no other broker can replace them.
 */
export type BrokerState = 'joining' | 'active' | 'maintenance' | 'removing' | 'evicted'

export interface PartitionInfo {
  readonly groupId: GroupId
  readonly topic: TopicName
  /** The partition's number within its topic, starting at 1. */
  readonly number: number
  /** The topic name and number, such as `orders.1`. */
  readonly name: string
  /** The first is the preferred leader. */
  readonly replicas: readonly BrokerId[]
  /** The initial voters of the partition's Raft group, used when a replica has no log yet. */
  readonly bootstrapMembers: readonly BrokerId[]
  /** The id of the most recently requested replica move, or 0 if there has been none. */
  readonly moveId: number
  readonly move?: ReplicaMove
  /** Brokers that are no longer replicas of the partition, and have not yet confirmed deleting its data. */
  readonly departing: readonly BrokerId[]
  /**
   * Brokers that are no longer replicas of the partition and have deleted its data. They cannot become replicas again
   * until all current replicas have the new Raft configuration.
   */
  readonly departed: readonly BrokerId[]
  /** Offsets of dead letters that were deleted individually. Consumers see a gap there, as after compaction. */
  readonly erased?: readonly number[]
  /** Replaces `erased` with the feature `erasedRuns`. Read both with `erasedOf`. */
  readonly erasedRuns?: readonly ErasedRun[]
  /**
   * The dead letters that a redrive has begun to copy, for the case that they have no job. Claims and erased offsets before `from` are
   * forgotten, because those messages have been deleted. The copies of those in `requeued` go to the end of the dead-letter topic.
   */
  readonly claims?: {
    readonly from: number
    readonly runs: readonly ErasedRun[]
    readonly requeued?: readonly ErasedRun[]
  }
  readonly createdAt: number
}

/** Kept permanently, so that the brokers that a forced recovery declared lost can never rejoin. */
export interface RecoveryInfo {
  readonly planId: string
  readonly operator: string
  readonly at: number
  readonly lost: readonly BrokerId[]
  /** Absent while the recovery is in progress. */
  readonly endedAt?: number
}

interface ReplicaMove {
  /** The first is the preferred leader. */
  readonly target: readonly BrokerId[]
  /** Brokers that are receiving the partition's Raft log, or are about to, but are not replicas yet. */
  readonly joining: readonly BrokerId[]
  readonly since: number
}

export type RetentionSettings = Pick<TopicSettings, RetentionKey>

/** The retention settings of a topic for which groups have periods too. `retentionMs` is shared in a dead-letter topic. */
export type SharedRetentionKey = 'retentionMs' | 'retentionAckedMs'

export type GroupPeriods = {
  readonly [Key in 'retentionAckedMs' | 'deadLetterRetentionMs']?: number | undefined
}

export interface EarlierLetterTopic {
  readonly name: TopicName
  /** The group's period for its dead letters in this topic. */
  readonly retentionMs?: number
}

interface OrphanedLetters {
  /** The longest period that a deleted group had. */
  readonly retentionMs?: number
  /** Set if some have no period, so that only the topic's own retention may delete them. */
  readonly isUnlimited?: true
}

export type LayoutKey = 'partitions' | 'replicationFactor' | 'growth'

export interface TopicInfo {
  readonly name: TopicName
  readonly replicationFactor: number
  readonly settings: TopicSettings
  /** True if retention has ever been enabled, or records were deleted on request, so that partitions may start after offset 0. */
  readonly trimmed: boolean
  readonly createdAt: number
  /** The partitions, ordered by number. */
  readonly partitions: readonly PartitionInfo[]
  /** The initial partition count. Messages with a key go only to these partitions. */
  readonly keyPartitions: number
  /** Numbers are never reused. */
  readonly nextNumber: number
  /** The numbers of the partitions that no longer accept messages. */
  readonly closing: readonly number[]
  /** When a partition was last closed. Absent if that was below feature level 12. */
  readonly lastClosedAt?: number
  /** What no request has passed. Read it with `unsetLayoutOf`, because an older topic has no record. */
  readonly unsetLayout?: readonly LayoutKey[]
  /** Set if the topic was created without any setting, as by a worker or a publish. */
  readonly isImplicit?: true
  /** Set once a request has added a partition, at feature level 12 or later. */
  readonly hasAddedPartition?: true
  /** Set while no message can have been placed by `keyPartitions`, which may therefore still rise. */
  readonly canRehash?: true
  /** Read it with `growthOf`. */
  readonly growth?: TopicGrowth
  /** The maximum partition count that automatic growth may reach. If absent, the cluster's limit applies. */
  readonly growthMax?: number
  /** Set while the retention settings are those that the topic took from the cluster. */
  readonly hasDefaultRetention?: true
  /** The retention settings that are still the cluster's defaults, after a change of another one. */
  readonly defaultRetentionKeys?: readonly RetentionKey[]
  /** The settings that requests have passed. Absent if the topic was created below feature level 11. */
  readonly givenKeys?: readonly string[]
  /** What the request that created the topic has named as its purpose. It never changes, and only clients act on it. */
  readonly purpose?: string
  /** The topic's own values of the settings that groups extend. `null` means that it has none. */
  readonly ownRetention?: { readonly [Key in SharedRetentionKey]?: number | null }
  /** The retentions in which the period of the topic's lone group applies instead of the topic's own. */
  readonly replacedRetentionKeys?: readonly SharedRetentionKey[]
  /** What protects the dead letters of deleted consumers in this topic. A request that sets the topic's own period replaces it. */
  readonly orphanedLetters?: OrphanedLetters
  /** Set once Kafka clients use the topic. They address partitions by position, so none can be closed. */
  readonly fixedPartitions?: true
  /** The Kafka configuration entries that `settings` does not hold, by name. `topicRulesOf` reads the enforced ones. */
  readonly kafkaSettings?: Readonly<Record<string, string>>
  /** Dead-letter topics that the topic's consumers used earlier, and whose dead letters can still be redriven. */
  readonly formerDeadLetterTopics?: readonly TopicName[]
  /** The names of deleted groups that start again only at an explicit position, oldest first. */
  readonly retiredGroups?: readonly string[]
  /** The number of seeks in closing partitions, which fences their removal. */
  readonly closingSeekCount?: number
  /** The bases that the tickets of a schedule log can have, oldest first. New messages get the last one. */
  readonly ticketBases?: readonly number[]
}

export interface ProducerInfo {
  readonly id: ProducerId
  readonly topic: TopicName
  readonly isEphemeral?: true
  /** The earlier producer whose message ids this one shares, so that a retry is deduplicated after an expiry. */
  readonly originalId?: ProducerId
  /** The IP address from which the producer registered, as a list of one. Absent if it is unknown. */
  readonly hosts?: readonly string[]
  readonly createdAt: number
}

export interface ConsumerInfo {
  readonly id: ConsumerId
  readonly topic: TopicName
  readonly start: ConsumerStart
  readonly ack: AckMode
  /** Present if and only if `ack` is `each`. */
  readonly leases?: LeaseTerms
  /** What happens when unread messages have been deleted: `earliest` skips them, and `none` returns an error. */
  readonly autoOffsetReset: AutoOffsetReset
  /** The sorted keys of the settings that requests have passed. Without this record, every setting counts as set. */
  readonly givenKeys?: readonly string[]
  /** Unique within the topic. */
  readonly groupName?: string
  /** Never set for a group. */
  readonly isEphemeral?: true
  /** Absent if the consumer has never been paused. */
  readonly isPaused?: boolean
  /** The groups from which this one has inherited its pause. Any request that pauses or resumes this group removes them. */
  readonly pauseSources?: readonly ConsumerId[]
  /** The dead-letter topics that the consumer or its predecessors have left. An entry is removed with its topic. */
  readonly earlierLetterTopics?: readonly EarlierLetterTopic[]
  /**
   * The periods that the group's latest requests have passed. They delete nothing, but protect the group's jobs in all of
   * its topics, and tell a changed period from a repeated one. `null` means that a request may have passed one before
   * feature level 11.
   */
  readonly askedRetention?: { readonly [Key in keyof GroupPeriods]?: number | null }
  /** The topics whose own, shorter period has replaced the group's, until a request passes the group's again. */
  readonly overruledIn?: readonly TopicName[]
  /**
   * The groups whose jobs this one has taken over, newest first. They are paused or deleted. Until this consumer has its
   * group name, the takeover is in progress.
   */
  readonly predecessors?: readonly Predecessor[]
  /** Set while only an unfinished takeover keeps the group paused: the time of its latest attempt. */
  readonly takeoverAttemptAt?: number
  /** The latest groups that have started from this one, also deleted ones, until it is resumed. */
  readonly takers?: readonly { readonly id: ConsumerId; readonly filter?: FilterJson }[]
  /** The latest IP addresses from which the consumer registered or members joined its group, oldest first. */
  readonly hosts?: readonly string[]
  readonly createdAt: number
}

export interface Predecessor {
  readonly id: ConsumerId
  readonly groupName: string
  /** Recorded if the group is deleted before one that it has replaced. `null` if it had no filter. */
  readonly filter?: FilterJson | null
}

export interface HealthCheck {
  readonly type: ActorType
  readonly id: number
  readonly lastSeenAt: number
  readonly status: 'alive' | 'dead'
  /** When the status last changed. */
  readonly since: number
  readonly reason: string
}

export interface ClusterSettings {
  /** How long a broker must be inactive before its replicas are rebuilt elsewhere. If absent, as soon as it is dead. */
  readonly rebuildAfterMs?: number
  readonly replicationFactor: number
  readonly deadAfterMs: Readonly<Record<ActorType, number>>
  readonly expireAfterMs?: ExpirySettings
  readonly partitionsPerTopicMax: number
  /** The retention settings that are copied to new topics. */
  readonly defaultRetention?: RetentionSettings
  /** The retry settings that are copied to new consumers. */
  readonly defaultRetry?: RetryDefaults
  /** If true, the scope `publish` does not allow Kafka transactions. */
  readonly requiresTransactScope?: boolean
  readonly featureLevel: number
  /** Absent if the level was never raised, or is below 5. */
  readonly featureLevelRaisedAt?: number
}

/** Dependent database rows, such as health checks and replicas, are deleted too. */
export type Removal =
  | { readonly kind: 'topic'; readonly name: TopicName }
  /** `partition` is the last state before the deletion. */
  | { readonly kind: 'partition'; readonly groupId: GroupId; readonly partition: PartitionInfo }
  | { readonly kind: ActorType; readonly id: number }

/** The rows that a metadata command changed, to be written to the database. Removals are applied first. */
export interface MetadataChanges {
  readonly brokers: readonly BrokerInfo[]
  readonly topics: readonly TopicInfo[]
  readonly partitions: readonly PartitionInfo[]
  readonly producers: readonly ProducerInfo[]
  readonly consumers: readonly ConsumerInfo[]
  readonly healthChecks: readonly HealthCheck[]
  /** Brokers that were removed permanently, together with their health checks. */
  readonly removedBrokers: readonly BrokerId[]
  readonly auditEvents: readonly AuditEvent[]
  readonly removed: readonly Removal[]
}

export function changesBrokers({ brokers, removedBrokers }: MetadataChanges): boolean {
  return brokers.length + removedBrokers.length > 0
}

export function isLeaving({ state }: { readonly state: BrokerState }): boolean {
  return state === 'removing' || state === 'evicted'
}
