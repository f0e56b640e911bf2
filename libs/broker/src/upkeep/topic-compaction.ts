import { BrokerError, decodeRecords, verifyRecordBatch } from '@sluice/domain'
import { type Clock, delay } from '@sluice/foundation'
import type { TopicSettings } from '@sluice/metadata'
import { arrivalOf, BatchCompactor, type LeaderProjection, NewestOfKeys } from '@sluice/partition'
import type { Logger } from 'pino'
import type { PartitionReplica } from '../partition/partition-replica.js'

export interface TopicCompactionParts {
  readonly replicas: () => Iterable<PartitionReplica>
  readonly settingsOf: (topic: string) => TopicSettings
  /** Whole batches of this broker's database in order, the first of them the one that holds `offset`. */
  readonly readBatches: (groupId: number, offset: number, bytesMax: number) => Promise<readonly Uint8Array[]>
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Younger messages are left alone: the ids by which repeated calls are known are in their batches, and a partition remembers
 * them for so long.
 */
const AGE_MIN_MS = 10 * 60_000
/** One round knows the newest messages of so many keys, about 25 MB of them. What is behind comes with the next round. */
const KEYS_MAX = 250_000
const PAGE_BYTES = 1024 * 1024
/** For each millisecond of work so many are left to the traffic. */
const REST_FACTOR = 9

/** Messages whose keys a leader has looked at, and when there can be more of them. */
interface Looked {
  /** Messages before it are compacted, as far as their keys are before it as well. */
  readonly to: number
  /** When the next ones are old enough; 0 when there were none. Milliseconds since 1970. */
  readonly dueAt: number
  /** Where the partition ended in the database. */
  readonly end: number
}

/** How far a leader has compacted its partition. */
interface Progress extends Looked {
  readonly projection: LeaderProjection
  /** By the monotonic clock. */
  readonly restUntil: number
}

/**
 * Removes messages that have a newer one of their key, where topics want that. A partition's leader reads what its database
 * has, makes smaller batches of it, and puts them into the log, so that every replica has the same.
 */
export class TopicCompaction {
  readonly #parts: TopicCompactionParts
  readonly #progress = new WeakMap<PartitionReplica, Progress>()

  constructor(parts: TopicCompactionParts) {
    this.#parts = parts
  }

  /** Compacts one partition after the other; ends early when the signal is aborted. */
  async compact(signal: AbortSignal): Promise<void> {
    const { replicas, settingsOf, logger } = this.#parts
    for (const replica of [...replicas()]) {
      if (signal.aborted) return
      if (!replica.isLeading || settingsOf(replica.info.topic).retentionByKey !== true) continue
      try {
        await this.#look(replica, signal)
      } catch (err) {
        signal.throwIfAborted()
        // Comes again: another broker leads by now, or too much is on its way.
        if (!(err instanceof BrokerError) || !err.retriable)
          logger.warn({ err, partition: replica.info.name }, 'a partition could not be compacted')
      }
    }
  }

  async #look(replica: PartitionReplica, signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#parts
    const projection = replica.projection()
    const known = this.#progress.get(replica)
    const before = known?.projection === projection ? known : undefined
    const startedMs = clock.monotonic()
    if (before !== undefined && !this.#isDue(before, replica)) return
    // What is read must be what every replica has once it has applied the log up to here.
    if (!replica.hasFlushedCompaction) return
    const newest = new NewestOfKeys(KEYS_MAX)
    const from = Math.max(before?.to ?? 0, replica.logStart)
    const looked = await this.#readKeys(replica, from, newest, signal)
    if (looked.to === from) {
      this.#progress.set(replica, { ...looked, projection, restUntil: 0 })
      return
    }
    const replaced = await this.#replace(replica, { projection, newest, to: looked.to }, signal)
    if (replaced === undefined) return
    const { to, count } = replaced
    if (count > 0)
      logger.info(
        { partition: replica.info.name, to, batches: count },
        'removed messages with newer ones of their keys',
      )
    // A round reads all that the partition keeps, so it is worth more the more is new.
    const endedMs = clock.monotonic()
    const restMs = newest.isFull ? 0 : (endedMs - startedMs) * REST_FACTOR
    this.#progress.set(replica, { ...looked, to, projection, restUntil: endedMs + restMs })
  }

  #isDue({ restUntil, dueAt, end }: Progress, replica: PartitionReplica): boolean {
    const { clock } = this.#parts
    return (
      clock.monotonic() >= restUntil && clock.now() >= dueAt && (dueAt > 0 || replica.flushedOffset > end)
    )
  }

  /** Notes the keys of messages from `from` on, as long as they are old enough and there is room. */
  async #readKeys(
    replica: PartitionReplica,
    from: number,
    newest: NewestOfKeys,
    signal: AbortSignal,
  ): Promise<Looked> {
    const now = this.#parts.clock.now()
    const end = replica.flushedOffset
    let to = from
    for await (const batch of this.#batches(replica, from, signal)) {
      const dueAt = arrivalOf(batch.bytes) + AGE_MIN_MS
      if (newest.isFull || dueAt > now) return { to, dueAt, end }
      for (const { key, offset } of decodeRecords(batch.bytes)) if (key !== null) newest.add(key, offset)
      to = batch.end
    }
    return { to, dueAt: 0, end }
  }

  /** @returns how many batches were made, and up to where; `undefined` when the round was not finished */
  async #replace(
    replica: PartitionReplica,
    round: { readonly projection: LeaderProjection; readonly newest: NewestOfKeys; readonly to: number },
    signal: AbortSignal,
  ): Promise<{ readonly count: number; readonly to: number } | undefined> {
    const compactor = new BatchCompactor(round.newest)
    let count = 0
    let to = replica.logStart
    const put = async (made: Uint8Array | undefined): Promise<void> => {
      if (made === undefined) return
      await replica.compact(made, round.projection)
      count++
    }
    for await (const { bytes, end } of this.#batches(replica, replica.logStart, signal)) {
      // The last batch stays as it is: behind messages that are gone there is always one.
      if (end > round.to || end >= replica.flushedOffset) {
        await put(compactor.finish())
        return { count, to }
      }
      if (replica.shortage !== undefined) return undefined
      await put(compactor.add(bytes))
      to = end
    }
    return undefined
  }

  /** The batches that the database has. It ends early where retention deletes some meanwhile. */
  async *#batches(
    replica: PartitionReplica,
    from: number,
    signal: AbortSignal,
  ): AsyncGenerator<{ readonly bytes: Uint8Array; readonly end: number }> {
    const { clock, readBatches } = this.#parts
    let next = from
    while (next < replica.flushedOffset) {
      signal.throwIfAborted()
      const page = await readBatches(replica.info.groupId, next, PAGE_BYTES)
      const startedMs = clock.monotonic()
      for (const bytes of page) {
        const { baseOffset, lastOffsetDelta } = verifyRecordBatch(bytes)
        if (baseOffset > next) return
        next = baseOffset + lastOffsetDelta + 1
        yield { bytes, end: next }
      }
      if (page.length === 0) return
      await delay((clock.monotonic() - startedMs) * REST_FACTOR, signal)
    }
  }
}
