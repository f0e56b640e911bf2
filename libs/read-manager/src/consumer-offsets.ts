import {
  type ActivityReporter,
  type LeaseClient,
  type MetadataFollower,
  type PartitionClient,
  topicNotFound,
} from '@sluice/broker-client'
import {
  type LeaseCounts,
  newLeaseTerms,
  type RegisterConsumerRequest,
  type ResponseOf,
  type SeekTarget,
} from '@sluice/contracts'
import {
  BrokerError,
  type ConsumerId,
  type GroupId,
  hasDeadLetterName,
  toConsumerId,
  type TopicName,
} from '@sluice/domain'
import { type Clock, delay, randomId, Task } from '@sluice/foundation'
import {
  checkNotReplaced,
  type ConsumerInfo,
  expiryMsOf,
  isClosing,
  type MetadataState,
  type PartitionInfo,
  type TopicInfo,
} from '@sluice/metadata'
import type { ConsumerDirectory, ConsumerIdentity } from './consumer-directory.js'
import { givenKeysField } from './given-keys.js'
import { successorSettings } from './successor-settings.js'

/** How long a pause waits for the other read managers to stop delivering. It is usually enough, but no guarantee. */
export const PAUSE_PROPAGATION_MS = 50

const EARLIEST = { kind: 'earliest' } as const

const LEASE_COUNT_FIELDS = ['undelivered', 'leased', 'backing_off', 'blocked', 'parked'] as const

type LeaseCountFields = Readonly<Partial<Record<(typeof LEASE_COUNT_FIELDS)[number], number>>>

export interface PartitionPosition extends LeaseCountFields {
  readonly partition: string
  /** The offset of the next message to deliver. */
  readonly cursor: number
  /** The offset after the newest message. */
  readonly end: number
  /** The number of messages that the consumer has not received. */
  readonly lag: number
  readonly lag_is_upper_bound?: true
  readonly last_acked?: { readonly offset: number; readonly log_epoch: number }
}

/** A count that any partition lacks is omitted. */
export function totalsOf(
  partitions: readonly PartitionPosition[],
): LeaseCountFields & Pick<PartitionPosition, 'lag' | 'lag_is_upper_bound'> {
  const sum = (field: keyof LeaseCountFields | 'lag'): number =>
    partitions.reduce((total, partition) => total + partition[field]!, 0)
  const known = LEASE_COUNT_FIELDS.filter((field) => partitions.every((partition) => field in partition))
  return {
    lag: sum('lag'),
    ...(partitions.some((partition) => partition.lag_is_upper_bound) && { lag_is_upper_bound: true }),
    ...Object.fromEntries(known.map((field) => [field, sum(field)])),
  }
}

export interface ResolvedStart {
  /** The positions for `start: kafka`. Other partitions start at their oldest message. */
  readonly kafkaTargets?: ReadonlyMap<GroupId, SeekTarget>
  /** For a start from another group. The caller copies that group's position. */
  readonly predecessor?: ConsumerInfo
}

interface SeekFlags {
  readonly keepsOutcomes: true
  readonly clearsCancellations?: true
}

type Registered = Pick<ResponseOf<'registerConsumer'>, 'ephemeral'> & { readonly consumerId: ConsumerId }

export class ConsumerOffsets {
  readonly #directory: ConsumerDirectory
  readonly #metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
  readonly #partitions: Pick<PartitionClient, 'seek' | 'position'>
  readonly #leaseClient: Pick<LeaseClient, 'leaseCounts'>
  readonly #activity: Pick<ActivityReporter, 'seen'>
  readonly #clock: Clock
  readonly #timeoutMs: number

