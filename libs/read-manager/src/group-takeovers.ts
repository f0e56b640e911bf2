import {
  type ActivityReporter,
  type MetadataFollower,
  type PartitionClient,
  topicNotFound,
} from '@sluice/broker-client'
import type { RegisterConsumerRequest } from '@sluice/contracts'
import { BrokerError, type ConsumerId, filtersOverlap } from '@sluice/domain'
import { type Clock, delay } from '@sluice/foundation'
import { type ConsumerInfo, type PartitionInfo, PREDECESSORS_MAX, takeoverConflict } from '@sluice/metadata'
import type { ConsumerOffsets } from './consumer-offsets.js'
import { GroupNotFound } from './group-not-found.js'
import { countLeftBehind, type LeftBehind } from './jobs/left-behind.js'
import type { Warnings } from './kafka-namesakes.js'
import { successorSettings } from './successor-settings.js'

interface Parts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'propose'>
  readonly partitions: Pick<PartitionClient, 'takeOverJobs' | 'countLeftJobs' | 'listScheduled'>
  readonly offsets: Pick<ConsumerOffsets, 'pause'>
  readonly activity: Pick<ActivityReporter, 'seen'>
  readonly clock: Clock
  readonly timeoutMs: number
}

/** How long one registration waits for the old group's running jobs, and how often it checks. */
const RUNNING_WAIT = { totalMs: 2000, eachMs: 100 } as const

/** Moves the unfinished jobs of a group to the consumer of a new group, before that gets its name. */
export class GroupTakeovers {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * The caller refreshes the metadata first.
   * @throws BrokerError TOPIC_NOT_FOUND, GROUP_NOT_FOUND, GROUP_MISMATCH, GROUP_LIMIT, INVALID_REQUEST
   */
  predecessor(registration: RegisterConsumerRequest, groupName: string): ConsumerInfo {
    const { topic, topicField } = registration
    const { state } = this.#parts.metadata
    if (state.topic(topic) === undefined) throw topicNotFound(topic, topicField)
    const consumer = state.consumerOfGroup(topic, groupName)
    if (consumer === undefined)
      throw new GroupNotFound(groupName, topic, { field: 'start', advice: ' to start from' })
    if (consumer.leases === undefined)
      throw rejection(
        'GROUP_MISMATCH',
        `Group ${groupName} of topic ${topic} has "ack": "${consumer.ack}". A new group can only start from one with "ack": "each".`,
      )
    const { filter } = successorSettings(state.settings, consumer, registration).leases
    const conflict = takeoverConflict(state, consumer, filter)
    if (conflict !== undefined) throw rejection('GROUP_MISMATCH', conflict)
    if (consumer.predecessors?.length === PREDECESSORS_MAX)
      throw rejection(
        'GROUP_LIMIT',
        `Group ${groupName} of topic ${topic} follows ${PREDECESSORS_MAX} replacements, which is the limit. Let it finish its jobs, and start the new group at a time instead.`,
      )
    return consumer
  }

  /** Successors cannot overlap, so an earlier one that does has been deleted. */
  rerunWarnings({ groupName, topic, takers = [] }: ConsumerInfo, successor: ConsumerInfo): Warnings {
    if (
      !takers.some(({ id, filter }) => id < successor.id && filtersOverlap(filter, successor.leases?.filter))
    )
      return []
    const message = `Group ${successor.groupName!} of topic ${topic} starts where group ${groupName!} was paused, so it reruns the jobs that a deleted group has finished since then.`
    return [{ code: 'JOBS_RERUN', message }]
  }

  leftBehind(consumer: ConsumerInfo): Promise<LeftBehind | undefined> {
    return countLeftBehind(this.#parts, consumer)
  }

  /** Ends the pause of a takeover that was rejected, unless another attempt needs it. */
  async abandon({ id }: ConsumerInfo): Promise<void> {
    const { metadata, clock, timeoutMs } = this.#parts
    const current = metadata.state.consumer(id)
    if (current === undefined || metadata.state.successorsOf(current).length > 0) return
    const { takeoverAttemptAt: lastSeenAtMax } = current
    if (lastSeenAtMax !== undefined)
      await metadata.propose(
        { kind: 'abandon-takeover', at: clock.now(), id, lastSeenAtMax },
        { timeoutMs, retriable: true },
      )
  }

  /**
   * Pauses the old group, and copies each partition's jobs once none of them is running.
   * @throws BrokerError GROUP_MISMATCH, GROUP_NOT_EMPTY, JOB_LIMIT
   */
  async copy(predecessor: ConsumerInfo, consumerId: ConsumerId): Promise<void> {
    const { metadata, offsets, clock } = this.#parts
    const { topic } = predecessor
    await offsets.pause({ consumerId: predecessor.id, topic }, 'for-takeover')
    const consumer = metadata.state.consumer(consumerId)
    if (consumer === undefined) throw topicNotFound(topic, 'topic')
    const deadline = clock.monotonic() + RUNNING_WAIT.totalMs
    const results = await Promise.allSettled(
      metadata.state
        .partitionsOf(topic)
        .map((partition) => this.#copyIn(partition, { predecessor, consumer }, deadline)),
    )
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  async #copyIn(
    { groupId, name }: PartitionInfo,
    { predecessor, consumer }: Readonly<Record<'predecessor' | 'consumer', ConsumerInfo>>,
    deadline: number,
  ): Promise<void> {
    const { partitions, activity, clock, timeoutMs } = this.#parts
    const { order = 'any', keyRateLimit } = consumer.leases!
    const request = {
      consumerId: consumer.id,
      order,
      ...(keyRateLimit !== undefined && { keyRateLimit }),
      predecessorId: predecessor.id,
      deliveriesMax: predecessor.leases!.deliveriesMax,
    }
    for (;;) {
      const progress = await partitions.takeOverJobs(groupId, request, { timeoutMs })
      if (progress === 'done') return
      activity.seen('consumer', consumer.id)
      if (progress === 'copying') continue
      if (clock.monotonic() >= deadline)
        throw rejection(
          'GROUP_NOT_EMPTY',
          `Group ${predecessor.groupName!} is now paused, but still has running jobs in ${name}. The new group can start once they have ended, or their leases have expired.`,
        )
      await delay(RUNNING_WAIT.eachMs)
    }
  }
}

function rejection(code: BrokerError['code'], message: string): BrokerError {
  return new BrokerError(code, message, { field: 'start', outcome: 'no' })
}
