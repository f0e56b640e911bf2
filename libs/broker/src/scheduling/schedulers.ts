import type { BrokerStats } from '@sluice/contracts'
import {
  BrokerError,
  type ScheduledKey,
  type ScheduleUsage,
  sumByKey,
  topicOfScheduleLog,
} from '@sluice/domain'
import { endedWithin, SharedRun } from '@sluice/foundation'
import { accessKeyStatus } from '@sluice/metadata'
import type { Labels, Metrics } from '@sluice/service'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { copyIntactIndex, readIndexPage } from './index-copy.js'
import { LogRescue } from './log-rescue.js'
import { throwIfPending } from './pending-rescue.js'
import { Scheduler } from './scheduler.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** Statistics must not wait for a slow database, so they use the previous counts after this time. */
const COUNT_WAIT_MS = 200
const REPORTED_KEYS_MAX = 1000

export class Schedulers {
  readonly #parts: SchedulingParts
  readonly #replicas: ReadonlyMap<number, PartitionReplica>
  readonly #schedulers = new Map<PartitionReplica, Scheduler>()
  /** The Raft group ids of the cluster's schedule logs, and the metadata version at which they were listed. */
  #logs = { version: -1, groupIds: [] as readonly number[] }
  readonly #keyCount = new SharedRun(() => this.#countKeyUsage())
  readonly #completions = new WeakMap<PartitionReplica, Promise<boolean>>()
  #isClosed = false

  /** @param replicas the broker's open replicas by Raft group id */
  constructor(parts: SchedulingParts, replicas: ReadonlyMap<number, PartitionReplica>) {
    this.#parts = parts
    this.#replicas = replicas
  }

