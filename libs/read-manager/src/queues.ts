import { type ActivityReporter, type MetadataFollower, topicNotFound } from '@sluice/broker-client'
import { type CreateQueueRequest, newLeaseTerms, type QueueRequest } from '@sluice/contracts'
import {
  BrokerError,
  type ConsumerId,
  givenKeysOf,
  type GroupSettingsChange,
  type TopicName,
} from '@sluice/domain'
import { type Clock, delay } from '@sluice/foundation'
import { type ConsumerInfo, isReplaced, type MetadataCommand, replacedQueueText } from '@sluice/metadata'
import {
  checkJoin,
  type ConsumerGroups,
  FINAL_REJECTIONS,
  type GroupRegistration,
} from './consumer-groups.js'
import { type ConsumerOffsets, PAUSE_PROPAGATION_MS } from './consumer-offsets.js'
import { givenKeysField } from './given-keys.js'
import { GroupNotFound } from './group-not-found.js'
import type { GroupTakeovers } from './group-takeovers.js'
import { checkNotRetired, checkReplaces } from './implicit-start.js'
import { inheritedPauseWarnings } from './inherited-pause-warnings.js'
import type { KafkaNamesakes, Warnings } from './kafka-namesakes.js'
import {
  selectForExistingGroup,
  selectForNewGroup,
  type UnsetSettings,
  type UnsetSettingsParts,
} from './unset-settings.js'

interface Parts extends UnsetSettingsParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
  readonly offsets: Pick<ConsumerOffsets, 'register' | 'deregister'>
  readonly groups: Pick<ConsumerGroups, 'takeoverReport' | 'retentionWarnings'>
  readonly namesakes: KafkaNamesakes
  readonly takeovers: GroupTakeovers
  readonly activity: Pick<ActivityReporter, 'seen'>
  readonly clock: Clock
}

interface Creation extends CreateQueueRequest {
  readonly host: string | undefined
  /** The author, for the audit trail. */
  readonly by: string
}

interface Current {
  readonly exists: boolean
  readonly group: ConsumerInfo | undefined
  readonly predecessor: ConsumerInfo | undefined
}

/** The plan for one of a queue's topics. */
interface Member {
  readonly registration: GroupRegistration
  readonly lacks: 'topic' | 'group' | 'nothing'
  readonly predecessor?: ConsumerInfo
  preparedId?: ConsumerId
  /** With `ifMissing`: what the group gets. */
  readonly unset?: UnsetSettings
}

/** An attempt is stale only if a topic or the group was created or deleted during it. */
const ATTEMPTS_MAX = 5

