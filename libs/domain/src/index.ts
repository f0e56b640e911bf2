export { appendTimeOf, readAppendTime, stampAppendTime, withAppendTime } from './append-time.js'
export { type FilteredFields, FilterMatcher } from './filter-matcher.js'
export {
  type ErrorTest,
  jobNameOf,
  type JobSearch,
  recordNameOf,
  searchesContent,
  SearchMatcher,
} from './job-search.js'
export {
  ALL_PRIORITIES,
  compareUrgency,
  type DeliveryRank,
  followsPriorities,
  type PriorityRange,
} from './delivery-order.js'
export { compareRanks, type FinishRank, rankBefore, rankBeforeTime, rankTimeOf } from './finish-order.js'
export { TextMatcher } from './text-matcher.js'
export { filtersCover, filtersOverlap, type OptionalFilter } from './filter-relations.js'
export {
  FILTER_LIMITS,
  type FilterJson,
  fieldsOf,
  filterOf,
  type MessageFilter,
  toFilterJson,
} from './message-filter.js'
export { hasNativeCrc } from './crc32c.js'
export { float64At } from './fixed-width.js'
export { logAppendTimeOf, toLogAppendTime, withTimestampType } from './log-append-time.js'
export {
  appendTimeAt,
  encodeJoinedBatch,
  isJoined,
  type Joinable,
  JOINED_KEY,
  JOINED_SPAN_MS,
  joinedBatchFrom,
  type JoinedPart,
  joinedPartsOf,
  sizeBeforeJoining,
  toJoinable,
} from './joined-batch.js'
export { limitsTimestamps, timestampFaultOf } from './timestamp-bounds.js'
export { CLOCK_AHEAD_MAX_MS, PLAUSIBLE_TIME_MIN_MS, timeOfBatch, timeOfBatchBytes } from './batch-time.js'
export { afterChange, withOutcome } from './error-outcome.js'
export { BrokerError, type Component, ERROR_CODES, type ErrorCode, isErrorCode } from './errors.js'
export {
  type BrokerId,
  type ConsumerId,
  type GroupId,
  METADATA_GROUP,
  parsePartitionName,
  partitionName,
  type ProducerId,
  ID_MAX,
  toBrokerId,
  toConsumerId,
  toGroupId,
  toProducerId,
  type TopicName,
  isTopicName,
  toTopicName,
  toConsumerGroupName,
} from './ids.js'
export {
  DEAD_LETTER_HEADERS,
  hasDeadLetterName,
  headerTextOf,
  isDeadLetterBatch,
  isMovedBatch,
  LEASE_ERROR_MAX,
  LEASE_EXPIRED_ERROR,
  type Origin,
  ORIGIN_HEADER,
  originOf,
} from './dead-letter-origin.js'
export {
  type Deadline,
  DEADLINE_HEADER,
  deadlineHeaders,
  deadlineOf,
  expiresAtOf,
  type Expiry,
  mayHaveDeadlines,
  timelinessOf,
  timeOfDeadline,
} from './job-deadline.js'
export { clockOffsetHeader, clockOffsetOf, correctedTimeOf, isBatchHeader } from './clock-offset.js'
export { dedupKeyHash, dedupKeyHeader, dedupKeyOf, ticketHash, tickKeyHash } from './dedup-key.js'
export { delayedTicket, positionOfTicket, scheduledKeyOfTicket, ticketBaseOf } from './delayed-ticket.js'
export { DELAY_SEQUENCE_HEADER, wasDelayedBefore } from './delay-sequence.js'
export {
  CANCELLED_BYTES_MAX,
  CANCELLED_DELAYS_MAX,
  CANCELLED_FROM,
  CANCELLED_TO,
  firstSequenceOf,
  isWholeRecord,
  receiptTicketOf,
  labelOf,
  ticketOf,
} from './delayed-job.js'
export {
  type AppendedCancellation,
  cancellationsOf,
  cancelledAtFor,
  type CancelledFor,
  GROUP_CANCELLATIONS_MAX,
} from './group-cancellations.js'
export {
  isKeylessHash,
  KEYLESS_TAG,
  type KeylessTicket,
  logTicketHash,
  readKeylessTickets,
  ticketSpan,
  topicTicketHashes,
  withKeylessTickets,
} from './keyless-tickets.js'
export { type FreedKeys, freedKeysOf, withFreedKeys } from './freed-keys.js'
export {
  DEDUP_UNTILS,
  type DedupUntil,
  DEFAULT_GROUP,
  type KeyHold,
  outlastsJob,
  UNNAMED_GROUP,
  untilOf,
  type WantedKey,
} from './key-hold.js'
export { mayHaveReceiptIds, RECEIPT_HEADER, receiptHeader, receiptIdOf, ticketJobId } from './receipt-id.js'
export { dueRecord } from './due-record.js'
export { DURABILITIES, type Durability } from './durability.js'
export { keyHashes } from './key-hashes.js'
export {
  FIXED_SETTINGS,
  givenKeysOf,
  GROUP_SETTINGS,
  type GroupSetting,
  type GroupSettingFields,
  type GroupSettingKey,
  groupSettings,
  type GroupSettingsChange,
  isInEffect,
  LEASE_DEFAULTS,
  LEASE_SETTINGS,
  type LeaseOrder,
  RESULT_RETENTION_MS_DEFAULT,
} from './group-settings.js'
export {
  isLastDelivery,
  isSequential,
  type KeyLimits,
  leaseSettingOf,
  type LeaseTerms,
  retryDelayMs,
  type RetryTerms,
  withLeaseChange,
} from './lease-terms.js'
export { type Offset, toOffset } from './offset.js'
export { FIRST_OUTCOME_SEQUENCE, OUTCOME_SEQUENCES_END, type OutcomeSequence } from './outcome-sequence.js'
export { logEpochOf, markLogEpoch, newLogEpoch, withLogEpoch } from './log-epoch.js'
export {
  endWithin,
  offsetsIn,
  recordAt,
  recordBytesIn,
  sliceBatch,
  withoutBatchHeaders,
} from './batch-slice.js'
export { BatchOutline, type ByteSpans, readSpans } from './batch-outline.js'
export {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  decodeRecords,
  baseOffsetOfBatch,
  endOffsetOfBatch,
  hasProducerId,
  isIntact,
  isSparse,
  readBatchHeader,
  recordCountOf,
  recordSteps,
  type RecordData,
  type RecordHeader,
  splitBatches,
  stampBatch,
  stampProducerId,
  type StoredRecord,
  verifyAndFindHeader,
  verifyRecordBatch,
} from './record-batch.js'
export { type BatchInput, encodeRecordBatch, encodeSparseBatch } from './record-encoder.js'
export { ABORTED_GAP_BYTES, type AbortedGap, encodeAbortedGap, isAbortedGap } from './aborted-gap.js'
export { toGapMarker } from './gap-marker.js'
export { recordPositions, type RecordPositions } from './record-positions.js'
export {
  decodeDedupEntries,
  FIRST_ENTRY_TIME_AT,
  DEDUP_ENTRY_BYTES,
  type DedupEntry,
  hasKeyHashes,
  type KeyLookup,
  type KeyOutcome,
  locateDedupEntries,
  type LocatedEntry,
  NO_IDEMPOTENCY_KEY,
  OWN_HEADER_PREFIX,
  packedDedupEntries,
  readDedupEntries,
  withArrivalTime,
  withDedupEntries,
} from './dedup-entries.js'
export { readCommonHeaders } from './first-record.js'
export { intervalText, isIntervalText, parseInterval } from './interval.js'
export {
  checkRecurrence,
  hourlyTicksOf,
  isUtc,
  MISSED_TICKS,
  nextTick,
  type Recurrence,
} from './recurrence.js'
export { ambiguitiesOf } from './recurrence-ambiguities.js'
export { withEitherMark, withoutEitherMark } from './either-day.js'
export {
  hasNextTick,
  SCHEDULE_STATES,
  type ScheduleState,
  scheduleStateOf,
  countMissedTicks,
  newestMissedTick,
  tickAfter,
  withNextTick,
  withProgress,
} from './schedule-progress.js'
export { type ScheduleUsage, sumByKey } from './schedule-usage.js'
export {
  type PublishRound,
  type ScheduledKey,
  type ScheduleEntry,
  scheduleEntryOf,
  scheduleRecord,
  TICKET_BASE_BYTES,
} from './schedule-entry.js'
export {
  DELAY_MS_MAX,
  type LastRun,
  type ScheduledDetails,
  type ScheduledKind,
  type ScheduledMessage,
  keyHashOfName,
  delayedMatcher,
  lastOfFullPage,
  scheduledBytes,
  scheduledName,
  SCHEDULER_SOURCE,
  scheduleIdOf,
  userIdOfName,
  scheduleLogOf,
  topicOfScheduleLog,
} from './scheduled-message.js'
export {
  encodeSourceBatch,
  type SourcePosition,
  sourcePositionOf,
  type SourceRecord,
} from './source-position.js'
export {
  habitsOfClientBatch,
  InvalidRecords,
  isGzipBatch,
  isTransactionalBatch,
  openClientBatch,
  producerOfClientBatch,
  toClientBatch,
  toStoredBatch,
} from './client-batch.js'
export { GROUP_LOG, isInternalTopic } from './internal-topics.js'
export { MESSAGE_BYTES_CEILING, RECORDS_BYTES_MAX } from './size-limits.js'
export { FEATURE_LEVELS, hadFeature } from './features.js'
export { JOB_PROGRESS_BYTES_MAX, JOB_RESULT_BYTES_MAX, WORKER_NAME_MAX } from './job-limits.js'
export { findHeaders } from './header-search.js'
export {
  JOB_OPTIONS,
  type JobOption,
  type JobOptionFields,
  jobOptionHeaders,
  type JobOptions,
  PRIORITY_HEADER,
  priorityOf,
  publishedOptionsOf,
  RETRY_HEADER,
  type RetryOptions,
  retryOptionsOf,
  toJobOptionFields,
  toJobOptions,
  withRetryOptions,
} from './job-options.js'
export {
  RETENTION_SETTINGS,
  type RetentionChange,
  type RetentionKey,
  TOPIC_SETTINGS,
  type TopicSetting,
  type TopicSettingFields,
  type TopicSettings,
  topicSettings,
  type TopicSettingsChange,
  toSettingFields,
} from './topic-settings.js'
export {
  builtInRetriesAt,
  RETRY_SETTINGS,
  type RetryDefaultFields,
  type RetryDefaults,
  type RetryDefaultsChange,
  toRetryFields,
  withFirstDelay,
  withImpliedRetry,
} from './retry-defaults.js'
export { previewOf } from './value-preview.js'
