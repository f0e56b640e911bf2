import { cancellationsOf, readBatchHeader, recordPositions } from '@sluice/domain'
import type { CursorRow } from '../rows.js'
import { Consumer } from './consumer.js'
import { blankCursor } from './cursor.js'
import type { LeaseOperation } from './lease-operation.js'
import { type CancelOperation, LeaseTable } from './lease-table.js'
import { loadRow, wholeRow } from './stored-leases.js'

/**
 * Returns the operations that are applied together with a batch of due messages. They cancel the jobs that groups had
 * cancelled while they were delayed, so that no lease can come between a job's arrival and its cancellation.
 */
export function dueBatchOperationsOf(batch: Uint8Array): readonly LeaseOperation[] {
  const cancellations = dueCancellations(batch)
  const ids = new Set(cancellations.map(({ consumerId }) => consumerId))
  return [
    ...Array.from(ids, (consumerId) => ({ kind: 'open-outcome-log', consumerId }) as const),
    ...cancellations,
  ]
}

export function dueCancellations(batch: Uint8Array): readonly CancelOperation[] {
  const cancellations = cancellationsOf(batch)
  if (cancellations === undefined) return []
  const { baseOffset, baseTimestamp } = readBatchHeader(batch)
  const { timestampDeltas, offsetDeltas } = recordPositions(batch)
  return cancellations.flatMap(([index, consumerId, at]) => {
    // Compaction may have removed the message from a stored batch.
    const delta = timestampDeltas[offsetDeltas?.indexOf(index) ?? index]
    if (delta === undefined) return []
    const timestamp = Math.max(baseTimestamp + delta, 0)
    return { kind: 'cancel', consumerId, offset: baseOffset + index, timestamp, at } as const
  })
}

/** Adds cancellations to stored consumers that have not reached those jobs. */
export function withCancelledJobs(
  rows: readonly CursorRow[],
  cancellations: readonly CancelOperation[],
  logStart: number,
): readonly CursorRow[] {
  const byId = new Map(rows.map((row) => [row.consumerId, row]))
  for (const id of new Set(cancellations.map(({ consumerId }) => consumerId))) {
    const { row, table = new LeaseTable() } = loadRow(byId.get(id) ?? blankCursor(id))
    for (const job of cancellations.filter(({ consumerId }) => consumerId === id))
      table.restoreCancellation(job, row.cursor)
    const consumer = new Consumer(row, table)
    consumer.trim(logStart)
    byId.set(id, wholeRow(consumer.row, table))
  }
  return [...byId.values()]
}
