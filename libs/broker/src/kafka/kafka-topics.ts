import { createHash } from 'node:crypto'
import { toBrokerError } from '@sluice/contracts'
import { BrokerError, isInternalTopic, isTopicName } from '@sluice/domain'
import { type Clock, delay, messageOf } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import {
  type MetadataCommand,
  openPartitions,
  type PartitionInfo,
  type TopicChange,
  type TopicInfo,
} from '@sluice/metadata'
import { checkRacksAreKnown } from '../joining/registration.js'
import type { MetadataSource } from '../metadata/metadata-source.js'
import type { ReplicaSet } from '../placement/replica-set.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { KafkaError } from './kafka-errors.js'

/** Kafka producers hash keys over the current number of partitions, so that number must not change automatically. */
export const FIXED_PARTITIONS = {
  fixedPartitions: true,
  growth: { by: 'off' },
} as const satisfies TopicChange
/** How long a command is retried while the metadata has no leader. */
const PROPOSE_MS = 3000
const RETRY_MS = 100
const views = new WeakMap<TopicInfo, TopicInfo>()

interface Parts {
  readonly source: MetadataSource
  readonly replicas: Pick<ReplicaSet, 'get'>
  readonly clock: Clock
}

/**
 * The cluster's topics as Kafka clients see them. A partition's index is its position in `TopicInfo.partitions`, and
 * internal topics and closing partitions do not exist. No partition is closed once a Kafka client has used its topic, so
 * the indexes stay the same when the closing ones are removed.
 */
export class KafkaTopics {
  readonly #parts: Parts
  /** The commands in flight that fix a topic's partitions, by topic name. */
  readonly #fixing = new Map<string, Promise<void>>()
  #idPrefix: string | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  all(): readonly TopicInfo[] {
    return this.#parts.source.state
      .topics()
      .filter(({ name }) => !isInternalTopic(name))
      .map(withoutClosing)
  }

  named(name: string): TopicInfo | undefined {
    const topic = isInternalTopic(name) ? undefined : this.#parts.source.state.topic(name)
    return topic && withoutClosing(topic)
  }

  /** Returns a topic's id as 32 hex digits. It changes when the topic is deleted and created again. */
  idOf(topic: TopicInfo): string {
    return this.#prefix() + topic.partitions[0]!.groupId.toString(16).padStart(8, '0')
  }

  /** Returns a topic's id if it is a work queue. */
  queueIdOf(name: string): string | undefined {
    const topic = this.named(name)
    return topic?.settings.retentionAckedMs === undefined ? undefined : this.idOf(topic)
  }

  withId(id: string): TopicInfo | undefined {
    const partition = this.#parts.source.state.partitionByGroup(Number.parseInt(id.slice(-8), 16))
    const topic = partition && this.named(partition.topic)
    return topic !== undefined && this.idOf(topic) === id ? topic : undefined
  }

  /** Returns a topic, and refreshes the metadata first if it is unknown. @throws KafkaError UNKNOWN_TOPIC_OR_PARTITION */
  async find(name: string): Promise<TopicInfo> {
    if (this.named(name) === undefined) await this.refresh()
    const topic = this.named(name)
    if (topic === undefined)
      throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `Topic ${name} does not exist.`)
    return topic
  }

  /**
   * Returns a topic whose partitions keep their indexes from now on. Call it before the first produce, fetch or commit.
   * @throws KafkaError UNKNOWN_TOPIC_OR_PARTITION; any error of `propose`
   */
  async use(name: string): Promise<TopicInfo> {
    const topic = this.named(name) ?? (await this.find(name))
    if (topic.fixedPartitions === true) return topic
    await this.#fix(name)
    return this.find(name)
  }

  /** @throws KafkaError UNKNOWN_TOPIC_OR_PARTITION */
  partitionOf(topic: TopicInfo, index: number): PartitionInfo {
    const partition = topic.partitions[index]
    if (partition === undefined)
      throw new KafkaError(
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        `Topic ${topic.name} has no partition ${index}.`,
      )
    return partition
  }

  /** @throws KafkaError, BrokerError NOT_LEADER unless this broker leads the partition */
  leaderOf(topic: TopicInfo, index: number): PartitionLeader {
    const partition = this.partitionOf(topic, index)
    const replica = this.#parts.replicas.get(partition.groupId)
    if (replica === undefined)
      throw new KafkaError(
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        `This broker has no replica of ${partition.name}.`,
      )
    return replica.leader()
  }

  /**
   * Changes the metadata, and resolves once this broker's copy has the change.
   * @throws BrokerError if the command is rejected; KafkaError REQUEST_TIMED_OUT if its outcome is unknown
   */
  async propose(command: MetadataCommand): Promise<void> {
    const { source } = this.#parts
    const result = await this.#retrying(() => {
      checkRacksAreKnown(source.state, command, command.at)
      return source.propose(command)
    })
    await this.refresh()
    if ('error' in result) throw toBrokerError(result.error)
  }

  /** Waits until this broker's copy of the metadata has every committed change. @throws KafkaError REQUEST_TIMED_OUT */
  refresh(): Promise<void> {
    return this.#retrying(() => this.#parts.source.refresh())
  }

  async #retrying<Result>(run: () => Promise<Result>): Promise<Result> {
    const { clock } = this.#parts
    const deadline = clock.monotonic() + PROPOSE_MS
    for (;;) {
      try {
        return await run()
      } catch (error) {
        const hadNoEffect = error instanceof BrokerError && error.outcome === 'no'
        if (!hadNoEffect || clock.monotonic() >= deadline)
          throw new KafkaError(
            ErrorCode.REQUEST_TIMED_OUT,
            `The cluster metadata is unavailable: ${messageOf(error)}`,
          )
      }
      await delay(RETRY_MS)
    }
  }

  #fix(topic: string): Promise<void> {
    const running =
      this.#fixing.get(topic) ??
      this.propose({
        kind: 'alter-topic',
        at: this.#parts.clock.now(),
        topic,
        ...FIXED_PARTITIONS,
        by: 'Kafka client',
      }).finally(() => this.#fixing.delete(topic))
    this.#fixing.set(topic, running)
    return running
  }

  #prefix(): string {
    this.#idPrefix ??= createHash('sha256')
      .update(this.#parts.source.state.originId)
      .digest('hex')
      .slice(0, 24)
    return this.#idPrefix
  }
}

/** Requests look a topic up once for each partition, so the result is cached. */
function withoutClosing(topic: TopicInfo): TopicInfo {
  if (topic.closing.length === 0) return topic
  const view = views.get(topic) ?? { ...topic, partitions: openPartitions(topic), closing: [] }
  views.set(topic, view)
  return view
}

/** @throws KafkaError INVALID_TOPIC_EXCEPTION */
export function checkTopicName(name: string): void {
  if (!isTopicName(name))
    throw new KafkaError(
      ErrorCode.INVALID_TOPIC_EXCEPTION,
      'A topic name must be 1 to 200 letters, digits, dots, underscores or hyphens, other than "." and "..".',
    )
}
