import type { LeaseRequest } from '@sluice/contracts'
import { isLastDelivery } from '@sluice/domain'
import { type DeliveryHistory, isDead, type LimitedRange } from '@sluice/partition'
import { deliveryLimitsIn, optionsOf } from '../reading/batch-options.js'
import { type MessageRange, offsetsOf } from '../reading/gaps.js'

export type AttemptRules = Pick<LeaseRequest, 'sharesLast' | 'deliveriesMax' | 'stallsMax' | 'startsAtOnce'>

export function mayShareLast(
  { sharesLast }: Pick<LeaseRequest, 'sharesLast'>,
  earlier: DeliveryHistory | undefined,
): boolean {
  return sharesLast === true && earlier?.isolation !== 'required'
}

/** Returns how many more leases of a job can expire without failing it, or `undefined` if its group counts no stalls. */
export function stallsLeftOf(
  { stallsMax }: AttemptRules,
  earlier: DeliveryHistory | undefined,
): number | undefined {
  return stallsMax === undefined ? undefined : Math.max(stallsMax - (earlier?.stalls ?? 0), 0)
}

/**
 * Returns whether a job's next delivery runs `alone` or is `shared` with other messages, if a crash of its worker could
 * fail the job. Otherwise it returns `undefined`, as it does for a fragile job (see `isFragile`) if the request's
 * messages all start at once.
 */
export function lastAttemptOf(
  request: AttemptRules,
  earlier: DeliveryHistory | undefined,
  ownLimit = earlier?.deliveriesMax,
): 'alone' | 'shared' | undefined {
  if (isFragile(request, earlier, ownLimit)) return request.startsAtOnce === true ? undefined : 'alone'
  if (earlier === undefined || isDead(earlier, request.deliveriesMax)) return undefined
  const stallsLeft = stallsLeftOf(request, earlier)
  if (stallsLeft !== undefined) return stallsLeft > 0 ? undefined : 'alone'
  if (!isLastDelivery(earlier.deliveries + 1, ownLimit ?? request.deliveriesMax)) return undefined
  return mayShareLast(request, earlier) ? 'shared' : 'alone'
}

/**
 * True if a job is fragile: it is not suspected of a crash, but the expiry of its next lease would fail it. Such a job
 * must not wait in a prefetch buffer. The workers of a group whose own limit is one delivery prefetch nothing anyway.
 */
export function isFragile(
  rules: AttemptRules,
  earlier: DeliveryHistory | undefined,
  ownLimit: number | undefined,
): boolean {
  if (isDead(earlier, rules.deliveriesMax)) return false
  const stallsLeft = stallsLeftOf(rules, earlier)
  if (stallsLeft === undefined) return ownLimit === 1 && rules.deliveriesMax > 1
  return stallsLeft === 0 && earlier?.isolation !== 'required'
}

/** Returns the limits that the lease of a range must record, in offset order, or `undefined` if only the group's delivery limit applies. */
export function limitsOf(
  range: MessageRange,
  { stallsMax }: AttemptRules,
): readonly LimitedRange[] | undefined {
  const ownLimitAt = optionsOf(range, deliveryLimitsIn)
  if (ownLimitAt === undefined && stallsMax === undefined) return undefined
  const limits: (Omit<LimitedRange, 'to'> & { to: number })[] = []
  for (const offset of offsetsOf(range)) {
    const deliveriesMax = ownLimitAt?.(offset)
    const last = limits.at(-1)
    if (last?.to === offset && last.deliveriesMax === deliveriesMax) last.to++
    else if ((deliveriesMax ?? stallsMax) !== undefined)
      limits.push({
        from: offset,
        to: offset + 1,
        ...(deliveriesMax !== undefined && { deliveriesMax }),
        ...(stallsMax !== undefined && { stallsMax }),
      })
  }
  return limits.length === 0 ? undefined : limits
}
