import { asBuffer } from '@sluice/foundation'
import type { RecordData, RecordHeader } from './record-batch.js'

/**
 * The job id that a delayed or outbox message got before it had an offset. Nothing else in a topic can supply it: tickets
 * are stored only as hashes, and a schedule id is not stored at all.
 */
export const RECEIPT_HEADER = 'sluice.receipt'
const HEADER_BYTES = Buffer.from(RECEIPT_HEADER)

/** @param label the dedup key, the schedule id, or an empty string */
export function ticketJobId(ticket: string, label: string): string {
  return `ticket:${ticket}:${label}`
}

export function receiptHeader(receiptId: string): RecordHeader {
  return { key: RECEIPT_HEADER, value: Buffer.from(receiptId) }
}

/** Searches a batch without decoding it, so a message's value can cause a false positive. */
export function mayHaveReceiptIds(batch: Uint8Array): boolean {
  return asBuffer(batch).includes(HEADER_BYTES)
}

export function receiptIdOf({ headers }: Pick<RecordData, 'headers'>): string | undefined {
  const value = headers.find(({ key }) => key === RECEIPT_HEADER)?.value ?? undefined
  return value && asBuffer(value).toString()
}
