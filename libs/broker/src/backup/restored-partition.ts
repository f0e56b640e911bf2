import {
  BrokerError,
  decodeRecords,
  keyHashOfName,
  PRIORITY_HEADER,
  readBatchHeader,
  scheduleEntryOf,
  SCHEDULER_SOURCE,
  timeOfBatchBytes,
  topicOfScheduleLog,
  verifyAndFindHeader,
  verifyRecordBatch,
} from '@sluice/domain'
import type { MetadataSnapshot } from '@sluice/metadata'
import {
  abortOpenTransactions,
  DedupKeys,
  dueCancellations,
  isInSpans,
  type OffsetSpan,
  type PartitionSnapshot,
  PrioritySpans,
  type StoredBatch,
  withCancelledJobs,
} from '@sluice/partition'
import { decodePartitionState } from '../copying/partition-snapshot.js'

export interface BackupContents {
  readonly id: string
  /** When the backup began, in milliseconds since the epoch. */
  readonly at: number
  readonly metadata: MetadataSnapshot
  readonly partition: (groupId: number) => Promise<BackedUpPartition>
}

export interface BackedUpPartition {
  /** The offset of the oldest message to restore. */
  readonly start: number
  /** The encoded cursors and leases. Absent if the partition was created during the backup, or is internal. */
  readonly consumers: Uint8Array | undefined
  /** The lines that `readBackupOutcomes` returned, if any. */
  readonly outcomes?: AsyncIterable<string> | undefined
  /** The encoded end offset and deduplication state. */
  readonly producers: Uint8Array
  /** The record batches in offset order. They may begin before `start`. */
  readonly batches: AsyncIterable<Uint8Array>
  /** The messages that an incomplete backup lacks. */
  readonly lost?: readonly OffsetSpan[] | undefined
}

/** The record batches of one database transaction have about this size. */
const CHUNK_BYTES = 4 * 1024 * 1024
const RELEASE_SOURCE = new RegExp(`^${SCHEDULER_SOURCE}(\\d+)$`)

/**
 * Combines the parts of a partition's state that a backup captured at different times, and aborts its open transactions.
 * @param isClosing whether the backup's metadata, which is older than the state, lists the partition as closed
 */
export async function restoredState(
  backup: BackedUpPartition,
  isClosing: boolean,
): Promise<PartitionSnapshot> {
  const state = await decodePartitionState(backup.producers)
  const { transactions, nextOffset } = state
  return {
    ...state,
    // Retention may have dropped an aborted range after the backup had copied its batches.
    logStart: Math.max(backup.start, transactions?.droppedEnd ?? 0),
    ...(transactions && { transactions: abortOpenTransactions(transactions, nextOffset) }),
    isClosed: isClosing && state.isClosed === true,
    cursors: backup.consumers === undefined ? [] : (await decodePartitionState(backup.consumers)).cursors,
  }
}

/**
 * Removes the source positions of schedule logs that the restored cluster lacks. A backup omits a schedule log that was
 * created during it, but can have the messages that this log has released.
 * @param groupIds all partitions of the restored cluster
 */
export function withoutOrphanedSources(
  state: PartitionSnapshot,
  groupIds: ReadonlySet<number>,
): PartitionSnapshot {
  const sources = state.sources?.filter(({ id }) => {
    const logId = RELEASE_SOURCE.exec(id)?.[1]
    return logId === undefined || groupIds.has(Number(logId))
  })
  return { ...state, ...(sources && { sources }) }
}

/**
 * Adds the cancellations of the delayed jobs that were released after the backup had captured the consumers.
 * @param open reads the partition again
 */
export async function withLateCancellations(
  state: PartitionSnapshot,
  { consumers }: BackedUpPartition,
  {
    open,
    hasConsumer,
  }: { readonly open: () => Promise<BackedUpPartition>; readonly hasConsumer: (id: number) => boolean },
): Promise<PartitionSnapshot> {
  const from = Math.max(consumers ? (await decodePartitionState(consumers)).nextOffset : 0, state.logStart)
  if (state.sources?.some(({ id, baseOffset }) => RELEASE_SOURCE.test(id) && baseOffset >= from) !== true)
    return state
  const late = []
  for await (const batch of (await open()).batches)
    for (const job of dueCancellations(batch))
      if (from <= job.offset && job.offset < state.nextOffset && hasConsumer(job.consumerId)) late.push(job)
  return { ...state, cursors: withCancelledJobs(state.cursors, late, state.logStart) }
}

