import type { LeasedMessages } from './lease-operation.js'
import { named, partOf } from './lease-transitions.js'
import type { LeaseRange } from './lease.js'

/**
 * The most revoked leases, which are those that a seek has ended, that one consumer remembers in one partition. The
 * oldest are forgotten first. The limit must be the same on every replica.
 */
export const REVOKED_LEASES_MAX = 10_000

/** Returns `revoked` with the leases that a seek ends. Their errors, stack traces and progress are left out. */
export function withRevoked(
  revoked: readonly LeaseRange[],
  ended: readonly LeaseRange[],
): readonly LeaseRange[] {
  const added = ended.map((lease): LeaseRange => {
    const { state, from, to, requestId, attempt, until, deliveries, deliveredAt, key, keys, worker } = lease
    const range = { state, from, to, requestId, attempt: attempt!, until, deliveries, deliveredAt }
    return named({ ...range, ...(key !== undefined && { key }), ...(keys && { keys }) }, worker)
  })
  return [...revoked, ...added].slice(-REVOKED_LEASES_MAX)
}

export function withoutMessages(
  revoked: readonly LeaseRange[],
  messages: readonly LeasedMessages[],
): readonly LeaseRange[] {
  const requestIds = new Set(messages.map(({ requestId }) => requestId))
  const kept: LeaseRange[] = []
  for (const lease of revoked)
    if (requestIds.has(lease.requestId)) kept.push(...messages.reduce(cutOut, [lease]))
    else kept.push(lease)
  return kept
}

/** Returns the part of a lease that covers only `offset`, with `key` in place of `keys`, as a cancelled lease needs. */
export function singleOf(lease: LeaseRange, offset: number): LeaseRange {
  const { keys, ...single } = partOf(lease, offset, offset + 1)
  return keys === undefined ? single : { ...single, key: keys[0]! }
}

function cutOut(leases: LeaseRange[], { requestId, from, to }: LeasedMessages): LeaseRange[] {
  const isHit = (lease: LeaseRange): boolean =>
    lease.from < to && from < lease.to && lease.requestId === requestId
  if (!leases.some(isHit)) return leases
  return leases.flatMap((lease) =>
    isHit(lease)
      ? [
          ...(lease.from < from ? [partOf(lease, lease.from, from)] : []),
          ...(to < lease.to ? [partOf(lease, to, lease.to)] : []),
        ]
      : lease,
  )
}
