import { hasFeature } from '@sluice/domain'
import { runAtOnce } from '@sluice/foundation'
import { fenceEarlierAttempts, type Lookups } from '../dedup/key-lookup.js'
import type { MessagePartitioner } from '../message-partitioner.js'
import type { PartWrite, PlacedPart, PublishContext } from '../part.js'
import { LOOKBACK_MS } from '../partition-chooser.js'
import { hasOwnEntry, isPlacedById } from '../request-identity.js'

/** True below feature level 5, and while a request may be the retry of one that was first sent there. */
export function isUpgrading({ cluster: { settings }, now }: PublishContext): boolean {
  const { featureLevel, featureLevelRaisedAt = -Infinity } = settings
  return !hasFeature(featureLevel, 'sharedDedupIds') || now < featureLevelRaisedAt + LOOKBACK_MS
}

/** Below level 5, a retry may reach an older write manager that uses one idempotency key per message. */
export function placeAtLevel(
  context: PublishContext,
  partitioner: MessagePartitioner,
): readonly PlacedPart[] {
  const { request, identity, cluster } = context
  return hasFeature(cluster.settings.featureLevel, 'sharedDedupIds') || !isPlacedById(request, identity)
    ? partitioner.place(context)
    : request.messages.map((_message, index) => partitioner.placeOne(context, index))
}

/**
 * Places a request while `isUpgrading`, and passes its parts to `store`. After the level was raised, it omits the messages
 * that an earlier attempt stored under one idempotency key each, and fences those keys for the others.
 */
export async function storeDuringUpgrade(
  context: PublishContext,
  partitioner: MessagePartitioner,
  lookups: Lookups,
  store: (context: PublishContext, parts: readonly PlacedPart[]) => Promise<readonly PartWrite[]>,
): Promise<readonly PartWrite[]> {
  const { request, identity } = context
  const { featureLevel } = context.cluster.settings
  const hasRuns = request.messages.length > 1 && isPlacedById(request, identity)
  if (!hasRuns || !hasFeature(featureLevel, 'sharedDedupIds')) {
    const acks = hasFeature(featureLevel, 'leaderAcks') ? context.acks : 'quorum'
    return store({ ...context, acks }, placeAtLevel(context, partitioner))
  }
  const unshared = request.messages
    .map((_message, index) => partitioner.placeOne(context, index))
    .filter((_part, index) => !hasOwnEntry(request.messages[index]!))
    .map((part) => ({ ...part, earlier: [part.partition, ...part.earlier] }))
  const results = await Promise.all(unshared.map(fenceEarlierAttempts(unshared, lookups)))
  const found = results.flatMap((stored, i) =>
    stored === undefined ? [] : [{ part: unshared[i]!, stored: Promise.resolve(stored) }],
  )
  const omitted = new Set(found.flatMap(({ part }) => part.indexes))
  return [...found, ...(await store(context, runAtOnce(partitioner.placeInRuns(context, omitted))))]
}
