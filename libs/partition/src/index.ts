export { type ArrivalBounds, ArrivalMarks } from './arrival-marks.js'
export {
  APPEND_HEADER_BYTES,
  batchOf,
  decodePartitionCommand,
  encodeAppend,
  encodeClose,
  encodeCompacted,
  encodeCursors,
  encodeTrim,
  encodeFence,
  type PartitionCommand,
} from './command.js'
export { arrivalOf, BatchCompactor } from './compaction.js'
export {
  compactCursorsBytesMax,
  encodeCompactCursors,
  encodeReturn,
  joinCompactCursors,
} from './compact-cursors.js'
export { isBlank, type Unread } from './cursor.js'
export type {
  CursorOperation,
  FirstCursorOperation,
  LeasedMessages,
  LeaseOperation,
} from './cursor-operation.js'
export { DuplicateBudget } from './duplicate-budget.js'
export { DUPLICATE_WINDOW_CALLS } from './duplicate-window.js'
export {
  checkEntryLevel,
  COMPACT_CURSORS_LEVEL,
  COMPACTION_LEVEL,
  LEASE_LEVEL,
  RETURN_LEVEL,
} from './entry-level.js'
export { encodeLease } from './lease-entry.js'
export { GroupMembers } from './group-members.js'
export {
  type FreeMessages,
  type HeldMessages,
  type Leasable,
  LEASE_ERROR_MAX,
  LEASE_MS_MAX,
  LEASED_MESSAGES_MAX,
} from './leases.js'
export { NewestOfKeys } from './newest-of-keys.js'
export { type BatchIdentity } from './producer-sequence.js'
export { type AppendPlan, type EarlierGrant, LeaderProjection } from './projection.js'
export { RecentBatches, RecentBudget } from './recent-batches.js'
export { resident } from './rows.js'
export type {
  AppliedBatch,
  CursorGrant,
  CursorRow,
  FencedKey,
  Lease,
  PartitionDelta,
  PartitionSnapshot,
  ResidentBatch,
  SequenceRow,
  StoredBatch,
  StoredDedupEntries,
} from './rows.js'
export { type Applied, type MoveOutcome, PartitionState } from './state.js'
