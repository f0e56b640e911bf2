import {
  BrokerError,
  decodeRecords,
  endWithin,
  isIntact,
  isSparse,
  offsetsIn,
  PLAUSIBLE_TIME_MIN_MS,
  readBatchHeader,
  sliceBatch,
} from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { StoredBatch } from '@sluice/partition'
import { WalRangeError } from '@sluice/raft'
import { withoutErased } from './erased-messages.js'
import type { HeldBatch, ReadBounds } from '../replica/page-cache.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** The storage for messages that are no longer in memory. */
interface MessageStore {
  /** Returns consecutive batches up to `bytesMax`, but at least one, starting with the batch that contains `offset`. */
  readBatches(raftGroupId: number, offset: number, bytesMax: number): Promise<readonly Uint8Array[]>
  /** Returns the offset of the first message with a timestamp at or after `ms`, or `undefined` if there is none. */
  offsetAtTime(raftGroupId: number, ms: number): Promise<number | undefined>
}

/** The messages at offsets [from, to), with the batches that contain them. */
export interface MessageRange {
  readonly from: number
  readonly to: number
  readonly batches: readonly Uint8Array[]
  /** Less than `to - from` if compaction has removed some. */
  readonly count: number
}

interface BoundsTo extends ReadBounds {
  /** Exclusive. */
  readonly end?: number
  /** Returns whole batches, even if few of their messages are requested. */
  readonly isWhole?: boolean
  /** Returns an empty range after loading many pages without finding a message. */
  readonly mayEndInGap?: boolean
  /** Includes uncommitted batches. The caller must not reveal their messages before a later log entry is committed. */
  readonly withProposed?: boolean
}

/** An offset range [from, to) whose messages were all removed by compaction. */
export interface Gap {
  readonly from: number
  readonly to: number
}

interface Found {
  /** `undefined` if the first message is not in memory. */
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
/** A batch above this size is always cut down to the requested messages, and to the byte limit of the read. */
const LARGE_BATCH_BYTES = 2 * 1024 * 1024
const PART_BYTES = 2 * 1024 * 1024
/** After loading this many pages, a read returns fewer messages than requested. */
export const PAGES_PER_READ = 16

/**
 * Reads a partition replica's messages. Recent messages come from memory. Older ones are loaded into a cache in pages
 * (runs of consecutive batches) from the database, or from the Raft log if they are not flushed yet. Sequential reads
 * prefetch as much as they have just read.
 */
export class PartitionReader {
  readonly #store: MessageStore

  constructor(store: MessageStore) {
    this.#store = store
  }

  /** Reads from memory only. A returned range is empty only if compaction removed every message up to the read's end. */
  peek(replica: PartitionReplica, from: number, bounds: BoundsTo): Found {
    const batches: HeldBatch[] = []
    const projection = bounds.withProposed === true ? replica.projection() : undefined
    const end = Math.min(bounds.end ?? Number.POSITIVE_INFINITY, (projection ?? replica).nextOffset)
    let bytesLeft = bounds.bytesMax
    let sizeBytes = 0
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
      for (const batch of withoutErased(part, replica.info)) {
        batches.push(batch)
        bytesLeft -= batch.bytes.length
        sizeBytes += batch.bytes.length
        count += countIn(batch, at, end)
        at = batch.lastOffset + 1
      }
    }
    this.#readAhead(replica, at - 1, sizeBytes)
    const isMore = at < end && count < bounds.messagesMax && (bytesLeft > 0 || count === 0)
    const missing = isMore ? at : undefined
    const isFound = count > 0 || (missing === undefined && batches.length > 0)
    return { range: isFound ? rangeOf(batches, from, end, bounds) : undefined, missing }
  }

  /** Loads a page into the cache. By the time this resolves, it may already be evicted or deleted. */
  async load(replica: PartitionReplica, offset: number): Promise<void> {
    await replica.pages.load(offset, (from) => this.#loadPage(replica, from))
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

  /** Returns whole committed batches starting at `from`, or `undefined` if they were deleted in the meantime. */
  async batchesAt(
    replica: PartitionReplica,
    from: number,
    bounds: ReadBounds,
  ): Promise<readonly HeldBatch[] | undefined> {
    const stored = await this.storedBatchesAt(replica, from, bounds)
    return stored && withoutErased(stored, replica.info)
  }

  /** Like `batchesAt`, but includes the dead letters that were deleted individually. */
  async storedBatchesAt(
    replica: PartitionReplica,
    from: number,
    bounds: ReadBounds,
  ): Promise<readonly HeldBatch[] | undefined> {
    while (from >= replica.logStart) {
      const held =
        replica.recent.read(from, bounds.bytesMax, bounds.messagesMax) ?? replica.pages.read(from, bounds)
      if (held !== undefined) return held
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

  /** Searches the database first, then the batches that are not flushed to it yet. */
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

  /** @param loadedAt the offset of the previous load. The read-ahead ends if that page did not stay in the cache. */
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
      (bytes) => {
        if (!isIntact(bytes))
          throw new BrokerError(
            'CORRUPT_BATCH',
            `a batch of partition ${name} in the database does not match its checksum`,
            {
              component: 'broker',
              outcome: 'no',
            },
          )
        const header = readBatchHeader(bytes)
        const { baseOffset, lastOffsetDelta } = header
        const held = { baseOffset, lastOffset: baseOffset + lastOffsetDelta, bytes }
        return isSparse(header) ? { ...held, isSparse: true as const } : held
      },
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

/** After a log truncation, the caller reads from the database instead: only flushed entries are truncated. */
function onFreed(error: unknown): readonly StoredBatch[] {
  if (error instanceof WalRangeError) return []
  throw error
}

/** @param batches consecutive batches, the first of which contains `from` */
function rangeOf(
  batches: readonly HeldBatch[],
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
    invariant(baseOffset <= to && to <= lastOffset, `the batch at ${baseOffset} holds offset ${to}`)
    const isLarge = isWhole !== true && bytes.length > LARGE_BATCH_BYTES
    const endHere = Math.min(isLarge ? endWithin(bytes, to, bytesMax) : lastOffset + 1, end)
    const left = messagesMax - count
    // The offset after the last requested message, or after the batch's trailing gap.
    const next =
      batch.isSparse === true
        ? (offsetsIn(bytes, to, endHere)[left - 1] ?? endHere - 1) + 1
        : Math.min(endHere, to + left)
    count += countIn(batch, to, next)
    const offsetCount = lastOffset + 1 - baseOffset
    const sliceBelow =
      bytes.length < offsetCount * LARGE_MESSAGE_BYTES ? SLICE_BELOW.small : SLICE_BELOW.large
    const isPart = isWhole !== true && next - to < offsetCount * (isLarge ? 1 : sliceBelow)
    cut.push(isPart ? sliceBatch(bytes, to, next - to) : bytes)
    to = next
    if (to <= lastOffset) break
  }
  return { from, to, batches: cut, count }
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

/** In offset order. */
export function gapsIn({ from, to, batches, count }: MessageRange): readonly Gap[] {
  if (count === to - from) return []
  const gaps: Gap[] = []
  let next = from
  for (const batch of batches)
    for (const offset of offsetsIn(batch, next, to)) {
      if (offset > next) gaps.push({ from: next, to: offset })
      next = offset + 1
    }
  if (next < to) gaps.push({ from: next, to })
  return gaps
}
