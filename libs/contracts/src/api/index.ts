import type { Operation, ResponseBody } from '../definition/operation.js'
import { abortTransaction } from './abort-transaction.js'
import { acknowledge } from './acknowledge.js'
import { addBroker } from './add-broker.js'
import { addPartition } from './add-partition.js'
import { alterGroup } from './alter-group.js'
import { alterTopic } from './alter-topic.js'
import { browseMessages } from './browse-messages.js'
import { cancelJob } from './cancel-job.js'
import { cancelJobs } from './cancel-jobs.js'
import { cancelRebalance } from './cancel-rebalance.js'
import { cancelScheduled } from './cancel-scheduled.js'
import { changeSettings } from './change-settings.js'
import { consumeByBody } from './consume-by-body.js'
import { consumeByQuery } from './consume-by-query.js'
import { countJobs } from './count-jobs.js'
import { createAccessKey } from './create-access-key.js'
import { createTopic } from './create-topic.js'
import { deleteClients } from './delete-clients.js'
import { deleteSchedule } from './delete-schedule.js'
import { deleteSource } from './delete-source.js'
import { deleteKafkaGroup } from './delete-kafka-group.js'
import { deleteTopic } from './delete-topic.js'
import { deregisterConsumer } from './deregister-consumer.js'
import { deregisterProducer } from './deregister-producer.js'
import { discard } from './discard.js'
import { discardJob } from './discard-job.js'
import { discardJobs } from './discard-jobs.js'
import { extend } from './extend.js'
import { freeTransactionalId } from './free-transactional-id.js'
import { getBackupBatches } from './get-backup-batches.js'
import { getBackupMetadata } from './get-backup-metadata.js'
import { getBackupMetadataChunk } from './get-backup-metadata-chunk.js'
import { getBackupOutcomes } from './get-backup-outcomes.js'
import { getBackupState } from './get-backup-state.js'
import { getGroup } from './get-group.js'
import { getJob } from './get-job.js'
import { getJobData } from './get-job-data.js'
import { getOverview } from './get-overview.js'
import { getPermissions } from './get-permissions.js'
import { getRebalance } from './get-rebalance.js'
import { getSettings } from './get-settings.js'
import { getTopic } from './get-topic.js'
import { getTopicGroup } from './get-topic-group.js'
import { lag } from './lag.js'
import { leave } from './leave.js'
import { pauseCommits } from './pause-commits.js'
import { resumeCommits } from './resume-commits.js'
import { createQueue } from './create-queue.js'
import { pauseQueue } from './pause-queue.js'
import { resumeQueue } from './resume-queue.js'
import { getQueueStatus } from './get-queue-status.js'
import { takePermits } from './take-permits.js'
import { listAccessKeys } from './list-access-keys.js'
import { listAuditEvents } from './list-audit-events.js'
import { listBrokers } from './list-brokers.js'
import { listGroupStats } from './list-group-stats.js'
import { listGroups } from './list-groups.js'
import { listHealthChecks } from './list-health-checks.js'
import { listJobs } from './list-jobs.js'
import { listAllSchedules } from './list-all-schedules.js'
import { listKeySchedules } from './list-key-schedules.js'
import { listKeys } from './list-keys.js'
import { listPartitions } from './list-partitions.js'
import { listScheduled } from './list-scheduled.js'
import { listSchedules } from './list-schedules.js'
import { getSource } from './get-source.js'
import { listSources } from './list-sources.js'
import { listTopicStats } from './list-topic-stats.js'
import { listTopics } from './list-topics.js'
import { listTransactions } from './list-transactions.js'
import { nack } from './nack.js'
import { pauseConsumer } from './pause-consumer.js'
import { produce } from './produce.js'
import { pauseSchedule } from './pause-schedule.js'
import { publish } from './publish.js'
import { querySql } from './query-sql.js'
import { rebalance } from './rebalance.js'
import { redrive } from './redrive.js'
import { registerConsumer } from './register-consumer.js'
import { registerProducer } from './register-producer.js'
import { release } from './release.js'
import { removeBroker } from './remove-broker.js'
import { removeBrokerByBody } from './remove-broker-by-body.js'
import { resumeConsumer } from './resume-consumer.js'
import { getDelayedMessage } from './get-delayed-message.js'
import { promoteJob } from './promote-job.js'
import { promoteJobs } from './promote-jobs.js'
import { rescheduleJob } from './reschedule-job.js'
import { retryJob } from './retry-job.js'
import { retryJobs } from './retry-jobs.js'
import { revokeAccessKey } from './revoke-access-key.js'
import { seekKafkaGroup } from './seek-kafka-group.js'
import { seek } from './seek.js'
import { setMaintenance } from './set-maintenance.js'
import { resumeSchedule } from './resume-schedule.js'
import { runSchedule } from './run-schedule.js'
import { setSchedule } from './set-schedule.js'
import { size } from './size.js'
import { stream } from './stream.js'
import { time } from './time.js'
import { watchJobs } from './watch-jobs.js'

/**
 * Every operation of the HTTP API by its id, in the order of the reference. Routing, access checks, validation, metrics and
 * documentation derive from this list. An id is public: it is the OpenAPI `operationId` and a metric label.
 */
export const API = {
  createTopic,
  listTopics,
  listTopicStats,
  getTopic,
  alterTopic,
  deleteTopic,
  addPartition,
  listPartitions,
  listKeys,
  browseMessages,
  publish,
  registerProducer,
  produce,
  deregisterProducer,
  listSources,
  getSource,
  deleteSource,
  listScheduled,
  cancelScheduled,
  setSchedule,
  listSchedules,
  listAllSchedules,
  pauseSchedule,
  resumeSchedule,
  runSchedule,
  deleteSchedule,
  registerConsumer,
  consumeByBody,
  consumeByQuery,
  stream,
  acknowledge,
  nack,
  release,
  extend,
  seek,
  lag,
  size,
  pauseConsumer,
  resumeConsumer,
  deregisterConsumer,
  listGroups,
  listGroupStats,
  getGroup,
  getTopicGroup,
  alterGroup,
  seekKafkaGroup,
  deleteKafkaGroup,
  listTransactions,
  abortTransaction,
  freeTransactionalId,
  leave,
  createQueue,
  pauseQueue,
  resumeQueue,
  getQueueStatus,
  takePermits,
  getJob,
  getJobData,
  watchJobs,
  listJobs,
  countJobs,
  cancelJob,
  retryJob,
  discardJob,
  getDelayedMessage,
  rescheduleJob,
  promoteJob,
  cancelJobs,
  retryJobs,
  discardJobs,
  promoteJobs,
  redrive,
  discard,
  listBrokers,
  addBroker,
  removeBroker,
  removeBrokerByBody,
  setMaintenance,
  querySql,
  rebalance,
  getRebalance,
  cancelRebalance,
  getOverview,
  listHealthChecks,
  deleteClients,
  listAuditEvents,
  time,
  getSettings,
  changeSettings,
  createAccessKey,
  listAccessKeys,
  revokeAccessKey,
  listKeySchedules,
  getPermissions,
  getBackupMetadata,
  getBackupMetadataChunk,
  getBackupBatches,
  getBackupState,
  getBackupOutcomes,
  pauseCommits,
  resumeCommits,
}

export const OPERATIONS: readonly (Operation & { readonly id: string })[] = Object.entries(API).map(
  ([id, operation]) => ({ ...operation, id }),
)

/** The JSON of an operation's successful response. */
export type ResponseOf<Id extends keyof typeof API> = ResponseBody<(typeof API)[Id]['response']>
