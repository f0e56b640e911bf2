import type { PartitionClient } from '@sluice/broker-client'
import { dueTimeOf } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { PlacedPart, Placing } from './message-partitioner.js'
import { storedEarlier, type StoredPart, type Storing } from './stored-part.js'

/**
 * Finds the duplicates of a dedup key that an earlier attempt of the same request has stored, and gives them the position
 * of that attempt, because the key may have passed to another message since.
 * @throws BrokerError with the outcome `unknown`
 */
export async function withOwnAttempts(
  { request, identity }: Placing,
  storing: readonly Storing[],
  {
    client,
    timeoutMs,
  }: { readonly client: Pick<PartitionClient, 'findIdempotencyKeys'>; readonly timeoutMs: number },
): Promise<readonly Storing[]> {
  if (!identity.isRetry && (!identity.isClients || identity.isFirstAttempt === true)) return storing
  const settled = await Promise.allSettled(storing.map(({ stored }) => Promise.resolve(stored)))
  const duplicates = new Map<PartitionInfo, PlacedPart[]>()
  const found = new Map<PlacedPart, StoredPart>()
  for (const [i, outcome] of settled.entries()) {
    if (outcome.status === 'rejected' || outcome.value.stored.earlierAt === undefined) continue
    const { part } = storing[i]!
    if (part.identity.keyHash === undefined) continue
    found.set(part, outcome.value)
    const parts = duplicates.get(part.partition) ?? []
    parts.push(part)
    duplicates.set(part.partition, parts)
  }
  const own = new Map<PlacedPart, StoredPart>()
  const lookups = Array.from(duplicates, async ([partition, parts]) => {
    const ids = parts.map((part) => part.identity.id)
    const outcomes = await client.findIdempotencyKeys(partition.groupId, ids, { timeoutMs })
    for (const [i, outcome] of outcomes.entries()) {
      if (outcome.kind !== 'stored') continue
      const part = parts[i]!
      const { delay, messageId } = request.messages[part.places[0]!]!
      const at = delay === undefined ? outcome.at : dueTimeOf(delay, outcome.at)
      const earlier = storedEarlier(partition, { ...outcome, at })
      const holder = found.get(part)!
      const isHolder = holder.partition === partition && holder.stored.baseOffset === outcome.baseOffset
      // Different requests, with different delays, can share the idempotency key of a message id.
      if (messageId === undefined) own.set(part, { ...earlier, isOwnAttempt: true })
      else if (!isHolder) own.set(part, earlier)
    }
  })
  await Promise.all(lookups).catch((cause: unknown) => {
    if (!(cause instanceof BrokerError)) throw cause
    const text = `could not look up the request's earlier attempts; retry it: ${cause.message}`
    throw new BrokerError('TIMEOUT', text, { outcome: 'unknown', cause })
  })
  return storing.map(({ part, stored }) => ({ part, stored: own.get(part) ?? stored }))
}