/** A queue is a group in one or more topics. One metadata command changes it in all of them. */
export class Queues {
  readonly #parts: Parts
  readonly #takingOver = new Map<string, Promise<Warnings | undefined>>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** @param authorize throws if the caller may not apply these settings in a topic, given its current state */
  async create(
    creation: Creation,
    authorize: (topic: TopicName, current: Current, settings: GroupSettingsChange) => void,
  ): Promise<{ readonly groups: readonly ConsumerInfo[]; readonly warnings: Warnings }> {
    const { metadata, activity } = this.#parts
    const { topics, groupName, start, settings, ifMissing } = creation
    for (let count = 0; count < ATTEMPTS_MAX; count++) {
      await metadata.refresh()
      const { state } = metadata
      const currents = topics.map((topic) => ({
        exists: state.topic(topic) !== undefined,
        group: state.consumerOfGroup(topic, groupName),
        predecessor: start?.kind === 'group' ? state.consumerOfGroup(topic, start.groupName) : undefined,
      }))
      for (const [i, current] of currents.entries())
        authorize(topics[i]!, current, ifMissing && current.group !== undefined ? {} : settings)
      const planned = topics.map((topic) => this.#plan(creation, topic))
      const members = ifMissing
        ? await Promise.all(planned.map((member, i) => this.#withUnset(creation, member, currents[i]!.group)))
        : planned
      for (const [i, { unset }] of members.entries())
        if (unset !== undefined) authorize(topics[i]!, currents[i]!, unset.settings)
      const warnings = await this.#share(creation, members)
      if (warnings === undefined) continue
      const groups = this.#groupsOf(creation)
      // A worker may have created the group during the attempt.
      for (const group of groups) checkReplaces(metadata.state, group, start)
      for (const { id } of groups) activity.seen('consumer', id)
      const reports = await Promise.all(
        (start?.kind === 'group' ? groups : []).map((group) => this.#parts.groups.takeoverReport(group)),
      )
      return {
        groups,
        warnings: [
          ...warnings,
          ...members.flatMap(({ unset }) => unset?.warnings ?? []),
          ...reports.flatMap((report) => report.warnings ?? []),
          ...inheritedPauseWarnings(metadata.state, groups),
          // With `ifMissing`, the caller has asked that longer periods stay.
          ...(ifMissing ? [] : this.#parts.groups.retentionWarnings(groups, settings)),
        ],
      }
    }
    throw new BrokerError(
      'OVERLOADED',
      `The topics of queue ${groupName} keep changing. Retry the request.`,
      {
        outcome: 'no',
      },
    )
  }

  /** @throws BrokerError TOPIC_NOT_FOUND, GROUP_NOT_FOUND, GROUP_MISMATCH */
  async setPaused(queue: QueueRequest, isPaused: boolean): Promise<void> {
    await this.#parts.metadata.refresh()
    // The command checks this too, but its error cannot list the topic's groups.
    this.#groupsOf(queue)
    await this.#propose({ kind: 'pause-queue', at: this.#parts.clock.now(), ...queue, isPaused })
    if (isPaused) await delay(PAUSE_PROPAGATION_MS)
  }

  /** @throws BrokerError TOPIC_NOT_FOUND, GROUP_NOT_FOUND, GROUP_MISMATCH */
  async isPaused(queue: QueueRequest): Promise<boolean> {
    await this.#parts.metadata.refresh()
    const { state } = this.#parts.metadata
    const groups = this.#groupsOf(queue)
    const replaced = groups.find(({ id }) => isReplaced(state, id))
    if (replaced === undefined) return groups.every((group) => group.isPaused === true)
    const text = replacedQueueText(replaced, state.successorsOf(replaced))
    throw new BrokerError('GROUP_MISMATCH', text, { field: 'group', outcome: 'no' })
  }

  #groupsOf({ topics, groupName }: QueueRequest): readonly ConsumerInfo[] {
    const { state } = this.#parts.metadata
    return topics.map((topic) => {
      if (state.topic(topic) === undefined) throw topicNotFound(topic, 'topic')
      const group = state.consumerOfGroup(topic, groupName)
      if (group === undefined) throw new GroupNotFound(groupName, topic)
      return group
    })
  }

  /** Validates the request for one topic, and changes nothing. */
  #plan({ groupName, start, settings, host }: Creation, topic: TopicName): Member {
    const { metadata, takeovers } = this.#parts
    const fields = { topic, topicField: 'topic_name', groupName, start, settings, host }
    // A prepared consumer is ephemeral, so that it expires if this process crashes.
    const registration: GroupRegistration = { ...fields, ack: 'each', isEphemeral: true }
    const known = metadata.state.consumerOfGroup(topic, groupName)
    if (known !== undefined) {
      checkJoin(known, registration)
      checkReplaces(metadata.state, known, start)
      return { registration, lacks: 'nothing' }
    }
    if (start?.kind === 'group')
      return {
        registration,
        lacks: 'group',
        predecessor: takeovers.predecessor(registration, start.groupName),
      }
    newLeaseTerms(topic, settings, metadata.state.settings)
    if (start === undefined) checkNotRetired(metadata.state, registration)
    if (metadata.state.topic(topic) !== undefined) return { registration, lacks: 'group' }
    if (start?.kind === 'kafka') throw topicNotFound(topic, 'topic_name')
    return { registration, lacks: 'topic' }
  }

  /** A new group is prepared without the period that is withheld. */
  async #withUnset(creation: Creation, member: Member, group: ConsumerInfo | undefined): Promise<Member> {
    const { registration, lacks } = member
    if (group !== undefined)
      return { ...member, unset: await selectForExistingGroup(this.#parts, group, creation.settings) }
    if (lacks === 'topic') return member
    const unset = await selectForNewGroup(this.#parts, creation, registration.topic)
    return { ...member, unset, registration: { ...registration, settings: unset.settings } }
  }

  /** Concurrent requests and retries share one takeover, whose copy can take longer than a request may. */
  #share(creation: Creation, members: readonly Member[]): Promise<Warnings | undefined> {
    if (members.every(({ predecessor }) => predecessor === undefined)) return this.#attempt(creation, members)
    const { groupName, topics, start, settings, ifMissing } = creation
    const key = JSON.stringify([groupName, topics, start, settings, ifMissing])
    let attempt = this.#takingOver.get(key)
    if (attempt === undefined) {
      attempt = this.#attempt(creation, members).finally(() => this.#takingOver.delete(key))
      this.#takingOver.set(key, attempt)
    }
    return attempt
  }

  /** Returns `undefined` if the plan was stale. */
  async #attempt(creation: Creation, members: readonly Member[]): Promise<Warnings | undefined> {
    const warnings: Warnings[number][] = []
    let isProposed = false
    try {
      const results = await Promise.allSettled(
        members.filter(({ lacks }) => lacks === 'group').map((member) => this.#prepare(member)),
      )
      for (const result of results)
        if (result.status === 'rejected') throw result.reason
        else warnings.push(...result.value)
      isProposed = true
      if ((await this.#propose(this.#commandOf(creation, members)))['isStale'] !== true) return warnings
    } catch (error) {
      const isFinal = error instanceof BrokerError && FINAL_REJECTIONS.includes(error.code)
      // After any other failure, the command may still make the prepared consumers groups.
      if (isProposed && !isFinal) throw error
      await this.#removePrepared(members)
      // Another read manager may have created the group.
      if (isProposed || !members.some((member) => this.#wasOvertaken(member))) {
        for (const { predecessor } of isFinal ? members : [])
          if (predecessor !== undefined) await this.#parts.takeovers.abandon(predecessor)
        throw error
      }
      return undefined
    }
    await this.#removePrepared(members)
    return undefined
  }

  /** Registers a consumer that no client knows yet, and moves it to the group's start position. */
  async #prepare(member: Member): Promise<Warnings> {
    const { offsets, namesakes, takeovers } = this.#parts
    const { registration, predecessor } = member
    const { start, host } = registration
    const kafka = start?.kind === 'kafka' ? await namesakes.startOf(registration) : undefined
    const warnings = start === undefined ? await namesakes.checkImplicitStart(registration) : kafka?.warnings
    const resolved = {
      ...(kafka && { kafkaTargets: kafka.targets }),
      ...(predecessor && { predecessor }),
    }
    member.preparedId = (await offsets.register(registration, host, resolved)).consumerId
    if (predecessor !== undefined) await takeovers.copy(predecessor, member.preparedId)
    return warnings ?? []
  }

  #commandOf(
    { groupName, start, settings, host, by, ifMissing, topicPurpose }: Creation,
    members: readonly Member[],
  ): MetadataCommand {
    const { metadata, clock } = this.#parts
    const { order, filter, ...change } = settings
    return {
      kind: 'create-queue',
      at: clock.now(),
      by,
      groupName,
      topics: members.map(({ registration: { topic }, lacks, preparedId, unset }) => ({
        topic,
        ...(preparedId !== undefined && { preparedId }),
        ...(lacks === 'topic' && {
          newTerms: newLeaseTerms(topic, settings, metadata.state.settings),
          ...givenKeysField(settings, metadata.state.settings),
        }),
        ...(unset && unsetFields(lacks, unset)),
      })),
      start: start?.kind === 'time' ? { time: start.ms } : (start?.kind ?? 'earliest'),
      change,
      ...(order !== undefined && { order }),
      ...(filter !== undefined && { filter }),
      ...(host !== undefined && { host }),
      ...(ifMissing && { ifMissing }),
      ...(topicPurpose !== undefined && { topicPurpose }),
    }
  }

  #wasOvertaken({ registration: { topic, groupName }, lacks }: Member): boolean {
    return lacks === 'group' && this.#parts.metadata.state.consumerOfGroup(topic, groupName) !== undefined
  }

  async #removePrepared(members: readonly Member[]): Promise<void> {
    const { metadata, offsets } = this.#parts
    if (members.every(({ preparedId }) => preparedId === undefined)) return
    // A command whose response was lost may have succeeded before its retry failed.
    await metadata.refresh()
    for (const { registration, preparedId: consumerId } of members)
      if (consumerId !== undefined && metadata.state.consumer(consumerId)?.groupName === undefined)
        await offsets.deregister({ consumerId, topic: registration.topic })
  }

  #propose(command: MetadataCommand): Promise<Record<string, unknown>> {
    return this.#parts.metadata.propose(command, { timeoutMs: this.#parts.timeoutMs, retriable: true })
  }
}

function unsetFields(
  lacks: Member['lacks'],
  { settings, warnings }: UnsetSettings,
): { readonly unsetKeys?: readonly string[]; readonly keepsMessages?: true } {
  if (lacks === 'group') return warnings.length > 0 ? { keepsMessages: true } : {}
  return Object.keys(settings).length > 0 ? { unsetKeys: givenKeysOf(settings) } : {}
}
