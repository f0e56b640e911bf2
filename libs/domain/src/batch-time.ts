import { type DedupEntry, readDedupEntries } from './dedup-entries.js'
import type { BatchHeader } from './record-batch.js'

/**
 * A timestamp further ahead of the arrival time than this is blamed on a wrong producer clock. Kafka uses the same
 * limit.
 */
export const CLOCK_AHEAD_MAX_MS = 3_600_000

/** The start of 1980. An earlier timestamp is probably in seconds, or comes from a clock that was never set. */
export const PLAUSIBLE_TIME_MIN_MS = 315_532_800_000

/**
 * Returns the time under which a batch is indexed for seeking by time: its largest timestamp, or its arrival time if
 * that timestamp is implausible. A batch without dedup entries has no arrival time, so its timestamp is always used.
 */
export function timeOfBatch(
  { maxTimestamp }: Pick<BatchHeader, 'maxTimestamp'>,
  entries: readonly DedupEntry[],
): number {
  const last = entries.at(-1)
  if (last === undefined) return maxTimestamp
  const isPlausible = maxTimestamp >= PLAUSIBLE_TIME_MIN_MS && maxTimestamp <= last.at + CLOCK_AHEAD_MAX_MS
  return isPlausible ? maxTimestamp : last.at
}

/** Like `timeOfBatch`, but reads the dedup entries from the batch's bytes. @throws BrokerError CORRUPT_BATCH */
export function timeOfBatchBytes(header: Pick<BatchHeader, 'maxTimestamp'>, bytes: Uint8Array): number {
  return timeOfBatch(header, readDedupEntries(bytes))
}
