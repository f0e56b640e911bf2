import { withAppendTime } from './append-time.js'
import { corrupt } from './byte-reader.js'
import { type DedupEntry, NO_IDEMPOTENCY_KEY, withArrivalTime, withDedupEntries } from './dedup-entries.js'
import { batchHeader } from './first-record.js'
import { type CancelledFor, withCancellations } from './group-cancellations.js'
import { keylessTicketsFor, type Ticketed, withKeylessTickets } from './keyless-tickets.js'
import type { RecordData } from './record-batch.js'
import { encodeRecordBatch } from './record-encoder.js'

/** The header, in a batch's first record, that holds the batch's source position as the JSON `[id, position, token]`. */
const SOURCE_HEADER = 'sluice.source'

/**
 * The position of a batch in an ordered source, such as an outbox table. A partition stores a source's batch only if its
 * position is higher than all earlier ones, so the source can resend a batch at any later time without duplicating it.
 */
export interface SourcePosition {
  readonly id: string
  readonly position: number
  /** Distinguishes a resent batch from a different batch at the same position. */
  readonly token: string
}

export type SourceRecord = RecordData &
  Ticketed &
  Pick<DedupEntry, 'keyHash' | 'hold' | 'tickets'> & { readonly cancelledFor?: CancelledFor | undefined }

/**
 * Encodes a record batch that is deduplicated by its source position.
 * @param now the arrival time, in milliseconds since the epoch
 */
export function encodeSourceBatch(
  records: readonly SourceRecord[],
  { id, position, token }: SourcePosition,
  now: number,
): Uint8Array {
  const entries: DedupEntry[] = []
  records.forEach(({ keyHash, hold, tickets }, i) => {
    if (keyHash !== undefined)
      entries.push({ id: NO_IDEMPOTENCY_KEY, at: now, first: i, count: 1, keyHash, hold, tickets })
  })
  const ticketed = withKeylessTickets(withCancellations(records), keylessTicketsFor(records, now))
  const [first, ...rest] = withAppendTime(
    entries.length === 0 ? withArrivalTime(ticketed, now) : withDedupEntries(ticketed, entries),
  )
  const header = { key: SOURCE_HEADER, value: Buffer.from(JSON.stringify([id, position, token])) }
  return encodeRecordBatch({ records: [{ ...first!, headers: [...first!.headers, header] }, ...rest] })
}

/** Returns a batch's source position, or `undefined` if it has none. @throws BrokerError CORRUPT_BATCH */
export function sourcePositionOf(batch: Uint8Array): SourcePosition | undefined {
  const value = batchHeader(batch, SOURCE_HEADER)
  if (value === null) return undefined
  try {
    const [id, position, token] = JSON.parse(Buffer.from(value).toString()) as readonly unknown[]
    if (typeof id === 'string' && Number.isSafeInteger(position) && typeof token === 'string')
      return { id, position: position as number, token }
  } catch {
    // Reported below, like a value of the wrong type.
  }
  throw corrupt('its source position is malformed')
}
