import { crc32c } from './crc32c.js'
import { floatHeaderAt, readCommonHeaders } from './first-record.js'
import { float64At, writeFloat64, writeInt32 } from './fixed-width.js'
import { APPENDED_HEADER } from './header-names.js'
import { logEpochHeader } from './log-epoch.js'
import { ATTRIBUTES_AT, CRC_AT, type RecordData } from './record-batch.js'

const EMPTY_TIME = { key: APPENDED_HEADER, value: new Uint8Array(8) }
const EMPTY_EPOCH = logEpochHeader(0)

/** Adds empty append-time and log-epoch headers to a batch's first record, for the partition's leader to fill in. */
export function withAppendTime(records: readonly RecordData[]): readonly RecordData[] {
  const first = records[0]
  if (first === undefined) return records
  const headers = [...first.headers, EMPTY_TIME, EMPTY_EPOCH]
  return [{ ...first, headers }, ...records.slice(1)]
}

/**
 * Writes the append time (milliseconds since the epoch) and the log epoch into a record batch's headers, and recomputes the
 * checksum. Does nothing if the batch has no append-time header.
 */
export function stampAppendTime(
  batch: Uint8Array,
  ms: number,
  logEpoch = 0,
  { appendTimeAt, logEpochAt } = readCommonHeaders(batch),
): void {
  if (appendTimeAt === undefined) return
  writeFloat64(batch, appendTimeAt, ms)
  if (logEpochAt !== undefined) writeFloat64(batch, logEpochAt, logEpoch)
  writeInt32(batch, CRC_AT, crc32c(batch.subarray(ATTRIBUTES_AT)))
}

/** Returns epoch milliseconds, or `undefined` for a batch written below feature level 4. */
export function appendTimeOf(batch: Uint8Array): number | undefined {
  return readAppendTime(batch, floatHeaderAt(batch, APPENDED_HEADER))
}

/** Like `appendTimeOf`, with the position that `readCommonHeaders` has found. */
export function readAppendTime(batch: Uint8Array, at: number | undefined): number | undefined {
  if (at === undefined) return undefined
  const ms = float64At(batch, at)
  return Number.isSafeInteger(ms) && ms > 0 ? ms : undefined
}
