import { ORIGIN_HEADER } from './dead-letter-origin.js'
import { OWN_HEADER_PREFIX } from './dedup-entries.js'
import { DEDUP_KEY_HEADER } from './dedup-key.js'
import { DELAY_SEQUENCE_HEADER } from './delay-sequence.js'
import { DEADLINE_HEADER } from './job-deadline.js'
import { PRIORITY_HEADER, RETRY_HEADER } from './job-options.js'
import { RECEIPT_HEADER } from './receipt-id.js'
import type { RecordData, RecordHeader } from './record-batch.js'

/** Its value is a decimal string, like an ordinary header value. */
export const CLOCK_OFFSET_HEADER = 'sluice.clock-offset'
const MESSAGE_HEADERS = new Set([
  CLOCK_OFFSET_HEADER,
  ORIGIN_HEADER,
  DEDUP_KEY_HEADER,
  DEADLINE_HEADER,
  DELAY_SEQUENCE_HEADER,
  RECEIPT_HEADER,
  PRIORITY_HEADER,
  RETRY_HEADER,
])

/** @param offsetMs the correction to add to the producer's clock */
export function clockOffsetHeader(offsetMs: number): RecordHeader {
  return { key: CLOCK_OFFSET_HEADER, value: Buffer.from(String(offsetMs)) }
}

/** Returns true for an internal header that describes the whole batch rather than the message that carries it. */
export function isBatchHeader({ key }: RecordHeader): boolean {
  return key.startsWith(OWN_HEADER_PREFIX) && !MESSAGE_HEADERS.has(key)
}

/** Returns the producer's correction to the message timestamp in milliseconds, or `undefined` if it sent none. */
export function clockOffsetOf({ headers }: Pick<RecordData, 'headers'>): number | undefined {
  const header = headers.find(({ key }) => key === CLOCK_OFFSET_HEADER)
  if (header === undefined) return undefined
  const offsetMs = Number(Buffer.from(header.value ?? []).toString('latin1'))
  return Number.isFinite(offsetMs) ? offsetMs : undefined
}

/** Returns the message timestamp corrected by the producer's clock offset, in milliseconds since the epoch. */
export function correctedTimeOf(record: Pick<RecordData, 'headers' | 'timestamp'>): number {
  return record.timestamp + (clockOffsetOf(record) ?? 0)
}
