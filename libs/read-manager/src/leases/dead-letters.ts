import type { LeaseClient, MetadataFollower, PartitionClient } from '@sluice/broker-client'
import type { Settlement, SettleRequest } from '@sluice/contracts'
import { BrokerError, type TopicName } from '@sluice/domain'
import { type Clock, endedWithin, messageOf } from '@sluice/foundation'
import type { ConsumerInfo, TopicInfo } from '@sluice/metadata'
import type { Logger } from 'pino'
import type { DeliveryCounts } from '../consume/delivery-counts.js'
import { deadLetterMove } from './dead-letter-move.js'
import type { LeasedMessage } from './leased-message.js'
import { type ConfirmMove, storeAllMoved } from './message-mover.js'
import { rangesOf } from './offset-ranges.js'

interface DeadLettersParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'propose' | 'refresh'>
  readonly partitions: Pick<PartitionClient, 'produce' | 'read'>
  readonly leaseClient: Pick<LeaseClient, 'settle' | 'fail'>
  readonly clock: Clock
  readonly timeoutMs: number
  readonly counts: Pick<DeliveryCounts, 'deadLetters' | 'expiredJobs' | 'deadLetterFailures'>
  readonly logger: Logger
}

const RETRY_MS = 5000
/** How long a shutdown waits for the moves in flight. */
const CLOSE_MS = 2000
/** For this long after the last attempt began, the idempotency key alone prevents a second dead letter. */
const UNCONFIRMED_MS = 60_000
const CONFIRMED_LEASE_MS = 10_000
const BATCH_LETTERS_MAX = 100

/**
 * Moves failed messages to their consumer's dead-letter topic. A message is stored there before it is marked as
 * finished in its source partition. Each move has an idempotency key, so a retry after a failure does not store the
 * message twice.
 */
export class DeadLetters {
  readonly #parts: DeadLettersParts
  readonly #moving = new Set<Promise<void>>()

  constructor(parts: DeadLettersParts) {
    this.#parts = parts
  }

  /**
   * Moves leased messages of one partition to the dead-letter topic, in order. Moves from different partitions run
   * concurrently. Never rejects.
   * @param requestId the id of the request that holds the leases
   */
  async move(consumer: ConsumerInfo, requestId: string, letters: readonly LeasedMessage[]): Promise<void> {
    if (letters.length === 0) return
    const moving = this.#moveInOrder(consumer, requestId, letters).finally(() => this.#moving.delete(moving))
    this.#moving.add(moving)
    await moving
  }

  async close(): Promise<void> {
    await endedWithin(this.#moving, CLOSE_MS)
  }

  /**
   * Stores the failed messages in the dead-letter topic, and then the expired ones. Each batch is marked as finished in
   * its source partition while the next one is stored.
   */
  async #moveInOrder(
    consumer: ConsumerInfo,
    requestId: string,
    letters: readonly LeasedMessage[],
  ): Promise<void> {
    const { leaseClient, clock, counts, logger, timeoutMs } = this.#parts
    const consumerId = consumer.id
    const settling: Promise<void>[] = []
    const expired = letters.filter(({ part }) => part.hasExpired === true)
    const failed = batchesOf(letters.filter(({ part }) => part.hasExpired !== true))
    for (const batch of expired.length === 0 ? failed : [...failed, expired]) {
      const letter = batch[0]!
      const { groupId, name } = letter.partition
      const { offset } = letter.record
      const facts = { consumerId, partition: name, offset, count: batch.length, requestId }
      const heldOf = (some: readonly LeasedMessage[]): SettleRequest['messages'] =>
        rangesOf(some.map(({ record }) => record.offset)).map((range) => ({ requestId, ...range }))
      const messages = heldOf(batch)
      const parks = consumer.leases!.parksDead === true && batch !== expired
      const settle = (settlement: Settlement, held = messages): ReturnType<LeaseClient['settle']> =>
        leaseClient.settle(groupId, { consumerId, settlement, messages: held }, { timeoutMs })
      const finish = async (stored: Promise<TopicName>): Promise<void> => {
        try {
          const topic = await stored
          await settle({ kind: parks ? 'park' : 'acknowledge' })
          counts.deadLetters += batch.length
          if (letter.part.hasExpired === true) counts.expiredJobs += batch.length
          logger.info({ ...facts, topic }, 'moved a message to the dead-letter topic')
        } catch (error) {
          counts.deadLetterFailures += batch.length
          logger.warn(
            { ...facts, reason: messageOf(error) },
            'could not move a message to the dead-letter topic; it will be retried',
          )
          // If this fails too, the move is retried when the lease expires.
          await Promise.allSettled(
            Array.from(new Set(batch.map(({ part }) => part.error)), (text) =>
              settle(
                { kind: 'nack', afterMs: RETRY_MS, error: text },
                heldOf(batch.filter(({ part }) => part.error === text)),
              ),
            ),
          )
          // The job would otherwise hold its unique key for as long as the dead-letter topic is unavailable.
          if (batch !== expired)
            await leaseClient
              .fail(groupId, { consumerId, waitMs: 0, messages }, { timeoutMs })
              .catch(() => undefined)
        }
      }
      // Without the lease, another read manager may have moved the job, and a retry may have completed it since.
      const confirm = async (isRepeated: boolean): Promise<void> => {
        // The age is negative if the partition's append time is ahead.
        const ageMs = clock.now() - (letter.part.deliveredAt.at(-1) ?? 0)
        if (!isRepeated && Math.abs(ageMs) < UNCONFIRMED_MS) return
        const { rejected } = await settle({ kind: 'extend', forMs: CONFIRMED_LEASE_MS })
        if (rejected.length > 0) throw new BrokerError('LEASE_EXPIRED', 'the lease for the move has ended')
      }
      const stored = this.#store(consumer, batch, confirm)
      settling.push(finish(stored))
      await stored.catch(() => undefined)
    }
    await Promise.all(settling)
  }

  async #store(
    consumer: ConsumerInfo,
    letters: readonly LeasedMessage[],
    confirm: ConfirmMove,
  ): Promise<TopicName> {
    const topic = await this.#topicFor(consumer)
    const moves = letters.map((letter) => deadLetterMove(consumer, letter, topic))
    await storeAllMoved(this.#parts, moves, confirm)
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
        { timeoutMs, retriable: true },
      )
    } catch (error) {
      if (!(error instanceof BrokerError) || error.code !== 'TOPIC_EXISTS') throw error
      await metadata.refresh()
    }
    const made = metadata.state.topic(name)
    if (made === undefined)
      throw new BrokerError(
        'TOPIC_NOT_FOUND',
        `the dead-letter topic ${name} is not in this manager's metadata yet`,
      )
    return made
  }
}

function batchesOf(letters: readonly LeasedMessage[]): readonly (readonly LeasedMessage[])[] {
  return Array.from({ length: Math.ceil(letters.length / BATCH_LETTERS_MAX) }, (_, i) =>
    letters.slice(i * BATCH_LETTERS_MAX, (i + 1) * BATCH_LETTERS_MAX),
  )
}
