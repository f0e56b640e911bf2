import { BrokerError } from '@sluice/domain'
import type { PartWrite, PlacedPart, PublishContext, StoredPart } from '../part.js'
import { isPlacedById } from '../request-identity.js'
import { timestampRejection } from '../request-validator.js'
import { findOriginals, findStored, type Lookups } from './key-lookup.js'

/**
 * Returns where an earlier attempt stored a request whose timestamps are now outside the bounds. No idempotency key is
 * fenced, because the client may send the same one again with corrected timestamps.
 * @throws BrokerError the context's rejection unless all messages are stored, with outcome `unknown` if any may be
 */
export async function findAged(
  context: PublishContext,
  place: () => readonly PlacedPart[],
  lookups: Lookups,
): Promise<readonly PartWrite[]> {
  const { request, identity, topic, now, jumpMs } = context
  const rejection = context.timestampRejection!
  const uncertain = (cause?: unknown): BrokerError =>
    new BrokerError(rejection.code, rejection.message, { field: rejection.field, outcome: 'unknown', cause })
  if (request.source !== undefined) throw uncertain()
  if (!isPlacedById(request, identity)) throw identity.isRetry ? uncertain() : rejection
  const parts = place()
  const found = await findByEitherKey(context, parts, lookups).catch((cause: unknown) => {
    throw uncertain(cause)
  })
  if (found.size === parts.length)
    return parts.map((part) => ({ part, stored: Promise.resolve(found.get(part)!) }))
  // The client library splits a new batch to find the invalid message, but only after outcome `no`.
  if (identity.isFirstAttempt === true) throw rejection
  const mayBeInFlight = timestampRejection(request, topic, now - lookups.timeoutMs, jumpMs) === undefined
  throw identity.isRetry || mayBeInFlight || found.size > 0 ? uncertain() : rejection
}

async function findByEitherKey(
  context: PublishContext,
  parts: readonly PlacedPart[],
  lookups: Lookups,
): Promise<Map<PlacedPart, StoredPart>> {
  const keyed = parts.filter(({ identity }) => identity.keyHash !== undefined)
  const byDedupKey = await findOriginals(context, keyed, lookups)
  return new Map([...byDedupKey, ...(await findStored(parts, lookups))])
}