  constructor(parts: {
    readonly directory: ConsumerDirectory
    readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
    readonly partitions: Pick<PartitionClient, 'seek' | 'position'>
    readonly leaseClient: Pick<LeaseClient, 'leaseCounts'>
    readonly activity: Pick<ActivityReporter, 'seen'>
    readonly clock: Clock
    readonly timeoutMs: number
  }) {
    this.#directory = parts.directory
    this.#metadata = parts.metadata
    this.#partitions = parts.partitions
    this.#leaseClient = parts.leaseClient
    this.#activity = parts.activity
    this.#clock = parts.clock
    this.#timeoutMs = parts.timeoutMs
  }

  /**
   * Registers a consumer and moves it to its start position in every existing partition. If that seek fails, the client
   * gets the error and never learns the consumer's id, so it cannot consume from a wrong position.
   * @throws BrokerError TOPIC_NOT_FOUND
   */
  async register(
    registration: RegisterConsumerRequest,
    host: string | undefined,
    { kafkaTargets, predecessor }: ResolvedStart = {},
  ): Promise<Registered> {
    const { topic, topicField, start = EARLIEST, ack, settings, isEphemeral } = registration
    const cluster = this.#metadata.state.settings
    const inherited = predecessor && successorSettings(cluster, predecessor, registration)
    const leases = inherited?.leases ?? (ack === 'each' ? newLeaseTerms(topic, settings, cluster) : undefined)
    if (this.#metadata.state.topic(topic) === undefined) {
      await this.#metadata.refresh()
      if (this.#metadata.state.topic(topic) === undefined) throw topicNotFound(topic, topicField)
    }
    const result = await this.#metadata.propose(
      {
        kind: 'register-consumer',
        at: this.#clock.now(),
        topic,
        start: start.kind === 'time' ? { time: start.ms } : start.kind,
        ack,
        ...(leases === undefined ? {} : { leases, ...givenKeysField(settings, cluster) }),
        autoOffsetReset: inherited?.autoOffsetReset ?? settings.autoOffsetReset ?? 'earliest',
        ...(host !== undefined && { host }),
        ...(isEphemeral && { isEphemeral }),
        ...(predecessor && { predecessorId: predecessor.id }),
      },
      // At worst, a retry leaves an unused consumer id.
      { timeoutMs: this.#timeoutMs, retriable: true },
    )
    const consumerId = toConsumerId(result['consumerId'])
    // The local metadata has applied the registration, so it has every partition that existed before it.
    const { state } = this.#metadata
    const info = state.topic(topic)
    if (info === undefined) throw topicNotFound(topic, topicField)
    if (start.kind === 'group') return { consumerId }
    // A consumer without a stored position is at offset 0, which is not the start of a partition whose oldest messages
    // were deleted by retention, or removed by a redrive.
    const mustSeek = start.kind !== 'earliest' || info.trimmed || hasDeadLetterName(topic)
    const targetOf = ({ groupId }: PartitionInfo): SeekTarget =>
      start.kind === 'kafka' ? (kafkaTargets?.get(groupId) ?? EARLIEST) : start
    const cursors = await this.#seekAll(mustSeek ? info.partitions : [], consumerId, targetOf).catch(
      (error: unknown) => {
        // The response does not wait for this, because the failed seek may have used up the request's time.
        void this.deregister({ consumerId, topic }).catch(() => undefined)
        throw error
      },
    )
    if (!isEphemeral) return { consumerId }
    const expiryMs = expiryMsOf(state.settings, 'ephemeral')
    return {
      consumerId,
      ephemeral: { expire_after_ms: expiryMs, topic_epoch: topicEpoch(state, info), cursors },
    }
  }

