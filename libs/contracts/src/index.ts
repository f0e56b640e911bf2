export type { AddBrokerRequest } from './api/add-broker.js'
export type { AlterGroupRequest } from './api/alter-group.js'
export type { SeekKafkaGroupRequest } from './api/seek-kafka-group.js'
export type { AlterTopicRequest } from './api/alter-topic.js'
export type { BrowsePlace, BrowseRequest } from './api/browse-messages.js'
export type { SettingsChange } from './api/change-settings.js'
export type { CreateAccessKeyRequest } from './api/create-access-key.js'
export type { CreateTopicRequest } from './api/create-topic.js'
export type { DiscardRequest } from './api/discard.js'
export type { ExtendRequest } from './api/extend.js'
export type { GetJobRequest } from './api/get-job.js'
export type { MoveJobRequest } from './api/shared/job-move.js'
export type { RescheduleJobRequest } from './api/reschedule-job.js'
export { JOB_OPTION_NAMES, parseJobOptions } from './parsers/job-options.js'
export { scheduledContentOf } from './scheduled-content.js'
export type { CancelJobRequest } from './api/cancel-job.js'
export type { CancelJobsRequest } from './api/cancel-jobs.js'
export type { DiscardedState, DiscardJobRequest } from './api/discard-job.js'
export type { JobRetryRequest } from './api/retry-job.js'
export type { DiscardJobsRequest } from './api/discard-jobs.js'
export type { PromoteJobsRequest } from './api/promote-jobs.js'
export type { RetryJobsRequest } from './api/retry-jobs.js'
export { RANKED_JOBS_MAX, type RankedCursor, type RankedJob } from './api/shared/ranked-cursor.js'
export { type BulkCursor, formatBulkCursor, type JobRange } from './api/shared/bulk-cursor.js'
export type { BulkJobsRequest } from './api/shared/bulk-jobs.js'
export {
  type DeliveryCursor,
  type FinishCursor,
  formatJobCursor,
  formatListCursor,
  type JobCursor,
  LIST_CURSOR,
} from './api/shared/job-cursor.js'
export { isDeliveryOrder, isFinishOrder, type JobListRequest, type ListedJobView } from './api/list-jobs.js'
export type { AgeSelection } from './api/shared/job-age.js'
export type { JobGroup, JobIdRequest, JobView } from './api/shared/job.js'
export type { WatchJobsRequest } from './api/watch-jobs.js'
export { REPORTED_JOB_FIELDS } from './job-fields.js'
export { formatJobId, type JobId, type KeyedJobId, parseJobId } from './job-id.js'
export { API, OPERATIONS, type ResponseOf } from './api/index.js'
export type { AuditQuery } from './api/list-audit-events.js'
export type { HealthQuery } from './api/list-health-checks.js'
export type { ClientDeletion } from './api/delete-clients.js'
export type { RegisterProducerRequest } from './api/register-producer.js'
export type { NackRequest } from './api/nack.js'
export type { ReleaseMessagesRequest } from './api/release.js'
export type { RebalanceRequest } from './api/rebalance.js'
export type { RedriveRequest } from './api/redrive.js'
export type { RegisterConsumerRequest } from './api/register-consumer.js'
export type { MaintenanceRequest } from './api/set-maintenance.js'
export type { RemoveBrokerRequest } from './api/shared/broker.js'
export { creationCursor, pageOf } from './api/shared/optional-pages.js'
export { checkSettings, newLeaseTerms } from './api/shared/consumer-settings.js'
export type { DeadLetterPosition } from './api/shared/dead-letter.js'
export type { TopicRequest } from './api/shared/topic.js'
export type { TopicChangeRequest } from './api/shared/topic-settings.js'
export { type StreamRequest, UNSETTLED_MESSAGES } from './api/stream.js'
export type { HttpMethod, Operation, ResponseBody } from './definition/operation.js'
export { currentNameOf, withClientSpelling } from './definition/renamed-fields.js'
export { RETRY_RULES, type RetryRule } from './definition/retry-rules.js'
export {
  type AckRequest,
  parseAck,
  parseAckMessages,
  type SettleMessagesRequest,
} from './parsers/ack-request.js'
export {
  type ConsumeRequest,
  parseConsumeRequest,
  CONSUMED_MESSAGES_MAX,
  WAIT_MS_MAX,
} from './parsers/consume-request.js'
export type { ConsumerRequest } from './parsers/consumer-request.js'
export {
  type MessageInput,
  parseProduceRequest,
  type ProduceRequest,
  sizeRejection,
} from './parsers/produce-request.js'
export { authorizationOf, challengesFor } from './access/authorization.js'
export { isNavigation, sourceOf } from './access/request-source.js'
export { needsAt, OPEN_PATHS, relayedMethodOf } from './access/route-needs.js'
export { Grants, type Need, parseScope, toScope, transactPatternOf } from './access/scopes.js'
export { AttemptClock, ATTEMPTS_PER_MS } from './calls/attempt-clock.js'
export { decodeJson, encodeJson } from './calls/binary.js'
export { type ClockReport, type ComparedClock, parseClockReport } from './calls/clock-report.js'
export { PROBLEM_KINDS } from './api/shared/problem.js'
export { type RequestFacts, clientHostOf, ManagerHeader, readRequestFacts } from './calls/manager-headers.js'
export {
  decodeRelayedResponse,
  decodeRelayedRequest,
  encodeRelayedResponse,
  encodeRelayedRequest,
  type RelayedResponse,
  type RelayedRequest,
} from './calls/relayed-request.js'
export type { TraceContext } from './calls/trace-context.js'
export { isDeciding, retrySettingOf } from './deciding-fields.js'
export { ackIdOf, ackIdSuffix, type DeliveredMessage, expiryPartOf, retryPartOf } from './ack-id.js'
export { openApiDocument } from './openapi.js'
export { errorBody, problemDetails, PROBLEMS, toBrokerError } from './problem.js'
export {
  type ForceResponse,
  type ForceOutcome,
  type GroupOrder,
  type GroupView,
  parseForceRequest,
  parseRecordRequest,
  type PartitionPlace,
  type RecordRequest,
  RECOVERY_FORMAT,
  RECOVERY_GROUPS_MAX,
  type RecoveryView,
  type TransactionTraces,
} from './recovery.js'
export { TOPIC_SPELLINGS, TOPIC_SPELLINGS_ALL } from './request-fields.js'
export { toTimestamp } from './timestamp.js'
export { attachValues, BINARY_BODY_TYPE, splitBinaryBody } from './connection/binary-body.js'
export {
  type ClientFrame,
  CONNECTION,
  decodeClientFrames,
  encodeServerFrames,
  encodeServerMessage,
  type RequestFrame,
  type ServerFrame,
  serverFrameBytes,
} from './connection/frames.js'
export type { ScheduledIdRequest } from './api/shared/scheduled.js'
export { checkDueTime, dueTimeOf } from './parsers/delay.js'
export { callRpc, type PartitionRpc, type Rpc } from './calls/define-rpc.js'
export {
  confirmationBatch,
  type ConfirmationBatch,
  CONFIRMATIONS_PER_BATCH,
  deliveryReceipt,
  type DeliveryReceipt,
  failedConfirmations,
  PENDING_TIMEOUT_MS,
} from './calls/delivery-receipt.js'
export type {
  BackupBatchesHead,
  BackupChunk,
  BackupStateCall,
  BackupStateHead,
  Omission,
  OutcomePlace,
  StatePart,
} from './rpc/copies.js'
export { COMMIT_PAUSE_MS_MAX } from './rpc/transaction-admin.js'
export type {
  ConfirmRequest,
  FetchRequest,
  FetchResponse,
  IsEmptyRequest,
  IsEmptyResponse,
  PositionResponse,
  ReadRequest,
  RequeueCall,
  RequeueResponse,
  RequeueRequest,
  SeekTarget,
} from './rpc/cursors.js'
export {
  groupLogPartitionOf,
  type KafkaGroupChange,
  type KafkaGroupDetail,
  kafkaGroupDetailIn,
  type KafkaGroupPage,
  type KafkaGroupsQuery,
  type KafkaGroupSummary,
  kafkaLagOf,
  lagRangeOf,
  type KafkaLowestOffset,
  type KafkaPartitionKey,
  type MembersResponse,
  type Permits,
} from './rpc/groups.js'
export {
  CLUSTER_PROTOCOL,
  RPC,
  RpcMethod,
  type RpcName,
  type RpcRequest,
  type RpcResponse,
} from './rpc/index.js'
export type { LeasedPart, LeaseRequest, LeaseResponse, Settlement } from './rpc/lease-fields.js'
export { TIME_ORDERED_DEAD_MAX } from './rpc/leases.js'
export type {
  Arrival,
  ArrivalsRequest,
  ArrivalsResponse,
  AwaitLeaseCall,
  ChosenRange,
  DeadBacklog,
  FailRequest,
  NackExpiringRequest,
  HeldRange,
  HeldRequest,
  LeaseChosenRequest,
  LeaseCounts,
  LeasedRange,
  SettleCall,
  SettleRequest,
  SettleResponse,
  SubscribeCall,
  SubscribeResponse,
  SubscriptionId,
} from './rpc/leases.js'
export type {
  CancelKeyRequest,
  CancelledJobs,
  ChangedJob,
  CompletedDiscard,
  CountJobsRequest,
  CountPrioritiesRequest,
  DiscardCallRequest,
  DiscardCompletedRequest,
  JobCount,
  JobCounts,
  FindLettersRequest,
  FoundLetter,
  JobPage,
  JobReport,
  JobRequest,
  JobStatusRequest,
  ResolvedFailure,
  ResolveFailuresRequest,
  RetriedJob,
  RetryJobRequest,
  RetryTally,
  RankedJobs,
  RankedWaitingJobs,
  RankJobsRequest,
  RankWaitingJobsRequest,
  ScanJobsRequest,
  LeftJobs,
  LeftJobsRequest,
  TakeoverProgress,
  TakeoverRequest,
} from './rpc/jobs.js'
export type {
  CancelForGroupCall,
  CancelledSelection,
  CancelRangeRequest,
  CancelSelectedCall,
  EndBackoffsRequest,
  PromotedSelection,
  PromoteSelectedCall,
} from './rpc/bulk-jobs.js'
export type {
  ActivityReport,
  MetadataChunk,
  MetadataChunkCall,
  RateSharesCall,
  SharedPermitsCall,
  ResponseTime,
} from './rpc/metadata.js'
export type { DeviceVitals, NodeInfoResponse, NodeJoinCall, Vitals } from './rpc/node.js'
export type { ConnectedManager } from './rpc/peers.js'
export type { KeyedJob, ProduceResponse, RepeatedResponse, TracedBatch } from './rpc/partitions.js'
export type {
  CancelDelayedCall,
  CancelledDelayed,
  CancelScheduledCall,
  PauseScheduleCall,
  RecordRunCall,
  ScheduledPage,
  ScheduledQuery,
  ScheduleSet,
} from './rpc/schedules.js'
export {
  type AttemptStats,
  type HoldingJob,
  type BrokerStats,
  type BrokerStatus,
  FAILING_MESSAGES_MIN,
  type FlushStall,
  type KafkaGroupStats,
  type LimitUsage,
  MESSAGE_TIMES_MAX,
  type MessagePosition,
  partitionSizes,
  type PartitionSizes,
  type PartitionStats,
  type PositionStats,
  type StatsRequest,
  type StatsRevision,
} from './rpc/stats.js'
export type { CertificateExpiry, ProcessReport, StallReport } from './rpc/process-reports.js'
export { adminKeyStatement, type PeersView, type ReachResponse, type RemovalView } from './peers.js'
export { lostMessagesAdvice, lostSchedulesAdvice, lostStateAdvice } from './rpc/damage.js'
export { keepJobValueDigits } from './parsers/job-values.js'
export type { CreateQueueRequest } from './api/create-queue.js'
export type { QueueRequest } from './api/shared/queue.js'
