/*
 * Below feature level 5, a consumer's leases are stored in the `grants` column of its row, where version 0.3.0 reads them.
 * From level 5 on, each lease has its own row, so that a flush writes only the changed ones. The count of skipped messages
 * is stored in `grants` at both levels.
 */
import type { CursorDelivery, CursorRow } from '../rows.js'
import { LeaseTable } from './lease-table.js'
import { type Lease, NO_REQUEST } from './lease.js'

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

/**
 * Returns a consumer's row with all its leases and outcome pages.
 * @param asDeliveries stores the leases in `grants` instead of `leases`, as feature level 4 does
 */
export function wholeRow(row: CursorRow, table: LeaseTable, asDeliveries: boolean): CursorRow {
  const deliveries = [...row.grants, ...skipCounts(table)]
  const leases = table.index.within(0, Infinity)
  const jobs = table.outcomes && { knownFrom: table.outcomes.knownFrom, outcomes: table.outcomes.pages() }
  if (!asDeliveries)
    return { ...row, grants: deliveries, leases, ...lastAckOf(table), ...jobs, ...summaryOf(table) }
  return {
    ...row,
    grants: [...deliveries, ...joined(leases.flatMap(deliveriesOf).sort((a, b) => a.from - b.from))],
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
  const { requestId, from, to, holder: attempt, lease } = delivery
  if (isSkipCount(delivery)) {
    if (attempt === undefined) table.skipped = delivery.skipped!
    else table.reports = [...table.reports, { requestId, attempt, count: delivery.skipped! }]
  }
  if (lease === undefined) return
  if (lease.key !== undefined && requestId === NO_REQUEST) table.setAside(from, to, lease.key)
  else if (attempt !== undefined) table.add({ ...lease, state: 'leased', from, to, requestId, attempt })
  else table.add({ ...lease, state: lease.until === 0 ? 'ready' : 'backing-off', from, to, requestId })
}

function deliveriesOf(lease: Lease): readonly CursorDelivery[] {
  if (lease.state === 'blocked') {
    const waiting = { until: 0, deliveries: 0, deliveredAt: [], key: lease.key }
    return lease.offsets.map((from) => ({
      requestId: NO_REQUEST,
      from,
      to: from + 1,
      released: true,
      lease: waiting,
    }))
  }
  const { requestId, from, to, attempt, until, deliveries, deliveredAt, error, key } = lease
  const optional = { ...(error === undefined ? {} : { error }), ...(key === undefined ? {} : { key }) }
  const delivery = {
    requestId,
    from,
    to,
    released: true,
    lease: { until, deliveries, deliveredAt, ...optional },
  } as const
  return [attempt === undefined ? delivery : { ...delivery, holder: attempt }]
}

/** Merges adjacent ranges with the same lease, because version 0.3.0 accepts a lease only within one stored range. */
function joined(deliveries: readonly CursorDelivery[]): readonly CursorDelivery[] {
  const result: CursorDelivery[] = []
  for (const delivery of deliveries) {
    const last = result.at(-1)
    const isAlike =
      last?.to === delivery.from && last.requestId === delivery.requestId && last.holder === delivery.holder
    if (isAlike && JSON.stringify(last.lease) === JSON.stringify(delivery.lease))
      result[result.length - 1] = { ...last, to: delivery.to }
    else result.push(delivery)
  }
  return result
}
