import {
  type BrokerId,
  type GroupId,
  hadFeature,
  isInternalTopic,
  METADATA_GROUP,
  partitionName,
  type TopicName,
} from '@sluice/domain'
import type { MetadataCommand } from '../command/command.js'
import type { AccessKey } from '../entities/access-key.js'
import { type AuditEvent, type AuditKind, AuditTrail } from '../entities/audit-trail.js'
import { inheritedRetention } from '../entities/default-retention.js'
import type { ClientType } from '../entities/client-expiry.js'
import type {
  BrokerInfo,
  ClusterSettings,
  ConsumerInfo,
  PartitionInfo,
  ProducerInfo,
  RecoveryInfo,
  TopicInfo,
} from '../entities/entities.js'
import { FEATURES } from '../entities/feature-level.js'
import { LAYOUT_KEYS } from '../entities/topic-layout.js'
import { wantedReplicas } from '../entities/replica-move.js'
import { HealthTable } from './health-table.js'
import { type BrokerLoad, placeReplicas } from './placement.js'
import { PlanRecord } from './plan-record.js'
import { type TopicActor, TopicActors } from './topic-actors.js'
import { withTopicChange } from './topic-change.js'
import type { TopicChange } from '../command/command-fields.js'

export const DEFAULT_SETTINGS: ClusterSettings = {
  replicationFactor: 3,
  deadAfterMs: { broker: 300_000, producer: 300_000, consumer: 300_000 },
  partitionsPerTopicMax: 1000,
  featureLevel: FEATURES.max,
}

/** The mutable tables that metadata commands operate on. Its methods keep related rows consistent. */
export class ClusterTables {
  /** Empty until the cluster is bootstrapped. */
  clusterId = ''
  originId: string | undefined
  settings = DEFAULT_SETTINGS
  nextIds = { broker: 1, producer: 1, consumer: 1, group: METADATA_GROUP + 1 }
  readonly plans = new PlanRecord()
  readonly brokers = new Map<number, BrokerInfo>()
  readonly topics = new Map<string, TopicInfo>()
  readonly partitions = new Map<number, PartitionInfo>()
  readonly producers = new TopicActors<ProducerInfo>()
  readonly consumers = new TopicActors<ConsumerInfo>()
  readonly closing = new Set<string>()
  readonly health = new HealthTable((id) => {
    const consumer = this.consumers.get(id)
    return consumer !== undefined && consumer.groupName === undefined && consumer.isEphemeral !== true
  })
  readonly audit = new AuditTrail()
  /** By recovery plan id, oldest first. */
  readonly recoveries = new Map<string, RecoveryInfo>()
  /** The recovery plan id of each fenced broker. */
  readonly lost = new Map<number, string>()
  readonly accessKeys = new Map<string, AccessKey>()
  /** Each broker's number of replicas and of preferred leaderships. */
  readonly #loads = new Map<number, { replicas: number; preferred: number }>()

  /**
   * Records an audit event. `reason` is replicated state, so every version must word it identically for the same
   * command.
   */
  record(
    { at, by }: { readonly at: number; readonly by?: string },
    kind: AuditKind,
    subject: string,
    reason: string,
  ): AuditEvent {
    const isNamed = by !== undefined && hadFeature(this.settings.featureLevel, 'detailedAudit')
    return this.audit.record({ at, kind, subject, reason, ...(isNamed ? { by } : {}) })
  }

  recordOfGroup(command: MetadataCommand, kind: AuditKind, consumerId: number, reason: string): AuditEvent {
    const subject = `consumer/${consumerId}`
    if (!hadFeature(this.settings.featureLevel, 'clientExpiry'))
      return this.record(command, kind, subject, reason)
    const { at, by } = command
    return this.audit.record({ at, kind, subject, reason, ...(by !== undefined && { by }), isOfGroup: true })
  }

  clients(type: ClientType): Omit<TopicActors<TopicActor>, 'put'> {
    return type === 'producer' ? this.producers : this.consumers
  }

  topicCreated(command: MetadataCommand, topic: TopicInfo, why: string): AuditEvent {
    const reason = `${why}: ${topic.partitions.length} partitions, ${topic.replicationFactor} replicas`
    return this.record(command, 'topic-created', `topic/${topic.name}`, reason)
  }

  replacePartition(known: PartitionInfo, changed: PartitionInfo): void {
    this.#count(known, -1)
    this.countPartition(changed)
    const topic = this.topics.get(known.topic)!
    const partitions = topic.partitions.map((one) => (one === known ? changed : one))
    this.topics.set(topic.name, { ...topic, partitions })
  }

