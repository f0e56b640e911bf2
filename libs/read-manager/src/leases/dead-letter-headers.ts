import {
  DEAD_LETTER_HEADERS,
  DEADLINE_HEADER,
  DELAY_SEQUENCE_HEADER,
  isBatchHeader,
  ORIGIN_HEADER,
  RECEIPT_HEADER,
  type RecordData,
  type RecordHeader,
} from '@sluice/domain'

/** Without the deadline, neither a dead letter nor its redriven copy expires. The receipt id would refer to another job. */
const NAMES: ReadonlySet<string> = new Set([
  ...Object.values(DEAD_LETTER_HEADERS),
  ORIGIN_HEADER,
  DEADLINE_HEADER,
  DELAY_SEQUENCE_HEADER,
  RECEIPT_HEADER,
])

/** Returns the producer's headers, without the internal and the dead-letter headers. */
export function messageHeaders({ headers }: RecordData): readonly RecordHeader[] {
  return headers.filter((header) => !isBatchHeader(header) && !NAMES.has(header.key))
}

/**
 * Returns the internal header that proves that Sluice wrote a dead letter, and names its source partition.
 * @param partition the name of the partition that the message came from; empty when the message is not a dead letter
 */
export function originHeader(partition: string): RecordHeader {
  return { key: ORIGIN_HEADER, value: Buffer.from(partition) }
}
