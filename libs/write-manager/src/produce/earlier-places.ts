import type { ClusterSettings, PartitionInfo } from '@sluice/metadata'

/** The deduplication window: how long partitions remember an idempotency key, and how long it is looked up. */
const WINDOW_MS = 10 * 60_000
/**
 * A new partition receives messages that are placed by id only after this delay. It exceeds any write manager's
 * metadata lag plus clock skew, so that all write managers place an id among the same partitions.
 */
const SETTLING_MS = 30_000

/** A topic's partitions at some point in time, among which a message was placed. */
type PartitionsThen = readonly PartitionInfo[]

/**
 * Returns the sets of partitions among which messages are placed by id: the current set, and the earlier ones within
 * the deduplication window, newest first.
 */
export function placedById(partitions: PartitionsThen, now: number): readonly PartitionsThen[] {
  return history(partitions, now - SETTLING_MS)
}

/** True while a request may be the retry of one that was first sent before the feature level was raised. */
export function wasLevelJustRaised({ featureLevelRaisedAt }: ClusterSettings, now: number): boolean {
  return featureLevelRaisedAt !== undefined && now < featureLevelRaisedAt + SETTLING_MS + WINDOW_MS
}

function history(partitions: PartitionsThen, now: number): readonly PartitionsThen[] {
  const newest = countAt(partitions, now)
  const oldest = countAt(partitions, now - WINDOW_MS)
  const then: PartitionsThen[] = []
  for (let count = newest; count >= oldest; count--)
    then.push(count === partitions.length ? partitions : partitions.slice(0, count))
  return then
}

/** Returns how many partitions existed at a time. The topic's initial partitions always count. */
function countAt(partitions: PartitionsThen, time: number): number {
  const start = partitions[0]!.createdAt
  let count = partitions.length
  while (count > 1 && partitions[count - 1]!.createdAt > Math.max(time, start)) count--
  return count
}
