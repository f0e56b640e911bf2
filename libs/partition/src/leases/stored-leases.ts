/*
 * Below feature level 5, a consumer's leases are stored in the `grants` column of its row, where version 0.3.0 reads them.
 * From level 5 on, each lease has its own row, so that a flush writes only the changed ones. The count of skipped messages
 * is stored in `grants` at both levels.
 */
import type { CursorGrant, CursorRow } from '../rows.js'
import { LeaseTable } from './lease-table.js'
import { type Lease, NO_REQUEST } from './lease.js'

/** Splits a stored row into the cursor and its lease table, if it needs one. */
export function loadRow(stored: CursorRow): {
  readonly row: CursorRow
  readonly table: LeaseTable | undefined
} {
  const { consumerId, cursor, leases = [] } = stored
  const grants = stored.grants.filter((grant) => grant.lease === undefined && !isSkipCount(grant))
  const row = { consumerId, cursor, grants }
  if (leases.length === 0 && grants.length === stored.grants.length) return { row, table: undefined }
  const table = new LeaseTable()
  for (const lease of leases) table.add(lease)
  if (leases.length > 0) table.takeChanges()
  for (const grant of stored.grants) addGrant(table, grant)
  return { row, table }
}

/** Returns the row with the lease changes since the last call. */
export function rowWithChanges(row: CursorRow, table: LeaseTable): CursorRow {
  const { written, removed } = table.takeChanges()
  return { ...row, grants: [...row.grants, ...skipCounts(table)], leases: written, removedLeases: removed }
}

/** Returns the row with all its leases. @param asGrants if true, uses the format of feature level 4 */
export function wholeRow(row: CursorRow, table: LeaseTable, asGrants: boolean): CursorRow {
  const grants = [...row.grants, ...skipCounts(table)]
  const leases = table.index.within(0, Infinity)
  if (!asGrants) return { ...row, grants, leases }
  return { ...row, grants: [...grants, ...joined(leases.flatMap(grantsOf).sort((a, b) => a.from - b.from))] }
}

function isSkipCount({ to, skipped }: CursorGrant): boolean {
  return to === 0 && skipped !== undefined
}

function skipCounts({ skipped, reports }: LeaseTable): readonly CursorGrant[] {
  const grants: CursorGrant[] = skipped === 0 ? [] : [{ requestId: NO_REQUEST, from: 0, to: 0, skipped }]
  for (const { requestId, holder, count } of reports)
    grants.push({ requestId, from: 0, to: 0, skipped: count, holder })
  return grants
}

function addGrant(table: LeaseTable, grant: CursorGrant): void {
  const { requestId, from, to, holder, lease } = grant
  if (isSkipCount(grant)) {
    if (holder === undefined) table.skipped = grant.skipped!
    else table.reports = [...table.reports, { requestId, holder, count: grant.skipped! }]
  }
  if (lease === undefined) return
  if (lease.key !== undefined && requestId === NO_REQUEST) table.setAside(from, to, lease.key)
  else if (holder !== undefined) table.add({ ...lease, state: 'leased', from, to, requestId, holder })
  else table.add({ ...lease, state: lease.until === 0 ? 'ready' : 'backing-off', from, to, requestId })
}

function grantsOf(lease: Lease): readonly CursorGrant[] {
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
  const { requestId, from, to, holder, until, deliveries, deliveredAt, error, key } = lease
  const optional = { ...(error === undefined ? {} : { error }), ...(key === undefined ? {} : { key }) }
  const grant = {
    requestId,
    from,
    to,
    released: true,
    lease: { until, deliveries, deliveredAt, ...optional },
  } as const
  return [holder === undefined ? grant : { ...grant, holder }]
}

/**
 * Merges equal adjacent ranges, as version 0.3.0 does. Its replicas accept a lease only within a single stored range.
 */
function joined(grants: readonly CursorGrant[]): readonly CursorGrant[] {
  const result: CursorGrant[] = []
  for (const grant of grants) {
    const last = result.at(-1)
    const isAlike =
      last?.to === grant.from && last.requestId === grant.requestId && last.holder === grant.holder
    if (isAlike && JSON.stringify(last.lease) === JSON.stringify(grant.lease))
      result[result.length - 1] = { ...last, to: grant.to }
    else result.push(grant)
  }
  return result
}
