import type { StoredRecord } from '@sluice/domain'

/** The messages of one partition, in offset order. */
export interface PartitionRecords {
  readonly partition: string
  readonly records: readonly StoredRecord[]
}

interface Placed {
  readonly partition: string
  readonly record: StoredRecord
  /** The time by which the message is sorted among the messages of other partitions. */
  readonly time: number
}

/**
 * Merges the messages of several partitions by timestamp, while keeping the offset order within each partition.
 * @param keep which messages to keep if there are more than `max`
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
  // The sort is stable, so messages of one partition with the same time stay in offset order.
  placed.sort((a, b) => a.time - b.time)
  return keep === 'first' ? placed.slice(0, max) : placed.slice(-max)
}

/**
 * Returns a sort time for each record of one partition: the highest timestamp among that record and all earlier ones.
 * Unlike timestamps, these sort times never decrease with the offset. So when several partitions are merged by sort
 * time and only the start of the list is kept, each partition keeps its lowest offsets, without gaps.
 */
function risingTimes(records: readonly StoredRecord[]): readonly number[] {
  let latest = -Infinity
  return records.map(({ timestamp }) => (latest = Math.max(latest, timestamp)))
}

/**
 * Returns a sort time for each record of one partition: the lowest timestamp among that record and all later ones.
 * Unlike timestamps, these sort times never decrease with the offset. So when several partitions are merged by sort
 * time and only the end of the list is kept, each partition keeps its highest offsets, without gaps.
 */
function timesBeforeLater(records: readonly StoredRecord[]): readonly number[] {
  let earliest = Infinity
  return records
    .toReversed()
    .map(({ timestamp }) => (earliest = Math.min(earliest, timestamp)))
    .reverse()
}
