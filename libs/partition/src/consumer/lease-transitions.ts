import { LEASE_ERROR_MAX } from '@sluice/domain'
import { unreachable } from '@sluice/foundation'
import type { LeaseOperation, LoggedSettlement, Skips } from './lease-operation.js'
import {
  afterExpiry,
  LEASE_STACK_MAX,
  type LeaseRange,
  NO_HISTORY,
  NO_REQUEST,
  withoutLastDelivery,
} from './lease.js'

/** The number of delivery times that each message keeps. */
const TIMES_MAX = 16

export type LeaseOf = Extract<LeaseOperation, { readonly kind: 'lease' }>

/**
 * Sets the worker's name on a range. It changes the range, which must have just been created, because a copy would slow
 * down every delivery.
 */
export function named(
  range: Omit<LeaseRange, 'worker'> & { worker?: string },
  worker: string | undefined,
): LeaseRange {
  if (worker !== undefined) range.worker = worker
  return range
}

/** Returns the leases of new messages between an operation's skipped offsets. */
export function leasesAround({ ranges }: Skips, operation: LeaseOf): readonly LeaseRange[] {
  const { requestId, attempt, at, until, keys, worker } = operation
  const deliveredAt = [at]
  const leases: LeaseRange[] = []
  let from = operation.from
  let count = 0
  for (const [to, next] of [...ranges, [operation.to, operation.to] as const]) {
    // Literals are much faster than spreads.
    if (keys === undefined && from < to)
      leases.push({ state: 'leased', from, to, requestId, until, deliveries: 1, deliveredAt, attempt })
    for (; keys !== undefined && from < to; from++) {
      const key = keys[count++]!
      leases.push({
        state: 'leased',
        from,
        to: from + 1,
        requestId,
        until,
        deliveries: 1,
        deliveredAt,
        key,
        attempt,
      })
    }
    from = next
  }
  return leases.map((lease) => named(lease, worker))
}

export function partOf(range: LeaseRange, from: number, to: number): LeaseRange {
  if (range.keys === undefined) return { ...range, from, to }
  return { ...range, from, to, keys: range.keys.slice(from - range.from, to - range.from) }
}

export function ready(from: number, to: number, key: number | undefined, priority?: number): LeaseRange {
  const range: LeaseRange = { state: 'ready', from, to, requestId: NO_REQUEST, until: 0, ...NO_HISTORY }
  if (priority !== undefined) return { ...range, priority }
  return key === undefined ? range : { ...range, key }
}

export function expired(range: LeaseRange, at: number, keepsErrors = false): LeaseRange {
  const { from, to, deliveries, deliveredAt, worker, progress, error = '', stack } = afterExpiry(range)
  const dead: LeaseRange = {
    state: 'ready',
    from,
    to,
    // No request holds the job, so that a late ack or nack of the last attempt cannot settle it.
    requestId: NO_REQUEST,
    until: at,
    deliveries,
    deliveredAt: deliveries === 0 ? [at] : deliveredAt,
    error: 'expired',
    isDead: true,
    hasExpired: true,
    ...(keepsErrors && error !== '' && { lastError: error, ...(stack !== undefined && { stack }) }),
  }
  return deliveries === 0 ? dead : named(progress === undefined ? dead : { ...dead, progress }, worker)
}

export function leased(
  range: LeaseRange,
  { requestId, attempt, at, until, isDead, isolation, worker }: LeaseOf,
): LeaseRange {
  if (isDead === true) return { ...range, state: 'leased', requestId, attempt, until, isDead }
  const deliveredAt = [...range.deliveredAt.slice(1 - TIMES_MAX), at]
  return named(
    {
      ...withoutStallLimit(range),
      state: 'leased',
      requestId,
      attempt,
      until,
      deliveries: range.deliveries + 1,
      deliveredAt,
      ...(isolation && { isolation }),
      ...(range.progress !== undefined && { progress: '' }),
    },
    worker ?? (range.worker === undefined ? undefined : ''),
  )
}

/** Removes a range's `stallsMax`. Each delivery records the limit again, unless the group no longer has one. */
function withoutStallLimit(range: LeaseRange): LeaseRange {
  if (range.stallsMax === undefined) return range
  const { stallsMax: _stallsMax, ...rest } = range
  return rest
}

/**
 * Returns whether a settlement applies to a range. An extension applies only while the range is leased, because after a
 * nack or release it would delay the redelivery. It applies to a cancelled job only if it has `at`.
 */
export function maySettle({ state, cancellation }: LeaseRange, settlement: LoggedSettlement): boolean {
  if (settlement.kind !== 'extend') return true
  return state === 'leased' && (cancellation === undefined || settlement.at !== undefined)
}

/** Returns the range's next state. Idempotent. */
export function settled(
  range: LeaseRange,
  settlement: Exclude<LoggedSettlement, { kind: 'acknowledge' }>,
): LeaseRange {
  if (settlement.kind === 'extend') {
    const { until, at } = settlement
    const { cancellation } = range
    return cancellation
      ? { ...range, until, cancellation: { ...cancellation, at: at! } }
      : { ...range, until }
  }
  const { attempt, isolation, ...unheld } = range
  switch (settlement.kind) {
    case 'nack': {
      const { until, error, stack } = settlement
      const next = { ...unheld, state: 'backing-off', until, error: error.slice(0, LEASE_ERROR_MAX) } as const
      if (stack !== undefined) return { ...next, stack: stack.slice(0, LEASE_STACK_MAX) }
      // An earlier attempt's stack must not stay beside the error of this one.
      const isStale = range.stack !== undefined && range.state === 'leased' && range.isDead !== true
      return isStale ? { ...next, stack: '' } : next
    }
    case 'release':
    case 'postpone': {
      if (attempt === undefined) return range
      const free = { ...unheld, state: 'ready', until: 0 } as const
      if (range.isDead === true) return free
      // Postponing drops `isolation`, as a nack does, because it shows that a handler has run without crashing its process.
      if (settlement.kind === 'postpone')
        return { ...withoutLastDelivery(free), state: 'backing-off', until: settlement.until }
      return withoutLastDelivery(isolation === 'required' ? { ...free, isolation } : free)
    }
    case 'reject': {
      const failure = {
        error: settlement.error.slice(0, LEASE_ERROR_MAX),
        stack: settlement.stack.slice(0, LEASE_STACK_MAX),
      }
      // `Object.assign` is used because a spread gives each result its own hidden class, which slows down every index.
      return Object.assign(unheld, failure, { state: 'ready', until: 0, isDead: true } as const)
    }
    case 'park': {
      const { hasFailed: _, ...rest } = unheld
      return { ...rest, state: 'parked', until: 0, stack: '' }
    }
    default:
      return unreachable(settlement)
  }
}
