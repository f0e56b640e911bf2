import { isDeepStrictEqual } from 'node:util'
import { BrokerError, type TopicSettings } from '@sluice/domain'
import { type Clock, expiryTime, Task } from '@sluice/foundation'
import { hasRetention } from '@sluice/metadata'
import { ArrivalMarks } from '@sluice/partition'
import type { RetentionLimits } from '@sluice/persistence'
import type { Logger } from 'pino'
import type { PartitionReplica } from '../replica/partition-replica.js'

export interface RetentionParts {
  /** Must include all replicas of topics with retention limits. */
  readonly replicas: () => Iterable<PartitionReplica>
  readonly settingsOf: (topic: string) => TopicSettings
  /** Returns those of a topic's limits that `InheritedRetention` enforces. */
  readonly inheritedLimitsOf: (topic: string) => TopicSettings
  /** Brings this broker's metadata up to date. @throws BrokerError */
  readonly refresh: () => Promise<void>
  /**
   * Computes the log start offset that a topic's retention limits require, from the partition's batches in the
   * database.
   */
  readonly startOf: (groupId: number, limits: RetentionLimits) => Promise<number>
  readonly tidy: () => Promise<{ readonly dropped: number }>
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Enforces the topics' own limits. The leader chooses the new log start offset and commits it through Raft, so that
 * every replica deletes the same messages.
 */
export class Retention {
  readonly #parts: RetentionParts
  readonly #marks = new WeakMap<
    PartitionReplica,
    { readonly marks: ArrivalMarks; readonly restoreCount: number }
  >()

  constructor(parts: RetentionParts) {
    this.#parts = parts
  }

  async enforce(signal: AbortSignal): Promise<void> {
    let refreshed: Promise<void> | undefined
    const refresh = (): Promise<void> => (refreshed ??= this.#parts.refresh())
    const task = new Task('retention')
    for (const replica of [...this.#parts.replicas()]) {
      if (task.isDue()) await task.yield()
      if (signal.aborted) return
      this.#markEnd(replica)
      if (!replica.isLeading) continue
      const settings = this.#ownSettingsOf(replica)
      if (hasRetention(settings)) await this.#trim(replica, settings, refresh)
    }
    if (!signal.aborted) await this.#tidy()
  }

  /**
   * Returns the log start offset that some of the topic's limits require.
   * @param knownStart an earlier result for the same limits, before which no batch is scanned again
   */
  startUnder(replica: PartitionReplica, settings: TopicSettings, knownStart = 0): Promise<number> {
    const { startOf, clock } = this.#parts
    const bounds = this.#markEnd(replica).bounds(clock.monotonic(), ageMsOf(settings))
    const arrivals = { ...bounds, olderBefore: Math.max(bounds.olderBefore, knownStart) }
    return startOf(replica.info.groupId, { ...limitsOf(settings, clock), arrivals })
  }

  #ownSettingsOf({ info: { topic } }: PartitionReplica): TopicSettings {
    const inherited = this.#parts.inheritedLimitsOf(topic)
    const settings = Object.entries(this.#parts.settingsOf(topic))
    return Object.fromEntries(settings.filter(([key]) => !(key in inherited)))
  }

  async #tidy(): Promise<void> {
    const { tidy, logger } = this.#parts
    try {
      const { dropped } = await tidy()
      if (dropped > 0) logger.info({ dropped }, 'reclaimed the disk space of deleted messages')
    } catch (err) {
      logger.warn({ err }, 'could not reclaim the disk space of deleted messages; retrying')
    }
  }

  async #trim(
    replica: PartitionReplica,
    settings: TopicSettings,
    refresh: () => Promise<void>,
  ): Promise<void> {
    const { logger } = this.#parts
    try {
      const leader = replica.leader()
      const start = Math.min(await this.startUnder(replica, settings), replica.stableOffset)
      const before = replica.logStart
      if (start <= before) return
      // A restarted broker can lead a partition before it has replayed the change that raised a limit.
      await refresh()
      if (!isDeepStrictEqual(this.#ownSettingsOf(replica), settings)) return
      await leader.trim(start)
      logger.info(
        { partition: replica.info.name, from: before, to: start },
        'deleted messages that exceeded the retention limits',
      )
    } catch (err) {
      // A BrokerError, for example after a leader change, is routine. The next round retries in any case.
      if (!(err instanceof BrokerError))
        logger.warn({ err, partition: replica.info.name }, 'could not enforce retention')
    }
  }

  /**
   * Records the partition's current end offset with the monotonic time, so that retention can tell the age of messages
   * without trusting their timestamps. Followers do so too, because they may become the leader.
   */
  #markEnd(replica: PartitionReplica): ArrivalMarks {
    const settings = this.#parts.settingsOf(replica.info.topic)
    const { restoreCount } = replica
    let known = this.#marks.get(replica)
    // A snapshot may have put newer messages at the marked offsets.
    if (known?.restoreCount !== restoreCount)
      this.#marks.set(replica, (known = { marks: new ArrivalMarks(), restoreCount }))
    const { marks } = known
    const role = replica.isLeading ? 'leader' : replica.group.state.leader === 0 ? 'detached' : 'follower'
    marks.note(replica.nextOffset, this.#parts.clock.monotonic(), ageMsOf(settings), role)
    return marks
  }
}

function ageMsOf({ retentionMs }: TopicSettings): number {
  return retentionMs ?? Number.POSITIVE_INFINITY
}

function limitsOf(settings: TopicSettings, clock: Clock): RetentionLimits {
  const { retentionMs, retentionBytes, retentionMessages } = settings
  const time = expiryTime(clock, retentionMs)
  return {
    ...(retentionMs === undefined || time === undefined
      ? {}
      : { oldestTimestamp: time - retentionMs, now: clock.now() }),
    ...(retentionBytes === undefined ? {} : { bytes: retentionBytes }),
    ...(retentionMessages === undefined ? {} : { messages: retentionMessages }),
  }
}
