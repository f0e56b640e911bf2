import {
  BrokerError,
  decodeRecords,
  endWithin,
  isSparse,
  offsetsIn,
  PLAUSIBLE_TIME_MIN_MS,
  readBatchHeader,
  sliceBatch,
} from '@sluice/domain'
import { invariant, Task } from '@sluice/foundation'
import type { LeaderProjection, StoredBatch } from '@sluice/partition'
import type { BatchSpans, Stores } from '@sluice/persistence'
import { WalRangeError } from '@sluice/raft'
import { type VisibleBatch, withoutAborted } from './aborted-messages.js'
import { withoutErased } from './erased-messages.js'
import type { MessageRange } from './gaps.js'
import { abortedTailOf } from '../../replica/aborted-batches.js'
import type { HeldBatch, ReadBounds } from '../../replica/page-cache.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'

/** Reads from many batches with one query. It omits what is missing or unreadable, and the caller verifies the rest. */
export interface ScatteredStore {
  readSpans(raftGroupId: number, batches: readonly BatchSpans[]): Promise<ReadonlyMap<number, Uint8Array>>
  readSmallBatches(
    raftGroupId: number,
    offsets: readonly number[],
    bytesMax: number,
  ): Promise<readonly Uint8Array[]>
}

type SparseBatches = Stores['batches']['sparseBatches']

/** The storage for messages that are no longer in memory. */
interface MessageStore {
  /** Reads single jobs of many batches. Without it, prioritised jobs are read in pages. */
  readonly scattered?: ScatteredStore
  /** Returns consecutive intact batches up to `bytesMax`, but at least one, starting with the batch that contains `offset`. */
  readBatches(raftGroupId: number, offset: number, bytesMax: number): Promise<readonly Uint8Array[]>
  /** Returns the offset of the first message with a timestamp at or after `ms`, or `undefined` if there is none. */
  offsetAtTime(raftGroupId: number, ms: number): Promise<number | undefined>
  timestampsAt?(raftGroupId: number, offsets: readonly number[]): Promise<ReadonlyMap<number, number | null>>
  /** True if compaction has run on the partition. A store without this method counts every partition as compacted. */
  wasCompacted?(raftGroupId: number): Promise<boolean>
  /** Finds the stored batches that lack some of their messages. Without it, jobs cannot be counted. */
  readonly sparseBatches?: SparseBatches
}

interface IsolatedBounds extends ReadBounds {
  /** Reads past the last stable offset, and includes the messages of open and aborted transactions. */
  readonly readsUncommitted?: boolean
}

export interface BoundsTo extends IsolatedBounds {
  /** The offset before which the read ends. */
  readonly end?: number
  /** Returns whole batches, even if few of their messages are requested. */
  readonly isWhole?: boolean
  /** Returns an empty range after loading many pages without finding a message. */
  readonly mayEndInGap?: boolean
  /**
   * The leader's projection, whose proposed batches the read includes. The caller must not reveal their messages before a
   * later log entry is committed.
   */
  readonly withProposed?: LeaderProjection
}

export interface Found {
  /** The messages that are in memory, or `undefined` if the first message is not. */
  readonly range: MessageRange | undefined
  /** The first requested offset that must be loaded from storage, if any. */
  readonly missing: number | undefined
}

/**
 * A record batch is re-encoded with only the requested messages when they are less than this fraction of the batch.
 * Re-encoding a small message costs about as much as sending ten unwanted ones, and a large one as much as sending one.
 */
const SLICE_BELOW = { small: 0.1, large: 0.5 } as const
const LARGE_MESSAGE_BYTES = 1000
/**
 * The largest batch that a read without a filter always returns whole, which is cheaper than re-encoding it even for
 * one message.
 */
const WHOLE_BYTES_MAX = 8 * 1024
/**
 * The size above which a read without `isWhole` cuts a batch down to the requested messages and to its byte limit,
 * however large a share of the batch they are.
 */
