import {
  BrokerError,
  decodeRecords,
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
import type { HeldBatch, ReadBounds } from './page-cache.js'
import type { PartitionReplica } from './partition-replica.js'

/** Where the messages are that memory no longer holds. */
export interface MessageStore {
  /** Batches in order; the first holds `offset`; at least one, then while they fit. */
  readBatches(groupId: number, offset: number, bytesMax: number): Promise<readonly Uint8Array[]>
  /** Offset of the first message at or after `ms`; `undefined` when there is none. */
  offsetAtTime(groupId: number, ms: number): Promise<number | undefined>
}

/** The messages [from, to), inside the batches that hold them. */
export interface MessageRange {
  readonly from: number
  readonly to: number
  readonly batches: readonly Uint8Array[]
  /** How many messages there are: fewer than offsets where some were compacted away. */
  readonly count: number
}

/** Bounds of a look that does not go beyond an offset. */
interface BoundsTo extends ReadBounds {
  /** Messages from here on are not wanted. */
  readonly end?: number
  /** Returns the stored batches, also when few of their messages are wanted. */
  readonly isWhole?: boolean
}

/** [from, to), where all messages were compacted away. */
export interface Gap {
  readonly from: number
  readonly to: number
}

/** What memory has of the messages that a reader wants. */
export interface Found {
  /** `undefined` when memory lacks the first message. */
  readonly range: MessageRange | undefined
  /** The next wanted message that memory lacks: `load` gets it. `undefined` when the range is all there is to give. */
  readonly missing: number | undefined
}

/**
 * Batches are cut down to the messages asked for when less than this part of them is. Encoding a message anew costs about as
 * much as sending ten that are not wanted.
 */
const SLICE_BELOW = 0.1
/** One answer is read in parts of this size. */
const PART_BYTES = 2 * 1024 * 1024
/** How many pages a reader waits for at most to get as much as it asked for. */
export const PAGES_PER_READ = 16

/**
 * Reads messages of a replica. The newest are in memory; older ones come in pages out of the database, or out of
 * the log as long as the database may lack them, and a reader that goes on finds its next page loaded.
 */
export class PartitionReader {
  readonly #store: MessageStore

  constructor(store: MessageStore) {
    this.#store = store
  }

  /**
   * Committed messages from `from` on, within the bounds, as far as memory has them. There is at least one, unless all up to
   * the end of the bounds were compacted away.
   */
  peek(replica: PartitionReplica, from: number, bounds: BoundsTo): Found {
    const batches: HeldBatch[] = []
    const end = Math.min(bounds.end ?? Number.POSITIVE_INFINITY, replica.nextOffset)
    let bytesLeft = bounds.bytesMax
    let count = 0
    let at = from
    while (at < end && count < bounds.messagesMax && (bytesLeft > 0 || count === 0)) {
      const messagesMax = Math.min(bounds.messagesMax - count, end - at)
      const part =
        replica.recent.read(at, bytesLeft, messagesMax) ??
        replica.pages.read(at, { bytesMax: bytesLeft, messagesMax })
      if (part === undefined) break
      // A part begins with one batch, however large it is.
      if (count > 0 && part[0]!.bytes.length > bytesLeft) {
        bytesLeft = 0
        break
      }
      for (const batch of withoutErased(part, replica.info)) {
        batches.push(batch)
        bytesLeft -= batch.bytes.length
        count += countIn(batch, at, end)
        at = batch.lastOffset + 1
      }
    }
    this.#readAhead(replica, at - 1)
    const isMore = at < end && count < bounds.messagesMax && (bytesLeft > 0 || count === 0)
    const missing = isMore ? at : undefined
    const isFound = count > 0 || (missing === undefined && batches.length > 0)
    return { range: isFound ? rangeOf(batches, from, { ...bounds, end }) : undefined, missing }
  }

  /** Brings the message at `offset` into memory, with those behind it; it may have left again, or been deleted. */
  async load(replica: PartitionReplica, offset: number): Promise<void> {
    await replica.pages.load(offset, (from) => this.#loadPage(replica, from))
  }

  /** The same, also of what memory lacks; `undefined` when they were deleted meanwhile. */
  async read(replica: PartitionReplica, from: number, bounds: BoundsTo): Promise<MessageRange | undefined> {
    for (let loads = 0; from >= replica.logStart; loads++) {
      const { range, missing } = this.peek(replica, from, bounds)
      if (range !== undefined && (missing === undefined || loads >= PAGES_PER_READ)) return range
      invariant(missing !== undefined, `offset ${from} is committed`)
      await this.load(replica, missing)
    }
    return undefined
  }

  /** The whole batches that hold committed messages from `from` on; `undefined` when they were deleted meanwhile. */
  async batchesAt(
    replica: PartitionReplica,
    from: number,
    bounds: ReadBounds,
  ): Promise<readonly HeldBatch[] | undefined> {
    while (from >= replica.logStart) {
      const held =
        replica.recent.read(from, bounds.bytesMax, bounds.messagesMax) ?? replica.pages.read(from, bounds)
      if (held !== undefined) return withoutErased(held, replica.info)
      await this.load(replica, from)
    }
    return undefined
  }

  /** Exactly [from, to), which was promised; both ends are committed. `undefined` when some were deleted. */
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

  /** First message at or after `ms`: what is not in the database yet is newer than what is. */
  async offsetAtTime(replica: PartitionReplica, ms: number): Promise<number> {
    // Looked at before the database is asked, which may get it meanwhile.
    let held = replica.recent.atTime(ms, replica.logStart)
    const end = replica.nextOffset
    const stored = await this.#store.offsetAtTime(replica.info.groupId, ms)
    if (stored !== undefined) return stored
    for (; held !== undefined; held = replica.recent.atTime(ms, held.lastOffset + 1)) {
      const [batch] = await replica.withBytes([held]).catch(onFreed)
      // The database has got it since.
      if (batch === undefined) return this.offsetAtTime(replica, ms)
      const first = decodeRecords(batch.bytes).find(({ timestamp }) => timestamp >= ms)
      if (first !== undefined) return first.offset
      // Its clients cannot have dated it right, so the time at which it arrived counts.
      if (ms >= PLAUSIBLE_TIME_MIN_MS) return batch.baseOffset
    }
    return end
  }

  /** Loads the next page for a reader that will soon want it. */
  #readAhead(replica: PartitionReplica, offset: number): void {
    const next = replica.pages.nextPageAt(offset)
    if (next === undefined || next >= replica.nextOffset) return
    if (replica.recent.read(next, 1, 1) !== undefined) return
    // Should it fail, the reader that wants the page is told why.
    void this.load(replica, next).catch(() => undefined)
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
            `a batch of ${name} in the database does not match its checksum`,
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
      throw new BrokerError('STORAGE_FAILED', `the database lacks offset ${from} of ${name}`, {
        component: 'broker',
      })
    return batches
  }
}

/** Batches that neither memory nor the database has; `undefined` when `from` is in none of them. */
async function readLogged(
  replica: PartitionReplica,
  from: number,
): Promise<readonly HeldBatch[] | undefined> {
  const batches = replica.recent.pagedOut(from, replica.pages.pageBytesAt(from))
  if (batches === undefined) return undefined
  const found = await replica.withBytes(batches).catch(onFreed)
  return found.length === 0 ? undefined : found
}

/** The log is freed only of what the database has. */
function onFreed(error: unknown): readonly StoredBatch[] {
  if (error instanceof WalRangeError) return []
  throw error
}

/** @param batches follow one another; the first holds `from` */
function rangeOf(
  batches: readonly HeldBatch[],
  from: number,
  { messagesMax, end, isWhole }: BoundsTo & { readonly end: number },
): MessageRange {
  const cut: Uint8Array[] = []
  let to = from
  let count = 0
  for (const batch of batches) {
    const { baseOffset, lastOffset, bytes } = batch
    if (count === messagesMax || to >= end) break
    invariant(baseOffset <= to && to <= lastOffset, `the batch at ${baseOffset} holds offset ${to}`)
    const endHere = Math.min(lastOffset + 1, end)
    const left = messagesMax - count
    // Behind the last wanted message, or behind all that were compacted away.
    const next =
      batch.isSparse === true
        ? (offsetsIn(bytes, to, endHere)[left - 1] ?? endHere - 1) + 1
        : Math.min(endHere, to + left)
    count += countIn(batch, to, next)
    const isPart = isWhole !== true && next - to < (lastOffset + 1 - baseOffset) * SLICE_BELOW
    cut.push(isPart ? sliceBatch(bytes, to, next - to) : bytes)
    to = next
  }
  return { from, to, batches: cut, count }
}

/** A part of a range. */
export function partOf(range: MessageRange, from: number, to: number): MessageRange {
  const isDense = range.count === range.to - range.from
  const count = isDense
    ? to - from
    : range.batches.reduce((sum, batch) => sum + offsetsIn(batch, from, to).length, 0)
  return { from, to, batches: range.batches, count }
}

/** How many messages of [from, to) a batch has. */
function countIn({ lastOffset, bytes, isSparse }: HeldBatch, from: number, to: number): number {
  const end = Math.min(lastOffset + 1, to)
  return isSparse === true ? offsetsIn(bytes, from, end).length : end - from
}

/** Offsets of a range that have no message any more, in order. */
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
