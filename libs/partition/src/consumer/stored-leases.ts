/*
 * Each lease has its own row, so that a flush writes only the changed ones. The count of skipped messages is stored in the
 * `grants` column of the consumer's row.
 */
import type { CursorDelivery, CursorRow } from '../rows.js'
import { addGrantedLease } from '../stored/granted-leases.js'
import { LeaseTable } from './lease-table.js'
import { NO_REQUEST } from './lease.js'

export function loadRow(stored: CursorRow): {
  readonly row: CursorRow
  readonly table: LeaseTable | undefined
} {
  const { consumerId, cursor, leases = [], lastAcked, knownFrom } = stored
  const deliveries = stored.grants.filter(
    (delivery) => delivery.lease === undefined && !isSkipCount(delivery),
  )
  const row = { consumerId, cursor, grants: deliveries }
  const hasRows = leases.length > 0 || knownFrom !== undefined
  if (!hasRows && lastAcked === undefined && deliveries.length === stored.grants.length)
    return { row, table: undefined }
  const table = new LeaseTable()
  table.lastAcked = lastAcked
  for (const lease of leases) table.add(lease)
  table.loadOutcomes(stored)
  if (hasRows) table.takeChanges()
  table.outcomes?.takeChanges()
  for (const delivery of stored.grants) addDelivery(table, delivery)
  return { row, table }
}

export function rowWithChanges(row: CursorRow, table: LeaseTable): CursorRow {
  const { written, removed } = table.takeChanges()
  return {
    ...row,
    grants: [...row.grants, ...skipCounts(table)],
    leases: written,
    removedLeases: removed,
    ...lastAckOf(table),
    ...(table.outcomes && { knownFrom: table.outcomes.knownFrom, outcomes: table.outcomes.takeChanges() }),
    ...summaryOf(table),
  }
}

/** Returns a consumer's row with all its leases and outcome pages. */
export function wholeRow(row: CursorRow, table: LeaseTable): CursorRow {
  return {
    ...row,
    grants: [...row.grants, ...skipCounts(table)],
    leases: table.index.within(0, Infinity),
    ...lastAckOf(table),
    ...(table.outcomes && { knownFrom: table.outcomes.knownFrom, outcomes: table.outcomes.pages() }),
    ...summaryOf(table),
  }
}

function lastAckOf({ lastAcked }: LeaseTable): Pick<CursorRow, 'lastAcked'> {
  return lastAcked === undefined ? {} : { lastAcked }
}

function summaryOf({ outcomeLog }: LeaseTable): Pick<CursorRow, 'outcomeLog'> {
  return outcomeLog === undefined ? {} : { outcomeLog: outcomeLog.summary }
}

function isSkipCount({ to, skipped }: CursorDelivery): boolean {
  return to === 0 && skipped !== undefined
}

function skipCounts({ skipped, reports }: LeaseTable): readonly CursorDelivery[] {
  const deliveries: CursorDelivery[] =
    skipped === 0 ? [] : [{ requestId: NO_REQUEST, from: 0, to: 0, skipped }]
  for (const { requestId, attempt, count } of reports)
    deliveries.push({ requestId, from: 0, to: 0, skipped: count, holder: attempt })
  return deliveries
}

function addDelivery(table: LeaseTable, delivery: CursorDelivery): void {
  const { requestId, holder: attempt } = delivery
  if (isSkipCount(delivery)) {
    if (attempt === undefined) table.skipped = delivery.skipped!
    else table.reports = [...table.reports, { requestId, attempt, count: delivery.skipped! }]
  }
  addGrantedLease(table, delivery)
}
