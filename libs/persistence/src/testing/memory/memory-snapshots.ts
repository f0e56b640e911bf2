import type { Clock } from '@sluice/foundation'
import type { StoredBatch } from '@sluice/partition'
import type { RestoredContent } from '../../partition-state/partition-restore.js'
import { READ_BATCHES_MAX, READ_BYTES } from '../../partition-state/partition-snapshots.js'
import { RESTORING_INDEX } from '../../connection/restoring-index.js'
import { checkKeptEnd, RestoreDeltas, type RestoredPartition } from '../../partition-state/restore-deltas.js'
import type { Stores } from '../../stores.js'
import { batchAt, batchesOf, deleteBatches, overlapping } from './batch-lists.js'
import { copiedOf, removeCopied } from './memory-copied.js'
import { writeDeltas } from './memory-deltas.js'
import { restoreOutcomes } from './memory-outcomes.js'
import { deleteLeftovers, removePartition } from './memory-removals.js'
import { emptyPartition } from './memory-tables.js'
import type { Transact, Transaction } from './transaction.js'
import { PART_TABLES } from '../../partition-state/stored-parts.js'
import { reseal } from './memory-proofs.js'

export function memorySnapshots(transact: Transact, clock: Clock): Stores['snapshots'] {
  return {
    read: ({ groupId, fromOffset, nextOffset }) =>
      transact(({ tables }) => {
        const page = { from: fromOffset, to: nextOffset, countMax: READ_BATCHES_MAX, bytesMax: READ_BYTES }
        return overlapping(batchesOf(tables, groupId), page).map(({ term, index, lastOffset, bytes }) => ({
          term,
          index,
          lastOffset,
          bytes: Buffer.from(bytes),
        }))
      }),

    restore: (partition, content) => restore(transact, partition, content, clock),
  }
}

/** See `partition-restore.ts`. */
async function restore(
  transact: Transact,
  partition: RestoredPartition,
  { keepTo, batches, outcomes }: RestoredContent,
  clock: Clock,
): Promise<void> {
  const { groupId } = partition
  const deltas = new RestoreDeltas(partition, keepTo)
  const begin = (transaction: Transaction): void =>
    keepTo === undefined ? beginAnew(transaction, partition) : keepBatches(transaction, partition, keepTo)
  const add = (transaction: Transaction, chunk: readonly StoredBatch[]): void => {
    if (chunk.length === 0) return
    const delta = deltas.next(chunk)
    writeDeltas(transaction, [delta], clock)
    deleteBatches(transaction, copiedOf(transaction.tables, groupId), { to: delta.nextOffset })
  }
  const finish = (transaction: Transaction): void => {
    const delta = deltas.last()
    restoreOutcomes(transaction, groupId, outcomes)
    const { partitions } = transaction.tables
    const state = partitions.get(groupId)?.state
    if (state !== undefined)
      transaction.update(state, {
        applied_index: delta.previousIndex,
        stable_offset: null,
        dropped_aborts_end: null,
        replaced_index: delta.appliedIndex,
      })
    writeDeltas(transaction, [delta], clock)
    const configuration = Buffer.from(partition.configuration)
    transaction.update(partitions.get(groupId)!.state, { configuration, log_configuration: configuration })
  }

  const chunks = batches[Symbol.asyncIterator]()
  const first = await chunks.next()
  const second = first.done === true ? first : await chunks.next()
  if (second.done === true)
    await transact((transaction) => {
      begin(transaction)
      if (first.done !== true) add(transaction, first.value)
      finish(transaction)
    })
  else {
    await transact(begin)
    for (
      let chunk = first, next: typeof first = second;
      chunk.done !== true;
      chunk = next, next = await chunks.next()
    ) {
      const { value } = chunk
      await transact((transaction) => add(transaction, value))
    }
    await transact(finish)
  }
  await removeCopied(transact, groupId).catch(() => undefined)
}

function beginAnew(transaction: Transaction, partition: RestoredPartition): void {
  const { groupId } = partition
  const { logStart } = partition.state
  removePartition(transaction, groupId)
  deleteLeftovers(transaction, [groupId])
  const state = { applied_index: RESTORING_INDEX, next_offset: logStart, log_start: logStart }
  transaction.set(transaction.tables.partitions, groupId, emptyPartition(partition, state))
}

function keepBatches(transaction: Transaction, partition: RestoredPartition, keepTo: number): void {
  const { groupId } = partition
  const { tables } = transaction
  const batches = batchesOf(tables, groupId)
  const last = batchAt(batches, keepTo - 1)
  if (last === undefined) throw new Error(`Raft group ${groupId} has no batch before offset ${keepTo}`)
  checkKeptEnd(groupId, last.lastOffset, keepTo)
  deleteBatches(transaction, batches, { from: keepTo })
  const rows = emptyPartition(partition, {
    ...tables.partitions.get(groupId)!.state,
    applied_index: RESTORING_INDEX,
    configuration: null,
    log_configuration: null,
    closed: false,
    next_offset: keepTo,
    latest_timestamp: last.latestTimestamp,
    end_bytes: last.endBytes,
  })
  transaction.set(tables.partitions, groupId, rows)
  reseal(transaction, PART_TABLES, [groupId])
}
