import { BrokerError } from './errors.js'

/** The feature level that introduced each feature. A released level never changes. */
export const FEATURE_LEVELS = {
  /** A partition's Raft snapshot may omit the record batches, which the receiver then fetches. */
  headSnapshots: 3,
  /** The audit trail records every step of plans and replica moves, and who requested it. */
  detailedAudit: 3,
  /** A rebalance starts automatically for a partition that lacks replicas. */
  missingReplicas: 3,
  rebuildDelay: 3,
  /** New activity corrects a last-seen time that a fast clock put in the future. */
  lastSeenCorrection: 3,
  /** A deletion identifies its topic by Raft group id. */
  retriableDeletion: 3,
  /** Cursor operations are logged as varints. */
  compactCursors: 3,

  leasedConsumers: 4,
  deregistration: 4,
  pausedConsumers: 4,
  topicMessageSize: 4,
  leaderAcks: 4,
  compactedTopics: 4,
  consumerGroups: 4,
  streams: 4,
  /** The audit trail records processes with skewed clocks. */
  clockEvents: 4,
  /** A batch carries its append time, and a message can carry its producer's clock offset. */
  appendTimes: 4,
  accessKeys: 4,
  /** A failed delivery can be requeued after the partition has stopped tracking it. */
  untrackedRequeue: 4,

  /** Replicas are spread over racks and hosts. */
  rackPlacement: 5,
  /** A request's messages for one partition share an idempotency key. */
  sharedDedupIds: 5,
  /** The cluster settings record when the feature level was raised. */
  raiseTime: 5,
  /** Leases can be released or rejected. A dead letter can block its key or partition, and be redriven to one group. */
  deliveryStates: 5,
  consumerChanges: 5,
  dedupKeys: 5,
  /** A dead letter can be removed from the middle of a partition. */
  erasedMessages: 5,
  /** Source positions, delayed messages and schedules. */
  sources: 5,
  rateLimits: 5,
  kafka: 5,
  tombstoneExpiry: 5,
  /** The metadata records the IP addresses of producers and consumers. */
  clientHosts: 5,
  replicationChange: 5,
  /** Lease operations can share a log entry, and each lease has its own database row. */
  leaseTable: 5,

  /** A release can have a delay, and a lease records its `isolation`. */
  postponing: 6,
  /** Partitions and the group log record Kafka transactions. */
  kafkaTransactions: 6,
  /** The group log records the members of groups with `group.protocol=consumer`. */
  consumerGroupProtocol: 6,
  /** Keys can take turns, and have a concurrency limit and a rate limit. */
  fairOrder: 6,
  resultRetention: 6,
  /** A partition remembers the message that a group's inbox acknowledged last. */
  lastAck: 6,
  /** A partition stores the outcomes, progress and workers of jobs, and can cancel them. */
  jobs: 6,
  /** A worker can receive last attempts together with other messages. */
  sharedLastAttempts: 6,
  /** The metadata leader grants permits for rate limits that span topics. */
  sharedRateLimits: 6,
  /** A request with a source position can cancel delayed messages. */
  sourceCancellations: 6,
  /** A full coordinator evicts idle Kafka groups, and the audit trail records removed ones. */
  groupEviction: 6,
  /** Restoring a backup advances the Raft terms of the partitions. */
  restoredTerms: 6,
  /** A topic can have `LogAppendTime`, and compaction can replace a partition's last batch. */
  topicRules: 6,
  delayedTombstones: 6,
  /** A schedule records the credential that set it. */
  scheduleKeys: 6,
  /** A dedup key can have a delay or a source, or last until its job has finished. A release round names its messages. */
  heldKeys: 6,
  /** A topic can raise its size limit, which applies to a Kafka batch as it was sent. */
  largeMessages: 6,
  /** A broker's database holds the metadata snapshot in compressed chunks. */
  chunkedMetadata: 6,
  /** A new consumer group can start at the offsets of the Kafka group with its name. */
  kafkaStart: 6,
  /** A topic can delete finished messages, and the cluster can have a default retention. */
  ackedRetention: 6,
  /** Registrations can be ephemeral, expire and be deleted in bulk. Audit events of groups are retained separately. */
  clientExpiry: 6,
  /** Old, small batches are replaced by one that lists their append times. */
  joinedBatches: 6,

  /** A new partition's only replica is not placed on a joining broker. */
  soleReplicaPlacement: 7,
  /** A new consumer group can take over the unfinished jobs of another. */
  groupTakeover: 7,
  /** The tickets of delayed and outbox jobs are looked up in the database after they have left memory. */
  storedTickets: 7,
  /** The outcomes of jobs are read from the database, and survive a seek. */
  outcomeLog: 7,
  /** All jobs of a key can be cancelled, and so can a delayed message without a name. */
  bulkCancel: 7,
  /** Aborted batches are replaced with gaps, and their ranges are then removed. */
  abortRemoval: 7,
  /** A job is failed for as long as its dead letter is stored. */
  storedFailures: 7,
  /** Finished messages are deleted around dead letters, and their period continues after a leader change. */
  sparseDeletion: 7,
  /** The lease of a cancelled job can be extended. */
  cancelledLeases: 7,
  /** The cluster can have default retry settings for new groups. */
  defaultRetry: 7,
  /** An operator can free a transactional id. */
  freedIds: 7,
  /** A key's ended transactions displace at most half of those that a partition or a group coordinator remembers. */
  sharedEndings: 7,
  /** A Kafka batch's log entry names its principal, and an idempotent producer's id is replaced with an alias. */
  ownedSequences: 7,
  /** Any number of dead letters can be removed from the middle of a partition. */
  erasedRuns: 7,
  /** Keys can have the scope `transact`, the cluster can require it, and a transactional id records a token's scopes. */
  transactionScope: 7,
  /** A consumer can have a filter on headers and the key, and a lease operation can skip offsets. */
  filters: 7,
  /** A request can declare that its idempotency key identifies its messages, whose content is then not hashed. */
  uniqueKeys: 7,

  /** A leader rejects a dead letter that a stalled read manager sent minutes ago. */
  letterDeadlines: 8,
  /** A message can have a deadline, after which its jobs are dead-lettered instead of started. */
  jobExpiry: 8,
  /** A leader marks its log epoch, which webhook ids then include. */
  markedEpochs: 8,
  /** Several groups can take over from one, an abandoned takeover ends its pause, and a deleted group's dead-letter topic is recorded. */
  groupSplits: 8,
  /** A bulk operation can select all jobs or use a filter, and ends at the offsets at which it began. */
  bulkSelection: 8,
  /** A topic counts the seeks in its closing partitions. */
  closingSeeks: 8,
  /** A delayed message with a dedup key can move to another due time. Older read managers would report it as cancelled. */
  movedKeys: 8,
  /** Jobs without a dedup key have tickets, and a delayed job keeps its ticket when it is moved or cancelled. */
  keylessTickets: 8,
  /** Skipping lost messages removes their dedup keys before the window ends. */
  lostKeyRemoval: 8,
  /** A schedule can have an interval, a start, an end, a limit and a pause, and records its count and its last run. */
  scheduleControls: 8,

  /** Brokers reject a manager that is too old for the feature level. */
  managerVersions: 9,
  /** A delayed unique job that cannot start before its deadline gives up its dedup key. */
  lateDelayedKeys: 9,
  /** A group can cancel a delayed job for itself alone, and a released batch lists those cancellations. */
  groupCancellations: 9,
  /** A job can be `failed` before its dead letter is stored. */
  earlyFailures: 9,
  /** The dead letters of failed jobs can share a batch, like those of expired ones. */
  failureBatches: 9,
  /** An expired job keeps its handler's last error, and the ack id of a job with a deadline has its retry delay. */
  expiryErrors: 9,
  /** The dead letter of an expired job does not keep its original, and a group can limit how long it is kept itself. */
  expiredRetention: 9,
  /** One search covers a job's value, name, dedup key and error. */
  jobSearch: 9,
  /** A delayed or outbox message carries the job id that its publisher received. */
  receiptIds: 9,
  /** A bulk cancellation can search dedup keys and values, and have a limit. */
  cancelSearch: 9,

  /** The dead letter of an expired job keeps its original, as it does below level 9, so that the job can be retried. */
  retriableExpiry: 10,
  /** The tickets of delayed jobs differ between schedule logs, and after a restore. */
  ticketBases: 10,
  /** A partition records in bitmaps which failures were discarded, have lost their dead letters, or are being republished. */
  recordedDiscards: 10,
  /** The cluster promotes jobs in bulk, and can end a backoff without removing the job's deadline. */
  bulkPromotion: 10,
  /** A group has its own retentions, and a topic records which of its retentions are its own, and which are defaults. */
  groupRetention: 10,
  /** One command creates, pauses or resumes a group in several topics, and a topic that joins a paused queue is paused. */
  queueCommands: 10,
  /** A job can have its own priority, delivery limit and backoff. */
  jobOptions: 10,
  /** A group can limit the expired leases of a job separately from its attempts. */
  stallLimits: 10,
  /** Lists and bulk operations can select jobs by age. */
  jobAge: 10,
  /** A rebalance plan records its limit on the bytes in flight, and one command reports many replica moves. */
  bulkMoves: 10,
  /** The response to an ack or nack lists the jobs that had already finished. */
  finishedInResponses: 10,

  /** The longer of a topic's own retention and a group's applies, and a group's period stays with its dead-letter topic. */
  longestRetention: 11,
  /** A pause that a new group has inherited records its sources, and ends with them. */
  pauseSources: 11,
  /** A dedup key can last until its job is removed, and a broker can ask other leaders to evict held keys. */
  keptKeys: 11,
  /** The cancellation of one job can spare it if it is active. */
  sparingCancel: 11,
  /** The cancellation of one job can end its lease, instead of waiting for its worker. */
  forcedCancel: 11,
  /** A request can create a queue without changing an existing group, or apply only a topic's settings that were never set. */
  ifMissing: 11,
  /** Lists can begin at the earliest finished job or follow the order of delivery, and counts can select priorities. */
  listOrders: 11,
  /** Completed jobs can be discarded, also with their acks, and a bulk discard can follow the order of finish times. */
  completedDiscards: 11,
  /** A topic records the purpose that the request which created it has named. */
  topicPurpose: 11,
  /** A schedule's time zone can be an offset, such as `+02:00`. An earlier version may run on Node 20, which rejects those. */
  offsetTimeZones: 11,
}

export type Feature = keyof typeof FEATURE_LEVELS

/** Returns true if data of this feature level was written with the feature. Only the metadata's replay and the restore need this. */
export function hadFeature(featureLevel: number, feature: Feature): boolean {
  return featureLevel >= FEATURE_LEVELS[feature]
}

export function hasFeature(featureLevel: number, feature: Feature): boolean {
  return featureLevel >= FEATURE_LEVELS[feature]
}

/**
 * @param subject the start of the error message
 * @throws BrokerError UNSUPPORTED_VERSION
 */
export function requireFeature(
  featureLevel: number,
  feature: Feature,
  subject: string,
  details: { readonly field?: string; readonly remedy?: string } = {},
): void {
  if (hasFeature(featureLevel, feature)) return
  const { field, remedy = 'raise the level once every broker supports it' } = details
  throw new BrokerError(
    'UNSUPPORTED_VERSION',
    `${subject} requires feature level ${FEATURE_LEVELS[feature]}, but the cluster is at ${featureLevel}: ${remedy}`,
    { field, outcome: 'no' },
  )
}