  of(replica: PartitionReplica): Scheduler {
    let scheduler = this.#schedulers.get(replica)
    if (scheduler === undefined)
      this.#schedulers.set(replica, (scheduler = new Scheduler(replica, this.#parts)))
    if (this.#isClosed) void scheduler.close()
    return scheduler
  }

  /** See `LogRescue`. Returns false unless the partition is a schedule log, and a replica has its index. */
  async rescue(replica: PartitionReplica): Promise<boolean> {
    if (topicOfScheduleLog(replica.info.topic) === undefined) return false
    const log = this.of(replica)
    const rescue = new LogRescue(log, this.#parts)
    return (await rescue.run()) || ((await copyIntactIndex(log, this.#parts)) && rescue.run())
  }

  /**
   * Prepares a schedule log for a backup, which omits the index. Version 0.6.0 skipped lost entries without a rescue, and
   * cleaning may have deleted their gap since. Other partitions need nothing.
   * @throws RescuePendingError, or BrokerError if the rescue has failed
   */
  async completeLog(replica: PartitionReplica): Promise<void> {
    if (topicOfScheduleLog(replica.info.topic) === undefined) return
    let completion = this.#completions.get(replica)
    if (completion === undefined) {
      completion = this.#parts.reader
        .mayHaveGaps(replica)
        .then(async (hasGaps) => hasGaps && this.rescue(replica))
      this.#completions.set(replica, completion)
    }
    await throwIfPending(completion, replica.info.name)
    await completion.catch((cause: unknown) => {
      this.#completions.delete(replica)
      if (!(cause instanceof BrokerError) || cause.code !== 'OVERLOADED') throw cause
      throw new BrokerError(
        'OVERLOADED',
        `Cannot recover the skipped entries of ${replica.info.name}: ${cause.message}. To back up the rest, run "sluice backup <directory> --allow-incomplete".`,
        { component: 'broker', cause },
      )
    })
  }

  indexPage(replica: PartitionReplica, from: ScheduledKey | undefined): ReturnType<typeof readIndexPage> {
    if (topicOfScheduleLog(replica.info.topic) === undefined)
      throw new BrokerError('INVALID_REQUEST', `${replica.info.name} is not a schedule log`)
    return readIndexPage(this.of(replica).index, this.#parts, from)
  }

  /** Counts the waiting messages of a schedule log. Returns 0 for any other partition. */
  waitingCount(replica: PartitionReplica): number {
    return this.#schedulers.get(replica)?.index.waitingCount ?? 0
  }

  /** Lets every scheduler index new entries and notice a change of leadership. Call it several times per second. */
  wakeAll(): void {
    for (const [replica, scheduler] of this.#schedulers) {
      if (this.#replicas.get(replica.info.groupId) === replica) continue
      this.#schedulers.delete(replica)
      void scheduler.close()
    }
    for (const groupId of this.#logGroupIds()) {
      const replica = this.#replicas.get(groupId)
      if (replica !== undefined) this.of(replica).wake()
    }
  }

  /** Deletes the indexes of schedule logs that were deleted or moved to other brokers, and indexes that were rebuilt. */
  async deleteObsolete(brokerId: number, signal: AbortSignal): Promise<void> {
    const { indexes, metadata } = this.#parts
    for (const groupId of await indexes.groupIds()) {
      const replicas: readonly number[] | undefined = metadata().partitionByGroup(groupId)?.replicas
      const isGone = replicas === undefined ? metadata().wasRemoved(groupId) : !replicas.includes(brokerId)
      if (isGone && !this.#replicas.has(groupId)) await indexes.abandon(groupId)
    }
    await indexes.deleteObsolete(signal)
  }

  /** The topics whose due messages are waiting for this broker to publish them. */
  get late(): NonNullable<BrokerStats['lateSchedules']> {
    return [...this.#schedulers.values()].flatMap(({ replica, latenessMs }) =>
      replica.isLeading && latenessMs > 0
        ? [{ topic: topicOfScheduleLog(replica.info.topic)!, latenessMs }]
        : [],
    )
  }

  /** Sums the schedules of rate-limited, expired and revoked access keys, in the logs that this broker leads. */
  async keyUsage(): Promise<readonly ScheduleUsage[]> {
    const { metadata, clock } = this.#parts
    if (this.#schedulers.size === 0) return []
    await endedWithin([this.#keyCount.ask()], COUNT_WAIT_MS)
    return sumByKey(this.#leading().flatMap(({ keyUsage }) => keyUsage))
      .filter(({ keyId }) => {
        const key = metadata().accessKey(keyId)
        return key?.limit !== undefined || accessKeyStatus(key, clock.now()) !== 'active'
      })
      .slice(0, REPORTED_KEYS_MAX)
  }

  describe(metrics: Metrics): void {
    const read = (valueOf: (scheduler: Scheduler) => number) => (): [Labels, number][] =>
      this.#leading().map((scheduler) => [
        { topic: topicOfScheduleLog(scheduler.replica.info.topic)! },
        valueOf(scheduler),
      ])
    metrics.gauge(
      'sluice_scheduled_messages',
      'Delayed messages and schedules that are waiting, in topics whose schedule log this broker leads',
      read(({ index }) => index.waitingCount),
    )
    metrics.gauge(
      'sluice_scheduled_lateness_seconds',
      'How long the oldest due message has been waiting to be published; 0 if none is due',
      read(({ latenessMs }) => latenessMs / 1000),
    )
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(Array.from(this.#schedulers.values(), (scheduler) => scheduler.close()))
  }

  #leading(): readonly Scheduler[] {
    return [...this.#schedulers.values()].filter(({ replica }) => replica.isLeading)
  }

  async #countKeyUsage(): Promise<void> {
    for (const scheduler of this.#leading())
      await scheduler
        .countKeyUsage()
        .catch((err: unknown) =>
          this.#parts.logger.debug({ err }, 'could not count the schedules of access keys'),
        )
  }

  #logGroupIds(): readonly number[] {
    const state = this.#parts.metadata()
    if (state.topicsVersion !== this.#logs.version) {
      const logs = state.topics().filter(({ name }) => topicOfScheduleLog(name) !== undefined)
      this.#logs = {
        version: state.topicsVersion,
        groupIds: logs.map(({ partitions }) => partitions[0]!.groupId),
      }
    }
    return this.#logs.groupIds
  }
}
