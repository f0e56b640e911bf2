import { isIntact, readBatchHeader } from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import { type BatchRange, damagedRelationOf, isDamage, type Stores } from '@sluice/persistence'

type SnapshotBatches = Awaited<ReturnType<Stores['snapshots']['read']>>

const PAGE_BYTES = 1024 * 1024
/** Checking this much takes about a millisecond, even in single-message batches of 1 kB. */
const PACED_PAGE_BYTES = 256 * 1024

interface Extent {
  readonly baseOffset: number
  readonly lastOffset: number
}

/** Returns `undefined` if the batch is malformed or fails its checksum. */
export function intactExtentOf(bytes: Uint8Array): Extent | undefined {
  try {
    const { baseOffset, lastOffsetDelta } = readBatchHeader(bytes)
    return isIntact(bytes) ? { baseOffset, lastOffset: baseOffset + lastOffsetDelta } : undefined
  } catch {
    return undefined
  }
}

/**
 * Reads a page from the database, up to its first damaged or missing batch.
 * @returns no batches if the one that contains `offset` is damaged, missing or deleted
 * @throws a PostgreSQL error until the damaged pages of a table have been salvaged
 */
export async function readIntact(
  store: Pick<Stores['batches'], 'read'>,
  {
    groupId,
    offset,
    bytesMax,
    flushedIndex,
  }: {
    readonly groupId: number
    readonly offset: number
    readonly bytesMax: number
    readonly flushedIndex?: number | undefined
  },
): Promise<{ readonly batches: readonly Uint8Array[]; readonly end: number }> {
  const page = await orFirstOnly(
    () => store.read(groupId, offset, bytesMax, flushedIndex),
    () => store.read(groupId, offset, 0, flushedIndex),
  )
  let end = offset
  let count = 0
  for (const bytes of page) {
    const extent = intactExtentOf(bytes)
    if (extent === undefined || extent.lastOffset < end) break
    if (count === 0 ? extent.baseOffset > end : extent.baseOffset !== end) break
    end = extent.lastOffset + 1
    count++
  }
  return { batches: page.slice(0, count), end }
}

/**
 * Returns true if every retained offset of a range has an intact batch.
 * @param task makes it read small pages, with the task's pause between them
 */
export async function isIntactRange(
  store: Pick<Stores['batches'], 'read' | 'extent'>,
  { groupId, from, to }: BatchRange,
  task?: Task,
): Promise<boolean> {
  const bytesMax = task === undefined ? PAGE_BYTES : PACED_PAGE_BYTES
  for (let offset = from; offset < to;) {
    if (offset > from) await task?.pause()
    const { end } = await readIntact(store, { groupId, offset, bytesMax })
    const next = end > offset ? end : ((await store.extent(groupId))?.logStart ?? to)
    if (next <= offset) return false
    offset = next
  }
  return true
}

/** Returns the first consecutive intact batches of a range. They begin after `from` if that offset is damaged or missing. */
export async function firstIntactRun(
  stores: Pick<Stores, 'snapshots' | 'damage'>,
  { groupId, from, to }: BatchRange,
): Promise<readonly (SnapshotBatches[number] & Extent)[]> {
  for (let at = from; at < to; at = (await stores.damage.nextBatchAfter(groupId, at)) ?? to) {
    const rows = await orFirstOnly(
      () => stores.snapshots.read({ groupId, fromOffset: at, nextOffset: to }),
      () => stores.snapshots.read({ groupId, fromOffset: at, nextOffset: at + 1 }),
    )
    const run: (SnapshotBatches[number] & Extent)[] = []
    for (const row of rows) {
      const extent = intactExtentOf(row.bytes)
      // The checksum does not cover the base offset.
      if (extent?.lastOffset !== row.lastOffset) break
      if (run.length > 0 && extent.baseOffset !== run.at(-1)!.lastOffset + 1) break
      run.push({ ...row, ...extent })
    }
    if (run.length > 0) return run
  }
  return []
}

/** Yields all intact batches of a range, in pages. */
export async function* intactRuns(
  stores: Pick<Stores, 'snapshots' | 'damage'>,
  range: BatchRange,
): AsyncIterable<readonly (SnapshotBatches[number] & Extent)[]> {
  let run = await firstIntactRun(stores, range)
  while (run.length > 0) {
    yield run
    run = await firstIntactRun(stores, { ...range, from: run.at(-1)!.lastOffset + 1 })
  }
}

/** One batch that does not decompress fails a whole query, which does not tell which batch it is. */
async function orFirstOnly<T>(
  readAll: () => Promise<readonly T[]>,
  readFirst: () => Promise<readonly T[]>,
): Promise<readonly T[]> {
  for (const read of [readAll, readFirst])
    try {
      return await read()
    } catch (error) {
      if (!isDamage(error) || damagedRelationOf(error) !== undefined) throw error
    }
  return []
}
