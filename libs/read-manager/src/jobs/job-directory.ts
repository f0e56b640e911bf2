import { type MetadataFollower, topicNotFound } from '@sluice/broker-client'
import type { JobGroup, JobId } from '@sluice/contracts'
import { BrokerError, type TopicName } from '@sluice/domain'
import { type ConsumerInfo, ownersOf, type PartitionInfo } from '@sluice/metadata'
import { GroupNotFound } from '../group-not-found.js'
import type { DelayedJob, ForGroup, JobKeys, KeyTarget } from './job-keys.js'
import { type JobOwner, takenShares } from './job-owners.js'

export interface StoredJob {
  readonly kind: 'stored'
  readonly partition: PartitionInfo
  readonly position: { readonly offset: number; readonly timestamp?: number }
}

/** A job whose message is in no partition. */
export type UnstoredJob = Exclude<KeyTarget, { kind: 'stored' }>
export type LocatedJob = StoredJob | UnstoredJob

/** Finds the group and the partition of a job. After a miss it refreshes the metadata and looks again. */
export class JobDirectory {
  readonly #metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  readonly #keys: JobKeys

  constructor(metadata: Pick<MetadataFollower, 'state' | 'refresh'>, keys: JobKeys) {
    this.#metadata = metadata
    this.#keys = keys
  }

  isKnown({ topic, group }: JobGroup): boolean {
    return this.#metadata.state.consumerOfGroup(topic, group) !== undefined
  }

  /**
   * Returns the consumer of a group that has jobs.
   * @throws BrokerError TOPIC_NOT_FOUND, GROUP_NOT_FOUND, GROUP_MISMATCH
   */
  async consumer({ topic, group }: JobGroup): Promise<ConsumerInfo> {
    if (!this.isKnown({ topic, group })) await this.#metadata.refresh()
    const { state } = this.#metadata
    if (state.topic(topic) === undefined) throw topicNotFound(topic, 'topic')
    const consumer = state.consumerOfGroup(topic, group)
    if (consumer === undefined)
      throw new GroupNotFound(group, topic, { advice: "; check the name, or start the group's first worker" })
    if (consumer.leases === undefined)
      throw new BrokerError(
        'GROUP_MISMATCH',
        `group ${group} has "ack": "${consumer.ack}" in topic ${topic}; jobs require "ack": "each"`,
        { field: 'group' },
      )
    return consumer
  }

  /**
   * Returns the groups that have the named group's jobs now: the group itself, or those that have replaced it. The
   * result is never empty. The running groups come first, and then any replaced ones that may still have jobs.
   */
  async owners(group: JobGroup): Promise<readonly JobOwner[]> {
    if (this.#metadata.state.successorOf(group.topic, group.group) === undefined) await this.consumer(group)
    const { state } = this.#metadata
    const { running, replaced } = ownersOf(state, group.topic, group.group)
    if (running.length === 0) throw new GroupNotFound(group.group, group.topic)
    return [...running, ...replaced].map((consumer) => ({
      consumer,
      predecessors: (consumer.predecessors ?? []).flatMap(({ id }) => state.consumer(id) ?? []),
      isReplaced: replaced.includes(consumer),
      shares: takenShares(state, consumer),
    }))
  }

  /** Returns the consumers that have begun to take over a group's jobs, and may already have copied them. */
  async successors({ id }: ConsumerInfo): Promise<readonly ConsumerInfo[]> {
    const consumer = this.#metadata.state.consumer(id)
    if (consumer?.isPaused !== true) return []
    await this.#metadata.refresh()
    return this.#metadata.state.successorsOf(consumer)
  }

  /**
   * Returns the consumers that are taking over a group's jobs, and have not started yet. Call it for a change to the
   * group's jobs that would be lost if a successor had already started to run them.
   * @throws BrokerError OVERLOADED if one has started. The retried request goes to that group.
   */
  async pendingSuccessors(consumer: ConsumerInfo): Promise<readonly ConsumerInfo[]> {
    const successors = await this.successors(consumer)
    if (successors.some(({ groupName }) => groupName !== undefined))
      throw new BrokerError(
        'OVERLOADED',
        `another group has just taken over the jobs of group ${consumer.groupName!}; retry the request`,
      )
    return successors
  }

  async locate(topic: TopicName, id: JobId): Promise<LocatedJob> {
    return this.#withPartition(topic, id.kind === 'key' ? await this.#keys.find(topic, id) : id)
  }

  /** Cancels a delayed job. If it has become due meanwhile, it returns the stored job instead. */
  async cancelDelayed(
    topic: TopicName,
    key: string,
    job: DelayedJob,
    forGroup?: ForGroup,
  ): Promise<LocatedJob> {
    return this.#withPartition(topic, await this.#keys.cancel(topic, key, job, forGroup))
  }

  async #withPartition(topic: TopicName, job: KeyTarget): Promise<LocatedJob> {
    if (job.kind !== 'stored') return job
    const { kind, partition: number, ...position } = job
    if (this.#metadata.state.partition(topic, number) === undefined) await this.#metadata.refresh()
    const partition = this.#metadata.state.partition(topic, number)
    return partition === undefined ? { kind: 'unknown' } : { kind, partition, position }
  }
}