const LARGE_BATCH_BYTES = 2 * 1024 * 1024
const PART_BYTES = 2 * 1024 * 1024
/** How many pages one read loads. It then returns fewer messages than requested. */
export const PAGES_PER_READ = 16
/** The total size of the aborted batches that one read may skip. */
const ABORTED_BYTES_PER_READ = 8 * 1024 * 1024
/** How many batches one read may skip whose messages were all deleted individually. */
const ERASED_BATCHES_PER_READ = 1024

/**
 * Reads a partition replica's messages. Recent messages come from memory. Older ones are loaded into a cache in pages
 * (runs of consecutive batches) from the database, or from the Raft log if they are not flushed yet. Sequential reads
 * prefetch as much as they have just read. By default, reads end at the last stable offset and skip aborted batches.
 */
export class PartitionReader {
  readonly #store: MessageStore
  readonly #tailSearches = new WeakMap<PartitionReplica, Promise<void>>()

  constructor(store: MessageStore) {
    this.#store = store
  }

  get scattered(): ScatteredStore | undefined {
    return this.#store.scattered
  }

  /** Returns a batch without its aborted and individually deleted messages, which `peek` hides too. */
  visiblePartOf(replica: PartitionReplica, batch: Uint8Array): Uint8Array {
    return visibleOf([heldOf(batch)], replica, {})[0]!.bytes
  }

  /**
   * Reads from memory only. A returned range is empty if there is no message up to the read's end, or if the read ends
   * early among aborted or erased batches. The caller then continues after the range, so that the cache need not hold a whole gap.
   */
  peek(replica: PartitionReplica, from: number, bounds: BoundsTo): Found {
    const batches: VisibleBatch[] = []
    const projection = bounds.withProposed
    let end = Math.min(bounds.end ?? Number.POSITIVE_INFINITY, readableEnd(projection ?? replica, bounds))
    let bytesLeft = bounds.bytesMax
    let sizeBytes = 0
    let abortedBytes = 0
    let erasedCount = 0
    let count = 0
    let at = from
    while (at < end && count < bounds.messagesMax && (bytesLeft > 0 || count === 0)) {
      const messagesMax = Math.min(bounds.messagesMax - count, end - at)
      const part =
        at >= replica.nextOffset
          ? [projection!.batchAt(at)!]
          : (replica.recent.read(at, bytesLeft, messagesMax) ??
            replica.pages.read(at, { bytesMax: bytesLeft, messagesMax }))
      if (part === undefined) break
      // A part always includes its first batch, even if that exceeds the byte limit.
      if (count > 0 && part[0]!.bytes.length > bytesLeft) {
        bytesLeft = 0
        break
      }
      for (const batch of visibleOf(part, replica, bounds)) {
        batches.push(batch)
        bytesLeft -= batch.bytes.length
        sizeBytes += batch.bytes.length
        count += countIn(batch, at, end)
        abortedBytes += batch.abortedBytes ?? 0
        if (batch.isErased === true) erasedCount++
        at = batch.lastOffset + 1
      }
      if (abortedBytes >= ABORTED_BYTES_PER_READ || erasedCount >= ERASED_BATCHES_PER_READ)
        end = Math.min(end, at)
    }
    if (abortedBytes > 0 && count === 0) end = Math.min(end, at)
    this.#readAhead(replica, at - 1, sizeBytes + abortedBytes)
    const isMore = at < end && count < bounds.messagesMax && (bytesLeft > 0 || count === 0)
    const missing = isMore ? at : undefined
    const isFound = count > 0 || (missing === undefined && batches.length > 0)
    return { range: isFound ? rangeOf(batches, from, end, bounds) : undefined, missing }
  }

