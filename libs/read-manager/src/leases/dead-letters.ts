import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import type { Settlement } from '@sluice/contracts'
import { BrokerError, type TopicName } from '@sluice/domain'
import { type Clock, endedWithin, messageOf } from '@sluice/foundation'
import { type ConsumerInfo, type TopicInfo } from '@sluice/metadata'
import type { Logger } from 'pino'
import type { DeliveryCounts } from '../consume/delivery-counts.js'
import { type DeadLetter, deadLetterMove } from './dead-letter-move.js'
import { storeMoved } from './message-mover.js'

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
    await storeMoved(this.#parts, deadLetterMove(consumer, letter, topic))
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
