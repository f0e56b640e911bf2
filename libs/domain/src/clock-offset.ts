import { ORIGIN_HEADER } from './dead-letter-origin.js'
import { OWN_HEADER_PREFIX } from './dedup-entries.js'
import { DEDUP_KEY_HEADER } from './dedup-key.js'
import type { RecordData, RecordHeader } from './record-batch.js'

/** A header with the clock offset of the producer, as text: what reads batches needs no other form for it. */
const CLOCK_OFFSET_HEADER = 'sluice.clock-offset'
const MESSAGE_HEADERS = new Set([CLOCK_OFFSET_HEADER, ORIGIN_HEADER, DEDUP_KEY_HEADER])

/** @param offsetMs what is to be added to the clock of the producer */
export function clockOffsetHeader(offsetMs: number): RecordHeader {
  return { key: CLOCK_OFFSET_HEADER, value: Buffer.from(String(offsetMs)) }
}

/** True for a header of Sluice's own that says something of a whole batch, and nothing of its message. */
export function isBatchHeader({ key }: RecordHeader): boolean {
  return key.startsWith(OWN_HEADER_PREFIX) && !MESSAGE_HEADERS.has(key)
}

/** What the producer said is to be added to the timestamp; `undefined` when it said nothing. Milliseconds. */
export function clockOffsetOf({ headers }: Pick<RecordData, 'headers'>): number | undefined {
  const header = headers.find(({ key }) => key === CLOCK_OFFSET_HEADER)
  if (header === undefined) return undefined
  const offsetMs = Number(Buffer.from(header.value ?? []).toString('latin1'))
  return Number.isFinite(offsetMs) ? offsetMs : undefined
}

/** The time of a message, by a clock that is right as far as its producer knows. Milliseconds since 1970. */
export function correctedTimeOf(record: Pick<RecordData, 'headers' | 'timestamp'>): number {
  return record.timestamp + (clockOffsetOf(record) ?? 0)
}
