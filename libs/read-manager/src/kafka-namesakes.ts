import { type MetadataFollower, type PartitionClient, topicNotFound } from '@sluice/broker-client'
import {
  groupLogPartitionOf,
  type RegisterConsumerRequest,
  type ResponseOf,
  type SeekTarget,
} from '@sluice/contracts'
import { BrokerError, GROUP_LOG, type GroupId, hadFeature } from '@sluice/domain'
import { endedWithin } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { startRequired } from './implicit-start.js'

interface Parts {
  readonly metadata: Pick<MetadataFollower, 'state'>
  readonly partitions: Pick<PartitionClient, 'kafkaGroup' | 'position'>
  readonly timeoutMs: number
}

type NewGroup = RegisterConsumerRequest & { readonly groupName: string }

export type Warnings = NonNullable<ResponseOf<'registerConsumer'>['warnings']>

interface Commit {
  readonly partition: PartitionInfo
  readonly offset: number
  readonly logStart: number
  readonly end: number
}

/** The longest that the check for a replay may delay the creation of a group. */
const REPLAY_CHECK_MS = 500

/** Reads the offsets of the Kafka group that has a new group's name. The caller refreshes the metadata first. */
export class KafkaNamesakes {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Returns the start positions for `start: kafka`. It omits the partitions that start at their oldest message.
   * @throws BrokerError TOPIC_NOT_FOUND, GROUP_NOT_FOUND, GROUP_NOT_EMPTY, OFFSET_OUT_OF_RANGE
   */
  async startOf(
    group: NewGroup,
  ): Promise<{ readonly targets: ReadonlyMap<GroupId, SeekTarget>; readonly warnings: Warnings }> {
    const { groupName, topic, topicField, settings } = group
    const { state } = this.#parts.metadata
    if (state.topic(topic) === undefined) throw topicNotFound(topic, topicField)
    const { commits, hasMembers } = await this.#read(group, this.#parts)
    // This check comes first, so that a key learns nothing about groups of other topics.
    if (commits.length === 0)
      throw rejection(
        'GROUP_NOT_FOUND',
        `No Kafka group ${groupName} has committed offsets in ${topic}. Check the name, or choose another start position.`,
      )
    if (hasMembers)
      throw rejection('GROUP_NOT_EMPTY', `Kafka group ${groupName} has members. Stop its consumers first.`)
    const targets = new Map<GroupId, SeekTarget>()
    let skippedCount = 0
    for (const { partition, offset, logStart, end } of commits) {
      if (offset > end || (offset < logStart && settings.autoOffsetReset === 'none'))
        throw rejection(
          'OFFSET_OUT_OF_RANGE',
          `Offset ${offset} of Kafka group ${groupName} is outside ${partition.name}. Seek the Kafka group to an offset from ${logStart} to ${end}.`,
        )
      if (offset < logStart) skippedCount += logStart - offset
      else targets.set(partition.groupId, { kind: 'offset', offset })
    }
    const message = `Group ${groupName} skips ${skippedCount} messages of ${topic} that were deleted before Kafka group ${groupName} consumed them.`
    return { targets, warnings: skippedCount > 0 ? [{ code: 'MESSAGES_SKIPPED', message }] : [] }
  }

  /**
   * Rejects a new group without a start position if the Kafka group has offsets in its topic. A failed check fails the request.
   * @throws BrokerError START_REQUIRED
   */
  async checkImplicitStart(group: NewGroup): Promise<Warnings> {
    const { featureLevel } = this.#parts.metadata.state.settings
    if (!hadFeature(featureLevel, 'retiredGroups')) return this.#replayWarnings(group)
    if ((await this.#read(group, this.#parts)).commits.length === 0) return []
    throw startRequired(
      `Kafka group ${group.groupName} has offsets in ${group.topic}, and a new group with its name would replay the topic. To continue at those offsets, use from: 'kafka'.`,
    )
  }

  /**
   * Warns if a start at the oldest message replays what the Kafka group has consumed. A failed or slow check does not warn.
   * Only level 11 needs this. Remove it in the release after 0.11.0.
   */
  async #replayWarnings(group: NewGroup): Promise<Warnings> {
    const { groupName, topic } = group
    let count = 0
    const counting = this.#read(group, { timeoutMs: REPLAY_CHECK_MS }).then(({ commits }) => {
      for (const { offset, logStart, end } of commits) count += Math.max(Math.min(offset, end) - logStart, 0)
    })
    await endedWithin([counting], REPLAY_CHECK_MS)
    const message = `The new group ${groupName} replays up to ${count} messages of ${topic} that Kafka group ${groupName} has already consumed. To continue at the Kafka group's offsets, stop the new group, delete it, and start it with from: 'kafka' (CLI: --from kafka, HTTP: "start": "kafka").`
    return count > 0 ? [{ code: 'KAFKA_GROUP_REPLAY', message }] : []
  }

  async #read(
    { groupName, topic }: NewGroup,
    time: { readonly timeoutMs: number },
  ): Promise<{ readonly commits: readonly Commit[]; readonly hasMembers: boolean }> {
    const { metadata, partitions } = this.#parts
    const info = metadata.state.topic(topic)
    const log = groupLogPartitionOf(groupName, metadata.state.partitionsOf(GROUP_LOG))
    if (info === undefined || log === undefined) return { commits: [], hasMembers: false }
    const detail = await partitions.kafkaGroup(log.groupId, groupName, time)
    const offsets = new Map(detail?.offsets.filter(([, offset]) => offset >= 0))
    const commits = info.partitions
      .filter(({ groupId }) => offsets.has(groupId))
      .map(async (partition) => {
        const { logStart, end } = await partitions.position(partition.groupId, 0, time)
        return { partition, offset: offsets.get(partition.groupId)!, logStart, end }
      })
    return { commits: await Promise.all(commits), hasMembers: (detail?.memberCount ?? 0) > 0 }
  }
}

function rejection(code: BrokerError['code'], message: string): BrokerError {
  return new BrokerError(code, message, { field: 'start', outcome: 'no' })
}
