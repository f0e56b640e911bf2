import { floatHeaderAt } from './first-record.js'
import { float64At, writeFloat64 } from './fixed-width.js'
import { EPOCH_HEADER } from './header-names.js'
import type { RecordData, RecordHeader } from './record-batch.js'

const EPOCH_BYTES = 8
/** The inbox divides an epoch, without its mark, by this number to get its start time. */
const EPOCHS_PER_MS = 1024
/** An unmarked epoch is lower until the year 2109. The client library and the inbox's schema repeat this number. */
const MARK = 2 ** 52

/** @param now in milliseconds since 1970 */
export function newLogEpoch(now: number, random: { below(bound: number): number }): number {
  return Math.floor(now) * EPOCHS_PER_MS + random.below(EPOCHS_PER_MS)
}

/**
 * Marks an epoch of feature level 8 or later, which `sluice forward` includes in webhook ids. The result is still a valid
 * epoch, so read managers of 0.5.0 and 0.6.0 serve it unchanged.
 */
export function markLogEpoch(epoch: number): number {
  return MARK + (epoch % MARK)
}

/** @param epoch 0 for a header that the partition's leader fills in */
export function logEpochHeader(epoch: number): RecordHeader {
  const value = new Uint8Array(EPOCH_BYTES)
  writeFloat64(value, 0, epoch)
  return { key: EPOCH_HEADER, value }
}

/** Preserves the log epoch, if there is one, in records that are encoded as a new batch. */
export function withLogEpoch<Record extends RecordData>(
  records: readonly Record[],
  epoch: number | undefined,
): readonly Record[] {
  const first = records[0]
  if (first === undefined || epoch === undefined) return records
  return records.with(0, { ...first, headers: [...first.headers, logEpochHeader(epoch)] })
}

/** Returns `undefined` for a batch that a version before 0.5.0 has built, appended or rewritten. */
export function logEpochOf(batch: Uint8Array): number | undefined {
  const at = floatHeaderAt(batch, EPOCH_HEADER)
  if (at === undefined) return undefined
  const epoch = float64At(batch, at)
  return Number.isSafeInteger(epoch) && epoch > 0 ? epoch : undefined
}
