import { SerialQueue } from '@sluice/foundation'
import { sql } from 'kysely'
import { makeSlice, newestSlice, tableOf } from './batch-slices.js'
import { compressionTarget, isCompressed, markCompressed } from './compressed-slices.js'
import { prepared } from '../connection/prepared-statements.js'
import type { Database } from '../connection/database.js'
import {
  compressingSlices,
  type CompressionPolicy,
  type CompressionStep,
  SliceCompression,
} from './slice-compression.js'
import { moveChunk, PIECE_BYTES, type Route, TO_NEWEST } from './slice-moves.js'
import { type OnRepaired, ownersOf, reindexSlice, repairRanges, repairSliceList } from './slice-repair.js'
import { shareOf, type SliceShare } from './slice-shares.js'
import { ChangedSlices, type SliceUsage, usageOf } from './slice-usage.js'

const MIB = 1024 * 1024
const SLICE_BYTES = 256 * MIB
/** A rewrite needs free space for a slice's retained batches, so a small disk gets smaller slices. */
const SLICES_PER_DISK = 64
/** A slice whose retained share is below this is rewritten at once. */
const SPARSE_SHARE = 0.25
/**
 * A slice whose retained share is below this is rewritten once nothing has been deleted from it for `STABLE_ROUNDS`.
 * Waiting avoids copying batches that retention is about to delete.
 */
export const STABLE_SHARE = 0.7
const STABLE_ROUNDS = 6
/** When disk space is low, a slice is rewritten as soon as its retained share has fallen by this much. */
const LOW_SPACE_LOSS = 0.1
/** A slice that still receives batches is replaced early only to free this much space, or the smaller amount once it is stable. */
const OPEN_WASTE_BYTES = 8 * MIB
const OPEN_STABLE_WASTE_BYTES = MIB
/** A round starts no further scan or rewrite after this much work. */
const ROUND_SCANNED_ROWS = 500_000
const ROUND_MOVED_BYTES = 512 * MIB
/** A slice whose batches no range accounts for is repaired at most once in this many rounds. */
const REPAIR_ROUNDS = 30
/** Limits how long dropping a slice blocks reads. A longer query postpones the drop. */
const LOCK_TIMEOUT_MS = 250
/** How long a drop first waits for the flush in flight, which blocks no read. */
const FLUSH_TIMEOUT_MS = 2000
const LOCK_NOT_AVAILABLE = '55P03'

export interface SliceSpace {
  readonly totalBytes: number
  /** How much a rewrite may add to the disk. */
  readonly spareBytes: number
  /** How much may be added before space is low. */
  readonly headroomBytes: number
  /** True if publishing has stopped, or is about to. */
  readonly isLow: boolean
}

const UNLIMITED: SliceSpace = {
  totalBytes: Infinity,
  spareBytes: Infinity,
  headroomBytes: Infinity,
  isLow: false,
}
const NOTHING_TO_COMPRESS: CompressionStep = { hasMore: false, dueAt: Infinity, pendingBytes: 0, workMs: 0 }

export interface SliceOptions {
  readonly sliceBytes?: number
  /** Measures the disk, or returns `undefined` if its size is unknown. */
  readonly space?: () => Promise<SliceSpace | undefined>
  /** Enables `compress`, for a database that stores new batches uncompressed. */
  readonly compression?: CompressionPolicy | undefined
  /** Returns true if the metadata records that this broker's replica of a partition was deleted or moved away. */
  readonly isGone?: (groupId: number) => boolean
  readonly onRepaired?: OnRepaired
}