  /** Returns the brokers that can take new replicas, with their loads. */
  placeable(): readonly BrokerLoad[] {
    const loads: BrokerLoad[] = []
    // Earlier versions place by load alone, and every version must compute the same replicas from the same log.
    const usesDomains = hadFeature(this.settings.featureLevel, 'rackPlacement')
    for (const { id, state, rack, host } of this.brokers.values())
      if ((state === 'active' || state === 'joining') && this.health.get('broker', id)?.status === 'alive')
        loads.push({
          id,
          rack: usesDomains ? rack : '',
          host: usesDomains ? host : '',
          ...this.#loads.get(id)!,
        })
    return loads
  }

  newTopic(
    name: TopicName,
    partitionCount: number,
    replicationFactor: number,
    { at, topicPurpose: purpose }: { readonly at: number; readonly topicPurpose?: string | undefined },
    change: TopicChange = {},
  ): TopicInfo | undefined {
    if (this.placeable().length === 0) return undefined
    const partitions: PartitionInfo[] = []
    for (let number = 1; number <= partitionCount; number++)
      partitions.push(this.newPartition(name, number, replicationFactor, at)!)
    const fields = { keyPartitions: partitionCount, nextNumber: partitionCount + 1, closing: [] }
    const settings = inheritedRetention(this, name, change.settings)
    const made: TopicInfo = {
      name,
      replicationFactor,
      settings,
      ...(Object.keys(settings).length > 0 && { hasDefaultRetention: true }),
      ...(hadFeature(this.settings.featureLevel, 'ifMissing') && { givenKeys: [] }),
      ...(hadFeature(this.settings.featureLevel, 'topicPurpose') && purpose !== undefined && { purpose }),
      ...(hadFeature(this.settings.featureLevel, 'topicLayout') &&
        !isInternalTopic(name) && { unsetLayout: LAYOUT_KEYS, isImplicit: true, canRehash: true }),
      trimmed: false,
      createdAt: at,
      partitions,
      ...fields,
    }
    const topic = withTopicChange(made, change)
    this.topics.set(name, topic)
    return topic
  }

  newPartition(
    topic: TopicName,
    number: number,
    replicationFactor: number,
    at: number,
  ): PartitionInfo | undefined {
    const replicas = placeReplicas(this.#candidates(replicationFactor), replicationFactor)
    if (replicas.length === 0) return undefined
    const groupId = this.nextIds.group++ as GroupId
    const partition: PartitionInfo = {
      groupId,
      topic,
      number,
      name: partitionName(topic, number),
      replicas,
      bootstrapMembers: replicas,
      moveId: 0,
      departing: [],
      departed: [],
      createdAt: at,
    }
    this.countPartition(partition)
    return partition
  }

  /** A join may be abandoned, which would lose a partition whose only replica is on the joining broker. */
  #candidates(replicationFactor: number): readonly BrokerLoad[] {
    const loads = this.placeable()
    if (replicationFactor > 1 || !hadFeature(this.settings.featureLevel, 'soleReplicaPlacement')) return loads
    const active = loads.filter(({ id }) => this.brokers.get(id)!.state === 'active')
    return active.length > 0 ? active : loads
  }

  putBroker(broker: BrokerInfo): void {
    this.brokers.set(broker.id, broker)
    this.#loads.set(broker.id, { replicas: 0, preferred: 0 })
  }

  putRecovery(recovery: RecoveryInfo): void {
    this.recoveries.set(recovery.planId, recovery)
    for (const id of recovery.lost) this.lost.set(id, recovery.planId)
  }

  removeBroker(id: BrokerId): void {
    this.brokers.delete(id)
    this.#loads.delete(id)
    this.health.remove('broker', id)
  }

  forgetPartition(partition: PartitionInfo): void {
    this.partitions.delete(partition.groupId)
    this.#count(partition, -1)
  }

  countPartition(partition: PartitionInfo): void {
    this.partitions.set(partition.groupId, partition)
    this.#count(partition, 1)
  }

  /**
   * Adds a partition's replicas to their brokers' load, or subtracts them. During a replica move it counts the future
   * replicas, so that the move affects the load as soon as it starts.
   */
  #count(partition: PartitionInfo, sign: 1 | -1): void {
    for (const [position, id] of wantedReplicas(partition).entries()) {
      const load = this.#loads.get(id)
      if (load === undefined) continue
      load.replicas += sign
      if (position === 0) load.preferred += sign
    }
  }
}
