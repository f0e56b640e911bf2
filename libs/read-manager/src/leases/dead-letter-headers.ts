import {
  isBatchHeader,
  ORIGIN_HEADER,
  parsePartitionName,
  type RecordData,
  type RecordHeader,
} from '@sluice/domain'

/** Headers that describe a dead letter to its consumers. Producers can set them too, so they do not decide its route. */
export const DEAD_LETTER_HEADERS = {
  topic: 'dead-letter-topic',
  partition: 'dead-letter-partition',
  offset: 'dead-letter-offset',
  consumer: 'dead-letter-consumer',
  group: 'dead-letter-group',
  deliveries: 'dead-letter-deliveries',
  deliveredAt: 'dead-letter-delivered-at',
  error: 'dead-letter-error',
  stack: 'dead-letter-stack',
} as const

const NAMES: ReadonlySet<string> = new Set([...Object.values(DEAD_LETTER_HEADERS), ORIGIN_HEADER])

/** The headers of the message itself, without those of its batch and those of a dead letter. */
export function messageHeaders({ headers }: RecordData): readonly RecordHeader[] {
  return headers.filter((header) => !isBatchHeader(header) && !NAMES.has(header.key))
}

/** @param partition the name of the partition that the message came from; empty when it is not a dead letter */
export function originHeader(partition: string): RecordHeader {
  return { key: ORIGIN_HEADER, value: Buffer.from(partition) }
}

/**
 * The partition that a dead letter came from, or `undefined` unless a read manager wrote the dead letter. Version 0.3.0
 * wrote no origin header, so the public header counts in its place when the batch proves who wrote it.
 */
export function originOf(
  { headers }: RecordData,
  isInMovedBatch: boolean,
): ReturnType<typeof parsePartitionName> {
  const named = (name: string): RecordHeader | undefined => headers.find(({ key }) => key === name)
  const header = named(ORIGIN_HEADER) ?? (isInMovedBatch ? named(DEAD_LETTER_HEADERS.partition) : undefined)
  return parsePartitionName(Buffer.from(header?.value ?? []).toString())
}