/** Opens, rewrites, compresses and drops the slices of one database. */
export class BatchSlices {
  readonly #db: Database
  readonly #sliceBytes: number
  readonly #space: () => Promise<SliceSpace>
  readonly #compression: SliceCompression | undefined
  readonly #isGone: (groupId: number) => boolean
  readonly #onRepaired: OnRepaired
  /** The slices that still had batches after their ranges were repaired, with the round of that repair. */
  readonly #occupied = new Map<number, number>()
  readonly #changed = new ChangedSlices()
  /** The round in which each slice that awaits a rewrite last changed. */
  readonly #waiting = new Map<number, { readonly fingerprint: string; readonly round: number }>()
  #round = 0
  #isSettled = false
  /** The slice at which the last round ran out of scans. */
  #resumeAt = 0
  readonly #openings = new SerialQueue()
  /** Keeps reclamation and compression apart, because each drops slices that the other may be moving batches to or from. */
  readonly #rewrites = new SerialQueue()

  constructor(
    db: Database,
    { sliceBytes = SLICE_BYTES, space, compression, isGone, onRepaired }: SliceOptions = {},
  ) {
    this.#isGone = isGone ?? (() => false)
    this.#onRepaired = onRepaired ?? (() => undefined)
    this.#db = db
    this.#sliceBytes = sliceBytes
    this.#space = async () => (await space?.()) ?? UNLIMITED
    this.#compression =
      compression &&
      new SliceCompression(db, compression, {
        headroomBytes: async () => (await this.#space()).headroomBytes,
        close: (slice) => this.#close(slice),
        prepareTarget: (source, bytes) => this.#prepareTarget(source, bytes),
        noteMoved: (source) => this.#changed.unsettle(source),
        freeSample: () => truncateCompressing(db),
        drop: async (slice) => (await this.#isVacant(slice)) && this.#drop(slice),
      })
  }

  /** True if another round would do nothing, unless the batches or the free space change. */
  get isSettled(): boolean {
    return this.#isSettled
  }

  /**
   * Runs one round of space reclamation: drops the empty slices, then rewrites the sparse ones by moving their retained
   * batches to the newest slice, or from a compressed slice to another. Each slice is dropped before the next is
   * rewritten, so the disk holds second copies of one slice's batches at a time.
   */
  tidy(): Promise<{ readonly dropped: number }> {
    return this.#rewrites.run(() => this.#tidy())
  }

  /** Takes one short step of background compression. */
  async compress(): Promise<CompressionStep> {
    const compression = this.#compression
    return compression === undefined ? NOTHING_TO_COMPRESS : this.#rewrites.run(() => compression.step())
  }

  /** Creates a new slice if the newest is full. It may be called while `tidy` or `compress` runs. */
  async openNext(): Promise<void> {
    const { rows } = await prepared<{ newest: number; count: number; bytes: number | null }>`
      SELECT max(slice) AS newest, count(*) AS count,
        pg_total_relation_size(to_regclass('record_batches_' || max(slice))) AS bytes
      FROM batch_slices`.execute(this.#db)
    const { newest, count, bytes } = rows[0]!
    if ((bytes ?? 0) >= (await this.#fullBytes(count))) await this.#close(newest)
  }

  async #fullBytes(sliceCount: number): Promise<number> {
    // More slices than fit on the measured disk mean that the database is on another one.
    if (sliceCount > SLICES_PER_DISK) return this.#sliceBytes
    return Math.min(this.#sliceBytes, (await this.#space()).totalBytes / SLICES_PER_DISK)
  }

  async #tidy(): Promise<{ readonly dropped: number }> {
    this.#round++
    await truncateCompressing(this.#db)
    this.#isSettled = false
    await repairSliceList(this.#db, this.#onRepaired)
    await this.openNext()
    const newest = await newestSlice(this.#db)
    const used: SliceUsage[] = []
    let dropped = 0
    for (const usage of await usageOf(this.#db, [...(await this.#changed.find(this.#db, newest)), newest])) {
      if (usage.kept > 0 || usage.slice === newest) used.push(usage)
      else if (!(await this.#isVacant(usage.slice))) continue
      else if (await this.#drop(usage.slice)) dropped++
      else return { dropped }
    }
    let movedBytes = 0
    for (const sparse of await this.#findSparse(used, newest)) {
      const bytes = retainedBytesOf(sparse)
      if (movedBytes >= ROUND_MOVED_BYTES || bytes > (await this.#space()).spareBytes) break
      if (!(await this.#rewrite(sparse.slice, bytes))) break
      movedBytes += bytes
      dropped++
    }
    return { dropped }
  }

  /** Returns the slices that are due for a rewrite, the cheapest first. */
  async #findSparse(used: readonly SliceUsage[], newest: number): Promise<readonly SliceShare[]> {
    const { isLow } = await this.#space()
    const compresses = this.#compression !== undefined
    const target = compresses ? await compressionTarget(this.#db) : undefined
    // Compression empties these itself, but stops when space is low.
    const compressing = compresses && !isLow ? await compressingSlices(this.#db) : []
    const start = Math.max(
      0,
      used.findIndex(({ slice }) => slice >= this.#resumeAt),
    )
    const sparse: SliceShare[] = []
    let scannedRows = 0
    let isWaiting = false
    for (const usage of [...used.slice(start), ...used.slice(0, start)]) {
      const { slice } = usage
      if (scannedRows >= ROUND_SCANNED_ROWS) {
        this.#resumeAt = slice
        break
      }
      if (compressing.includes(slice)) continue
      const isOpen = slice === newest || slice === target?.slice
      const measured = await shareOf(this.#db, usage, isOpen)
      scannedRows += measured.scannedRows
      if (measured.share < STABLE_SHARE) {
        if (isDue(measured, { isOpen, mayWait: !this.#isStable(measured) && !isLow })) sparse.push(measured)
        else isWaiting ||= isDue(measured, { isOpen, mayWait: false })
      } else if (isLow && measured.share <= measured.peakShare - LOW_SPACE_LOSS) sparse.push(measured)
      else if (!isOpen) this.#changed.settle(slice)
    }
    this.#isSettled = sparse.length === 0 && !isWaiting && scannedRows < ROUND_SCANNED_ROWS
    return sparse.sort((a, b) => retainedBytesOf(a) - retainedBytesOf(b))
  }

  #isStable({ slice, fingerprint }: SliceShare): boolean {
    const known = this.#waiting.get(slice)
    if (known?.fingerprint === fingerprint) return this.#round - known.round >= STABLE_ROUNDS
    this.#waiting.set(slice, { fingerprint, round: this.#round })
    return false
  }

  /** Returns false if the slice is still there. A later round continues. */
  async #rewrite(slice: number, retainedBytes: number): Promise<boolean> {
    await this.#close(slice)
    const route = await this.#routeFrom(slice, retainedBytes)
    // Other brokers may be writing to the same disk.
    while (await moveChunk(this.#db, slice, route)) if ((await this.#space()).spareBytes < PIECE_BYTES) break
    return (await this.#isVacant(slice)) && this.#drop(slice)
  }

  /** In the newest slice, compressed batches would have to move again with the uncompressed ones. */
  async #routeFrom(slice: number, retainedBytes: number): Promise<Route> {
    if (this.#compression === undefined || !(await isCompressed(this.#db, slice))) return TO_NEWEST
    await this.#prepareTarget(slice, retainedBytes)
    return { ...TO_NEWEST, destination: async (transaction) => (await compressionTarget(transaction))?.slice }
  }

  async #prepareTarget(source: number, bytes: number): Promise<void> {
    const target = await compressionTarget(this.#db)
    const { rows } = await sql<{ count: number }>`SELECT count(*) FROM batch_slices`.execute(this.#db)
    const fullBytes = await this.#fullBytes(rows[0]!.count)
    if (target !== undefined && target.slice !== source && target.sizeBytes + bytes <= fullBytes) return
    // Every version flushes to the slice with the highest number, so the target needs a slice after it.
    await this.#open(async (transaction, newest) => {
      await addSlice(transaction, newest + 1)
      await addSlice(transaction, newest + 2)
      await markCompressed(transaction, newest + 1)
    })
  }

  /** Creates the slice after this one, unless it exists. */
  #close(slice: number): Promise<void> {
    return this.#open(async (transaction, newest) => {
      if (newest === slice) await addSlice(transaction, slice + 1)
    })
  }

  #open(add: (transaction: Database, newest: number) => Promise<void>): Promise<void> {
    return this.#openings.run(() =>
      this.#db.transaction().execute(async (transaction) => add(transaction, await newestSlice(transaction))),
    )
  }

  /** Checks the slice's own rows, because a missing range, index entry or partition state does not permit a deletion. */
  async #isVacant(slice: number): Promise<boolean> {
    const owners = await ownersOf(this.#db, slice)
    if (!owners.some(({ isStored }) => isStored)) return owners.every(({ groupId }) => this.#isGone(groupId))
    const isRepairDue = this.#round >= (this.#occupied.get(slice) ?? -Infinity) + REPAIR_ROUNDS
    if (!isRepairDue || (await usageOf(this.#db, [slice])).some(({ kept }) => kept > 0)) return false
    await reindexSlice(this.#db, slice)
    await repairRanges(this.#db, slice, this.#onRepaired)
    this.#occupied.set(slice, this.#round)
    return this.#isVacant(slice)
  }

  /** Returns false if another transaction holds a lock, or the slice still has retained batches. */
  async #drop(slice: number): Promise<boolean> {
    try {
      return await this.#db.transaction().execute(async (transaction) => {
        // A flush that has chosen its slice holds a lock on the first table, and every reader on the second.
        await lock(transaction, 'batch_slices', FLUSH_TIMEOUT_MS)
        await lock(transaction, 'record_batches', LOCK_TIMEOUT_MS)
        // A flush that began while this slice was the newest may have written to it.
        if ((await usageOf(transaction, [slice])).some(({ kept }) => kept > 0)) return false
        await sql`DROP TABLE ${sql.table(tableOf(slice))}`.execute(transaction)
        await transaction.deleteFrom('batch_ranges').where('slice', '=', slice).execute()
        await transaction.deleteFrom('batch_slices').where('slice', '=', slice).execute()
        this.#waiting.delete(slice)
        this.#occupied.delete(slice)
        return true
      })
    } catch (error) {
      if ((error as { code?: unknown }).code === LOCK_NOT_AVAILABLE) return false
      throw error
    }
  }
}

async function addSlice(transaction: Database, slice: number): Promise<void> {
  await makeSlice(transaction, slice)
  await transaction.insertInto('batch_slices').values({ slice }).execute()
}

/** Frees the dead rows that joined batches and samples leave behind. No transaction commits a live row to this table. */
async function truncateCompressing(db: Database): Promise<void> {
  const { rows } = await sql`SELECT WHERE pg_relation_size('compressing_batches') > 0`.execute(db)
  if (rows.length === 0) return
  try {
    await db.transaction().execute(async (transaction) => {
      await lock(transaction, 'compressing_batches', LOCK_TIMEOUT_MS)
      await sql`TRUNCATE compressing_batches`.execute(transaction)
    })
  } catch (error) {
    if ((error as { code?: unknown }).code !== LOCK_NOT_AVAILABLE) throw error
  }
}

async function lock(transaction: Database, table: string, timeoutMs: number): Promise<void> {
  await sql`SET LOCAL lock_timeout = ${sql.lit(timeoutMs)}`.execute(transaction)
  await sql`LOCK TABLE ONLY ${sql.table(table)} IN ACCESS EXCLUSIVE MODE`.execute(transaction)
}

/** Decides whether to rewrite a slice whose retained share is below `STABLE_SHARE`. */
function isDue(
  { share, sizeBytes }: SliceShare,
  { isOpen, mayWait }: { readonly isOpen: boolean; readonly mayWait: boolean },
): boolean {
  if (mayWait && share >= SPARSE_SHARE) return false
  return !isOpen || (1 - share) * sizeBytes >= (mayWait ? OPEN_WASTE_BYTES : OPEN_STABLE_WASTE_BYTES)
}

function retainedBytesOf({ share, sizeBytes }: SliceShare): number {
  return share * sizeBytes
}
