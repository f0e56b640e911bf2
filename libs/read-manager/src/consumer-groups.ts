import type { ActivityReporter, MetadataFollower } from '@sluice/broker-client'
import type { MembersAnswer, RegisterConsumerRequest } from '@sluice/contracts'
import { BrokerError, type ConsumerId, type LeaseTerms } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { type ConsumerInfo, CONSUMER_GROUPS_LEVEL } from '@sluice/metadata'
import type { ConsumerOffsets, PartitionPosition } from './consumer-offsets.js'
import type { MemberPartitions } from './leases/member-partitions.js'

export interface GroupRegistration extends RegisterConsumerRequest {
  readonly groupName: string
}

/** The consumer of a group in one topic, and how far it is. */
export interface GroupPosition {
  readonly consumer: ConsumerInfo
  readonly partitions: readonly PartitionPosition[]
  /** Only where a partition has one reader at a time. */
  readonly readers: MembersAnswer | undefined
}

/** Readers that find the consumer that they share by the name of their group. */
export class ConsumerGroups {
  readonly #offsets: Pick<ConsumerOffsets, 'register' | 'lagOf'>
  readonly #members: Pick<MemberPartitions, 'view'>
  readonly #metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
  readonly #activity: Pick<ActivityReporter, 'seen'>
  readonly #clock: Clock
  readonly #timeoutMs: number

  constructor(parts: {
    readonly offsets: Pick<ConsumerOffsets, 'register' | 'lagOf'>
    readonly members: Pick<MemberPartitions, 'view'>
    readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
    readonly activity: Pick<ActivityReporter, 'seen'>
    readonly clock: Clock
    /** For one call. */
    readonly timeoutMs: number
  }) {
    this.#offsets = parts.offsets
    this.#members = parts.members
    this.#metadata = parts.metadata
    this.#activity = parts.activity
    this.#clock = parts.clock
    this.#timeoutMs = parts.timeoutMs
  }

  /**
   * The group's consumer, which the first reader registers. Where it starts is up to that one; everything else must be the
   * same for all.
   * @throws BrokerError TOPIC_NOT_FOUND, GROUP_MISMATCH, UNSUPPORTED_VERSION
   */
  async join(registration: GroupRegistration): Promise<ConsumerId> {
    const { topic, groupName } = registration
    await this.#metadata.refresh()
    const consumer =
      this.#metadata.state.consumerOfGroup(topic, groupName) ?? (await this.#found(registration))
    const different = differenceOf(consumer, registration)
    if (different !== undefined)
      throw new BrokerError(
        'GROUP_MISMATCH',
        `group ${groupName} of topic ${topic} has another ${different}; a reader that joins says the same as the first`,
        { field: different, outcome: 'no' },
      )
    this.#activity.seen('consumer', consumer.id)
    return consumer.id
  }

  /** The consumers of all groups. */
  async all(): Promise<readonly ConsumerInfo[]> {
    await this.#metadata.refresh()
    return [...this.#metadata.state.groupConsumers()]
  }

  /** One group in each topic that it reads. @throws BrokerError GROUP_NOT_FOUND */
  async positions(groupName: string): Promise<readonly GroupPosition[]> {
    const consumers = (await this.all()).filter((consumer) => consumer.groupName === groupName)
    if (consumers.length === 0)
      throw new BrokerError('GROUP_NOT_FOUND', `no topic has a group ${groupName}`, { field: 'group' })
    return Promise.all(
      consumers.map(async (consumer) => {
        const isShared = consumer.leases?.order === 'partition'
        const [partitions, readers] = await Promise.all([
          this.#offsets.lagOf(consumer),
          isShared ? this.#members.view(consumer) : undefined,
        ])
        return { consumer, partitions, readers }
      }),
    )
  }

  /** The consumer gets its name last: whoever finds it finds it where it is to start. */
  async #found(registration: GroupRegistration): Promise<ConsumerInfo> {
    const { topic, groupName } = registration
    const { featureLevel } = this.#metadata.state.settings
    if (featureLevel < CONSUMER_GROUPS_LEVEL)
      throw new BrokerError(
        'UNSUPPORTED_VERSION',
        `groups take feature level ${CONSUMER_GROUPS_LEVEL}, the cluster is at ${featureLevel}: raise it when every broker can`,
        { outcome: 'no' },
      )
    const id = await this.#offsets.register(registration)
    await this.#metadata.propose(
      { kind: 'name-consumer', at: this.#clock.now(), id, topic, groupName },
      { timeoutMs: this.#timeoutMs, repeatable: true },
    )
    const consumer = this.#metadata.state.consumerOfGroup(topic, groupName)
    if (consumer === undefined)
      throw new BrokerError('GROUP_NOT_FOUND', `group ${groupName} of topic ${topic} was just removed`, {
        field: 'group',
        outcome: 'no',
      })
    return consumer
  }
}

/** Name of the first field in which a registration differs from the group's consumer. */
function differenceOf(consumer: ConsumerInfo, registration: GroupRegistration): string | undefined {
  const wanted = settingsOf(registration)
  return Object.entries(settingsOf(consumer)).find(([field, value]) => wanted[field] !== value)?.[0]
}

/** By the names that clients give them. */
function settingsOf({
  ack,
  autoOffsetReset,
  leases,
}: Pick<GroupRegistration, 'ack' | 'autoOffsetReset'> & {
  readonly leases?: LeaseTerms | undefined
}): Readonly<Record<string, unknown>> {
  return {
    ack,
    auto_offset_reset: autoOffsetReset,
    lease_ms: leases?.leaseMs,
    deliveries_max: leases?.deliveriesMax,
    dead_letter_topic: leases?.deadLetterTopic,
    retry_delay_ms: leases?.retry.delayMs,
    retry_backoff: leases?.retry.growth,
    retry_delay_max_ms: leases?.retry.delayMsMax,
    retry_jitter: leases?.retry.jitter,
    order: leases?.order ?? 'any',
    window_ms: leases?.windowMs,
  }
}
