export { BatchJoiner } from './batch-joiner.js'
export { type ArrivalBounds, ArrivalMarks } from './arrival-marks.js'
export {
  batchOf,
  decodePartitionCommand,
  encodeAppend,
  encodeAppendInPlace,
  markPrioritised,
  encodeClose,
  encodeCompacted,
  encodeAdvanceSource,
  encodeHeldKeys,
  encodeRemoveSource,
  encodeRemoveAborts,
  encodeRemoveKeys,
  encodeTrim,
  encodeFence,
  type PartitionCommand,
} from './entries/command.js'
export {
  arrivalOf,
  BatchCompactor,
  type Tombstone,
  type TombstonePolicy,
  type TombstoneReport,
} from './compaction.js'
export {
  compactCursorsBytesMax,
  encodeCompactCursors,
  encodeRequeueRange,
  joinCompactCursors,
} from './entries/compact-cursors.js'
export { isBlank, PENDING_DELIVERIES_MAX, REMEMBERED_DELIVERIES_MAX, type Unread } from './consumer/cursor.js'
export type { ConsumerOutcome } from './consumer/consumer.js'
export type { CursorOperation, FirstCursorOperation } from './consumer/cursor-operation.js'
export {
  DEDUP_KEYS_PER_PARTITION_MAX,
  DedupKeys,
  lastOffsetOfDedupKeys,
  PACKED_DEDUP_KEY_BYTES,
} from './dedup/dedup-keys.js'
export { DuplicateBudget, IDEMPOTENCY_KEYS_PER_BROKER_MAX } from './dedup/duplicate-budget.js'
export { DUPLICATE_WINDOW_CALLS, DUPLICATE_WINDOW_MS } from './dedup/duplicate-window.js'
export { GROUP_MEMBERS_MAX, GroupMembers } from './consumer/group-members.js'
export {
  type Available,
  availableOf,
  CONSUMER_LEASE_BYTES_MAX,
  type ConsumerLeases,
  isDead,
  LEASED_MESSAGES_MAX,
  PARTITION_LEASE_BYTES_MAX,
} from './consumer/consumer-leases.js'
export { encodeLease, joinLeases } from './entries/lease-entry.js'
export { byRank, type Rank, rankOf } from './consumer/priority-index.js'
export { isFailure } from './consumer/job-endings.js'
export {
  decodeOutcomes,
  encodeOutcomes,
  type JobOutcome,
  type LoggedOutcome,
  type OutcomePage,
  PAGE_OFFSETS,
  pageStartOf,
} from './consumer/outcome-line.js'
export { REVOKED_LEASES_MAX } from './consumer/revoked-leases.js'
export { DISCARD_CALLS_MAX } from './outcomes/discard-calls.js'
export { DISCARDED_RESULT_MS } from './outcomes/discarded-results.js'
export type { FailureMark, FailureMarks } from './outcomes/failure-marks.js'
export type { OutcomeSummary } from './outcomes/outcome-log.js'
export { bytesOf, type Segment } from './outcomes/outcome-segments.js'
export {
  byState,
  type OutcomeChange,
  FINAL_STATES,
  type FinalState,
  finalStateOf,
  isInWindow,
  isRemovedBy,
  type OffsetRange,
  removedRanges,
  type OutcomeDelta,
  type OutcomeIdentity,
  type OutcomeRemoval,
  type OutcomeWindow,
  storedSizeOf,
} from './outcomes/outcome-window.js'
export { DeliverySearch } from './consumer/delivery-search.js'
export { JobCensus, type OutcomeIndexes } from './counts/job-census.js'
export { MessageGaps } from './counts/message-gaps.js'
export { INDEXED_PARTS_MAX, OutcomeIndex } from './counts/outcome-index.js'
export { Tallies } from './counts/tallies.js'
export { countByPriority } from './counts/priority-counts.js'
export { isAllLeased, leasesIn, offsetsOfLease, SPANNING_LISTS_MAX } from './consumer/lease-search.js'
export { PairTree } from './consumer/pair-tree.js'
export {
  type JobMessage,
  type JobStatus,
  jobStatusOf,
  statusOfOutcome,
  stateOfLease,
} from './consumer/job-status.js'
export type {
  FinishedJob,
  KeyBacklog,
  LeaseOperation,
  LoggedSettlement,
  LimitedRange,
} from './consumer/lease-operation.js'
export {
  type DeliveryHistory,
  isExpired,
  isFailed,
  isFailing,
  type Lease,
  LEASE_MS_MAX,
  type LeaseRange,
  NO_HISTORY,
  NO_REQUEST,
} from './consumer/lease.js'
export { fairKeyOf, leaseKeyOf, placementOf } from './consumer/fair-keys.js'
export { KeyRotation, ROTATING_KEYS_MAX, type Turn } from './consumer/key-rotation.js'
export { largestBacklogs } from './consumer/key-backlogs.js'
export { NewestOfKeys } from './newest-of-keys.js'
export { type BatchIdentity, REMEMBERED_PRODUCERS_MAX } from './dedup/producer-sequence.js'
export { type EarlierDelivery, LeaderProjection, SOURCES_MAX } from './projection.js'
export {
  mapParts,
  type PartDeltas,
  type PartitionDelta,
  type PartitionSnapshot,
  type PartName,
  partNamesOf,
  type PartSnapshots,
} from './parts.js'
export type { RowChanges } from './tracked-rows.js'
export { RecentBatches, RecentBudget } from './recent-batches.js'
export { resident } from './rows.js'
export type {
  AbortedRange,
  AppliedBatch,
  CursorDelivery,
  CursorRow,
  FencedKey,
  OpenTransaction,
  ResidentBatch,
  SequenceRow,
  SourceRow,
  StoredBatch,
  StoredDedupEntries,
  TransactionOutcome,
  TransactionRef,
  TransactionRow,
  TransactionsDelta,
  TransactionsSnapshot,
  TransactionStart,
} from './rows.js'
export { type Applied, PartitionState } from './state.js'
export {
  HELD_KEYS_PER_PARTITION_MAX,
  type HeldKey,
  HeldKeys,
  type HeldKeysChange,
} from './dedup/held-keys.js'
export { type JobTicket, TICKETS_PER_PARTITION_MAX } from './dedup/job-tickets.js'
export { unpackIds } from './entries/request-id.js'
export { type IndexedMessage, ScheduleChanges, scheduledKeyOf } from './schedule-changes.js'
export type { StrictSequence, TransactionalWriter } from './dedup/producer-sequence.js'
export { decodeTransactionStep, encodeTransactionStep } from './entries/transaction-entry.js'
export { OPEN_TRANSACTIONS_MAX, peakOpenLoad } from './transactions/open-shares.js'
export { abortOpenTransactions, ENDED_TRANSACTIONS_MAX } from './transactions/partition-transactions.js'
export {
  ABORTED_RANGES_MAX,
  ABORTED_RANGES_RESERVE,
  type TransactionFault,
} from './transactions/projected-transactions.js'
export type { TransactionStep } from './transactions/transaction-step.js'
export { unfinishedJobs } from './consumer/unfinished-jobs.js'
export {
  isTicketPage,
  type StoredTicket,
  type TicketPage,
  ticketPagesOf,
  STORED_TICKETS_PER_PARTITION_MAX,
  TICKETS_PER_PAGE,
  ticketsIn,
} from './dedup/ticket-pages.js'
export type { Skips } from './consumer/lease-operation.js'
export { PRIORITY_SPANS_MAX, PrioritySpans } from './priority-spans.js'
export { withCancellations, withoutLeases, withUnknownEndings } from './lost-state.js'
export { type JobRows, RebuiltCursor } from './rebuilt-cursor.js'
export { isInSpans, type OffsetSpan } from './offset-span.js'
export { dueBatchOperationsOf, dueCancellations, withCancelledJobs } from './consumer/due-cancellations.js'
export { type MarkedRange, withDiscardedJobs } from './consumer/restored-discards.js'
