import type { MetadataFollower } from '@sluice/broker-client'
import { BrokerError, withOutcome } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'

interface Creator {
  /** The author, for the audit trail. */
  readonly by: string
  readonly topicPurpose?: string
}

/** Finds a topic's schedule log, and creates it on first use. */
export class ScheduleLogs {
  readonly #metadata: Pick<MetadataFollower, 'state' | 'propose'>
  readonly #clock: Clock
  readonly #timeoutMs: number
  /** The creations in flight, which concurrent requests share. */
  readonly #creating = new Map<string, Promise<PartitionInfo>>()

  constructor(metadata: Pick<MetadataFollower, 'state' | 'propose'>, clock: Clock, timeoutMs: number) {
    this.#metadata = metadata
    this.#clock = clock
    this.#timeoutMs = timeoutMs
  }

  /**
   * @param creator who creates the topic if it does not exist, and for what purpose. Without one, the topic must exist.
   * @throws BrokerError TOPIC_NOT_FOUND, NOT_ENOUGH_BROKERS; its outcome is `no`, because no message was stored
   */
  async open(topic: string, creator?: Creator): Promise<PartitionInfo> {
    const known = this.#metadata.state.scheduleLog(topic)
    if (known !== undefined) return known
    const key = JSON.stringify([topic, creator])
    const creating =
      this.#creating.get(key) ?? this.#create(topic, creator).finally(() => this.#creating.delete(key))
    this.#creating.set(key, creating)
    return creating
  }

  async #create(topic: string, creator: Creator | undefined): Promise<PartitionInfo> {
    const command = {
      kind: 'create-schedule-log',
      at: this.#clock.now(),
      topic,
      createsTopic: creator !== undefined,
      ...creator,
    } as const
    try {
      await this.#metadata.propose(command, { timeoutMs: this.#timeoutMs, retriable: true })
    } catch (error) {
      throw withOutcome(error, 'no')
    }
    const created = this.#metadata.state.scheduleLog(topic)
    if (created === undefined) throw new BrokerError('TOPIC_NOT_FOUND', `topic ${topic} was deleted`)
    return created
  }
}
