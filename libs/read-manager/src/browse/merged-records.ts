import type { StoredRecord } from '@sluice/domain'

/** Messages of one partition, in its order. */
export interface PartitionRecords {
  readonly partition: string
  readonly records: readonly StoredRecord[]
}

interface Placed {
  readonly partition: string
  readonly record: StoredRecord
  /** What counts when it is compared with messages of other partitions. */
  readonly time: number
}

/**
 * The messages of several partitions in the order of their times, of which each partition keeps its own order: a message
 * counts as no earlier than the ones before it.
 * @param keep with more than `max` messages, which ones are kept
 */
export function mergeRecords(
  parts: readonly PartitionRecords[],
  max: number,
  keep: 'first' | 'last',
): readonly Placed[] {
  const placed = parts.flatMap(({ partition, records }) => {
    const times = keep === 'first' ? risingTimes(records) : timesBeforeLater(records)
    return records.map((record, i) => ({ partition, record, time: times[i]! }))
  })
  // A stable sort: messages of a partition with the same time stay in order.
  placed.sort((a, b) => a.time - b.time)
  return keep === 'first' ? placed.slice(0, max) : placed.slice(-max)
}

/** Each as late as the latest before it: the first ones of the merged list are the first ones of each partition. */
function risingTimes(records: readonly StoredRecord[]): readonly number[] {
  let latest = -Infinity
  return records.map(({ timestamp }) => (latest = Math.max(latest, timestamp)))
}

/** Each as early as the earliest behind it: the last ones of the merged list are the last ones of each partition. */
function timesBeforeLater(records: readonly StoredRecord[]): readonly number[] {
  let earliest = Infinity
  return records
    .toReversed()
    .map(({ timestamp }) => (earliest = Math.min(earliest, timestamp)))
    .reverse()
}
