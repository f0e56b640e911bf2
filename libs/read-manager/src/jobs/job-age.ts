import { confirmFeature, type MetadataFollower } from '@sluice/broker-client'
import type { AgeSelection } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, expiryTime } from '@sluice/foundation'

interface Parts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  readonly clock: Clock
}

/**
 * Adds `cutoffAt`, the time that `olderThanMs` stands for, to the first request of a list or bulk operation. Later
 * requests have that time from their paging cursor.
 * @throws BrokerError UNSUPPORTED_VERSION if a broker could ignore the age, OVERLOADED
 */
export async function withCutoff<Request extends AgeSelection & { readonly after: unknown }>(
  { metadata, clock }: Parts,
  request: Request,
): Promise<Request> {
  const { olderThanMs, cutoffAt = Infinity, after } = request
  if (olderThanMs === undefined) return request
  await confirmFeature(metadata, 'jobAge', { subject: 'Selecting jobs by age', field: 'older_than_ms' })
  if (after !== undefined) return request
  const now = expiryTime(clock, olderThanMs)
  if (now === undefined)
    throw new BrokerError(
      'OVERLOADED',
      'the age of jobs is unknown until the cluster has agreed on the time; retry the request',
      { outcome: 'no' },
    )
  return { ...request, cutoffAt: Math.min(cutoffAt, Math.max(Math.floor(now) - olderThanMs, 0)) }
}
