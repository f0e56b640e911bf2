import {
  type ActivityReporter,
  type LeaseClient,
  type MetadataFollower,
  REPORT_LAG_MS,
} from '@sluice/broker-client'
import { BrokerError, type ConsumerId, hadFeature, type TopicName } from '@sluice/domain'
import { type Clock, delay } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import type { ConsumerOffsets } from './consumer-offsets.js'
import type { GroupTakeovers } from './group-takeovers.js'
import { type LeftBehind, leftBehindText } from './jobs/left-behind.js'

interface Parts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
  readonly offsets: Pick<ConsumerOffsets, 'deregister'>
  readonly leaseClient: Pick<LeaseClient, 'hasRunningJobs'>
  readonly takeovers: Pick<GroupTakeovers, 'leftBehind'>
  readonly activity: Pick<ActivityReporter, 'lastSeen'>
  readonly clock: Clock
  readonly timeoutMs: number
}

interface Deletion {
  readonly consumerId: ConsumerId
  readonly topic: TopicName
  readonly discardsJobs: boolean
  readonly isForced: boolean
  readonly inactiveMs: number | undefined
}

/** Deletes consumers on request, and protects the groups that still have members or jobs (ADR 93). */
export class GroupDeletion {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Deletes any consumer, and returns the jobs that its replacement had left behind.
   * @throws BrokerError GROUP_NOT_EMPTY, CONSUMER_NOT_FOUND, CONSUMER_TOPIC_MISMATCH, INVALID_REQUEST
   */
  async delete(request: Deletion): Promise<LeftBehind | undefined> {
    const { metadata, offsets, takeovers } = this.#parts
    const { topic, discardsJobs, isForced, inactiveMs } = request
    await metadata.refresh()
    const consumer = metadata.state.consumer(request.consumerId)
    if (consumer?.topic !== topic) return offsets.deregister(request).then(() => undefined)
    const isGroup = consumer.groupName !== undefined
    if (!isGroup && inactiveMs !== undefined)
      throw new BrokerError(
        'INVALID_REQUEST',
        `inactive_ms applies only to a group, but consumer ${consumer.id} has none`,
        { field: 'inactive_ms' },
      )
    const left = await takeovers.leftBehind(consumer)
    const text = leftBehindText(consumer, left)
    if (text !== undefined && !discardsJobs)
      throw new BrokerError(
        'GROUP_NOT_EMPTY',
        `${text} To discard them, use "sluice group delete --discard-jobs" (HTTP: "discard_jobs": true).`,
        { outcome: 'no' },
      )
    const { featureLevel, deadAfterMs } = metadata.state.settings
    // Below that level, the command with `inactiveMs` is rejected.
    const isGuarded = isGroup && (hadFeature(featureLevel, 'retiredGroups') || inactiveMs !== undefined)
    if (!isGuarded) await offsets.deregister(request)
    else if (isForced) await this.#propose(consumer, { isForced })
    else await this.#deleteInactive(consumer, inactiveMs ?? deadAfterMs.consumer)
    return left
  }

  async #deleteInactive(group: ConsumerInfo, inactiveMs: number): Promise<void> {
    const { metadata, leaseClient, activity, clock, timeoutMs } = this.#parts
    const lastSeenAtMax = Math.max(clock.now() - inactiveMs, 0)
    const reason = `it has had a request in the last ${Math.ceil(inactiveMs / 1000)} s`
    const lastSeenAt = Math.max(
      metadata.state.healthCheck('consumer', group.id)?.lastSeenAt ?? 0,
      activity.lastSeen('consumer', group.id) ?? 0,
    )
    if (lastSeenAt > lastSeenAtMax) throw hasMembers(group, reason)
    const partitions = group.leases === undefined ? [] : metadata.state.partitionsOf(group.topic)
    const running = await Promise.all(
      partitions.map(({ groupId }) => leaseClient.hasRunningJobs(groupId, group.id, { timeoutMs })),
    )
    if (running.includes(true)) throw hasMembers(group, 'it has running jobs')
    // A member may just have returned through another read manager.
    await delay(REPORT_LAG_MS)
    if ((await this.#propose(group, { lastSeenAtMax }))['isActive'] === true) throw hasMembers(group, reason)
  }

  #propose(
    { id, topic }: ConsumerInfo,
    condition: { readonly isForced: true } | { readonly lastSeenAtMax: number },
  ): Promise<Record<string, unknown>> {
    const { metadata, clock, timeoutMs } = this.#parts
    return metadata.propose(
      { kind: 'deregister', at: clock.now(), actor: 'consumer', id, topic, ...condition },
      { timeoutMs, retriable: true },
    )
  }
}

function hasMembers({ groupName, topic }: ConsumerInfo, reason: string): BrokerError {
  return new BrokerError(
    'GROUP_NOT_EMPTY',
    `Group ${groupName!} of topic ${topic} was not deleted, because ${reason}. A member that stops needs no deregistration. To delete the group, stop all members first, or use "sluice group delete --force" (HTTP: "force": true).`,
    { field: 'force', outcome: 'no' },
  )
}
