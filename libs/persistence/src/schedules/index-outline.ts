import type { ScheduleChanges } from '@sluice/partition'
import { sql } from 'kysely'
import type { Database } from '../connection/database.js'
import { EntryBuckets, EntrySum } from './entry-buckets.js'
import {
  ENTRY_ORDERS,
  type EntryOrder,
  type IndexEntry,
  readEntries,
  readTextOrder,
  type TextOrder,
  type WrittenEntries,
} from './index-entries.js'
import { checkIndex, type ScheduleIndexState } from './index-state.js'

const WORD_BITS = 30
const BLOCK_WORDS = 8
const BLOCK_BITS = WORD_BITS * BLOCK_WORDS

/**
 * What a broker remembers of a schedule index, in order to check each statement on it: which sequences it has, and the
 * counts and digests of its key ranges. Methods throw `IndexMismatch` on a difference.
 */
export class IndexOutline {
  readonly byDueTime: EntryBuckets
  readonly byName: EntryBuckets
  readonly byAccessKey: EntryBuckets
  readonly textOrder: TextOrder
  readonly #orders: readonly EntryBuckets[]
  /** A sparse bitmap. */
  readonly #sequences = new Map<number, number[]>()
  #state: ScheduleIndexState

  private constructor(db: Database, state: ScheduleIndexState, textOrder: TextOrder) {
    const bucketsOf = (order: EntryOrder) =>
      new EntryBuckets(order, (from, countMax) =>
        readEntries(db, this.#state, order, { from, countMax, textOrder }),
      )
    this.textOrder = textOrder
    this.#state = state
    this.byDueTime = bucketsOf(ENTRY_ORDERS.dueTime)
    this.byName = bucketsOf(ENTRY_ORDERS.name)
    this.byAccessKey = bucketsOf(ENTRY_ORDERS.accessKey)
    this.#orders = [this.byDueTime, this.byName, this.byAccessKey]
  }

  /** Reads all entries through each of the table's indexes, and compares them with the stored proof. */
  static async read(db: Database, state: ScheduleIndexState): Promise<IndexOutline> {
    const outline = new IndexOutline(db, state, await readTextOrder(db))
    const { byDueTime, byName, byAccessKey } = outline
    const [named, keyed] = [new EntrySum(), new EntrySum()]
    await byDueTime.scan((entry) => {
      outline.#mark(entry.sequence, true)
      if (entry.name !== null) named.add(entry)
      if (entry.name !== null && entry.keyId !== null) keyed.add(entry)
    })
    await byName.scan()
    await byAccessKey.scan()
    const { rows } = await sql<{ count: number; digest: number }>`
      SELECT row_count::float8 AS count, digest::float8 FROM row_proofs
      WHERE scope = ${state.id} AND table_name = 'scheduled_messages'`.execute(db)
    checkIndex(
      byDueTime.total.equals(rows[0] ?? new EntrySum()) && byDueTime.total.count === state.messageCount,
    )
    checkIndex(byName.total.equals(named) && byAccessKey.total.equals(keyed))
    return outline
  }

  get state(): ScheduleIndexState {
    return this.#state
  }

  has(sequence: number): boolean {
    const word = this.#sequences.get(Math.floor(sequence / BLOCK_BITS))?.[wordOf(sequence)] ?? 0
    return (word & bitOf(sequence)) !== 0
  }

  /** Call it before the commit: a damaged index can make a statement miss its row, or change another. */
  checkWritten(changes: ScheduleChanges, { unnamed, removed, added }: WrittenEntries): void {
    const publishing = new Set(changes.publishing.map(([, sequence]) => sequence))
    const published = new Set(changes.published.map(([, sequence]) => sequence))
    const gone = new Set(removed.map(({ sequence }) => sequence))
    const isLeft = (sequence: number): boolean => this.has(sequence) && !gone.has(sequence)
    const isCancelled = ({ name, sequence }: IndexEntry): boolean =>
      name !== null && changes.removedNames.has(name) && !publishing.has(sequence)
    const near = this.byName.cachedNear(Array.from(changes.removedNames, (name) => [name]))
    checkIndex(unnamed.every(({ sequence }) => publishing.has(sequence) && this.has(sequence)))
    checkIndex(
      removed.every((one) => this.has(one.sequence) && (published.has(one.sequence) || isCancelled(one))),
    )
    checkIndex(![...published].some(isLeft) && !near.some((one) => isCancelled(one) && isLeft(one.sequence)))
    const newCount = [...changes.added.keys()].filter((sequence) => !isLeft(sequence)).length
    checkIndex(added.length === newCount && !added.some(({ sequence }) => isLeft(sequence)))
  }

  advance(state: ScheduleIndexState, { unnamed, removed, added }: WrittenEntries): void {
    this.#state = state
    for (const entry of unnamed) {
      this.#change(entry, -1)
      this.#change({ ...entry, name: null, hash: entry.newHash }, 1)
    }
    for (const entry of removed) this.#change(entry, -1)
    for (const entry of added) this.#change(entry, 1)
  }

  async splitOversized(): Promise<void> {
    for (const buckets of this.#orders) await buckets.splitOversized()
  }

  #change(entry: IndexEntry, sign: 1 | -1): void {
    this.#mark(entry.sequence, sign === 1)
    for (const buckets of this.#orders) buckets.change(entry, sign)
  }

  #mark(sequence: number, isPresent: boolean): void {
    const block = Math.floor(sequence / BLOCK_BITS)
    let words = this.#sequences.get(block)
    if (words === undefined)
      this.#sequences.set(block, (words = Array.from({ length: BLOCK_WORDS }, () => 0)))
    if (isPresent) words[wordOf(sequence)]! |= bitOf(sequence)
    else words[wordOf(sequence)]! &= ~bitOf(sequence)
    if (!isPresent && words.every((word) => word === 0)) this.#sequences.delete(block)
  }
}

function wordOf(sequence: number): number {
  return Math.floor((sequence % BLOCK_BITS) / WORD_BITS)
}

function bitOf(sequence: number): number {
  return 1 << (sequence % WORD_BITS)
}
