/**
 * The feature level that introduced each feature on which a running cluster, the metadata's replay or the restore of a backup
 * depends. A released level never changes.
 */
export const FEATURE_LEVELS = {
  /** The audit trail records every step of plans and replica moves, and who requested it. */
  detailedAudit: 3,
  /** A rebalance starts automatically for a partition that lacks replicas. */
  missingReplicas: 3,
  rebuildDelay: 3,
  /** New activity corrects a last-seen time that a fast clock put in the future. */
  lastSeenCorrection: 3,
  /** A deletion identifies its topic by Raft group id. */
  retriableDeletion: 3,

  leasedConsumers: 4,
  deregistration: 4,
  pausedConsumers: 4,
  topicMessageSize: 4,
  leaderAcks: 4,
  compactedTopics: 4,
  consumerGroups: 4,
  /** The audit trail records processes with skewed clocks. */
  clockEvents: 4,
  accessKeys: 4,

  /** Replicas are spread over racks and hosts. */
  rackPlacement: 5,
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

  /** Partitions and the group log record Kafka transactions. */
  kafkaTransactions: 6,
  /** Keys can take turns, and have a concurrency limit and a rate limit. */
  fairOrder: 6,
  resultRetention: 6,
  /** A full coordinator evicts idle Kafka groups, and the audit trail records removed ones. */
  groupEviction: 6,
  /** Restoring a backup advances the Raft terms of the partitions. */
  restoredTerms: 6,
  /** A new consumer group can start at the offsets of the Kafka group with its name. */
  kafkaStart: 6,
  /** A topic can delete finished messages, and the cluster can have a default retention. */
  ackedRetention: 6,
  /** Registrations can be ephemeral, expire and be deleted in bulk. Audit events of groups are retained separately. */
  clientExpiry: 6,

  /** A new partition's only replica is not placed on a joining broker. */
  soleReplicaPlacement: 7,
  /** A new consumer group can take over the unfinished jobs of another. */
  groupTakeover: 7,
  /** The cluster can have default retry settings for new groups. */
  defaultRetry: 7,
  /** An operator can free a transactional id. */
  freedIds: 7,
  /** Any number of dead letters can be removed from the middle of a partition. */
  erasedRuns: 7,
  /** Keys can have the scope `transact`, the cluster can require it, and a transactional id records a token's scopes. */
  transactionScope: 7,
  /** A consumer can have a filter on headers and the key, and a lease operation can skip offsets. */
  filters: 7,

  /** Several groups can take over from one, an abandoned takeover ends its pause, and a deleted group's dead-letter topic is recorded. */
  groupSplits: 8,
  /** A topic counts the seeks in its closing partitions. */
  closingSeeks: 8,

  /** The dead letter of an expired job does not keep its original, and a group can limit how long it is kept itself. */
  expiredRetention: 9,

  /** The tickets of delayed jobs differ between schedule logs, and after a restore. */
  ticketBases: 10,
  /** A partition records in bitmaps which failures were discarded, have lost their dead letters, or are being republished. */
  recordedDiscards: 10,
  /** A group has its own retentions, and a topic records which of its retentions are its own, and which are defaults. */
  groupRetention: 10,
  /** One command creates, pauses or resumes a group in several topics, and a topic that joins a paused queue is paused. */
  queueCommands: 10,
  /** A job can have its own priority, delivery limit and backoff. */
  jobOptions: 10,
  /** A group can limit the expired leases of a job separately from its attempts. */
  stallLimits: 10,
  /** A rebalance plan records its limit on the bytes in flight, and one command reports many replica moves. */
  bulkMoves: 10,

  /** The longer of a topic's own retention and a group's applies, and a group's period stays with its dead-letter topic. */
  longestRetention: 11,
  /** A pause that a new group has inherited records its sources, and ends with them. */
  pauseSources: 11,
  /** A request can create a queue without changing an existing group, or apply only a topic's settings that were never set. */
  ifMissing: 11,
  /** A topic records the purpose that the request which created it has named. */
  topicPurpose: 11,

  /** The log entry of a discard names its call, so that a resent request learns whether it has discarded the job. */
  discardCalls: 12,
  /** A unique job or a schedule is rejected if its group looks mistyped. */
  checkedDedupGroups: 12,
  /** A group records which of its settings requests have passed, and its retries back off by default. */
  givenGroupSettings: 12,
  /** An ambiguous cron expression or time zone is rejected. */
  unambiguousSchedules: 12,
  /** A closed partition stays until retention has emptied it. */
  keptClosedPartitions: 12,
  /** A change that moves the keys of Kafka producers, or revives compacted ones, needs `force`. */
  forcedKeyMoves: 12,
  /** A topic records whether it was given a partition count, and then grows only by a rule of its own. */
  topicLayout: 12,
  /** A request to create an existing topic applies the settings that were never set. */
  unsetTopicSettings: 12,
  /** An active group is deleted only by force. Its name then needs an explicit start, like a replaced one or a Kafka group's. */
  retiredGroups: 12,
  /** A group that replaces another inherits the settings that it does not give. */
  inheritedSettings: 12,
  /** A resume undoes a replacement only by force. */
  forcedUndo: 12,
  /** A tick that stands for missed ticks has their number in a header. */
  missedTickCounts: 12,
  /** In a topic with several groups, a request must ask for all of them to cancel or move their delayed message. */
  sharedDelays: 12,
  /** The limits that a topic has copied from the cluster keep unfinished and failed jobs, and no dead-letter topic has any. */
  inheritedLimits: 12,
  /** A manager's HTTP API requires the cluster secret, which older load balancers do not prove there. */
  managerPasses: 12,
  /** With `ack: auto`, a delivery is pending until its response has been sent, and a new group must name its `ack`. */
  pendingDeliveries: 12,
}

type Feature = keyof typeof FEATURE_LEVELS

/** Returns true if data of this feature level was written with the feature. */
export function hadFeature(featureLevel: number, feature: Feature): boolean {
  return featureLevel >= FEATURE_LEVELS[feature]
}
