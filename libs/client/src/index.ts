export { Sluice } from './sluice.js'
export type { SluiceOptions } from './sluice-options.js'
export { type BulkProgress, type ErrorCode, SluiceError } from './sluice-error.js'
export { UnrecoverableError } from './consume/handler/failure.js'
export type {
  AckOptions,
  ExtendOptions,
  Message,
  MessageHeader,
  NackOptions,
  ReleaseOptions,
} from './consume/message.js'
export type {
  BatchOptions,
  CloseOptions,
  ConsumerOptions,
  GroupOptions,
  InboxOptions,
  SubscribeOptions,
  WorkOptions,
} from './consume/options.js'
export type {
  BatchHandler,
  Handler,
  InboxBatchHandler,
  InboxHandler,
  SqlTransaction,
} from './consume/worker.js'
export type { Worker } from './consume/concurrency.js'
export type { AroundHandler } from './consume/handler/handler-hook.js'
export type { WeightedTopics } from './consume/pool/worker-pool.js'
export type { Outbox, OutboxOptions } from './database/outbox.js'
export { DATABASE_SCHEMA } from './database/schema.js'
export type { Job } from './jobs/job.js'
export type { JobData, TypedJobData } from './jobs/job-data.js'
export type { MoveOptions, RescheduleOptions } from './jobs/job-moves.js'
export type {
  CancelJobsOptions,
  CancelOptions,
  DiscardOptions,
  JobRetryOptions,
  JobCounts,
  JobListOptions,
  JobOptions,
  JobQuery,
  KeyJobsOptions,
  PriorityCountOptions,
  PriorityCounts,
  PrioritySelector,
} from './jobs/job-options.js'
export type {
  BulkCancelOptions,
  BulkDiscardOptions,
  BulkJobsOptions,
  BulkPromoteOptions,
  BulkRetryOptions,
  CancelledJobs,
  DiscardedJobs,
  JobSelection,
  PromotedJobs,
  RetriedJobs,
} from './jobs/bulk-options.js'
export type { JobKey, JobReceipt, JobReference } from './jobs/job-reference.js'
export { JobError, type JobErrorCode, type JobState, type JobStatus } from './jobs/job-status.js'
export type { ResultOptions } from './jobs/result-wait.js'
export type { PerJobOptions } from './publish/job-options.js'
export type { Delayed, OutboxReceipt, OutgoingMessage, Published } from './publish/outgoing-message.js'
export type {
  DelayOptions,
  InTransaction,
  PublishOptions,
  TransactionOptions,
  WithJobIds,
} from './publish/publish-options.js'
export type { ScheduleInfo, ScheduleListOptions, ScheduleStatus } from './publish/schedule-list.js'
export type { ScheduleOptions } from './publish/schedule-options.js'
export type { Schedule, ScheduleRun } from './publish/schedules.js'
export type { Queue, QueueOptions } from './queue/queue.js'
export type { BrokerDescription, PartitionOffsets, TopicDescription } from './requests/cluster-info.js'
export type { StandardSchema } from './standard-schema.js'
export type { Messages } from './publish/publish-all.js'
export type {
  ResultSchemaOptions,
  Topic,
  TypedMessage,
  TypedSubscribeOptions,
  TypedTopicOptions,
} from './topic.js'
export type { AlterTopicOptions, TopicChange, TopicOptions } from './topic-options.js'
export type { KeyBacklog, KeyBacklogOptions, KeyBacklogs } from './requests/key-backlogs.js'
export type { FieldFilter, MessageFilter } from './consume/message-filter.js'
