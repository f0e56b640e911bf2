import type { MetadataCommand, MetadataState } from '@sluice/metadata'

/** A worker that waits for the old group's running jobs retries every few seconds. */
const ABANDONED_MS = 30_000

/**
 * Returns the commands that resume the groups whose takeover no client continues.
 * @param heardSince when the metadata leader started to track activity
 */
export function abandonedTakeovers(
  state: MetadataState,
  now: number,
  heardSince: number,
): readonly MetadataCommand[] {
  const lastSeenAtMax = now - ABANDONED_MS
  if (heardSince > lastSeenAtMax) return []
  return [...state.clients('consumer').awaitingTakeover].flatMap((id): MetadataCommand[] => {
    const consumer = state.consumer(id)!
    const isActive =
      consumer.takeoverAttemptAt! > lastSeenAtMax ||
      state
        .successorsOf(consumer)
        .some((one) => state.healthCheck('consumer', one.id)!.lastSeenAt > lastSeenAtMax)
    return isActive ? [] : [{ kind: 'abandon-takeover', at: now, id, lastSeenAtMax }]
  })
}
