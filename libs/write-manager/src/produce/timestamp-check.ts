import type { PartitionClient } from '@sluice/broker-client'
import type { ProduceRequest } from '@sluice/contracts'
import { BrokerError, limitsTimestamps, type TimestampBounds, timestampFaultOf } from '@sluice/domain'
import { type PartitionInfo, topicRulesOf } from '@sluice/metadata'
import type { PlacedPart, Placing } from './message-partitioner.js'
import { storedEarlier, type StoredPart, type Storing } from './stored-part.js'

interface Lookup {
  readonly client: Pick<PartitionClient, 'findIdempotencyKeys' | 'findDedupKeys'>
  /** The produce timeout. */
  readonly timeoutMs: number
}

/** Returns the error for a timestamp outside its topic's bounds, if the producer has set one. */
export function timestampRejection(
  { messages, single }: ProduceRequest,
  bounds: TimestampBounds,
  now: number,
): BrokerError | undefined {
  if (!limitsTimestamps(bounds)) return undefined
  for (const [i, { timestamp }] of messages.entries()) {
    const fault = timestamp === undefined ? undefined : timestampFaultOf(timestamp, bounds, now)
    if (fault !== undefined)
      return new BrokerError('INVALID_REQUEST', fault, {
        field: single ? 'timestamp' : `messages[${i}].timestamp`,
        outcome: 'no',
      })
  }
  return undefined
}

export function withUnknownOutcome({ code, message, field }: BrokerError, cause?: unknown): BrokerError {
  return new BrokerError(code, message, { field, outcome: 'unknown', cause })
}

/**
 * Returns where an earlier attempt stored a request whose timestamps are now outside the bounds. No idempotency key is
 * fenced, because the client may send the same one again with corrected timestamps.
 * @throws BrokerError `rejection` unless all messages are stored, with outcome `unknown` if any may be
 */
export async function findAged(
  { request, identity, topic, now }: Placing,
  parts: readonly PlacedPart[],
  rejection: BrokerError,
  lookup: Lookup,
): Promise<readonly Storing[]> {
  const found = await findStored(parts, lookup).catch((error: unknown) => {
    throw withUnknownOutcome(rejection, error)
  })
  if (found.size === parts.length) return parts.map((part) => ({ part, stored: found.get(part)! }))
  // The client library splits a new batch to find the invalid message, but only after outcome `no`.
  if (identity.isFirstAttempt === true) throw rejection
  const mayBeInFlight = timestampRejection(request, topicRulesOf(topic), now - lookup.timeoutMs) === undefined
  throw identity.isRetry || mayBeInFlight || found.size > 0 ? withUnknownOutcome(rejection) : rejection
}

async function findStored(
  parts: readonly PlacedPart[],
  { client, timeoutMs }: Lookup,
): Promise<ReadonlyMap<PlacedPart, StoredPart>> {
  const candidates = new Map<PartitionInfo, PlacedPart[]>()
  for (const part of parts)
    for (const partition of [part.partition, ...part.earlier]) {
      if (!candidates.has(partition)) candidates.set(partition, [])
      candidates.get(partition)!.push(part)
    }
  const found = new Map<PlacedPart, StoredPart>()
  const search = async ([partition, all]: [PartitionInfo, readonly PlacedPart[]]): Promise<void> => {
    const keyed = all.filter(({ identity }) => identity.keyHash !== undefined)
    const hashes = Buffer.from(keyed.map(({ identity }) => identity.keyHash).join(''), 'hex')
    const ids = all.map(({ identity }) => identity.id)
    const outcomes = [
      ...(keyed.length === 0 ? [] : await client.findDedupKeys(partition.groupId, hashes, { timeoutMs })),
      ...(await client.findIdempotencyKeys(partition.groupId, ids, { timeoutMs })),
    ]
    for (const [i, part] of [...keyed, ...all].entries()) {
      const outcome = outcomes[i]!
      if (outcome.kind === 'stored') found.set(part, storedEarlier(partition, outcome))
    }
  }
  await Promise.all(Array.from(candidates, search))
  return found
}
