export { type AccessKey, accessKeyStatus, type RequestLimit } from './entities/access-key.js'
export { AUDIT_EVENTS_PER_CATEGORY_MAX, type AuditEvent } from './entities/audit-trail.js'
export {
  encodeMetadataCommand,
  type MetadataCommand,
  type MoveReport,
  parseMetadataCommand,
} from './command/command.js'
export type {
  ActorType,
  BrokerInfo,
  BrokerState,
  ClusterSettings,
  ConsumerInfo,
  HealthCheck,
  KafkaAddress,
  MetadataChanges,
  PartitionInfo,
  ProducerInfo,
  Removal,
  TopicInfo,
} from './entities/entities.js'
export {
  CLIENT_TYPES,
  type ClientType,
  type ExpiryKind,
  expiryMsOf,
  REMOVED_CLIENTS_MAX,
} from './entities/client-expiry.js'
export type { MoveOrder, Seen, TopicChange } from './command/command-fields.js'
export { placeReplicas } from './state/placement.js'
export { betterSpread, type FailureDomain, leastCrowded } from './entities/failure-domain.js'
export {
  enforcedKafkaSettings,
  replicaCountOf,
  type TopicRules,
  topicRulesOf,
} from './entities/topic-rules.js'
export {
  dedupWindowMsOf,
  groupLetterRetentionMsOf,
  hasRetention,
  settingsForTrimming,
  tombstoneRetentionMsOf,
} from './entities/topic-settings.js'
export { isWorkerGroup } from './entities/group-periods.js'
export {
  inheritedLimitsKeepJobs,
  inheritedLimitsOf,
  unreplacedConsumersOf,
} from './state/retention/inherited-limits.js'
export { isHolder, wantedReplicas } from './entities/replica-move.js'
export { MetadataState } from './state/metadata-state.js'
export type { MetadataResult } from './state/outcome.js'
export { GROUP_LOG_PARTITION_COUNT } from './state/group-log.js'
export { RECOVERIES_MAX } from './state/recovery-commands.js'
export { restoredCluster } from './state/restored-cluster.js'
export type { LazySnapshot, MetadataSnapshot } from './state/snapshot.js'
export { jsonPieces, LargeJsonParser } from './transfer/large-json.js'
export { SnapshotParser } from './transfer/snapshot-parser.js'
export { downloadSnapshot, snapshotChunks, unpackChunk } from './transfer/snapshot-chunks.js'
export { DEFAULT_SETTINGS } from './state/tables.js'
export { type Layouts, planChanges, type PlannedChange } from './balance/planner.js'
export { isReplicationSettled, replicatedPartitions } from './balance/replica-counts.js'
export { byteLimitOf, type PlanLimits, planLimits } from './plan/plan-steps.js'
export type { PlanBroker, PlanPartition } from './balance/layout.js'
export { emptied, type LeaderView, nextAction, ordersFor } from './balance/next-action.js'
export { type BalancePlan, isRunning, type PlannedMove } from './plan/plan.js'
export type { TopicGrowth } from './entities/topic-growth.js'
export { type Joiners, withdrawals } from './balance/joiners.js'
export { growthOf } from './entities/topic-layout.js'
export { isClosing, openPartitions } from './entities/topic-partitions.js'
export {
  type FeatureRange,
  FEATURES,
  FIRST_FEATURES,
  RUNNING_LEVELS,
  supports,
  toFeatureRange,
} from './entities/feature-level.js'
export { isAdmittedWhileHeld } from './command/held-commands.js'
export { firstVersionOf, versionSupports } from './entities/level-versions.js'
export { changesBrokers, isLeaving } from './entities/entities.js'
export { dependsOnMessages, isEmptyRequest, unsetKeysOf, unsetPartOf } from './entities/unset-settings.js'
export { topicLineageOf } from './state/topic-lineage.js'
export {
  changedSettings,
  completedChange,
  newKeysOf,
  settingsOf,
  withConsumerChange,
} from './entities/consumer-settings.js'
export { shortenedPeriodsOf, unsetFieldsOf, unsetPartOfGroup } from './entities/unset-group-settings.js'
export type { ErasedOffsets } from './entities/erased-offsets.js'
export { ERASED_MESSAGES_MAX, ERASED_RUNS_MAX, erasedOf } from './state/erase-message.js'
export { fromStoredTopic, type StoredPartition, type StoredTopic } from './stored/stored-topic.js'
export { awaitedGroups, isMistypedGroup, workerGroupsOf } from './state/awaited-groups.js'
export { type JobRunner, type RunnerChoices, runnerChoices, runnersOf } from './state/job-runners.js'
export { isRetiredName, RETIRED_GROUPS_MAX } from './state/retired-groups.js'
export { activeTermsOf, isOrReplaces, lineageOf, PREDECESSORS_MAX } from './state/takeovers.js'
export { takeoverConflict } from './state/takeover-conflicts.js'
export {
  checkNotReplaced,
  consumerIdOfGroup,
  isPartlyReplaced,
  isReplaced,
  mayHaveLeftJobs,
  ownersOf,
  sharesOf,
} from './state/replaced-groups.js'
export {
  expiredRetentionMsOf,
  failureRetentionMsOf,
  groupFailureRetentionMsOf,
} from './state/retention/letter-periods.js'
export { groupRetentionWarnings, topicRetentionWarnings } from './state/retention/retention-warnings.js'
export { replacedQueueText, topicsToCreate } from './state/queue-commands.js'
