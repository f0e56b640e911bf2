import { readBatchHeader, recordPositions } from '@sluice/domain'
import { SerialQueue, Task } from '@sluice/foundation'
import { erasedOf } from '@sluice/metadata'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { SearchStep, TimedOffset, TimestampSearch } from '@sluice/persistence'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'

type Parts = Pick<KafkaParts, 'stores' | 'reader'>
type Search = Omit<TimestampSearch, 'erased'>

/** No message before the offset `to` has a timestamp of `timestampMin` or more. */
interface Progress {
  readonly timestampMin: number
  to: number
}

const PAGE = { bytesMax: 512 * 1024, messagesMax: Infinity, readsUncommitted: true }
/** Up to this many cached messages are searched faster in memory than in the database. */
const CACHED_OFFSETS_MAX = 5000
/** A query lists the erased offsets of its range. */
const ERASED_PER_QUERY_MAX = 10_000
const REMEMBERED_MAX = 4

/**
 * Finds messages by their exact timestamps. Searches advance in bounded steps, of which the broker runs one at a time,
 * and a retry continues where its search was stopped.
 */
export class TimeSearch {
  readonly #parts: Parts
  readonly #progress = new WeakMap<PartitionReplica, readonly Progress[]>()
  readonly #highest = new WeakMap<PartitionReplica, SearchStep>()
  readonly #steps = new SerialQueue()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Finds the first message with a timestamp of `timestampMin` or more.
   * @throws KafkaError LEADER_NOT_AVAILABLE once `mustStop` returns true
   */
  async first(
    replica: PartitionReplica,
    timestampMin: number,
    mustStop: () => boolean,
  ): Promise<TimedOffset | undefined> {
    const progress = this.#resume(replica, timestampMin)
    const to = replica.nextOffset
    while (progress.to < to) {
      const step = await this.#step(replica, { from: progress.to, to, timestampMin, pick: 'first' }, mustStop)
      progress.to = step.found?.offset ?? step.to
      if (step.found !== undefined) return step.found
    }
    return undefined
  }

  /** Finds the first message with the highest timestamp. It stops like `first`. */
  async highest(replica: PartitionReplica, mustStop: () => boolean): Promise<TimedOffset | undefined> {
    const to = replica.nextOffset
    const messageAt = async (from: number): Promise<TimedOffset | undefined> =>
      (await this.#step(replica, { from, to: from + 1, timestampMin: 0, pick: 'first' }, mustStop)).found
    // The last message usually has nearly the highest timestamp, so the index can skip most others.
    const floor = (await messageAt(to - 1))?.timestamp ?? 0
    let { found, to: from } = this.#highest.get(replica) ?? { found: undefined, to: 0 }
    if (found === undefined || found.timestamp < floor || (await messageAt(found.offset)) === undefined) {
      found = await this.first(replica, floor, mustStop)
      from = (found?.offset ?? to) + 1
    }
    while (found !== undefined && from < to) {
      const step = await this.#step(
        replica,
        { from, to, timestampMin: found.timestamp + 1, pick: 'highest' },
        mustStop,
      )
      found = step.found ?? found
      from = step.to
      this.#highest.set(replica, { found, to: from })
    }
    return found
  }

  /** Starts a search after the messages that recent searches have ruled out. */
  #resume(replica: PartitionReplica, timestampMin: number): Progress {
    const known = this.#progress.get(replica) ?? []
    const to = Math.max(
      replica.logStart,
      ...known.filter((one) => one.timestampMin <= timestampMin).map((one) => one.to),
    )
    const progress = { timestampMin, to }
    const others = known.filter((one) => one.timestampMin !== timestampMin)
    this.#progress.set(replica, [...others, progress].slice(-REMEMBERED_MAX))
    return progress
  }

  #step(replica: PartitionReplica, search: Search, mustStop: () => boolean): Promise<SearchStep> {
    return this.#steps.run(async () => {
      await new Task('Kafka time search').yield()
      if (mustStop())
        throw new KafkaError(
          ErrorCode.LEADER_NOT_AVAILABLE,
          'The search by time has not finished. Retry the request.',
        )
      return this.#run(replica, { ...search, from: Math.max(search.from, replica.logStart) })
    })
  }

  async #run(replica: PartitionReplica, search: Search): Promise<SearchStep> {
    const { from, to } = search
    if (from >= to) return { found: undefined, to }
    const { flushedOffset, info } = replica
    const isCached = to - from <= CACHED_OFFSETS_MAX && replica.recent.read(from, 1, 1) !== undefined
    if (isCached || from >= flushedOffset) return this.#searchPage(replica, search)
    const leader = replica.leader()
    const erased = erasedOf(info)
    const spanMax = erased.count(from, to) > ERASED_PER_QUERY_MAX ? ERASED_PER_QUERY_MAX : Infinity
    const end = Math.min(to, flushedOffset, from + spanMax)
    const stored = { ...search, to: end, erased: erased.within(from, end) }
    const step = await this.#parts.stores.batches.searchTimestamps(info.groupId, stored)
    // The rows of a replica that has lost the leadership may have been deleted or replaced meanwhile.
    leader.checkCurrent()
    return step
  }

  async #searchPage(
    replica: PartitionReplica,
    { from, to, timestampMin, pick }: Search,
  ): Promise<SearchStep> {
    const batches = await this.#parts.reader.batchesAt(replica, from, PAGE)
    if (batches === undefined) return { found: undefined, to: from }
    const end = Math.min(to, batches.at(-1)!.lastOffset + 1)
    let found: TimedOffset | undefined
    for (const { baseOffset, bytes } of batches) {
      const { baseTimestamp, maxTimestamp } = readBatchHeader(bytes)
      if (maxTimestamp < timestampMin) continue
      const { timestampDeltas, offsetDeltas } = recordPositions(bytes)
      for (const [i, delta] of timestampDeltas.entries()) {
        const offset = baseOffset + (offsetDeltas?.[i] ?? i)
        const timestamp = baseTimestamp + delta
        if (offset < from || offset >= end || timestamp <= (found?.timestamp ?? timestampMin - 1)) continue
        found = { offset, timestamp }
        if (pick === 'first') return { found, to: end }
      }
    }
    return { found, to: end }
  }
}
