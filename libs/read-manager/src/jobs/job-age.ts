import type { AgeSelection } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, expiryTime } from '@sluice/foundation'

/**
 * Adds `cutoffAt`, the time that `olderThanMs` stands for, to the first request of a list or bulk operation. Later
 * requests have that time from their paging cursor.
 * @throws BrokerError OVERLOADED
 */
export function withCutoff<Request extends AgeSelection & { readonly after: unknown }>(
  clock: Clock,
  request: Request,
): Request {
  const { olderThanMs, cutoffAt = Infinity, after } = request
  if (olderThanMs === undefined || after !== undefined) return request
  const now = expiryTime(clock, olderThanMs)
  if (now === undefined)
    throw new BrokerError(
      'OVERLOADED',
      'the age of jobs is unknown until the cluster has agreed on the time; retry the request',
      { outcome: 'no' },
    )
  return { ...request, cutoffAt: Math.min(cutoffAt, Math.max(Math.floor(now) - olderThanMs, 0)) }
}
