import { METADATA_GROUP, scheduleLogOf } from '@sluice/domain'
import { invariant, unreachable } from '@sluice/foundation'
import { levelOf, type MetadataCommand, settingAtLevel } from '../command/command.js'
import type { AccessKey } from '../entities/access-key.js'
import type { AuditEvent } from '../entities/audit-trail.js'
import type { ClientType } from '../entities/client-expiry.js'
import type {
  ActorType,
  BrokerInfo,
  ClusterSettings,
  ConsumerInfo,
  HealthCheck,
  MetadataChanges,
  PartitionInfo,
  ProducerInfo,
  RecoveryInfo,
  TopicInfo,
} from '../entities/entities.js'
import type { BalancePlan } from '../plan/plan.js'
import { createAccessKey, revokeAccessKey } from './access-commands.js'
import {
  alterConsumer,
  deregister,
  mark,
  nameConsumer,
  noteActivity,
  noteClock,
  noteMemberHost,
  pauseConsumer,
  resumeUnreplaced,
  registerConsumer,
  registerProducer,
} from './actor-commands.js'
import { claimLetters, eraseMessages } from './erase-message.js'
import { addBroker, bootstrap, changeBroker, updateBroker } from './broker-commands.js'
import { endInheritedPauses } from './inherited-pauses.js'
import { merged, type MetadataResult, type MetadataOutcome, rejected } from './outcome.js'
import { createQueue, pauseQueue } from './queue-commands.js'
import { beginRecovery, endRecovery, recoverPartitions } from './recovery-commands.js'
import { removeClients } from './remove-clients.js'
import { changePlan, changeReplicas, reportMoves } from './replica-commands.js'
import { createGroupLog, noteRemovedGroups, noteTransactionChange } from './group-log.js'
import { changeSettings, raiseFeatureLevel, raiseLevel } from './settings-commands.js'
import { type Maintenance, maintenanceOf } from './maintenance.js'
import { type LazySnapshot, lazySnapshotOf, type MetadataSnapshot, restored, snapshotOf } from './snapshot.js'
import { ClusterTables } from './tables.js'
import { NO_TICKET_BASES } from './ticket-bases.js'
import { abandonTakeover, beginTakeover } from './takeover-commands.js'
import { successorOf, successorsOf } from './takeovers.js'
import type { ClientIndex } from './topic-actors.js'
import {
  addPartition,
  alterTopic,
  closePartition,
  createScheduleLog,
  createTopic,
  deleteTopic,
  fixKeyPartitions,
  noteClosingSeek,
  removePartition,
} from './topic-commands.js'
import { fillTopic } from './fill-topic.js'
import type { Mark } from '../command/command-fields.js'

const NO_CHANGES: MetadataChanges = {
  brokers: [],
  topics: [],
  partitions: [],
  producers: [],
  consumers: [],
  healthChecks: [],
  removedBrokers: [],
  auditEvents: [],
  removed: [],
}

/**
 * The deterministic state machine of the cluster metadata: the same commands produce the same state. Lookups are O(1).
 */
export class MetadataState {
  #version: number
  #topicsVersion: number
  readonly #tables: ClusterTables

  constructor(version = 0, tables = new ClusterTables()) {
    this.#version = version
    this.#topicsVersion = version
    this.#tables = tables
  }

  /** The Raft log index of the last command applied. */
  get version(): number {
    return this.#version
  }

  /**
   * A metadata version since which no topic or partition has changed. Heartbeats and client activity advance `version`
   * every second, but not this number, so an idle cluster does not need to rescan its topics.
   */
  get topicsVersion(): number {
    return this.#topicsVersion
  }

  get clusterId(): string {
    return this.#tables.clusterId
  }

  /**
   * The id of the cluster in which the data originated, which a restore into a new cluster preserves. Kafka's topic ids
   * and the clients' inboxes derive from it.
   */
  get originId(): string {
    return this.#tables.originId ?? this.#tables.clusterId
  }

  get settings(): ClusterSettings {
    return this.#tables.settings
  }

  /** The total number of topics, partitions, producers and consumers. */
  get size(): number {
    return (
      this.#tables.topics.size +
      this.#tables.partitions.size +
      this.#tables.producers.size +
      this.#tables.consumers.size
    )
  }

