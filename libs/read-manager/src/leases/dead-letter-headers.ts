import {
  isBatchHeader,
  ORIGIN_HEADER,
  parsePartitionName,
  type RecordData,
  type RecordHeader,
  type TopicName,
} from '@sluice/domain'

/**
 * Headers that describe a dead letter to its consumers. Producers can set them too, so a redrive does not trust them
 * alone.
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

/** Returns the message's own headers, without those of its batch and those of a dead letter. */
export function messageHeaders({ headers }: RecordData): readonly RecordHeader[] {
  return headers.filter((header) => !isBatchHeader(header) && !NAMES.has(header.key))
}

/** @param partition the name of the partition that the message came from; empty when it is not a dead letter */
export function originHeader(partition: string): RecordHeader {
  return { key: ORIGIN_HEADER, value: Buffer.from(partition) }
}

/** The message that a dead letter is a copy of, and the consumer that failed on it. */
export interface Origin {
  readonly topic: TopicName
  /** The number of the partition. */
  readonly number: number
  readonly offset: number
  readonly consumerId: number
}

/**
 * Returns the origin of a dead letter, or undefined unless a read manager wrote it. A read manager replaces every
 * public dead-letter header of the message, so those headers can then be trusted. Version 0.3.0 wrote no origin header;
 * for its dead letters, the batch proves who wrote them.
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
