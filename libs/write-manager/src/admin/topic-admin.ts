import { type ClusterClient, countStored, topicNotFound } from '@sluice/broker-client'
import type {
  AlterTopicRequest,
  CreateTopicRequest,
  ClientDeletion,
  RegisterProducerRequest,
  SettingsChange,
  TopicChangeRequest,
  TopicRequest,
} from '@sluice/contracts'
import {
  BrokerError,
  hadFeature,
  MESSAGE_BYTES_CEILING,
  partitionName,
  type ProducerId,
  type TopicName,
  toProducerId,
} from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import {
  type ClusterSettings,
  dependsOnMessages,
  isEmptyRequest,
  openPartitions,
  type TopicInfo,
  unsetPartOf,
} from '@sluice/metadata'
import { type DeletedClients, deleteDeadClients } from './client-deletion.js'
import { METADATA_TIMEOUT_MS } from '../produce/metadata-timeout.js'

interface TopicCreation {
  readonly topic: TopicInfo
  readonly isCreated: boolean
  /** The fields that an existing topic did not get, although they were never set. */
  readonly withheld: readonly string[]
}

/** The fields of `create-topic` for a request that passes no setting. */
const IMPLICIT = { partitions: 1, hasDefaultCount: true, isImplicit: true } as const

export class Administration {
  readonly #metadata: ClusterClient['metadata']
  readonly #client: ClusterClient['partitions']
  readonly #clock: Clock
  readonly #topicPartitionsMax: number
  readonly #creations = new Map<TopicName, Promise<void>>()

  constructor(parts: {
    readonly metadata: ClusterClient['metadata']
    readonly client: ClusterClient['partitions']
    readonly clock: Clock
    readonly topicPartitionsMax: number
  }) {
    this.#metadata = parts.metadata
    this.#client = parts.client
    this.#clock = parts.clock
    this.#topicPartitionsMax = parts.topicPartitionsMax
  }

