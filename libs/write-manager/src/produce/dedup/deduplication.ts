import { dueTimeOf } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delayStartOf, jumpMsAt } from '../delays/delay-start.js'
import {
  asDuplicate,
  type PartWrite,
  type PlacedPart,
  type PublishContext,
  type StoredPart,
  type StorePart,
} from '../part.js'
import { hasDedupKey } from '../request-identity.js'
import type { DedupKeyGuard } from './dedup-key-guard.js'
import { fenceEarlierAttempts, findStored, type Lookups } from './key-lookup.js'

/**
 * Calls `store` for each part that is not known to be a duplicate. A partition recognises its own idempotency keys, so
 * this stage looks only for duplicates in other partitions and within the request. Usually there can be none, and all
 * parts are stored synchronously.
 */
export function deduplicate(
  context: PublishContext,
  parts: readonly PlacedPart[],
  store: StorePart,
  lookups: Lookups & { readonly guard: DedupKeyGuard },
): readonly PartWrite[] | Promise<readonly PartWrite[]> {
  const { request } = context
  let storeOnce = store
  if (parts.some(({ earlier }) => earlier.length > 0))
    storeOnce = unlessStoredElsewhere(parts, store, lookups)
  if (parts.length > 1 && request.messages.some(({ messageId }) => messageId !== undefined))
    storeOnce = oncePerId(storeOnce)
  if (!hasDedupKey(request)) return parts.map((part) => ({ part, stored: storeOnce(part) }))
  return lookups.guard
    .store(context, parts, storeOnce)
    .then((writes) => withOwnAttempts(context, writes, lookups))
}

function unlessStoredElsewhere(parts: readonly PlacedPart[], store: StorePart, lookups: Lookups): StorePart {
  const find = fenceEarlierAttempts(parts, lookups)
  return (part) =>
    part.earlier.length === 0 ? store(part) : find(part).then((found) => found ?? store(part))
}

/**
 * Lets a `message_id` that a request repeats share the outcome of its first occurrence. A batch cannot hold an id twice,
 * so each repetition would otherwise cost a round trip to the partition.
 */
function oncePerId(store: StorePart): StorePart {
  const firsts = new Map<string, Promise<StoredPart>>()
  return (part) => {
    const name = `${part.partition.groupId}/${part.identity.id}`
    const first = firsts.get(name)
    if (first !== undefined) return asDuplicate(first, part.identity.at)
    const stored = store(part)
    firsts.set(name, stored)
    return stored
  }
}

/**
 * Finds the duplicates of a dedup key that an earlier attempt of the same request has stored, and gives them the position
 * of that attempt, because the key may have passed to another message since.
 * @throws BrokerError with the outcome `unknown`
 */
async function withOwnAttempts(
  { request, identity, clock }: PublishContext,
  writes: readonly PartWrite[],
  lookups: Lookups,
): Promise<readonly PartWrite[]> {
  const mayBeRetry = identity.isRetry || (identity.isClientSupplied && identity.isFirstAttempt !== true)
  if (!mayBeRetry) return writes
  const holders = new Map<PlacedPart, StoredPart>()
  for (const [i, outcome] of (await Promise.allSettled(writes.map(({ stored }) => stored))).entries()) {
    const { part } = writes[i]!
    if (outcome.status === 'rejected' || part.identity.keyHash === undefined) continue
    if (outcome.value.earlierAt !== undefined) holders.set(part, outcome.value)
  }
  const found = await findStored([...holders.keys()], lookups).catch((cause: unknown) => {
    if (!(cause instanceof BrokerError)) throw cause
    const text = `could not look up the request's earlier attempts; retry it: ${cause.message}`
    throw new BrokerError('TIMEOUT', text, { outcome: 'unknown', cause })
  })
  return writes.map(({ part, stored }) => {
    const own = found.get(part)
    if (own === undefined) return { part, stored }
    const { delay, messageId } = request.messages[part.indexes[0]!]!
    const holder = holders.get(part)!
    const isHolder = holder.partition === own.partition && holder.baseOffset === own.baseOffset
    const arrival = { now: own.earlierAt!, jumpMs: jumpMsAt(clock, own.earlierAt!) }
    // Once the schedule log has freed the key, it reports only the arrival time.
    const knowsDueTime = isHolder && holder.earlierAt !== own.earlierAt
    const dueAt = delay && (knowsDueTime ? holder.earlierAt : dueTimeOf(delay, delayStartOf(delay, arrival)))
    const earlier = dueAt === undefined ? own : { ...own, earlierAt: dueAt }
    if (messageId === undefined) return { part, stored: Promise.resolve({ ...earlier, isOwnAttempt: true }) }
    // Different requests, with different delays, can share the idempotency key of a message id.
    return { part, stored: isHolder ? stored : Promise.resolve(earlier) }
  })
}
