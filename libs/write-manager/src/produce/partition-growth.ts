import { type Clock, endedWithin, toError } from '@sluice/foundation'
import { growthOf, openPartitions, type TopicGrowth, type TopicInfo } from '@sluice/metadata'
import type { Logger } from 'pino'

interface GrowthLimits {
  /** The threshold of a topic without its own rule. */
  readonly partitionMessagesMax: number
  readonly topicPartitionsMax: number
}

interface GrowthParts {
  readonly limits: GrowthLimits
  /** Adds a partition if the topic still has `expectedCount` partitions, so that a duplicate request adds only one. */
  readonly add: (topic: string, expectedCount: number) => Promise<unknown>
  /** Asks the partition leaders how many messages the topic holds. */
  readonly countHeld: (topic: TopicInfo) => Promise<number>
  /**
   * Returns true if the topic has received messages without a key or an explicit partition, so that a new partition
   * would be used.
   */
  readonly spreads: (topic: string) => boolean
  readonly featureLevel: () => number
  readonly clock: Clock
  readonly logger: Logger
}

/** Describes a batch that was stored in a partition, whose end offset is now `end`. */
export interface StoredNote {
  readonly groupId: number
  readonly end: number
  readonly records: number
  readonly bytes: number
}

interface TopicLoad {
  readonly ends: Map<number, number>
  sum: number
  /**
   * The number of records that this process has stored in the topic. With `bytes`, it gives the average message size.
   */
  records: number
  bytes: number
  /**
   * The number of messages that all write managers have stored in the topic since the time `windowFrom`, estimated from
   * the end offsets.
   */
  stored: number
  windowFrom: number
  /**
   * The topic's partition count when this process last added a partition, so that each new partition is requested only
   * once.
   */
  askedAtCount: number
  /** The monotonic time of the next attempt to add a partition. */
  notBefore: number
}

const RETRY_MS = 1000
/** How long `close` waits for partitions that are being added. */
const CLOSE_MS = 2000
/** The delay after a topic proved too small to grow. Retention, for example, makes the estimate too high. */
const RECHECK_MS = 10_000
const RATE_WINDOW_MS = 5000

/**
 * Adds a partition to a topic that exceeds its limit of messages, bytes or throughput per partition. This runs in the
 * background and never delays produce requests.
 */
export class PartitionGrowth {
  readonly #topics = new Map<string, TopicLoad>()
  readonly #running = new Map<string, Promise<void>>()
  readonly #parts: GrowthParts

  constructor(parts: GrowthParts) {
    this.#parts = parts
  }

  /**
   * The estimate counts partitions that this process has not written to as empty, so growth may be late. It is never
   * early, because the leaders confirm the count for a limit on messages or bytes.
   */
  note(topic: TopicInfo, { groupId, end, records, bytes }: StoredNote): void {
    const { clock, limits, spreads, featureLevel } = this.#parts
    const load = this.#topics.get(topic.name) ?? this.#firstNote(topic.name)
    load.records += records
    load.bytes += bytes
    const before = load.ends.get(groupId)
    if (end <= (before ?? 0)) return
    load.ends.set(groupId, end)
    load.sum += end - (before ?? 0)
    load.stored += before === undefined ? records : end - before
    const count = openPartitions(topic).length
    const isAsked = load.askedAtCount >= count || this.#running.has(topic.name)
    const max = Math.min(topic.growthMax ?? limits.topicPartitionsMax, limits.topicPartitionsMax)
    if (count >= max || isAsked || clock.monotonic() < load.notBefore || !spreads(topic.name)) return
    const growth = growthOf(topic, featureLevel()) ?? defaultGrowth(topic, limits)
    if (!this.#isOver(growth, load, load.sum, count)) return
    this.#running.set(topic.name, this.#grow(topic, growth, load, count))
  }

  /** Forgets deleted topics, so that a new topic of the same name starts afresh. */
  retain(exists: (topic: string) => boolean): void {
    for (const topic of this.#topics.keys()) if (!exists(topic)) this.#topics.delete(topic)
  }

  /** Waits a limited time for partitions that are being added. */
  async close(): Promise<void> {
    await endedWithin(this.#running.values(), CLOSE_MS)
  }

  #isOver(growth: TopicGrowth, load: TopicLoad, held: number, count: number): boolean {
    switch (growth.by) {
      case 'off':
        return false
      case 'messages':
        return held >= growth.limit * count
      case 'bytes':
        return held * (load.bytes / Math.max(load.records, 1)) >= growth.limit * count
      case 'rate':
        return this.#rate(load) >= growth.limit * count
    }
  }

  /**
   * Returns a topic's messages per second since the last measurement, and starts a new one. Returns 0 while the
   * measurement is shorter than `RATE_WINDOW_MS`.
   */
  #rate(load: TopicLoad): number {
    const now = this.#parts.clock.monotonic()
    const lengthMs = now - load.windowFrom
    if (lengthMs < RATE_WINDOW_MS) return 0
    const rate = (load.stored * 1000) / lengthMs
    load.windowFrom = now
    load.stored = 0
    return rate
  }

  async #grow(topic: TopicInfo, growth: TopicGrowth, load: TopicLoad, count: number): Promise<void> {
    const { add, countHeld, clock, logger } = this.#parts
    try {
      if (growth.by !== 'rate' && !this.#isOver(growth, load, await countHeld(topic), count)) {
        load.notBefore = clock.monotonic() + RECHECK_MS
        return
      }
      await add(topic.name, count)
      load.askedAtCount = count
      logger.info(
        { topic: topic.name, partitions: count + 1, growth },
        'added a partition to a growing topic',
      )
    } catch (error) {
      load.notBefore = clock.monotonic() + RETRY_MS
      logger.warn({ topic: topic.name, err: toError(error) }, 'could not add a partition to a growing topic')
    } finally {
      this.#running.delete(topic.name)
    }
  }

  #firstNote(topic: string): TopicLoad {
    const load: TopicLoad = {
      ends: new Map(),
      sum: 0,
      records: 0,
      bytes: 0,
      stored: 0,
      windowFrom: this.#parts.clock.monotonic(),
      askedAtCount: 0,
      notBefore: 0,
    }
    this.#topics.set(topic, load)
    return load
  }
}

/**
 * Returns the rule for a topic that has none of its own. Limits on size and count apply to each partition, so growth
 * would multiply them. A work queue holds mostly finished messages, which more partitions would not help.
 */
function defaultGrowth({ settings }: TopicInfo, limits: GrowthLimits): TopicGrowth {
  const bound = settings.retentionBytes ?? settings.retentionMessages ?? settings.retentionAckedMs
  return bound === undefined ? { by: 'messages', limit: limits.partitionMessagesMax } : { by: 'off' }
}
