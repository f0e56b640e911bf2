import { type DedupEntry, readDedupEntries } from './dedup-entries.js'
import type { BatchHeader } from './record-batch.js'

/**
 * How far a message's timestamp may be ahead of its arrival time before the producer's clock counts as wrong. Kafka
 * uses the same limit.
 */
export const CLOCK_AHEAD_MAX_MS = 3_600_000

/**
 * The earliest plausible message timestamp: the start of 1980. An earlier one is probably in seconds, or comes from a
 * clock that was never set.
 */
export const PLAUSIBLE_TIME_MIN_MS = 315_532_800_000

/**
 * Returns the time under which a batch is indexed for seeking: its largest timestamp or, if that is implausible, the
 * arrival time in its `entries`. A batch without entries always uses its timestamp.
 */
export function timeOfBatch(
  { maxTimestamp }: Pick<BatchHeader, 'maxTimestamp'>,
  entries: readonly Pick<DedupEntry, 'at'>[],
): number {
  const last = entries.at(-1)
  if (last === undefined) return maxTimestamp
  const isPlausible = maxTimestamp >= PLAUSIBLE_TIME_MIN_MS && maxTimestamp <= last.at + CLOCK_AHEAD_MAX_MS
  return isPlausible ? maxTimestamp : last.at
}

/**
 * `timeOfBatch` for an encoded batch.
 * @throws BrokerError CORRUPT_BATCH
 */
export function timeOfBatchBytes(header: Pick<BatchHeader, 'maxTimestamp'>, bytes: Uint8Array): number {
  return timeOfBatch(header, readDedupEntries(bytes))
}