  /**
   * The brokers delete its positions in the background.
   * @throws BrokerError CONSUMER_NOT_FOUND, CONSUMER_TOPIC_MISMATCH
   */
  async deregister(consumer: { readonly consumerId: ConsumerId; readonly topic: TopicName }): Promise<void> {
    const { consumerId: id, topic } = consumer
    await this.#metadata.propose(
      { kind: 'deregister', at: this.#clock.now(), actor: 'consumer', id, topic },
      { timeoutMs: this.#timeoutMs, retriable: true },
    )
  }

  /** @throws BrokerError CONSUMER_NOT_FOUND, CONSUMER_TOPIC_MISMATCH */
  async pause(
    consumer: { readonly consumerId: ConsumerId; readonly topic: TopicName },
    pause: boolean | 'for-takeover',
  ): Promise<void> {
    const { consumerId: id, topic } = consumer
    const [at, isPaused] = [this.#clock.now(), pause !== false]
    await this.#metadata.propose(
      pause === 'for-takeover'
        ? { kind: 'begin-takeover', at, id, topic }
        : { kind: 'pause-consumer', at, id, topic, isPaused },
      { timeoutMs: this.#timeoutMs, retriable: true },
    )
    if (isPaused) await delay(PAUSE_PROPAGATION_MS)
  }

  /**
   * Acknowledges a partition's messages up to `offset`, by moving the consumer's cursor past it, never backwards.
   * Returns the new cursor.
   * @throws BrokerError OFFSET_OUT_OF_RANGE
   */
  async acknowledge(
    request: ConsumerIdentity & { readonly partition: number; readonly offset: number },
  ): Promise<{ readonly partition: string; readonly cursor: number }> {
    const consumer = await this.#consumer(request)
    if (consumer.ack === 'each')
      throw new BrokerError(
        'INVALID_REQUEST',
        `consumer ${consumer.id} uses per-message acknowledgement: send ack_ids instead of an offset`,
        { field: 'offset' },
      )
    const partition = await this.#directory.partition(consumer.topic, request.partition)
    const cursor = await this.#seek(partition, consumer.id, {
      kind: 'acknowledge',
      offset: request.offset + 1,
    })
    return { partition: partition.name, cursor }
  }

  /**
   * Moves a consumer's offset in one partition, or in all partitions when none is named.
   * @throws BrokerError OFFSET_OUT_OF_RANGE, GROUP_MISMATCH, PARTITION_NOT_FOUND
   */
  async seek(
    request: ConsumerIdentity & {
      readonly partition: number | undefined
      readonly target: SeekTarget
      readonly clearsCancellations?: boolean
    },
  ): Promise<Pick<ResponseOf<'seek'>, 'partitions' | 'cancellations'>> {
    const consumer = await this.#consumer(request)
    const partitions =
      request.partition === undefined
        ? await this.#directory.freshPartitions(consumer.topic)
        : [await this.#directory.partition(consumer.topic, request.partition)]
    checkNotReplaced(this.#metadata.state, consumer.id)
    const seekAll = async (flags?: SeekFlags) => {
      const moved = await this.#seekAll(partitions, consumer.id, () => request.target, flags)
      if (request.target.kind !== 'latest') await this.#fenceRemoval(consumer.topic, partitions)
      return moved
    }
    if (consumer.ack !== 'each') return { partitions: await seekAll() }
    const clears = request.clearsCancellations === true
    const moved = await seekAll({ keepsOutcomes: true, ...(clears && { clearsCancellations: true }) })
    return { partitions: moved, cancellations: clears ? 'cleared' : 'kept' }
  }

  /**
   * A closing partition's leader may have decided to remove it just before a seek.
   * @throws BrokerError PARTITION_NOT_FOUND if that removal came first
   */
  async #fenceRemoval(topic: TopicName, partitions: readonly PartitionInfo[]): Promise<void> {
    const info = this.#metadata.state.topic(topic)
    if (info !== undefined && partitions.some(({ number }) => isClosing(info, number)))
      await this.#metadata.propose(
        { kind: 'note-closing-seek', at: this.#clock.now(), topic },
        { timeoutMs: this.#timeoutMs, retriable: true },
      )
    const removed = partitions.find(
      ({ groupId }) => this.#metadata.state.partitionByGroup(groupId) === undefined,
    )
    if (removed !== undefined)
      throw new BrokerError(
        'PARTITION_NOT_FOUND',
        `Partition ${removed.name} was removed during the seek, so its messages cannot be replayed. The seek took effect in any other partitions.`,
        { outcome: 'unknown' },
      )
  }

  /** Fails unless all partitions respond, because a partial total would be wrong. */
  async lag(request: ConsumerIdentity): Promise<readonly PartitionPosition[]> {
    return this.lagOf(await this.#consumer(request))
  }

  /** Like `lag`, without recording the consumer as active. */
  async lagOf({ id, topic, ack, leases }: ConsumerInfo): Promise<readonly PartitionPosition[]> {
    const partitions = await this.#directory.freshPartitions(topic)
    const task = new Task('consumer lag', { owner: topic })
    if (task.isDue(partitions.length)) await task.yield()
    return Promise.all(
      partitions.map(async ({ groupId, name }) => {
        const [{ cursor, end, unread }, { filtered, ...counts }] = await Promise.all([
          this.#partitions.position(groupId, id, { timeoutMs: this.#timeoutMs }),
          ack === 'each' ? this.#leaseCounts(groupId, id) : { filtered: undefined },
        ])
        const lag = filtered?.lag ?? unread
        const isBound = leases?.filter !== undefined && lag > 0 && filtered?.isExact !== true
        return {
          partition: name,
          cursor,
          end,
          lag,
          ...(isBound && { lag_is_upper_bound: true as const }),
          ...counts,
        }
      }),
    )
  }

  async #leaseCounts(
    raftGroupId: GroupId,
    consumerId: number,
  ): Promise<LeaseCountFields & Pick<PartitionPosition, 'last_acked'> & Pick<LeaseCounts, 'filtered'>> {
    const counts = await this.#leaseClient.leaseCounts(raftGroupId, consumerId, {
      timeoutMs: this.#timeoutMs,
    })
    const { undelivered, leased, backingOff, blocked, parked, lastAcked, filtered } = counts
    return {
      filtered,
      undelivered,
      leased,
      backing_off: backingOff,
      blocked,
      parked,
      ...(lastAcked !== undefined && {
        last_acked: { offset: lastAcked.offset, log_epoch: lastAcked.logEpoch },
      }),
    }
  }