  get counts(): Readonly<
    Record<'partitions' | 'groups' | 'accessKeys' | 'registrations' | 'ephemeral', number>
  > {
    const { partitions, producers, consumers, accessKeys } = this.#tables
    return {
      partitions: partitions.size,
      groups: consumers.groupCount,
      accessKeys: accessKeys.size,
      registrations: producers.size + consumers.size,
      ephemeral: producers.ephemeral.size + consumers.ephemeral.size,
    }
  }

  topic(name: string): TopicInfo | undefined {
    return this.#tables.topics.get(name)
  }

  scheduleLog(topic: string): PartitionInfo | undefined {
    return this.#tables.topics.get(scheduleLogOf(topic))?.partitions[0]
  }

  /** Returns the bases that the tickets of a topic's delayed jobs can have, oldest first. The list is never empty. */
  ticketBases(topic: string): readonly number[] {
    return this.#tables.topics.get(scheduleLogOf(topic))?.ticketBases ?? NO_TICKET_BASES
  }

  /** Returns all topics, including the internal ones. */
  topics(): readonly TopicInfo[] {
    return [...this.#tables.topics.values()]
  }

  partitionsOf(topic: string): readonly PartitionInfo[] {
    return this.#tables.topics.get(topic)?.partitions ?? []
  }

  partitionByGroup(groupId: number): PartitionInfo | undefined {
    return this.#tables.partitions.get(groupId)
  }

  /** Returns true if the Raft group belonged to a partition that has been deleted. */
  wasRemoved(groupId: number): boolean {
    return (
      groupId > METADATA_GROUP &&
      groupId < this.#tables.nextIds.group &&
      !this.#tables.partitions.has(groupId)
    )
  }

  /** Includes fenced brokers. Ids are never reused, so even a stale state never returns true for a current member. */
  wasBrokerRemoved(brokerId: number): boolean {
    const { nextIds, brokers, lost } = this.#tables
    return lost.has(brokerId) || (brokerId < nextIds.broker && !brokers.has(brokerId))
  }

  /** Includes consumers that were deleted with their topic. */
  wasDeregistered(consumerId: number): boolean {
    const { nextIds, consumers } = this.#tables
    return consumerId > 0 && consumerId < nextIds.consumer && consumers.get(consumerId) === undefined
  }

  /** The number of consumer ids that are no longer registered. It never decreases. */
  get departedConsumerCount(): number {
    return this.#tables.nextIds.consumer - 1 - this.#tables.consumers.size
  }

  /** The lowest id that any future Raft group can have. */
  get nextGroupId(): number {
    return this.#tables.nextIds.group
  }

  partitions(): IterableIterator<PartitionInfo> {
    return this.#tables.partitions.values()
  }

  clients(type: ClientType): ClientIndex {
    return this.#tables.clients(type)
  }

  producer(id: number): ProducerInfo | undefined {
    return this.#tables.producers.get(id)
  }

  /** Returns the topics with closing partitions. */
  closingTopics(): readonly TopicInfo[] {
    return Array.from(this.#tables.closing, (name) => this.#tables.topics.get(name)!)
  }

  consumersOf(topic: string): ReadonlySet<number> {
    return this.#tables.consumers.of(topic)
  }

  filteredConsumersOf(topic: string): ReadonlySet<number> {
    return this.#tables.consumers.filteredOf(topic)
  }

  /** Returns a topic's partition by number, even if it no longer accepts messages. */
  partition(topic: string, number: number): PartitionInfo | undefined {
    return this.#tables.topics.get(topic)?.partitions.find((partition) => partition.number === number)
  }

  /** Returns the consumer registration that all members of a consumer group share. */
  consumerOfGroup(topic: string, groupName: string): ConsumerInfo | undefined {
    return this.#tables.consumers.ofGroup(topic, groupName)
  }

  /**
   * Returns the newest group that has taken over jobs of another, which is given by its consumer id or its name. It scans
   * the topic's consumers, unless the given group exists and is not paused.
   */
  successorOf(topic: string, group: number | string): ConsumerInfo | undefined {
    const known = typeof group === 'number' ? this.consumer(group) : this.consumerOfGroup(topic, group)
    if (known !== undefined && known.isPaused !== true) return undefined
    return successorOf(this.#tables.consumers, topic, known?.id ?? group)
  }

  /** Like `successorOf`, but returns all of them, including the consumers whose takeover is in progress. */
  successorsOf({ topic, id }: { readonly topic: string; readonly id: number }): readonly ConsumerInfo[] {
    return successorsOf(this.#tables.consumers, topic, id)
  }

  /** Yields the consumer registration of every consumer group, in registration order. */
  *groupConsumers(): Generator<ConsumerInfo> {
    yield* this.#tables.consumers.groups()
  }

  isDeadLetterTopic(name: string): boolean {
    return this.#tables.consumers.sendDeadLettersTo(name)
  }

  /** Returns the ids of the consumers that can have dead letters in this topic. */
  letterOwnersOf(topic: string): ReadonlySet<number> {
    return this.#tables.consumers.letterOwnersOf(topic)
  }

  /** Returns the number of consumers that have this dead-letter topic. */
  countDeadLetterUsers(topic: string): number {
    return this.#tables.consumers.deadLetterUsersOf(topic).size
  }

  consumer(id: number): ConsumerInfo | undefined {
    return this.#tables.consumers.get(id)
  }

  broker(id: number): BrokerInfo | undefined {
    return this.#tables.brokers.get(id)
  }

  brokers(): readonly BrokerInfo[] {
    return [...this.#tables.brokers.values()]
  }

  /** The newest rebalancing plan, whether it is running or has ended. */
  get plan(): BalancePlan | undefined {
    return this.#tables.plans.plan
  }

  recoveries(): readonly RecoveryInfo[] {
    return [...this.#tables.recoveries.values()]
  }

  lostBy(brokerId: number): RecoveryInfo | undefined {
    const planId = this.#tables.lost.get(brokerId)
    return planId === undefined ? undefined : this.#tables.recoveries.get(planId)
  }

  accessKey(id: string): AccessKey | undefined {
    return this.#tables.accessKeys.get(id)
  }

  /** Returns the access keys in creation order. */
  accessKeys(): readonly AccessKey[] {
    return [...this.#tables.accessKeys.values()]
  }

  get hasAccessKeys(): boolean {
    return this.#tables.accessKeys.size > 0
  }

  healthCheck(type: ActorType, id: number): HealthCheck | undefined {
    return this.#tables.health.get(type, id)
  }

  aliveIds(type: ActorType): ReadonlySet<number> {
    return this.#tables.health.aliveIds(type)
  }

  /** The ids of the last few permanent standalone consumers that were marked as dead. */
  get recentlyDeadConsumers(): ReadonlySet<number> {
    return this.#tables.health.recentlyDead
  }

  /** Returns each broker's current or last maintenance, by broker id. */
  maintenance(): ReadonlyMap<number, Maintenance> {
    return maintenanceOf(this.#tables)
  }

  /** Returns the retained audit events, oldest first. */
  auditEvents(): readonly AuditEvent[] {
    return this.#tables.audit.all()
  }

  /**
   * Returns the actors that the leader should mark as dead.
   * @param heardSince inactivity counts from this time at the earliest: when the leader started to track it, or when
   * its clock last jumped
   */
  silentActors(now: number, heardSince: number): readonly Mark[] {
    const { deadAfterMs } = this.#tables.settings
    return this.#tables.health.silent(now, { heardSince, deadAfterMs })
  }

  apply(
    index: number,
    command: MetadataCommand,
  ): { readonly result: MetadataResult; readonly changes: MetadataChanges } {
    invariant(
      index > this.#version,
      `the metadata command at Raft log index ${index} must come after the last applied index ${this.#version}`,
    )
    this.#version = index
    if (command.kind !== 'activity') this.#topicsVersion = index
    const { result, changes } = this.#carryOut(command)
    const resumed = endInheritedPauses(this.#tables, command, changes)
    return {
      result,
      changes: { ...NO_CHANGES, ...(resumed === undefined ? changes : merged([changes, resumed])) },
    }
  }

  levelRejection(command: MetadataCommand): MetadataResult | undefined {
    const level = levelOf(command)
    const { featureLevel } = this.#tables.settings
    if (level <= featureLevel) return undefined
    return rejected(
      'UNSUPPORTED_VERSION',
      `${settingAtLevel(command, level) ?? command.kind} needs feature level ${level}, but the cluster is at ${featureLevel}: upgrade every broker, then raise the feature level`,
    ).result
  }

  snapshot(): LazySnapshot {
    return lazySnapshotOf(this.#version, this.#tables)
  }

  toJSON(): MetadataSnapshot {
    return snapshotOf(this.#version, this.#tables)
  }

  static fromJSON(value: unknown): MetadataState {
    const { version, tables } = restored(value)
    return new MetadataState(version, tables)
  }

  #carryOut(command: MetadataCommand): MetadataOutcome {
    const rejection = this.levelRejection(command)
    if (rejection !== undefined) return { result: rejection, changes: {} }
    switch (command.kind) {
      case 'bootstrap':
        return bootstrap(this.#tables, command)
      case 'add-broker':
        return addBroker(this.#tables, command)
      case 'update-broker':
        return updateBroker(this.#tables, command)
      case 'create-topic':
        return createTopic(this.#tables, command)
      case 'alter-topic':
        return alterTopic(this.#tables, command)
      case 'fill-topic':
        return fillTopic(this.#tables, command)
      case 'fix-key-partitions':
        return fixKeyPartitions(this.#tables, command)
      case 'close-partition':
        return closePartition(this.#tables, command)
      case 'note-closing-seek':
        return noteClosingSeek(this.#tables, command)
      case 'remove-partition':
        return removePartition(this.#tables, command)
      case 'delete-topic':
        return deleteTopic(this.#tables, command)
      case 'add-partition':
        return addPartition(this.#tables, command)
      case 'create-schedule-log':
        return createScheduleLog(this.#tables, command)
      case 'create-group-log':
        return createGroupLog(this.#tables, command)
      case 'note-removed-groups':
        return noteRemovedGroups(this.#tables, command)
      case 'note-aborted-transaction':
      case 'note-freed-id':
        return noteTransactionChange(this.#tables, command)
      case 'erase-message':
      case 'erase-messages':
        return eraseMessages(this.#tables, command)
      case 'claim-letters':
        return claimLetters(this.#tables, command)
      case 'register-producer':
        return registerProducer(this.#tables, command)
      case 'register-consumer':
        return registerConsumer(this.#tables, command)
      case 'deregister':
        return deregister(this.#tables, command)
      case 'remove-clients':
        return removeClients(this.#tables, command)
      case 'name-consumer':
        return nameConsumer(this.#tables, command)
      case 'alter-consumer':
        return alterConsumer(this.#tables, command)
      case 'note-member-host':
        return noteMemberHost(this.#tables, command)
      case 'resume-unreplaced':
        return resumeUnreplaced(this.#tables, command)
      case 'pause-consumer':
        return pauseConsumer(this.#tables, command)
      case 'create-queue':
        return createQueue(this.#tables, command)
      case 'pause-queue':
        return pauseQueue(this.#tables, command)
      case 'begin-takeover':
        return beginTakeover(this.#tables, command)
      case 'abandon-takeover':
        return abandonTakeover(this.#tables, command)
      case 'activity':
        return noteActivity(this.#tables, command)
      case 'mark':
        return mark(this.#tables, command)
      case 'move-replicas':
      case 'move-done':
      case 'move-settled':
      case 'cancel-move':
      case 'replica-dropped':
        return changeReplicas(this.#tables, command)
      case 'report-moves':
        return reportMoves(this.#tables, command)
      case 'set-broker-state':
      case 'remove-broker':
        return changeBroker(this.#tables, command)
      case 'start-plan':
      case 'step-plan':
      case 'cancel-plan':
        return changePlan(this.#tables, command)
      case 'begin-recovery':
        return beginRecovery(this.#tables, command)
      case 'recover-partitions':
        return recoverPartitions(this.#tables, command)
      case 'end-recovery':
        return endRecovery(this.#tables, command)
      case 'note-clock':
        return noteClock(this.#tables, command)
      case 'create-access-key':
        return createAccessKey(this.#tables, command)
      case 'revoke-access-key':
        return revokeAccessKey(this.#tables, command)
      case 'raise-held-level':
        return raiseLevel(this.#tables, command)
      case 'raise-feature-level':
        return raiseFeatureLevel(this.#tables, command)
      case 'change-settings':
        return changeSettings(this.#tables, command)
      default:
        return unreachable(command)
    }
  }
}