  /**
   * Loads a page into the cache. By the time this resolves, it may already be evicted or deleted.
   * @throws BrokerError NOT_LEADER if the replica is closed, because its cache would never keep the page
   */
  async load(replica: PartitionReplica, offset: number): Promise<void> {
    await replica.pages.load(offset, (from) => this.#loadPage(replica, from))
    if (replica.pages.isClosed) throw replica.notLeader()
  }

  /** Like `peek`, but loads what is not in memory. Returns `undefined` if the messages were deleted in the meantime. */
  async read(replica: PartitionReplica, from: number, bounds: BoundsTo): Promise<MessageRange | undefined> {
    for (let loads = 0; from >= replica.logStart; loads++) {
      const { range, missing } = this.peek(replica, from, bounds)
      if (range !== undefined && (missing === undefined || loads >= PAGES_PER_READ)) return range
      invariant(missing !== undefined, `offset ${from} is committed`)
      if (bounds.mayEndInGap === true && loads >= PAGES_PER_READ && missing > from)
        return this.peek(replica, from, { ...bounds, end: missing }).range
      await this.load(replica, missing)
    }
    return undefined
  }

  /**
   * Returns whole batches, or `undefined` if they were deleted in the meantime.
   * @param from must be less than `readableEnd`
   */
  async batchesAt(
    replica: PartitionReplica,
    from: number,
    bounds: IsolatedBounds,
  ): Promise<readonly VisibleBatch[] | undefined> {
    const messagesMax = Math.min(bounds.messagesMax, readableEnd(replica, bounds) - from)
    return this.storedBatchesAt(replica, from, { bytesMax: bounds.bytesMax, messagesMax }, (stored) =>
      visibleOf(stored, replica, bounds),
    )
  }

  /**
   * Like `batchesAt`, but includes open and aborted transactions, and the dead letters that were deleted individually.
   * @param use called while the partition still knows which of the batches are aborted
   */
  async storedBatchesAt<Result>(
    replica: PartitionReplica,
    from: number,
    bounds: ReadBounds,
    use: (stored: readonly HeldBatch[]) => Result,
  ): Promise<Result | undefined> {
    while (from >= replica.logStart) {
      const held =
        replica.recent.read(from, bounds.bytesMax, bounds.messagesMax) ?? replica.pages.read(from, bounds)
      if (held !== undefined) return use(held)
      await this.load(replica, from)
    }
    return undefined
  }

  /** Reads exactly the committed range [from, to). Returns `undefined` if part of it was deleted. */
  async readExactly(replica: PartitionReplica, from: number, to: number): Promise<MessageRange | undefined> {
    const batches: Uint8Array[] = []
    let count = 0
    let at = from
    while (at < to) {
      const part = await this.read(replica, at, { messagesMax: to - at, bytesMax: PART_BYTES, end: to })
      if (part === undefined) return undefined
      batches.push(...part.batches)
      count += part.count
      at = part.to
    }
    return from < to && replica.logStart > from ? undefined : { from, to, batches, count }
  }

  /**
   * Looks up the timestamps of flushed messages by their ascending offsets. A compacted message has null, and the caller
   * must read a message that the result omits.
   */
  async timestampsAt(
    { info }: PartitionReplica,
    offsets: readonly number[],
  ): Promise<ReadonlyMap<number, number | null>> {
    return (await this.#store.timestampsAt?.(info.groupId, offsets)) ?? new Map()
  }

  /** True if compaction or an individual deletion may have removed messages after the log start. */
  async mayHaveGaps({ info }: PartitionReplica): Promise<boolean> {
    return (
      (info.erased ?? info.erasedRuns) !== undefined ||
      ((await this.#store.wasCompacted?.(info.groupId)) ?? true)
    )
  }

  /** Finds the flushed batches that lack messages, in the first part of a range. */
  sparseBatches(
    { info }: PartitionReplica,
    range: { readonly from: number; readonly to: number },
  ): ReturnType<SparseBatches> {
    invariant(this.#store.sparseBatches !== undefined, 'the store can list its sparse batches')
    return this.#store.sparseBatches(info.groupId, range)
  }

  /**
   * Returns the offset of the first message at or after a time, or else the end of the partition. It searches the
   * database first, and then the batches that are not flushed yet.
   */
  async offsetAtTime(replica: PartitionReplica, ms: number): Promise<number> {
    // Memory is checked before the query, because a flush could move the batch to the database in between.
    let held = replica.recent.atTime(ms, replica.logStart)
    const end = replica.nextOffset
    const stored = await this.#store.offsetAtTime(replica.info.groupId, ms)
    if (stored !== undefined) return stored
    for (; held !== undefined; held = replica.recent.atTime(ms, held.lastOffset + 1)) {
      const [batch] = await replica.withBytes([held]).catch(onFreed)
      // The batch has been flushed to the database in the meantime.
      if (batch === undefined) return this.offsetAtTime(replica, ms)
      const first = decodeRecords(batch.bytes).find(({ timestamp }) => timestamp >= ms)
      if (first !== undefined) return first.offset
      // The producers' timestamps are implausible, so the batch's arrival time is used.
      if (ms >= PLAUSIBLE_TIME_MIN_MS) return batch.baseOffset
    }
    return end
  }

  /** Loads batches until `abortedTailOf` is complete. Never rejects: after a failure, the next call resumes. */
  findAbortedTail(replica: PartitionReplica): Promise<void> | undefined {
    if (!this.#tailSearches.has(replica) && !abortedTailOf(replica).isComplete) {
      const search = this.#searchTail(replica).catch(() => undefined)
      this.#tailSearches.set(
        replica,
        search.finally(() => this.#tailSearches.delete(replica)),
      )
    }
    return this.#tailSearches.get(replica)
  }

  async #searchTail(replica: PartitionReplica): Promise<void> {
    const task = new Task('search for aborted messages', { owner: replica.info.groupId })
    for (
      let tail = abortedTailOf(replica);
      !tail.isComplete && replica.isLeading;
      tail = abortedTailOf(replica)
    ) {
      await task.yield()
      if (replica.recent.read(tail.from - 1, 1, 1) === undefined) await this.load(replica, tail.from - 1)
    }
  }

  /**
   * Loads the pages after an offset in the background.
   * @param loadedAt the offset of the previous load. The read-ahead ends if that page did not stay in the cache.
   */
  #readAhead(replica: PartitionReplica, offset: number, readBytes: number, loadedAt = -1): void {
    const next = replica.pages.nextPageAt(offset, readBytes)
    if (next === undefined || next <= loadedAt || next >= replica.nextOffset) return
    if (replica.recent.read(next, 1, 1) !== undefined) return
    this.load(replica, next)
      .then(() => this.#readAhead(replica, offset, readBytes, next))
      // A failure is reported when the page is actually requested.
      .catch(() => undefined)
  }

  async #loadPage(replica: PartitionReplica, from: number): Promise<readonly HeldBatch[]> {
    const logged = await readLogged(replica, from)
    if (logged !== undefined) return logged
    const { groupId, name } = replica.info
    const batches = (await this.#store.readBatches(groupId, from, replica.pages.pageBytesAt(from))).map(
      heldOf,
    )
    const first = batches[0]
    if (replica.logStart <= from && (first === undefined || first.baseOffset > from))
      throw new BrokerError(
        'STORAGE_FAILED',
        `offset ${from} of partition ${name} is missing from the database`,
        {
          component: 'broker',
        },
      )
    return batches
  }
}

/** Returns the offset at which reads with this isolation level end. */
export function readableEnd(
  partition: Pick<PartitionReplica, 'nextOffset' | 'stableOffset'>,
  { readsUncommitted }: Pick<IsolatedBounds, 'readsUncommitted'>,
): number {
  return readsUncommitted === true ? partition.nextOffset : partition.stableOffset
}

function heldOf(bytes: Uint8Array): HeldBatch {
  const header = readBatchHeader(bytes)
  const { baseOffset, lastOffsetDelta } = header
  const held = { baseOffset, lastOffset: baseOffset + lastOffsetDelta, bytes }
  return isSparse(header) ? { ...held, isSparse: true } : held
}

function visibleOf(
  stored: readonly HeldBatch[],
  replica: PartitionReplica,
  { readsUncommitted }: Pick<IsolatedBounds, 'readsUncommitted'>,
): readonly VisibleBatch[] {
  // Aborted batches are replaced first, because erasing messages drops the producer id, which identifies such a batch.
  return withoutErased(readsUncommitted === true ? stored : withoutAborted(stored, replica), replica.info)
}

/** Reads paged-out batches from the Raft log. Returns `undefined` if none contains `from`. */
async function readLogged(
  replica: PartitionReplica,
  from: number,
): Promise<readonly HeldBatch[] | undefined> {
  const batches = replica.recent.pagedOut(from, replica.pages.pageBytesAt(from))
  if (batches === undefined) return undefined
  const found = await replica.withBytes(batches).catch(onFreed)
  return found.length === 0 ? undefined : found
}

/**
 * Returns no batches if the Raft log was truncated, so that the caller reads from the database: only flushed entries are
 * truncated.
 */
function onFreed(error: unknown): readonly StoredBatch[] {
  if (error instanceof WalRangeError) return []
  throw error
}

/**
 * Returns the messages within the bounds, and cuts down the batches that are worth re-encoding.
 * @param batches consecutive batches, the first of which contains `from`
 */
function rangeOf(
  batches: readonly VisibleBatch[],
  from: number,
  end: number,
  { messagesMax, bytesMax, isWhole }: BoundsTo,
): MessageRange {
  const cut: Uint8Array[] = []
  let to = from
  let count = 0
  for (const batch of batches) {
    const { baseOffset, lastOffset, bytes } = batch
    if (count === messagesMax || to >= end) break
    invariant(baseOffset <= to && to <= lastOffset, 'the batches of a read are consecutive')
    const isLarge = isWhole !== true && bytes.length > LARGE_BATCH_BYTES
    const endHere = Math.min(isLarge ? endWithin(bytes, to, bytesMax) : lastOffset + 1, end)
    const left = messagesMax - count
    // The offset after the last requested message, or after the batch's trailing gap.
    const next =
      batch.isSparse === true
        ? (offsetsIn(bytes, to, endHere)[left - 1] ?? endHere - 1) + 1
        : Math.min(endHere, to + left)
    count += countIn(batch, to, next)
    const isPart =
      isWhole !== true &&
      bytes.length > WHOLE_BYTES_MAX &&
      isWorthSlicing(bytes, lastOffset + 1 - baseOffset, next - to)
    cut.push(isPart && batch.abortedBytes === undefined ? sliceBatch(bytes, to, next - to) : bytes)
    to = next
    if (to <= lastOffset) break
  }
  return { from, to, batches: cut, count }
}

export function isWorthSlicing({ length }: Uint8Array, offsetCount: number, wantedCount: number): boolean {
  const sliceBelow = length < offsetCount * LARGE_MESSAGE_BYTES ? SLICE_BELOW.small : SLICE_BELOW.large
  return wantedCount < offsetCount * (length > LARGE_BATCH_BYTES ? 1 : sliceBelow)
}

export function partOf(range: MessageRange, from: number, to: number): MessageRange {
  const isDense = range.count === range.to - range.from
  const count = isDense
    ? to - from
    : range.batches.reduce((sum, batch) => sum + offsetsIn(batch, from, to).length, 0)
  return { from, to, batches: range.batches, count }
}

function countIn({ lastOffset, bytes, isSparse }: HeldBatch, from: number, to: number): number {
  const end = Math.min(lastOffset + 1, to)
  return isSparse === true ? offsetsIn(bytes, from, end).length : end - from
}
