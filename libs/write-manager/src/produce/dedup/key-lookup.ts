import type { PartitionClient } from '@sluice/broker-client'
import type { MessageInput, RpcRequest } from '@sluice/contracts'
import { type GroupId, type KeyLookup, type KeyOutcome, withOutcome } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { type PlacedPart, type PublishContext, storedEarlier, type StoredPart } from '../part.js'
import { dedupUntilOf } from '../request-identity.js'

export interface Lookups {
  readonly client: Pick<
    PartitionClient,
    'resolveKeys' | 'findDedupKeys' | 'findIdempotencyKeys' | 'jobStatus'
  >
  readonly clock: Clock
  /** The produce timeout. */
  readonly timeoutMs: number
}

type FindPart = (part: PlacedPart) => Promise<StoredPart | undefined>
type Query = (
  raftGroupId: GroupId,
  parts: readonly PlacedPart[],
) => Promise<readonly (KeyLookup | KeyOutcome)[]>

/**
 * Looks for parts in their `earlier` partitions. A partition that has not stored a part rejects it from then on, so an
 * attempt that is still in flight cannot store it a second time.
 * @returns a function that throws a BrokerError with outcome `unknown` if one of a part's partitions cannot be queried
 */
export function fenceEarlierAttempts(parts: readonly PlacedPart[], { client, timeoutMs }: Lookups): FindPart {
  const query: Query = (raftGroupId, some) =>
    client.resolveKeys(raftGroupId, idsOf(some), { timeoutMs }).catch((error: unknown) => {
      throw withOutcome(error, 'unknown', 'cannot tell whether an earlier attempt stored the messages: ')
    })
  return lookUp(parts, ({ earlier }) => earlier, query)
}

/** Looks for the idempotency keys of parts in their own and their `earlier` partitions, without fencing. */
export function findStored(
  parts: readonly PlacedPart[],
  { client, timeoutMs }: Lookups,
): Promise<ReadonlyMap<PlacedPart, StoredPart>> {
  return findBy(parts, (raftGroupId, some) =>
    client.findIdempotencyKeys(raftGroupId, idsOf(some), { timeoutMs }),
  )
}

/** Like `findStored`, for their dedup keys. */
export function findOriginals(
  context: PublishContext,
  parts: readonly PlacedPart[],
  { client, timeoutMs }: Lookups,
): Promise<ReadonlyMap<PlacedPart, StoredPart>> {
  return findBy(parts, (raftGroupId, some) => {
    const hashes = some.map(({ identity }) => identity.keyHash!)
    const messages = some.map(({ indexes }) => context.request.messages[indexes[0]!]!)
    return client.findDedupKeys(raftGroupId, dedupQueryOf(hashes, messages), { timeoutMs })
  })
}

/** @param messages the message of each hash */
export function dedupQueryOf(
  hashes: readonly string[],
  messages: readonly MessageInput[],
): RpcRequest<'FIND_DEDUP_KEYS'>['request'] {
  return { hashes: Buffer.from(hashes.join(''), 'hex'), untils: messages.map(dedupUntilOf) }
}

async function findBy(
  parts: readonly PlacedPart[],
  query: Query,
): Promise<ReadonlyMap<PlacedPart, StoredPart>> {
  const find = lookUp(parts, ({ partition, earlier }) => [partition, ...earlier], query)
  const found = await Promise.all(parts.map(find))
  return new Map(found.flatMap((stored, i) => (stored === undefined ? [] : [[parts[i]!, stored]])))
}

/** Sends one query to each candidate partition, for all of its parts. A part waits only for its own candidates. */
function lookUp(
  parts: readonly PlacedPart[],
  candidatesOf: (part: PlacedPart) => readonly PartitionInfo[],
  query: Query,
): FindPart {
  const asked = new Map<PartitionInfo, PlacedPart[]>()
  for (const part of parts)
    for (const partition of candidatesOf(part)) {
      if (!asked.has(partition)) asked.set(partition, [])
      asked.get(partition)!.push(part)
    }
  const responses = new Map<PartitionInfo, Promise<ReadonlyMap<PlacedPart, KeyLookup | KeyOutcome>>>()
  for (const [partition, some] of asked) {
    const response = query(partition.groupId, some).then(
      (outcomes) => new Map(some.map((part, i) => [part, outcomes[i]!])),
    )
    // The failure is reported for each part, and must not become an unhandled rejection before that.
    response.catch(() => undefined)
    responses.set(partition, response)
  }
  return async (part) => {
    const candidates = candidatesOf(part)
    for (const [i, response] of (await Promise.all(candidates.map((one) => responses.get(one)!))).entries()) {
      const outcome = response.get(part)!
      if (outcome.kind === 'stored') return storedEarlier(candidates[i]!, outcome)
    }
    return undefined
  }
}

function idsOf(parts: readonly PlacedPart[]): readonly string[] {
  return parts.map(({ identity }) => identity.id)
}
