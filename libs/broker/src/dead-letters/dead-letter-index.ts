import type { PartitionClient } from '@sluice/broker-client'
import {
  BrokerError,
  isMovedBatch,
  offsetsIn,
  originOf,
  partitionName,
  readBatchHeader,
  recordAt,
  type StoredRecord,
  type TopicSettings,
} from '@sluice/domain'
import { binarySearch, type Clock, SerialQueue, Task } from '@sluice/foundation'
import {
  type ErasedOffsets,
  erasedOf,
  type MetadataState,
  type PartitionInfo,
  type TopicInfo,
} from '@sluice/metadata'
import { lettersAt } from './letter-spans.js'

/** A stored dead letter, which a redrive would return to its consumer. */
export interface IndexedLetter {
  readonly partition: PartitionInfo
  readonly offset: number
  /** The original's topic. */
  readonly topic: string
  readonly originalOffset: number
  readonly consumerId: number
  /** See `Origin`. */
  readonly attemptAt: number
  readonly hasExpired: boolean
}

type Steps = Generator<number | undefined, undefined>

interface Scan {
  /** The dead letters in offset order, by the name of their original's partition. A list only grows, or is replaced. */
  letters: Map<string, IndexedLetter[]>
  /** The scan covers the offsets [from, to). */
  from: number
  to: number
  /** The erased offsets from `from` on, when `letters` was last filtered. */
  erasedCount: number
  expiresAtMs: number
  /** The partition had too many messages to index those of expired jobs. */
  omitsExpired?: true
}

/** The dead letters that one partition had at an update. */
export interface LetterView extends Readonly<Pick<Scan, 'letters' | 'from' | 'to'>> {
  readonly partition: PartitionInfo
  readonly scan: Scan
}

export interface DeadLetterIndexParts {
  readonly client: Pick<PartitionClient, 'position' | 'read'>
  readonly source: { readonly state: MetadataState }
  readonly clock: Clock
  /** The default is `INDEXED_LETTERS_MAX`. */
  readonly lettersMax?: number
}

/** Maximum number of messages in a dead-letter partition that is indexed. At this limit, its index takes 70 MB. */
export const INDEXED_LETTERS_MAX = 1_000_000
/** An unused scan is dropped after this time. So is any scan of a compacted topic or a work queue, which may have lost dead letters. */
const SCAN_MS = 10 * 60_000
/** Maximum number of reads from one partition in one update. */
const READS_MAX = 64
const READ = { messagesMax: 10_000, bytesMax: 1024 * 1024 }
/** Dead letters that are at most this far apart share a read. */
const READ_GAP_MAX = 16
const RETAINED_AT_ONCE = 256
const TIME = { timeoutMs: 2000 }

/**
 * Finds the messages that stored dead letters refer to. It is only a cache of the dead-letter topics, so it also covers
 * dead letters that an earlier leader or version wrote, and every way to remove one.
 */
export class DeadLetterIndex {
  readonly #parts: DeadLetterIndexParts
  /** By Raft group id. */
  readonly #scans = new Map<number, Scan>()
  /** By topic. */
  readonly #updates = new SerialQueue<string>({ startsAtOnce: true })
  #recoveries = ''

  constructor(parts: DeadLetterIndexParts) {
    this.#parts = parts
  }

