import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { hasRetention, type TopicSettings } from '@sluice/metadata'
import { ArrivalMarks } from '@sluice/partition'
import type { RetentionLimits } from '@sluice/persistence'
import type { Logger } from 'pino'
import type { PartitionReplica } from '../partition/partition-replica.js'

export interface RetentionParts {
  /** The replicas for one round: all whose topics have a retention, and any others. */
  readonly replicas: () => Iterable<PartitionReplica>
  readonly settingsOf: (topic: string) => TopicSettings
  /** Where the partition's log may start, by what the database has of it. */
  readonly startOf: (groupId: number, limits: RetentionLimits) => Promise<number>
  /** Gives the room of deleted messages back. */
  readonly tidy: () => Promise<{ readonly dropped: number }>
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Deletes what topics do not keep. Only a partition's leader decides where its log starts, and says it in the
 * log, so that every replica deletes the same.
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

  /** Looks at the partitions of one round; ends early when the signal is aborted. */
  async enforce(signal: AbortSignal): Promise<void> {
    for (const replica of [...this.#parts.replicas()]) {
      if (signal.aborted) return
      const settings = this.#parts.settingsOf(replica.info.topic)
      const marks = this.#markEnd(replica, settings)
      if (replica.isLeading && hasRetention(settings)) await this.#trim(replica, settings, marks)
    }
    if (!signal.aborted) await this.#tidy()
  }

  async #tidy(): Promise<void> {
    const { tidy, logger } = this.#parts
    try {
      const { dropped } = await tidy()
      if (dropped > 0) logger.info({ dropped }, 'gave back the room of deleted messages')
    } catch (err) {
      logger.warn({ err }, 'the room of deleted messages could not be given back; it is tried again')
    }
  }

  async #trim(replica: PartitionReplica, settings: TopicSettings, marks: ArrivalMarks): Promise<void> {
    const { startOf, clock, logger } = this.#parts
    try {
      const arrivals = marks.bounds(clock.monotonic(), ageMsOf(settings))
      const limits = { ...limitsOf(settings, clock.now()), arrivals }
      const start = await startOf(replica.info.groupId, limits)
      const before = replica.logStart
      if (start <= before) return
      await replica.trim(start)
      logger.info(
        { partition: replica.info.name, from: before, to: start },
        'deleted messages that the topic does not keep',
      )
    } catch (err) {
      // Comes again: another broker leads by now, or the database cannot be asked.
      if (!(err instanceof BrokerError))
        logger.warn({ err, partition: replica.info.name }, 'retention could not be looked at')
    }
  }

  /** Followers note it as well: one of them may lead tomorrow. */
  #markEnd(replica: PartitionReplica, settings: TopicSettings): ArrivalMarks {
    const { restoreCount } = replica
    let known = this.#marks.get(replica)
    // A snapshot may have put younger messages at the offsets that were marked.
    if (known?.restoreCount !== restoreCount)
      this.#marks.set(replica, (known = { marks: new ArrivalMarks(), restoreCount }))
    const { marks } = known
    marks.note(replica.nextOffset, this.#parts.clock.monotonic(), ageMsOf(settings))
    return marks
  }
}

function ageMsOf({ retentionMs }: TopicSettings): number {
  return retentionMs ?? Number.POSITIVE_INFINITY
}

function limitsOf(settings: TopicSettings, now: number): RetentionLimits {
  const { retentionMs, retentionBytes, retentionMessages } = settings
  return {
    ...(retentionMs === undefined ? {} : { oldestTimestamp: now - retentionMs, now }),
    ...(retentionBytes === undefined ? {} : { bytes: retentionBytes }),
    ...(retentionMessages === undefined ? {} : { messages: retentionMessages }),
  }
}
