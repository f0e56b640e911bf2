import {
  isBatchHeader,
  ORIGIN_HEADER,
  parsePartitionName,
  type RecordData,
  type RecordHeader,
  type TopicName,
} from '@sluice/domain'

/**
 * The names of the headers that tell consumers where a dead letter came from and why it failed. Producers can set these
 * headers too, so a redrive does not trust them alone.
 */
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

/**
 * Returns the headers that the producer set on a message, without Sluice's internal batch headers and the dead-letter
 * headers.
 */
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

/** The position of the original message that a dead letter is a copy of, and the consumer that failed to process it. */
export interface Origin {
  readonly topic: TopicName
  /** The number of the partition. */
  readonly number: number
  readonly offset: number
  readonly consumerId: number
}

/**
 * Returns the partition, offset and consumer that a dead letter came from, or undefined unless a read manager wrote the
 * dead letter. A read manager replaces every public dead-letter header of the message, so those headers can then be
 * trusted. Version 0.3.0 wrote no internal origin header, so for its dead letters `isInMovedBatch` says whether a read
 * manager wrote the record batch.
 */
export function originOf({ headers }: RecordData, isInMovedBatch: boolean): Origin | undefined {
  const textOf = (name: string): string | undefined => {
    const header = headers.find(({ key }) => key === name)
    return header === undefined ? undefined : Buffer.from(header.value ?? []).toString()
  }
  const name = textOf(ORIGIN_HEADER) ?? (isInMovedBatch ? textOf(DEAD_LETTER_HEADERS.partition) : undefined)
  const partition = parsePartitionName(name ?? '')
  if (partition === undefined) return undefined
  return {
    ...partition,
    offset: Number(textOf(DEAD_LETTER_HEADERS.offset)),
    consumerId: Number(textOf(DEAD_LETTER_HEADERS.consumer)),
  }
}