  /**
   * Creates a topic, or gives an existing one the settings that were never set.
   * A command whose response is lost is retried, and the audit trail then shows who created the topic.
   * @throws BrokerError TOPIC_EXISTS, NOT_ENOUGH_BROKERS, PARTITION_LIMIT
   */
  async createTopic(request: CreateTopicRequest, by: string): Promise<TopicCreation> {
    const { topic, topicField, partitions, replicationFactor, change, topicPurpose } = request
    if ((partitions ?? 1) > this.#topicPartitionsMax)
      throw new BrokerError(
        'PARTITION_LIMIT',
        `a topic can have at most ${this.#topicPartitionsMax} partitions`,
        {
          field: 'partitions',
        },
      )
    checkMessageSize(change)
    const at = this.#clock.now()
    const replicas = replicationFactor === undefined ? {} : { replicationFactor }
    const given = { ...(partitions !== undefined && { partitions }), ...replicas, ...change }
    const count =
      partitions === undefined ? ({ partitions: 1, hasDefaultCount: true } as const) : { partitions }
    const fields = isEmptyRequest(given) ? IMPLICIT : { ...given, ...count }
    const purpose = topicPurpose === undefined ? {} : { topicPurpose }
    try {
      await spelt(topicField, () =>
        this.#metadata.propose(
          { kind: 'create-topic', at, topic, ...fields, ...purpose, by },
          { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
        ),
      )
    } catch (error) {
      if (!(error instanceof BrokerError) || error.code !== 'TOPIC_EXISTS') throw error
      if (!(await this.#wasMadeBy(topic, at, by))) {
        // A library that names a purpose changes only the topics that have it.
        const filled = topicPurpose === undefined ? await this.#fill(request, given, by) : undefined
        if (filled === undefined) throw error
        return filled
      }
    }
    const created = this.#metadata.state.topic(topic)
    if (created === undefined)
      throw new BrokerError('INTERNAL', `topic ${topic} was created but is missing from the metadata`)
    return { topic: created, isCreated: true, withheld: [] }
  }

  /** Returns undefined if the request passes nothing that is unset. The metadata must be fresh. */
  async #fill(
    request: TopicRequest,
    given: Parameters<typeof unsetPartOf>[1],
    by: string,
  ): Promise<TopicCreation | undefined> {
    const { state } = this.#metadata
    const known = state.topic(request.topic)
    if (known === undefined || !hadFeature(state.settings.featureLevel, 'unsetTopicSettings'))
      return undefined
    const unset = unsetPartOf(known, given)
    if (isEmptyRequest(unset)) return undefined
    // A message that arrives after the count is concurrent with this request, so the new retention may apply to it.
    const isEmpty =
      dependsOnMessages(known, unset.settings ?? {}) &&
      (await countStored(this.#client, known.partitions, METADATA_TIMEOUT_MS)) === 0
    const { name: topic, partitions } = known
    const fields = { topic, groupId: partitions[0]!.groupId, ...given, ...(isEmpty && { isEmpty }) }
    const result = await spelt(request.topicField, () =>
      this.#metadata.propose(
        { kind: 'fill-topic', at: this.#clock.now(), ...fields, by },
        { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
      ),
    )
    return { topic: await this.topic(request), isCreated: false, withheld: result['withheld'] as string[] }
  }

  /** Creates a topic with one partition, unless it exists. Concurrent calls share one proposal. */
  ensureTopic(topic: TopicName, by: string): Promise<void> {
    let creation = this.#creations.get(topic)
    if (creation === undefined) {
      creation = this.#createIfMissing(topic, by).finally(() => this.#creations.delete(topic))
      this.#creations.set(topic, creation)
    }
    return creation
  }

  async #createIfMissing(topic: TopicName, by: string): Promise<void> {
    try {
      await spelt('topic', () =>
        this.#metadata.propose(
          { kind: 'create-topic', at: this.#clock.now(), topic, ...IMPLICIT, by },
          { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
        ),
      )
    } catch (error) {
      if (!(error instanceof BrokerError) || error.code !== 'TOPIC_EXISTS') throw error
      await this.#metadata.refresh()
    }
  }

  /**
   * Returns whether this request created the topic, according to the audit trail.
   * @throws BrokerError TIMEOUT if the audit trail no longer has the event
   */
  async #wasMadeBy(topic: TopicName, at: number, by: string): Promise<boolean> {
    await this.#metadata.refresh()
    const { state } = this.#metadata
    if (state.topic(topic)?.createdAt !== at) return false
    const made = state
      .auditEvents()
      .findLast(({ kind, subject }) => kind === 'topic-created' && subject === `topic/${topic}`)
    if (made?.at === at) return made.by === by
    throw new BrokerError(
      'TIMEOUT',
      `topic ${topic} exists, but it is no longer known whether this request created it`,
      { outcome: 'unknown' },
    )
  }

  /**
   * Refreshes the metadata if the topic is unknown.
   * @throws BrokerError TOPIC_NOT_FOUND
   */
  async topic(request: TopicRequest): Promise<TopicInfo> {
    const known = this.#metadata.state.topic(request.topic)
    if (known !== undefined) return known
    await this.#metadata.refresh()
    const topic = this.#metadata.state.topic(request.topic)
    if (topic === undefined) throw topicNotFound(request.topic, request.topicField)
    return topic
  }

  /**
   * Changes a topic: first its settings and replication factor, then the number of partitions that accept messages.
   * @throws BrokerError TOPIC_NOT_FOUND; PARTITION_LIMIT if the number of partitions is too high or too low, or keys would move;
   * NOT_ENOUGH_BROKERS if the replication factor is raised above the number of available brokers
   */
  async alterTopic(request: AlterTopicRequest, by: string): Promise<TopicInfo> {
    const { topic, change, partitions, replicationFactor, ifMissing, force } = request
    checkMessageSize(change)
    const known = await this.topic({ topic, topicField: 'topic_name' })
    if (partitions !== undefined) this.#checkCount(known, partitions)
    const recordsCount = partitions !== undefined && (await this.#recordsLayout())
    const fields = {
      ...change,
      ...(replicationFactor !== undefined && { replicationFactor }),
      ...(recordsCount && { partitions }),
    }
    const options = { ...(ifMissing && { ifMissing }), ...consentOf(force) }
    if (Object.keys(fields).length > 0)
      await this.#metadata.propose(
        { kind: 'alter-topic', at: this.#clock.now(), topic, ...fields, ...options, by },
        { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
      )
    if (partitions !== undefined) await this.#bringTo(request, partitions, by)
    return this.topic({ topic, topicField: 'topic_name' })
  }

  async #recordsLayout(): Promise<boolean> {
    const hasFeature = (): boolean => hadFeature(this.#metadata.state.settings.featureLevel, 'topicLayout')
    // The level may just have been raised.
    if (!hasFeature()) await this.#metadata.refresh()
    return hasFeature()
  }

  /**
   * Adds or closes one partition at a time until `wanted` partitions of the topic accept messages. Each command carries
   * the partition count that it expects, so concurrent write managers cannot overshoot.
   */
  async #bringTo({ topic, force }: AlterTopicRequest, wanted: number, by: string): Promise<void> {
    for (;;) {
      const count = openPartitions(await this.topic({ topic, topicField: 'topic_name' })).length
      if (count === wanted) return
      const step = { at: this.#clock.now(), topic, expectedCount: count, by }
      await this.#metadata.propose(
        count < wanted
          ? { kind: 'add-partition', ...step, ...consentOf(force) }
          : { kind: 'close-partition', ...step },
        { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
      )
    }
  }

  #checkCount({ name, keyPartitions }: TopicInfo, wanted: number): void {
    if (wanted > this.#topicPartitionsMax)
      throw new BrokerError(
        'PARTITION_LIMIT',
        `a topic can have at most ${this.#topicPartitionsMax} partitions`,
        {
          field: 'partitions',
        },
      )
    if (wanted < keyPartitions)
      throw new BrokerError(
        'PARTITION_LIMIT',
        `topic ${name} cannot have fewer than the ${keyPartitions} partitions that it was created with, because its keys are hashed to them`,
        { field: 'partitions' },
      )
  }

  /**
   * The command carries the Raft group id, so that its retry cannot delete a newer topic of the same name.
   * @throws BrokerError TOPIC_NOT_FOUND
   */
  async deleteTopic(request: TopicRequest, by: string): Promise<void> {
    // The local metadata may still show a topic that has since been deleted and created again.
    await this.#metadata.refresh()
    const { partitions } = await this.topic(request)
    await spelt(request.topicField, () =>
      this.#metadata.propose(
        {
          kind: 'delete-topic',
          at: this.#clock.now(),
          topic: request.topic,
          groupId: partitions[0]!.groupId,
          by,
        },
        { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
      ),
    )
  }

  /**
   * Changes the cluster's settings. The feature level is raised first, because the others may need it.
   * @throws BrokerError UNSUPPORTED_VERSION if a broker or a manager does not support the requested feature level
   */
  async changeSettings(
    {
      deadAfterMs,
      expireAfterMs,
      rebuildAfterMs,
      defaultRetention,
      defaultRetry,
      requiresTransactScope,
      featureLevel,
    }: SettingsChange,
    by: string,
  ): Promise<ClusterSettings> {
    if (featureLevel !== undefined)
      await this.#metadata.propose(
        { kind: 'raise-feature-level', at: this.#clock.now(), level: featureLevel, by },
        { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
      )
    if (
      Object.keys(deadAfterMs).length === 0 &&
      expireAfterMs === undefined &&
      rebuildAfterMs === undefined &&
      defaultRetention === undefined &&
      defaultRetry === undefined &&
      requiresTransactScope === undefined
    )
      return this.#metadata.state.settings
    const rebuild = rebuildAfterMs === undefined ? {} : { rebuildAfterMs }
    await this.#metadata.propose(
      {
        kind: 'change-settings',
        at: this.#clock.now(),
        deadAfterMs,
        ...rebuild,
        ...(expireAfterMs && { expireAfterMs }),
        ...(defaultRetention && { defaultRetention }),
        ...(defaultRetry && { defaultRetry }),
        ...(requiresTransactScope !== undefined && { requiresTransactScope }),
        by,
      },
      { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
    )
    return this.#metadata.state.settings
  }

  /** Adds a partition to a topic, and returns its name. @throws BrokerError TOPIC_NOT_FOUND, PARTITION_LIMIT */
  async addPartition(request: TopicRequest & { readonly force: boolean }, by: string): Promise<string> {
    const count = openPartitions(await this.topic(request)).length
    if (count >= this.#topicPartitionsMax)
      throw new BrokerError(
        'PARTITION_LIMIT',
        `topic ${request.topic} has ${count} partitions, which is the limit`,
        { field: request.topicField },
      )
    const result = await spelt(request.topicField, () =>
      this.#metadata.propose(
        {
          kind: 'add-partition',
          at: this.#clock.now(),
          topic: request.topic,
          ...consentOf(request.force),
          by,
        },
        { timeoutMs: METADATA_TIMEOUT_MS },
      ),
    )
    return partitionName(request.topic, Number(result['partition']))
  }

  /** Adds a partition, unless the topic's partition count is no longer `expectedCount`. */
  async grow(topic: string, expectedCount: number): Promise<void> {
    await this.#metadata.propose(
      { kind: 'add-partition', at: this.#clock.now(), topic, expectedCount },
      { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
    )
  }

  /** Registers a producer, and creates its topic if it does not exist. */
  async registerProducer(request: RegisterProducerRequest, by: string, host?: string): Promise<ProducerId> {
    const { topic, isEphemeral, originalId, topicPurpose } = request
    const result = await spelt(request.topicField, () =>
      this.#metadata.propose(
        {
          kind: 'register-producer',
          at: this.#clock.now(),
          topic,
          by,
          ...(host !== undefined && { host }),
          ...(isEphemeral && { isEphemeral }),
          ...(originalId !== undefined && { originalId }),
          ...(topicPurpose !== undefined && { topicPurpose }),
        },
        // At worst, a retry leaves an unused producer id.
        { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
      ),
    )
    return toProducerId(result['producerId'])
  }

  deleteDeadClients(request: ClientDeletion, by: string): Promise<DeletedClients> {
    return deleteDeadClients(
      { metadata: this.#metadata, clock: this.#clock, timeoutMs: METADATA_TIMEOUT_MS },
      request,
      by,
    )
  }

  /** @throws BrokerError PRODUCER_NOT_FOUND, PRODUCER_TOPIC_MISMATCH */
  async deregisterProducer(producer: {
    readonly producerId: ProducerId
    readonly topic: TopicName
  }): Promise<void> {
    const { producerId: id, topic } = producer
    await this.#metadata.propose(
      { kind: 'deregister', at: this.#clock.now(), actor: 'producer', id, topic },
      { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
    )
  }
}

function consentOf(force: boolean): { readonly keepsKeys?: true } {
  return force ? {} : { keepsKeys: true }
}

function checkMessageSize({ settings }: TopicChangeRequest): void {
  const limit = settings?.messageBytesMax ?? 0
  if (limit > MESSAGE_BYTES_CEILING)
    throw new BrokerError(
      'INVALID_REQUEST',
      `message_bytes_max must be at most ${MESSAGE_BYTES_CEILING}, not ${limit}`,
      { field: 'message_bytes_max' },
    )
}

/** Makes an error about `topic_name` name the field that the client used. */
async function spelt<T>(topicField: string, run: () => Promise<T>): Promise<T> {
  try {
    return await run()
  } catch (error) {
    if (!(error instanceof BrokerError) || error.field !== 'topic_name' || topicField === 'topic_name')
      throw error
    const { component, outcome, leaderId } = error
    throw new BrokerError(error.code, error.message, {
      component,
      outcome,
      leaderId,
      field: topicField,
      cause: error,
    })
  }
}
