import { type ActivityReporter, type MetadataFollower, topicNotFound } from '@sluice/broker-client'
import {
  type AlterGroupRequest,
  checkSettings,
  type MembersResponse,
  type RegisterConsumerRequest,
} from '@sluice/contracts'
import {
  BrokerError,
  type ConsumerId,
  type GroupSettingsChange,
  hadFeature,
  type TopicName,
} from '@sluice/domain'
import { type Clock, Task } from '@sluice/foundation'
import {
  changedSettings,
  completedChange,
  type ConsumerInfo,
  groupRetentionWarnings,
  isReplaced,
  newKeysOf,
} from '@sluice/metadata'
import type { ConsumerOffsets, PartitionPosition, ResolvedStart } from './consumer-offsets.js'
import { GroupNotFound } from './group-not-found.js'
import { checkNotRetired, checkReplaces } from './implicit-start.js'
import { inheritedPauseWarnings } from './inherited-pause-warnings.js'
import type { GroupTakeovers } from './group-takeovers.js'
import { type LeftBehind, leftBehindText } from './jobs/left-behind.js'
import type { KafkaNamesakes, Warnings } from './kafka-namesakes.js'
import type { MemberPartitions } from './leases/member-partitions.js'

export interface GroupRegistration extends RegisterConsumerRequest {
  readonly groupName: string
  readonly host: string | undefined
}

export interface GroupPosition {
  readonly consumer: ConsumerInfo
  readonly partitions: readonly PartitionPosition[]
  /** Only set with `order: partition`. */
  readonly membership: MembersResponse | undefined
  readonly leftBehind: LeftBehind | undefined
}

interface Joined {
  readonly consumerId: ConsumerId
  readonly warnings?: Warnings
  readonly left_behind?: LeftBehind
}

/** A client does not retry a takeover after these errors. */
export const FINAL_REJECTIONS: readonly BrokerError['code'][] = ['GROUP_LIMIT', 'GROUP_MISMATCH', 'JOB_LIMIT']

/** A group is a named consumer that all of its members share. */
export class ConsumerGroups {
  readonly #offsets: Pick<ConsumerOffsets, 'register' | 'deregister' | 'pause' | 'lagOf'>
  readonly #namesakes: KafkaNamesakes
  readonly #takeovers: GroupTakeovers
  readonly #takingOver = new Map<string, Promise<ConsumerInfo>>()
  readonly #members: Pick<MemberPartitions, 'view'>
  readonly #metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
  readonly #activity: Pick<ActivityReporter, 'seen'>
  readonly #clock: Clock
  readonly #timeoutMs: number

  constructor(parts: {
    readonly offsets: Pick<ConsumerOffsets, 'register' | 'deregister' | 'pause' | 'lagOf'>
    readonly namesakes: KafkaNamesakes
    readonly takeovers: GroupTakeovers
    readonly members: Pick<MemberPartitions, 'view'>
    readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
    readonly activity: Pick<ActivityReporter, 'seen'>
    readonly clock: Clock
    readonly timeoutMs: number
  }) {
    this.#offsets = parts.offsets
    this.#namesakes = parts.namesakes
    this.#takeovers = parts.takeovers
    this.#members = parts.members
    this.#metadata = parts.metadata
    this.#activity = parts.activity
    this.#clock = parts.clock
    this.#timeoutMs = parts.timeoutMs
  }

