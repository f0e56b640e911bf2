import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import type { LeasedPart, Settlement } from '@sluice/contracts'
import { BrokerError, type RecordData, type StoredRecord, type TopicName } from '@sluice/domain'
import { type Clock, endedWithin, messageOf } from '@sluice/foundation'
import { type ConsumerInfo, openPartitions, type PartitionInfo, type TopicInfo } from '@sluice/metadata'
import type { Logger } from 'pino'
import type { DeliveryCounts } from '../consume/delivery-counts.js'
import { DEAD_LETTER_HEADERS, messageHeaders, originHeader } from './dead-letter-headers.js'
import { storeMoved } from './message-mover.js'

/** A message that has failed too often, under lease. */
export interface DeadLetter {
  readonly partition: PartitionInfo
  readonly part: LeasedPart
  readonly record: StoredRecord
}

interface DeadLettersParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'propose'>
  readonly partitions: Pick<PartitionClient, 'produce' | 'read' | 'settle'>
  readonly clock: Clock
  readonly timeoutMs: number
  readonly counts: Pick<DeliveryCounts, 'deadLetters' | 'deadLetterFailures'>
  readonly logger: Logger
}

/** After a failure a message rests so long before it is tried again. */
const RETRY_MS = 5000
/** How long a stop waits for messages that are being moved. */
const CLOSE_MS = 2000

/**
 * Moves messages to the dead-letter topic of their consumer. A message is stored there before it is done with here, and
 * under an id of its own, so that one that is moved again after a failure is there once.
 */
export class DeadLetters {
  readonly #parts: DeadLettersParts
  readonly #moving = new Set<Promise<void>>()

  constructor(parts: DeadLettersParts) {
    this.#parts = parts
  }

  /** Returns at once. @param requestId of the call that has the messages under lease */
  move(consumer: ConsumerInfo, requestId: string, letters: readonly DeadLetter[]): void {
    if (letters.length === 0) return
    const moving = this.#moveAll(consumer, requestId, letters).finally(() => this.#moving.delete(moving))
    this.#moving.add(moving)
  }

  async close(): Promise<void> {
    await endedWithin(this.#moving, CLOSE_MS)
  }

  async #moveAll(consumer: ConsumerInfo, requestId: string, letters: readonly DeadLetter[]): Promise<void> {
    const { counts, logger } = this.#parts
    for (const letter of letters) {
      const { name } = letter.partition
      const { offset } = letter.record
      const settle = (settlement: Settlement): Promise<unknown> =>
        this.#parts.partitions.settle(
          letter.partition.groupId,
          { consumerId: consumer.id, settlement, messages: [{ requestId, from: offset, to: offset + 1 }] },
          { timeoutMs: this.#parts.timeoutMs },
        )
      try {
        const topic = await this.#store(consumer, letter)
        await settle({ kind: 'acknowledge' })
        counts.deadLetters++
        logger.info(
          { consumerId: consumer.id, partition: name, offset, topic, requestId },
          'moved a message that kept failing',
        )
      } catch (error) {
        counts.deadLetterFailures++
        const reason = messageOf(error)
        logger.warn(
          { consumerId: consumer.id, partition: name, offset, reason, requestId },
          'a dead letter was not moved yet',
        )
        // Else it comes back when its lease ends.
        const { error: text } = letter.part
        await settle({ kind: 'return', afterMs: RETRY_MS, error: text }).catch(() => undefined)
      }
    }
  }

  async #store(consumer: ConsumerInfo, letter: DeadLetter): Promise<TopicName> {
    const topic = await this.#topicFor(consumer)
    const { groupId, number } = letter.partition
    const open = openPartitions(topic)
    const target = open[(number - 1) % open.length]!
    await storeMoved(this.#parts, {
      source: { groupId, offset: letter.record.offset },
      mover: String(consumer.id),
      target: target.groupId,
      record: deadRecord(consumer, letter),
    })
    return topic.name
  }

  async #topicFor({ id, topic, leases }: ConsumerInfo): Promise<TopicInfo> {
    const { metadata, clock, timeoutMs } = this.#parts
    const name = leases!.deadLetterTopic
    const known = metadata.state.topic(name)
    if (known !== undefined) return known
    const partitions = Math.max(metadata.state.topic(topic)?.partitions.length ?? 1, 1)
    try {
      await metadata.propose(
        { kind: 'create-topic', at: clock.now(), topic: name, partitions, by: `consumer ${id}` },
        { timeoutMs, repeatable: true },
      )
    } catch (error) {
      if (!(error instanceof BrokerError) || error.code !== 'TOPIC_EXISTS') throw error
    }
    const made = metadata.state.topic(name)
    if (made === undefined) throw new BrokerError('TOPIC_NOT_FOUND', `topic ${name} is not here yet`)
    return made
  }
}

/** The message as it was, and in headers where it comes from and what became of it. */
function deadRecord(consumer: ConsumerInfo, { partition, part, record }: DeadLetter): RecordData {
  // The deliveries since then were to find it dead.
  const since = part.deliveries - consumer.leases!.deliveriesMax
  const about = {
    [DEAD_LETTER_HEADERS.topic]: partition.topic,
    [DEAD_LETTER_HEADERS.partition]: partition.name,
    [DEAD_LETTER_HEADERS.offset]: String(record.offset),
    [DEAD_LETTER_HEADERS.consumer]: String(consumer.id),
    [DEAD_LETTER_HEADERS.deliveries]: String(part.deliveries - since),
    [DEAD_LETTER_HEADERS.deliveredAt]: part.deliveredAt
      .slice(0, -since)
      .map((ms) => new Date(ms).toISOString())
      .join(),
    [DEAD_LETTER_HEADERS.error]: part.error,
  }
  return {
    timestamp: record.timestamp,
    key: record.key,
    value: record.value,
    headers: [
      ...messageHeaders(record),
      ...Object.entries(about).map(([key, value]) => ({ key, value: Buffer.from(value) })),
      originHeader(partition.name),
    ],
  }
}
