import type { FetchResponse } from '@sluice/contracts'
import {
  BrokerError,
  decodeRecords,
  isIntact,
  OWN_HEADER_PREFIX,
  readBatchHeader,
  type StoredRecord,
  toOffset,
} from '@sluice/domain'
import { runAtOnce } from '@sluice/foundation'

/** A range of offsets: [from, to). */
interface MessageRange {
  readonly from: number
  readonly to: number
}

/**
 * Decodes the records at the response's offsets.
 * @throws BrokerError CORRUPT_BATCH for a wrong checksum or a missing record
 */
export function recordsOf(response: FetchResponse): readonly StoredRecord[] {
  return runAtOnce(recordsIn(response.batches, [response]))[0]!
}

/** Like `recordsOf`, for several ranges, which are in offset order like the batches. Yields the size of each decoded batch. */
export function* recordsIn(
  batches: readonly Uint8Array[],
  ranges: readonly MessageRange[],
): Generator<number, readonly (readonly StoredRecord[])[]> {
  try {
    return yield* checkedRecords(batches, ranges)
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error
    throw new BrokerError(error.code, error.message, { component: 'broker', outcome: 'no', cause: error })
  }
}

function* checkedRecords(
  batches: readonly Uint8Array[],
  ranges: readonly MessageRange[],
): Generator<number, readonly (readonly StoredRecord[])[]> {
  const found = ranges.map((): StoredRecord[] => [])
  /** `at` is the first range that still has records to decode, and `next` the next offset in it. */
  let at = 0
  let next = ranges[0]?.from ?? 0
  const skipFull = (): void => {
    while (at < ranges.length && next >= ranges[at]!.to) next = ranges[++at]?.from ?? 0
  }
  skipFull()
  for (const batch of batches) {
    if (!isIntact(batch))
      throw new BrokerError('CORRUPT_BATCH', `a batch for offset ${next} does not match its checksum`)
    const header = readBatchHeader(batch)
    const { baseOffset, lastOffsetDelta } = header
    const end = baseOffset + lastOffsetDelta + 1
    while (at < ranges.length && next < end) {
      if (baseOffset > next) throw gap(next)
      const to = Math.min(ranges[at]!.to, end)
      for (const record of decodeRecords(batch, toOffset(next), to - next, header)) found[at]!.push(record)
      next = to
      if (next < ranges[at]!.to) break
      skipFull()
    }
    yield batch.length
  }
  if (at < ranges.length) throw gap(next)
  return found
}

/** Returns the approximate size of a message in a response. */
export function sizeOfRecord(record: StoredRecord): number {
  let size = (record.value?.length ?? 0) + (record.key?.length ?? 0) + 100
  for (const { key, value } of record.headers)
    if (!key.startsWith(OWN_HEADER_PREFIX)) size += key.length + (value?.length ?? 0)
  return size
}

function gap(offset: number): BrokerError {
  return new BrokerError('CORRUPT_BATCH', `a broker's response lacks the message at offset ${offset}`)
}