  /**
   * Joins a consumer group, and returns the consumer id that its members share. The first member registers the consumer
   * and sets its start position. A later member changes the settings that it specifies.
   * @param by the author of a change, for the audit trail
   * @throws BrokerError TOPIC_NOT_FOUND, GROUP_MISMATCH, INVALID_REQUEST
   */
  async join(registration: GroupRegistration, by: string): Promise<Joined> {
    const { topic, groupName, settings } = registration
    await this.#metadata.refresh()
    const known = this.#metadata.state.consumerOfGroup(topic, groupName)
    const [consumer, startWarnings] = known === undefined ? await this.#start(registration) : [known, []]
    checkJoin(consumer, registration)
    checkReplaces(this.#metadata.state, consumer, registration.start)
    const isChange = changedSettings(consumer, completedChange(consumer, settings)).length > 0
    if (isChange || newKeysOf(consumer, settings).length > 0) await this.#change(consumer, settings, by)
    await this.#noteHost(consumer, registration.host)
    this.#activity.seen('consumer', consumer.id)
    const { warnings: takeoverWarnings = [], ...report } =
      registration.start?.kind === 'group' ? await this.takeoverReport(consumer) : {}
    const pauseWarnings = inheritedPauseWarnings(this.#metadata.state, [consumer])
    const warnings = [...startWarnings, ...takeoverWarnings, ...pauseWarnings]
    return { consumerId: consumer.id, ...(warnings.length > 0 && { warnings }), ...report }
  }

  /** Every member receives this report, because the response to the first one can be lost. */
  async takeoverReport(consumer: ConsumerInfo): Promise<Omit<Joined, 'consumerId'>> {
    const first = consumer.predecessors?.[0]
    const predecessor = first && this.#metadata.state.consumer(first.id)
    if (predecessor === undefined) return {}
    const left = await this.#takeovers.leftBehind(predecessor)
    const message = leftBehindText(predecessor, left)
    const warnings = [...this.#takeovers.rerunWarnings(predecessor, consumer)]
    if (message !== undefined) warnings.push({ code: 'JOBS_LEFT_BEHIND', message })
    return { ...(left && { left_behind: left }), ...(warnings.length > 0 && { warnings }) }
  }

  /**
   * Changes the settings of a consumer group, in one topic or in all that it consumes. Nothing changes unless the new
   * settings are valid in every one of those topics.
   * @param authorize throws when the caller may not change the group in this topic
   * @returns the group's consumers with their new settings
   * @throws BrokerError GROUP_NOT_FOUND, GROUP_MISMATCH, INVALID_REQUEST
   */
  async alter(
    { groupName, topic, settings }: AlterGroupRequest,
    { by, authorize }: { readonly by: string; readonly authorize: (consumer: ConsumerInfo) => void },
  ): Promise<readonly ConsumerInfo[]> {
    const consumers = await this.#consumersOf(groupName, topic)
    for (const consumer of consumers) {
      authorize(consumer)
      checkChange(consumer, settings)
    }
    for (const [i, consumer] of consumers.entries())
      await this.#change(consumer, settings, by).catch((error: unknown) => {
        throw i > 0 && error instanceof BrokerError ? partlyChanged(error, consumers, i) : error
      })
    return consumers.flatMap(({ id }) => this.#metadata.state.consumer(id) ?? [])
  }

  /** Returns the warnings about the retentions that a request has just passed for these groups. */
  retentionWarnings(groups: readonly ConsumerInfo[], settings: GroupSettingsChange): Warnings {
    return groupRetentionWarnings(this.#metadata.state, groups, settings)
  }

  /** Returns `undefined` unless the group is replaced, and no names while that is in progress. */
  replacedBy(consumer: ConsumerInfo): string[] | undefined {
    const { state } = this.#metadata
    if (!isReplaced(state, consumer.id)) return undefined
    return state.successorsOf(consumer).flatMap(({ groupName }) => groupName ?? [])
  }

  /** Resumes a consumer, and returns its earlier `replacedBy`. @throws BrokerError GROUP_MISMATCH */
  async resume(
    identity: { readonly consumerId: ConsumerId; readonly topic: TopicName },
    { isForced }: { readonly isForced: boolean },
  ): Promise<string[] | undefined> {
    await this.#metadata.refresh()
    if (!isForced && hadFeature(this.#metadata.state.settings.featureLevel, 'forcedUndo')) {
      const successors = await this.resumeUnlessReplaced(identity)
      if (successors === undefined) return undefined
      throw staysReplaced(identity.topic, successors)
    }
    const consumer = this.#metadata.state.consumer(identity.consumerId)
    const successors = consumer && this.replacedBy(consumer)
    await this.#offsets.pause(identity, false)
    return successors
  }

  /** Returns the consumer's `replacedBy` if it stays paused. */
  async resumeUnlessReplaced(identity: {
    readonly consumerId: ConsumerId
    readonly topic: TopicName
  }): Promise<string[] | undefined> {
    const { consumerId: id, topic } = identity
    await this.#metadata.refresh()
    const result = await this.#metadata.propose(
      { kind: 'resume-unreplaced', at: this.#clock.now(), id, topic },
      { timeoutMs: this.#timeoutMs, retriable: true },
    )
    if (result['isReplaced'] !== true) return undefined
    const consumer = this.#metadata.state.consumer(id)
    return (consumer && this.replacedBy(consumer)) ?? []
  }

  /** @throws BrokerError TOPIC_NOT_FOUND, GROUP_NOT_FOUND */
  async inTopic(topic: TopicName, groupName: string): Promise<ConsumerInfo> {
    await this.#metadata.refresh()
    const { state } = this.#metadata
    if (state.topic(topic) === undefined) throw topicNotFound(topic, 'topic')
    const consumer = state.consumerOfGroup(topic, groupName)
    if (consumer === undefined) throw new GroupNotFound(groupName, topic)
    return consumer
  }

  countDeadLetterUsers({ leases }: ConsumerInfo): number {
    return leases === undefined ? 0 : this.#metadata.state.countDeadLetterUsers(leases.deadLetterTopic)
  }

  /** Returns one consumer for each group and topic. */
  async all(): Promise<readonly ConsumerInfo[]> {
    await this.#metadata.refresh()
    const task = new Task('list of groups')
    if (task.isDue()) await task.yield()
    return [...this.#metadata.state.groupConsumers()]
  }

  /** One for each topic that the group consumes, and none for an unknown group. */
  async positions(groupName: string): Promise<readonly GroupPosition[]> {
    const consumers = (await this.all()).filter((consumer) => consumer.groupName === groupName)
    return Promise.all(
      consumers.map(async (consumer) => {
        const isShared = consumer.leases?.order === 'partition'
        const [partitions, membership, leftBehind] = await Promise.all([
          this.#offsets.lagOf(consumer),
          isShared ? this.#members.view(consumer) : undefined,
          this.#takeovers.leftBehind(consumer),
        ])
        return { consumer, partitions, membership, leftBehind }
      }),
    )
  }

  async #consumersOf(groupName: string, topic?: TopicName): Promise<readonly ConsumerInfo[]> {
    const consumers = (await this.all()).filter(
      (consumer) => consumer.groupName === groupName && (topic === undefined || consumer.topic === topic),
    )
    if (consumers.length > 0) return consumers
    throw new GroupNotFound(groupName, topic)
  }

  async #noteHost({ id, hosts = [] }: ConsumerInfo, host: string | undefined): Promise<void> {
    if (host === undefined || hosts.includes(host)) return
    await this.#metadata.propose(
      { kind: 'note-member-host', at: this.#clock.now(), id, host },
      { timeoutMs: this.#timeoutMs, retriable: true },
    )
  }

  async #change(consumer: ConsumerInfo, settings: GroupSettingsChange, by: string): Promise<void> {
    const { id, topic } = consumer
    const change = completedChange(consumer, settings)
    await this.#metadata.propose(
      { kind: 'alter-consumer', at: this.#clock.now(), id, topic, change, by },
      { timeoutMs: this.#timeoutMs, retriable: true },
    )
  }

  async #start(registration: GroupRegistration): Promise<[ConsumerInfo, Warnings]> {
    const { start } = registration
    if (registration.omitsAck && hadFeature(this.#metadata.state.settings.featureLevel, 'pendingDeliveries'))
      throw ackRequired(registration)
    if (start === undefined) {
      checkNotRetired(this.#metadata.state, registration)
      const warnings = await this.#namesakes.checkImplicitStart(registration)
      return [await this.#create(registration), warnings]
    }
    if (start.kind === 'group') return [await this.#takeOver(registration, start.groupName), []]
    if (start.kind !== 'kafka') return [await this.#create(registration), []]
    const { targets, warnings } = await this.#namesakes.startOf(registration)
    return [await this.#create(registration, { kafkaTargets: targets }), warnings]
  }

  /** Concurrent registrations and retries share one copy, which can take longer than a request may. */
  #takeOver(registration: GroupRegistration, from: string): Promise<ConsumerInfo> {
    const { topic, groupName } = registration
    const key = `${topic}/${groupName}/${from}`
    const known = this.#takingOver.get(key)
    if (known !== undefined) return known
    const predecessor = this.#takeovers.predecessor(registration, from)
    const created = this.#createAfter(registration, predecessor)
      .catch(async (error: unknown) => {
        if (error instanceof BrokerError && FINAL_REJECTIONS.includes(error.code))
          await this.#takeovers.abandon(predecessor)
        throw error
      })
      .finally(() => this.#takingOver.delete(key))
    this.#takingOver.set(key, created)
    return created
  }

  async #createAfter(registration: GroupRegistration, predecessor: ConsumerInfo): Promise<ConsumerInfo> {
    const { topic, groupName } = registration
    const consumerId = await this.#register(registration, { predecessor })
    try {
      await this.#takeovers.copy(predecessor, consumerId)
    } catch (error) {
      await this.#offsets.deregister({ consumerId, topic })
      // Another read manager may have created the group.
      const created = this.#metadata.state.consumerOfGroup(topic, groupName)
      if (created === undefined) throw error
      return created
    }
    return this.#name(registration, consumerId)
  }

  async #create(registration: GroupRegistration, start?: ResolvedStart): Promise<ConsumerInfo> {
    return this.#name(registration, await this.#register(registration, start))
  }

  async #register(registration: GroupRegistration, start?: ResolvedStart): Promise<ConsumerId> {
    // The consumer is ephemeral until it is named, so that it expires if this process crashes in between.
    const ephemeral = { ...registration, isEphemeral: true }
    return (await this.#offsets.register(ephemeral, registration.host, start)).consumerId
  }

  /** The group name is assigned last, so that other members find the consumer only once it is at its start position. */
  async #name({ topic, groupName, otherTopics }: GroupRegistration, id: ConsumerId): Promise<ConsumerInfo> {
    try {
      await this.#metadata.propose(
        {
          kind: 'name-consumer',
          at: this.#clock.now(),
          id,
          topic,
          groupName,
          ...(otherTopics && { otherTopics }),
        },
        { timeoutMs: this.#timeoutMs, retriable: true },
      )
    } catch (error) {
      if (error instanceof BrokerError && ['GROUP_LIMIT', 'GROUP_MISMATCH'].includes(error.code))
        await this.#offsets.deregister({ consumerId: id, topic })
      throw error
    }
    const consumer = this.#metadata.state.consumerOfGroup(topic, groupName)
    if (consumer === undefined)
      throw new BrokerError('GROUP_NOT_FOUND', `group ${groupName} of topic ${topic} was just removed`, {
        field: 'group',
        outcome: 'no',
      })
    return consumer
  }
}

/** @throws BrokerError GROUP_MISMATCH, INVALID_REQUEST */
export function checkJoin(consumer: ConsumerInfo, { ack, start, settings }: GroupRegistration): void {
  if (ack !== consumer.ack) throw ackMismatch(consumer, ack)
  checkChange(consumer, settings)
  const filter = consumer.leases?.filter
  if (filter !== undefined && start?.kind === 'group' && start.dropsFilter === true)
    throw mismatch(consumer, { field: 'filter', from: filter, to: 'none' }, fixedAdvice(consumer, 'filter'))
}

/**
 * The order cannot change, because the partitions track unacknowledged messages differently for each. The filter cannot,
 * because old and new workers would overwrite each other's during a deploy, and skip messages.
 */
function checkChange(consumer: ConsumerInfo, settings: GroupSettingsChange): void {
  const from = consumer.leases?.order ?? 'any'
  const to = settings.order ?? from
  if (to !== from) throw mismatch(consumer, { field: 'order', from, to }, fixedAdvice(consumer, 'order'))
  checkSettings(settings, consumer)
  const filter = consumer.leases?.filter
  if (settings.filter !== undefined && settings.filter !== filter)
    throw mismatch(
      consumer,
      { field: 'filter', from: filter ?? 'none', to: settings.filter },
      fixedAdvice(consumer, 'filter'),
    )
}

function partlyChanged(
  cause: BrokerError,
  consumers: readonly ConsumerInfo[],
  changedCount: number,
): BrokerError {
  const topics = consumers.map(({ topic }) => topic)
  const [failed, ...rest] = topics.splice(changedCount)
  const unchanged = rest.length === 0 ? '' : `, and is unchanged in ${rest.join(', ')}`
  return new BrokerError(
    cause.code,
    `Group ${consumers[0]!.groupName!} was changed in ${topics.join(', ')}${unchanged}. The change failed in ${failed!}: ${cause.message}`,
    { outcome: 'unknown', cause },
  )
}

function staysReplaced(topic: TopicName, successors: readonly string[]): BrokerError {
  const replacement =
    successors.length === 0 ? 'is being replaced' : `has been replaced by ${successors.join(', ')}`
  return new BrokerError(
    'GROUP_MISMATCH',
    `The group ${replacement} in ${topic}, so a resume would run jobs twice. To undo the replacement, use "sluice group resume --force" (HTTP: "force": true).`,
    { field: 'force', outcome: 'no' },
  )
}

function fixedAdvice({ groupName, ack }: ConsumerInfo, setting: string): string {
  if (ack !== 'each') return "This setting cannot change. Use the group's value or another group name."
  return `A group's ${setting} cannot change. To switch without running finished jobs again, use a new group name with from: { group: '${groupName!}' } (CLI: --from group:${groupName!}, HTTP and Python: "start": {"group": "${groupName!}"}).`
}

function ackRequired({ groupName, topic }: GroupRegistration): BrokerError {
  return new BrokerError(
    'INVALID_REQUEST',
    `Group ${groupName} of topic ${topic} does not exist, and a new group must name its ack mode. Send "ack": "each" to have a message redelivered until a member acknowledges it. With "ack": "auto", a member that crashes loses the messages that it has received.`,
    { field: 'ack', outcome: 'no' },
  )
}

function ackMismatch(consumer: ConsumerInfo, asked: ConsumerInfo['ack']): BrokerError {
  const to = asked === 'auto' ? 'auto, which is the default when ack is omitted' : asked
  const advice = `Send "ack": "${consumer.ack}" to join it, or use another group name. A group's ack mode cannot change.`
  return mismatch(consumer, { field: 'ack', from: consumer.ack, to }, advice)
}

function mismatch(
  { groupName, topic }: ConsumerInfo,
  { field, from, to }: ReturnType<typeof changedSettings>[number],
  advice: string,
): BrokerError {
  const problem = `Group ${groupName!} of topic ${topic} has ${field} ${from}, but the request asks for ${to}.`
  return new BrokerError('GROUP_MISMATCH', `${problem} ${advice}`, { field, outcome: 'no' })
}