  /** Drops the expired scans, or all after a forced recovery, which can reuse offsets. */
  prune(): void {
    const { source, clock } = this.#parts
    const recoveries = JSON.stringify(source.state.recoveries())
    if (recoveries !== this.#recoveries) this.#scans.clear()
    this.#recoveries = recoveries
    for (const [groupId, { expiresAtMs }] of this.#scans)
      if (expiresAtMs <= clock.monotonic()) this.#scans.delete(groupId)
  }

  /** Returns the topics that can have dead letters of a partition. */
  topicsOf({ topic }: { readonly topic: string }): readonly TopicInfo[] {
    const { state } = this.#parts.source
    // Stored metadata may lack a former dead-letter topic, so the default one is always included.
    const names = new Set([`${topic}.dead`, ...(state.topic(topic)?.formerDeadLetterTopics ?? [])])
    for (const id of state.consumersOf(topic)) {
      const name = state.consumer(id)!.leases?.deadLetterTopic
      if (name !== undefined) names.add(name)
    }
    // A stored group may have dead letters in its own topic. They cannot be redriven.
    names.delete(topic)
    return [...names].flatMap((name) => state.topic(name) ?? [])
  }

  /**
   * Indexes every dead letter that was stored before this call, and has not been redriven, discarded or deleted.
   * @param mayOmitExpired lets the update succeed however many expired jobs there are
   * @throws BrokerError if the index is incomplete; the next update resumes
   */
  update(topic: TopicInfo, signal?: AbortSignal, mayOmitExpired = false): Promise<readonly LetterView[]> {
    return this.#updates.runFor(topic.name, () => this.#update(topic, signal, mayOmitExpired))
  }

  /** Yields the dead letters of a partition's jobs, unless they were erased or no consumer could receive them. */
  *lettersOf(views: readonly LetterView[], source: PartitionInfo): Generator<IndexedLetter, undefined> {
    for (const { partition, letters } of views)
      yield* this.#redrivable(partition, letters.get(source.name) ?? [])
  }

  /**
   * Returns the dead letters of some jobs.
   * @param offsets the jobs' offsets, which ascend
   * @param views the default is what earlier updates have found
   */
  async lettersAt(
    source: PartitionInfo,
    offsets: readonly number[],
    task: Task,
    views?: readonly LetterView[],
  ): Promise<readonly IndexedLetter[]> {
    const lists =
      views ??
      this.topicsOf(source)
        .flatMap(({ partitions }) => partitions)
        .map((partition) => ({ partition, letters: this.#scans.get(partition.groupId)?.letters }))
    const found: IndexedLetter[] = []
    for (const { partition, letters } of lists) {
      const all = letters?.get(source.name)
      if (all !== undefined)
        found.push(...this.#redrivable(partition, await task.run(lettersAt(all, offsets))))
    }
    return found
  }

  /** Consumers are deleted with their topic, so none belongs to an earlier topic of the same name. */
  #hasOwner({ topic, consumerId }: IndexedLetter): boolean {
    const { state } = this.#parts.source
    return (state.consumer(consumerId) ?? state.successorOf(topic, consumerId)) !== undefined
  }

  /** Omits the dead letters that are gone. @throws BrokerError */
  async read(
    letters: readonly IndexedLetter[],
    task: Task,
  ): Promise<ReadonlyMap<IndexedLetter, StoredRecord>> {
    const records = new Map<IndexedLetter, StoredRecord>()
    for (const { groupId, own } of byPartition(letters))
      for (let place = 0; place < own.length;) {
        const { offset } = own[place]!
        let end = place + 1
        while (end < own.length && own[end]!.offset - own[end - 1]!.offset <= READ_GAP_MAX) end++
        const request = { offset, messagesMax: own[end - 1]!.offset + 1 - offset, bytesMax: READ.bytesMax }
        const { batches, to, logStart } = await this.#parts.client.read(groupId, request, TIME)
        for (; place < end && own[place]!.offset < Math.max(to, offset + 1); place++) {
          if (task.isDue()) await task.yield()
          const letter = own[place]!
          const record = letter.offset < logStart ? undefined : recordIn(batches, letter.offset)
          if (record !== undefined) records.set(letter, record)
        }
      }
    return records
  }

  /** Like `read`, without the records. The caller's metadata must be fresh, because it lists the erased dead letters. */
  async stored(letters: readonly IndexedLetter[], task: Task): Promise<readonly IndexedLetter[]> {
    const { client, source } = this.#parts
    const stored: IndexedLetter[] = []
    for (const { groupId, topic, own } of byPartition(letters))
      if (isSparse(source.state.topic(topic)?.settings ?? {}))
        stored.push(...(await this.read(own, task)).keys())
      else {
        const { logStart } = await client.position(groupId, 0, TIME)
        stored.push(...own.filter(({ offset }) => offset >= logStart))
      }
    return stored
  }

  /**
   * Returns a function that tells whether views still show a partition's dead letters. It reads each dead-letter partition
   * once, and the result may be stale, so that no idle partition is woken.
   */
  changeDetector(): (views: readonly LetterView[], source: PartitionInfo) => Promise<boolean> {
    const bounds = new Map<number, Promise<{ readonly logStart: number; readonly end: number }>>()
    const hasChanged = async (view: LetterView, partition: PartitionInfo): Promise<boolean> => {
      const { client, source, clock } = this.#parts
      const { groupId, topic } = partition
      const erasedCount = erasedOf(partition).count(view.from)
      if (view.scan !== this.#scans.get(groupId) || erasedOf(view.partition).count(view.from) !== erasedCount)
        return true
      if (!isSparse(source.state.topic(topic)?.settings ?? {}))
        view.scan.expiresAtMs = clock.monotonic() + SCAN_MS
      if (!bounds.has(groupId))
        bounds.set(groupId, client.read(groupId, { offset: view.to, messagesMax: 1, bytesMax: 1 }, TIME))
      try {
        const { logStart, end } = await bounds.get(groupId)!
        return logStart > view.from || end !== view.to
      } catch (error) {
        if (error instanceof BrokerError) return true
        throw error
      }
    }
    return async (views, source) => {
      const partitions = this.topicsOf(source).flatMap((topic) => topic.partitions)
      if (partitions.length !== views.length) return true
      return (await Promise.all(views.map((view, i) => hasChanged(view, partitions[i]!)))).includes(true)
    }
  }

  async #update(
    { name, partitions, settings }: TopicInfo,
    signal: AbortSignal | undefined,
    mayOmitExpired: boolean,
  ): Promise<readonly LetterView[]> {
    const { client, clock, lettersMax = INDEXED_LETTERS_MAX } = this.#parts
    const offsets = () => Promise.all(partitions.map(({ groupId }) => client.position(groupId, 0, TIME)))
    // A redrive appends a dead letter that it skips, possibly to another partition, and then deletes the first copy.
    // One of the two is in the scanned ranges, because every start is read before any end.
    const starts = await offsets()
    const ends = partitions.length === 1 ? starts : await offsets()
    const task = new Task('dead-letter index', { owner: name, signal })
    const views: LetterView[] = []
    for (const [i, partition] of partitions.entries()) {
      const [{ logStart }, { end }] = [starts[i]!, ends[i]!]
      const isTooLarge = end - logStart - erasedOf(partition).count(logStart, end) > lettersMax
      if (isTooLarge && !mayOmitExpired) throw tooLarge(partition, lettersMax)
      if (!isTooLarge && this.#scans.get(partition.groupId)?.omitsExpired === true)
        this.#scans.delete(partition.groupId)
      const expiresAtMs = clock.monotonic() + SCAN_MS
      const scan: Scan = this.#scans.get(partition.groupId) ?? {
        letters: new Map(),
        from: 0,
        to: 0,
        erasedCount: 0,
        expiresAtMs,
      }
      this.#scans.set(partition.groupId, scan)
      if (!isSparse(settings)) scan.expiresAtMs = expiresAtMs
      await task.run(dropGone(scan, logStart, erasedOf(partition)))
      if (isTooLarge) await task.run(omitExpired(scan))
      await this.#extend(scan, partition, end, task)
      views.push({ partition, scan, from: scan.from, to: scan.to, letters: new Map(scan.letters) })
    }
    return views
  }

  *#redrivable(
    { groupId }: PartitionInfo,
    letters: readonly IndexedLetter[],
  ): Generator<IndexedLetter, undefined> {
    const current = this.#parts.source.state.partitionByGroup(groupId)
    if (current === undefined) return
    const erased = erasedOf(current)
    const isOwned = new Map<number, boolean>()
    for (const letter of letters) {
      if (!isOwned.has(letter.consumerId)) isOwned.set(letter.consumerId, this.#hasOwner(letter))
      if (isOwned.get(letter.consumerId)! && !erased.has(letter.offset)) yield letter
    }
  }

  async #extend(scan: Scan, partition: PartitionInfo, end: number, task: Task): Promise<void> {
    const { groupId, name } = partition
    const { lettersMax = INDEXED_LETTERS_MAX } = this.#parts
    for (let reads = 0; scan.to < end; reads++) {
      if (task.isDue()) await task.yield()
      if (scan.omitsExpired === true && letterCount(scan) >= lettersMax) throw tooLarge(partition, lettersMax)
      if (reads === READS_MAX) throw new BrokerError('OVERLOADED', `${name} has not been read to its end yet`)
      const { batches, to, logStart } = await this.#parts.client.read(
        groupId,
        { offset: scan.to, ...READ },
        TIME,
      )
      // A concurrent redrive can cause this, so the error is retriable. The next update begins at the new start.
      if (logStart > scan.to)
        throw new BrokerError('OVERLOADED', `messages of ${name} were deleted while it was read`)
      if (to === scan.to)
        throw new BrokerError('TIMEOUT', `an open transaction hides the newest messages of ${name}`)
      for (const batch of batches) await task.run(addLetters(scan, partition, batch, to))
      scan.to = to
    }
  }
}

/** Returns true if messages can be removed from the middle of the topic's partitions. */
export function isSparse({ retentionByKey, retentionAckedMs }: TopicSettings): boolean {
  return retentionByKey === true || retentionAckedMs !== undefined
}

function recordIn(batches: readonly Uint8Array[], offset: number): StoredRecord | undefined {
  const batch = batches[binarySearch(batches, (one) => readBatchHeader(one).baseOffset <= offset) - 1]
  return batch && offsetsIn(batch, offset, offset + 1).length > 0 ? recordAt(batch, offset) : undefined
}

/** Groups dead letters by the partition that stores them, in offset order. */
function byPartition(
  letters: readonly IndexedLetter[],
): Iterable<Pick<PartitionInfo, 'groupId' | 'topic'> & { readonly own: readonly IndexedLetter[] }> {
  const groups = new Map<number, Pick<PartitionInfo, 'groupId' | 'topic'> & { own: IndexedLetter[] }>()
  for (const letter of letters.toSorted((a, b) => a.offset - b.offset)) {
    const { groupId, topic } = letter.partition
    if (!groups.has(groupId)) groups.set(groupId, { groupId, topic, own: [] })
    groups.get(groupId)!.own.push(letter)
  }
  return groups.values()
}

/** Like the next functions, it leaves the scan valid after each step, because its task can be aborted there. */
function* addLetters(scan: Scan, partition: PartitionInfo, batch: Uint8Array, to: number): Steps {
  const isMoved = isMovedBatch(batch)
  for (const offset of offsetsIn(batch, scan.to, to)) {
    yield
    const origin = originOf(recordAt(batch, offset), isMoved)
    scan.to = offset + 1
    if (origin === undefined || (scan.omitsExpired === true && origin.hasExpired === true)) continue
    const source = partitionName(origin.topic, origin.number)
    const letters = scan.letters.get(source) ?? []
    const { topic, offset: originalOffset, consumerId, attemptAt, hasExpired = false } = origin
    letters.push({ partition, offset, topic, originalOffset, consumerId, attemptAt, hasExpired })
    scan.letters.set(source, letters)
  }
}

function* dropGone(scan: Scan, logStart: number, erased: ErasedOffsets): Steps {
  if (logStart <= scan.from && erased.count(scan.from) === scan.erasedCount) return
  yield* retain(scan, ({ offset }) => offset >= logStart && !erased.has(offset))
  scan.from = Math.max(scan.from, logStart)
  scan.to = Math.max(scan.to, logStart)
  scan.erasedCount = erased.count(scan.from)
}

function* omitExpired(scan: Scan): Steps {
  if (scan.omitsExpired !== true) yield* retain(scan, ({ hasExpired }) => !hasExpired)
  scan.omitsExpired = true
}

function* retain(scan: Scan, isKept: (letter: IndexedLetter) => boolean): Steps {
  const kept = new Map<string, IndexedLetter[]>()
  for (const [source, letters] of scan.letters) {
    const left: IndexedLetter[] = []
    for (let start = 0; start < letters.length; start += RETAINED_AT_ONCE) {
      yield RETAINED_AT_ONCE
      left.push(...letters.slice(start, start + RETAINED_AT_ONCE).filter(isKept))
    }
    if (left.length > 0) kept.set(source, left.length < letters.length ? left : letters)
  }
  scan.letters = kept
}

function letterCount({ letters }: Scan): number {
  return [...letters.values()].reduce((sum, { length }) => sum + length, 0)
}

function tooLarge({ name }: PartitionInfo, lettersMax: number): BrokerError {
  return new BrokerError('OVERLOADED', `${name} has more than ${lettersMax} messages`)
}