  async #consumer(request: ConsumerIdentity): Promise<ConsumerInfo> {
    const consumer = await this.#directory.consumer(request)
    this.#activity.seen('consumer', consumer.id)
    return consumer
  }

  #seekAll(
    partitions: readonly PartitionInfo[],
    consumerId: ConsumerId,
    targetOf: (partition: PartitionInfo) => SeekTarget,
    flags?: SeekFlags,
  ): Promise<{ readonly partition: string; readonly cursor: number }[]> {
    return Promise.all(
      partitions.map(async (partition) => ({
        partition: partition.name,
        cursor: await this.#seek(partition, consumerId, targetOf(partition), flags),
      })),
    )
  }

  async #seek(
    partition: PartitionInfo,
    consumerId: ConsumerId,
    target: SeekTarget,
    flags?: SeekFlags,
  ): Promise<number> {
    // The seek gets its own request id. A broker would mistake a seek and a fetch with the same id for retries of each
    // other.
    const requestId = randomId()
    try {
      return await this.#partitions.seek(
        partition.groupId,
        { consumerId, requestId, target, ...flags },
        { timeoutMs: this.#timeoutMs },
      )
    } catch (error) {
      if (error instanceof BrokerError && error.code === 'OFFSET_OUT_OF_RANGE')
        throw new BrokerError(error.code, error.message, {
          component: error.component,
          field: 'offset',
          cause: error,
        })
      throw error
    }
  }
}

/**
 * Returns a value that changes whenever offsets that a client remembers may have lost their meaning: after a restore or
 * a forced recovery, when the topic is recreated, and when one of its partitions is removed.
 */
function topicEpoch(state: MetadataState, { partitions, nextNumber }: TopicInfo): string {
  const removedCount = nextNumber - 1 - partitions.length
  return [state.clusterId, state.recoveries().length, partitions[0]!.groupId, removedCount].join('-')
}
