/*
 * Feature level 4 stored a consumer's leases in the `grants` column of its row. A replica keeps that form until it applies an
 * entry that needs a row for each lease.
 */
import type { LeaseTable } from '../consumer/lease-table.js'
import { type Lease, NO_REQUEST } from '../consumer/lease.js'
import type { CursorDelivery, CursorRow } from '../rows.js'

/** Adds the lease that a stored delivery stands for, if any. */
export function addGrantedLease(table: LeaseTable, delivery: CursorDelivery): void {
  const { requestId, from, to, holder: attempt, lease } = delivery
  if (lease === undefined) return
  if (lease.key !== undefined && requestId === NO_REQUEST) table.setAside(from, to, lease.key)
  else if (attempt !== undefined) table.add({ ...lease, state: 'leased', from, to, requestId, attempt })
  else table.add({ ...lease, state: lease.until === 0 ? 'ready' : 'backing-off', from, to, requestId })
}

/** Moves the leases of a whole row into its `grants`. */
export function withGrantedLeases({ consumerId, cursor, grants, leases = [] }: CursorRow): CursorRow {
  const granted = joined(leases.flatMap(deliveriesOf).sort((a, b) => a.from - b.from))
  return { consumerId, cursor, grants: [...grants, ...granted] }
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

/** Merges adjacent ranges with the same lease. */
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