/**
 * Adds the priority spans that retention dropped after the backup had copied their messages.
 * @param open reads the partition again
 */
export async function withDroppedSpans(
  state: PartitionSnapshot,
  { producers }: BackedUpPartition,
  open: () => Promise<BackedUpPartition>,
): Promise<PartitionSnapshot> {
  const { logStart } = await decodePartitionState(producers)
  const knownFrom = Math.min(logStart, state.prioritySpans?.[0]?.from ?? Infinity)
  if (knownFrom <= state.logStart) return state
  const spans = new PrioritySpans()
  for await (const batch of (await open()).batches) {
    const header = readBatchHeader(batch)
    if (header.baseOffset >= knownFrom) break
    if (verifyAndFindHeader(batch, header, PRIORITY_HEADER))
      spans.add(header.baseOffset, header.baseOffset + header.lastOffsetDelta + 1)
  }
  for (const { from, to } of state.prioritySpans ?? []) spans.add(from, to)
  const prioritySpans = spans.snapshot()
  return { ...state, ...(prioritySpans && { prioritySpans }) }
}

/** Removes the dedup keys of the messages that an incomplete backup lacks. It may consume the batches. */
export async function withoutLostKeys(
  state: PartitionSnapshot,
  topic: string,
  { lost = [], batches }: BackedUpPartition,
): Promise<PartitionSnapshot> {
  const dedupKeys = new DedupKeys(state.dedupKeys)
  dedupKeys.removeIn(lost)
  const isScheduleLog = topicOfScheduleLog(topic) !== undefined
  const removed = new Map<string, number>()
  for (const row of state.heldKeys ?? [])
    if (!('ticketOf' in row) && (isScheduleLog ? row.isCancelled !== true : isInSpans(row.offset, lost)))
      removed.set(row.hash, row.offset)
  // A delayed message can have been copied to any later offset.
  for await (const batch of isScheduleLog ? batches : [])
    for (const record of decodeRecords(batch)) {
      const entry = scheduleEntryOf(record)
      const hash = entry.kind === 'add' ? keyHashOfName(entry.message.name ?? '') : undefined
      if (hash !== undefined && record.offset >= (removed.get(hash) ?? Infinity)) removed.delete(hash)
    }
  return {
    ...state,
    ...(state.dedupKeys && { dedupKeys: dedupKeys.snapshot() }),
    ...(state.heldKeys && { heldKeys: state.heldKeys.filter(({ hash }) => !removed.has(hash)) }),
  }
}

/**
 * Yields a partition's retained record batches in chunks.
 * @throws BrokerError CORRUPT_BATCH unless the batches are intact and cover exactly the offsets of the state
 */
export async function* restoredBatches(
  name: string,
  batches: AsyncIterable<Uint8Array>,
  { logStart, nextOffset, appliedIndex: index }: PartitionSnapshot,
): AsyncIterable<readonly StoredBatch[]> {
  let offset = logStart
  let chunk: StoredBatch[] = []
  let sizeBytes = 0
  for await (const bytes of batches) {
    const header = verifyRecordBatch(bytes)
    const { baseOffset, leaderEpoch: term } = header
    const lastOffset = baseOffset + header.lastOffsetDelta
    if (lastOffset < logStart) continue
    if (offset === logStart ? baseOffset > offset : baseOffset !== offset)
      throw corrupt(`the backup of ${name} continues at offset ${baseOffset} instead of ${offset}`)
    offset = lastOffset + 1
    if (offset > nextOffset) break
    chunk.push({ baseOffset, lastOffset, term, index, maxTimestamp: timeOfBatchBytes(header, bytes), bytes })
    sizeBytes += bytes.length
    if (sizeBytes < CHUNK_BYTES) continue
    yield chunk
    chunk = []
    sizeBytes = 0
  }
  if (offset !== nextOffset)
    throw corrupt(`the backup of ${name} ends at offset ${offset} instead of ${nextOffset}`)
  yield chunk
}

function corrupt(text: string): BrokerError {
  return new BrokerError('CORRUPT_BATCH', text, { component: 'broker' })
}
