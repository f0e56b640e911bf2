import type { FetchResponse } from '@sluice/contracts'
import {
  BrokerError,
  decodeRecords,
  isIntact,
  OWN_HEADER_PREFIX,
  readBatchHeader,
  type RecordData,
  type StoredRecord,
  toOffset,
} from '@sluice/domain'
import { sizeOfParts } from '@sluice/foundation'
import { nextSlice, SLICE_BYTES } from './page-slices.js'

/** The records of each range. */
export type RangeRecords = readonly (readonly StoredRecord[])[]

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
  return decodeAtOnce(response.batches, [response])[0]!
}

/** Like `recordsOf`, for several ranges, which are in offset order like the batches. A large page is decoded in slices. */
export function recordsIn(
  batches: readonly Uint8Array[],
  ranges: readonly MessageRange[],
): RangeRecords | Promise<RangeRecords> {
  return (sizeOfParts(batches) < SLICE_BYTES ? decodeAtOnce : decodeInSlices)(batches, ranges)
}

function decodeAtOnce(batches: readonly Uint8Array[], ranges: readonly MessageRange[]): RangeRecords {
  const decoder = new RangeDecoder(ranges)
  for (const batch of batches) decoder.add(batch)
  return decoder.finish()
}

async function decodeInSlices(
  batches: readonly Uint8Array[],
  ranges: readonly MessageRange[],
): Promise<RangeRecords> {
  const decoder = new RangeDecoder(ranges)
  let sizeBytes = 0
  for (const batch of batches) {
    decoder.add(batch)
    sizeBytes += batch.length
    if (sizeBytes < SLICE_BYTES) continue
    sizeBytes = 0
    await nextSlice()
  }
  return decoder.finish()
}

class RangeDecoder {
  readonly #ranges: readonly MessageRange[]
  readonly #found: StoredRecord[][]
  /** The first range that still has records to decode. */
  #at = 0
  /** The next offset in that range. */
  #next: number

  constructor(ranges: readonly MessageRange[]) {
    this.#ranges = ranges
    this.#found = ranges.map(() => [])
    this.#next = ranges[0]?.from ?? 0
    this.#skipFull()
  }

  add(batch: Uint8Array): void {
    try {
      this.#decode(batch)
    } catch (error) {
      throw error instanceof BrokerError ? ofBroker(error) : error
    }
  }

  finish(): RangeRecords {
    if (this.#at < this.#ranges.length) throw ofBroker(gap(this.#next))
    return this.#found
  }

  #decode(batch: Uint8Array): void {
    if (!isIntact(batch))
      throw new BrokerError('CORRUPT_BATCH', `a batch for offset ${this.#next} does not match its checksum`)
    const header = readBatchHeader(batch)
    const end = header.baseOffset + header.lastOffsetDelta + 1
    while (this.#at < this.#ranges.length && this.#next < end) {
      const from = this.#next
      if (header.baseOffset > from) throw gap(from)
      const found = this.#found[this.#at]!
      this.#next = Math.min(this.#ranges[this.#at]!.to, end)
      for (const record of decodeRecords(batch, toOffset(from), this.#next - from, header)) found.push(record)
      this.#skipFull()
    }
  }

  #skipFull(): void {
    const ranges = this.#ranges
    while (this.#at < ranges.length && this.#next >= ranges[this.#at]!.to)
      this.#next = ranges[++this.#at]?.from ?? 0
  }
}

/** Returns the approximate size of a message in a response. */
export function sizeOfRecord(record: RecordData): number {
  let size = (record.value?.length ?? 0) + (record.key?.length ?? 0) + 100
  for (const { key, value } of record.headers)
    if (!key.startsWith(OWN_HEADER_PREFIX)) size += key.length + (value?.length ?? 0)
  return size
}

function gap(offset: number): BrokerError {
  return new BrokerError('CORRUPT_BATCH', `a broker's response lacks the message at offset ${offset}`)
}

function ofBroker(cause: BrokerError): BrokerError {
  return new BrokerError(cause.code, cause.message, { component: 'broker', outcome: 'no', cause })
}
