/**
 * Below feature level 5, each message of a request was stored under an idempotency key of its own. Partitions still
 * remember those keys after the level is raised, so a retry of such a request must look for them.
 */
import { runAtOnce } from '@sluice/foundation'
import { fenceEarlierAttempts, type Lookups } from '../dedup/key-lookup.js'
import type { MessagePartitioner } from '../message-partitioner.js'
import type { PartWrite, PlacedPart, PublishContext } from '../part.js'
import { LOOKBACK_MS } from '../partition-chooser.js'
import { hasOwnEntry, isPlacedById } from '../request-identity.js'

/** Returns whether a request may be the retry of one that was stored with unshared keys. A raise does not record the previous level. */
export function mayHaveUnsharedKeys({ cluster, request, identity, now }: PublishContext): boolean {
  const { featureLevelRaisedAt = -Infinity } = cluster.settings
  return (
    now < featureLevelRaisedAt + LOOKBACK_MS && request.messages.length > 1 && isPlacedById(request, identity)
  )
}

/** Passes `store` the parts of the messages that no attempt has stored with unshared keys, after it has fenced those keys. */
export async function storeUnlessUnshared(
  context: PublishContext,
  partitioner: MessagePartitioner,
  lookups: Lookups,
  store: (parts: readonly PlacedPart[]) => Promise<readonly PartWrite[]>,
): Promise<readonly PartWrite[]> {
  const { messages } = context.request
  const unshared = messages
    .map((_message, index) => partitioner.placeOne(context, index))
    .filter((_part, index) => !hasOwnEntry(messages[index]!))
    .map((part) => ({ ...part, earlier: [part.partition, ...part.earlier] }))
  const results = await Promise.all(unshared.map(fenceEarlierAttempts(unshared, lookups)))
  const found = results.flatMap((stored, i) =>
    stored === undefined ? [] : [{ part: unshared[i]!, stored: Promise.resolve(stored) }],
  )
  const omitted = new Set(found.flatMap(({ part }) => part.indexes))
  return [...found, ...(await store(runAtOnce(partitioner.placeInRuns(context, omitted))))]
}
