import { delay } from '@sluice/foundation'
import type { Kafka, Producer } from 'kafkajs'
import type { SentMessage } from './history.js'
import type { Pacer } from './pacer.js'
import { idempotentProducer, partitionName, rejectionOf } from './kafka-client.js'
import { type LaneOptions, numberedMessages } from './producer-lane.js'

interface KafkaLaneOptions extends Omit<LaneOptions, 'api' | 'producerId' | 'knownBy'> {
  readonly kafka: Kafka
  readonly pacer: Pacer
  readonly partition: number
}

const RETRY_MS = 100

/**
 * An idempotent Kafka producer of numbered messages. It has one request for one partition in flight, and retries it until
 * it is acknowledged, because only then does KafkaJS retry with the same sequence numbers.
 */
export class KafkaLane {
  readonly sent: SentMessage[] = []
  readonly #options: KafkaLaneOptions
  readonly #producer: Producer

  constructor(options: KafkaLaneOptions) {
    this.#options = options
    this.#producer = idempotentProducer(options.kafka)
  }

  /**
   * Sends until `stop` aborts, and then finishes the request in flight.
   * @param giveUp abandons the request in flight
   */
  async run(stop: AbortSignal, giveUp: AbortSignal): Promise<void> {
    while (!stop.aborted && (await this.#sendOne(giveUp)))
      await this.#options.pacer.pause(this.#options.paceMs, stop)
    await this.#producer.disconnect()
  }

  /** Returns false if the lane must end, because the sequence numbers of its next request would be uncertain. */
  async #sendOne(giveUp: AbortSignal): Promise<boolean> {
    const { name, topic, partition, onAcknowledged, onWrongResponse } = this.#options
    const messages = numberedMessages(this.#options, this.sent.length)
    this.sent.push(...messages)
    while (!giveUp.aborted) {
      try {
        const baseOffset = await this.#produce(messages)
        const atMs = performance.now()
        for (const [i, message] of messages.entries())
          message.acknowledged = { partition: partitionName(topic, partition), offset: baseOffset + i, atMs }
        onAcknowledged(messages.length, atMs)
        return true
      } catch (error) {
        // The error describes only the last of KafkaJS's own attempts.
        for (const message of messages) message.unknownAttempts++
        const rejection = rejectionOf(error)
        if (rejection !== undefined) {
          const call = `Kafka produce of ${name}#${messages[0]!.number}`
          onWrongResponse({ call, ...rejection, atMs: performance.now() })
          return false
        }
      }
      await delay(RETRY_MS, giveUp).catch(() => undefined)
    }
    return false
  }

  async #produce(messages: readonly SentMessage[]): Promise<number> {
    const { topic, partition } = this.#options
    await this.#producer.connect()
    const [result] = await this.#producer.send({
      topic,
      messages: messages.map(({ key = null, value }) => ({ key, value, partition })),
    })
    if (result === undefined) throw new Error('KafkaJS knows no leader, and has sent nothing')
    return Number(result.baseOffset)
  }
}
