import { type DedupEntry, type KeyOutcome, type LocatedEntry, NO_IDEMPOTENCY_KEY } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { FencedKey, StoredDedupEntries } from '../rows.js'
import { DuplicateBudget } from './duplicate-budget.js'
import { IdRing } from './id-ring.js'
import { LostOffsets } from './lost-offsets.js'

/** Idempotency keys per partition: 13 seconds at 5,000 keys per second, or ten minutes at 100 per second. */
export const DUPLICATE_WINDOW_CALLS = 65_536
/** Number of minutes for which an idempotency key is remembered. */
const AGES = 10
export const DUPLICATE_WINDOW_MS = AGES * 60_000

const FENCED_OFFSET = -1
/** The fields of a key: its first message's offset, and its timestamp. */
const OFFSET = 0
const AT = 1

/**
 * A partition's recent idempotency keys and their outcomes. Only the leader checks for duplicates, so replicas need not
 * evict keys at the same moment.
 */
export class DuplicateWindow {
  readonly lost = new LostOffsets()
  readonly #budget: DuplicateBudget
  readonly #ring = new IdRing(2)
  /** The number of keys added in each minute, oldest first. */
  #ages = [0]
  /** The keys that were fenced since the last `drain`. */
  #fenced: FencedKey[] = []

  constructor(budget = new DuplicateBudget()) {
    this.#budget = budget
    budget.open(this)
  }

  get size(): number {
    return this.#ring.size
  }

  get(id: string): KeyOutcome | undefined {
    const position = this.#ring.find(id)
    if (position === undefined) return undefined
    const baseOffset = this.#ring.field(position, OFFSET)
    if (baseOffset === FENCED_OFFSET) return { kind: 'fenced' }
    if (this.lost.has(baseOffset)) return undefined
    return { kind: 'stored', baseOffset, at: this.#ring.field(position, AT) }
  }

  /** Returns the fenced keys, oldest first. The other keys are stored in their batches. */
  snapshot(nextOffset: number): readonly FencedKey[] {
    const ids: string[] = []
    for (let position = 0; position < this.size; position++)
      if (this.#ring.field(position, OFFSET) === FENCED_OFFSET)
        ids.push(Buffer.from(this.#ring.idAt(position)).toString('hex'))
    return ids.filter((id) => this.get(id)?.kind === 'fenced').map((id) => ({ id, end: nextOffset }))
  }

  /** No fenced key is certain to be on every replica: each evicts them by its own load, within ten minutes. */
  capture(): Iterable<number> {
    return []
  }

  drain(): readonly FencedKey[] | undefined {
    return this.#fenced.length === 0 ? undefined : this.#fenced.splice(0).slice(-DUPLICATE_WINDOW_CALLS)
  }

  /** Adds stored keys in log order, because the oldest are evicted first. */
  load(batches: readonly StoredDedupEntries[] = [], fenced: readonly FencedKey[] = []): void {
    let next = 0
    const fenceUpTo = (end: number): void => {
      for (; next < fenced.length && fenced[next]!.end <= end; next++)
        this.add(fenced[next]!.id, { kind: 'fenced' })
    }
    for (const { baseOffset, entries } of batches) {
      fenceUpTo(baseOffset)
      this.addBatch(entries, baseOffset)
    }
    fenceUpTo(Infinity)
  }

  addBatch(entries: readonly DedupEntry[], baseOffset: number): void {
    for (const { id, at, first, keyHash } of entries)
      if (keyHash === undefined || id !== NO_IDEMPOTENCY_KEY)
        this.add(id, { kind: 'stored', baseOffset: baseOffset + first, at })
  }

  /** Like `addBatch`, for encoded entries without dedup keys. */
  addPacked(packed: Uint8Array, entries: readonly LocatedEntry[], baseOffset: number): void {
    for (const { idAt, at, first } of entries) {
      this.#reserveOne()
      this.#ring.push(packed, [baseOffset + first, at], idAt)
    }
  }

  fence(id: string, nextOffset: number): void {
    if (this.get(id) !== undefined) return
    this.add(id, { kind: 'fenced' })
    this.#fenced.push({ id, end: nextOffset })
    // Older fenced keys would not fit in the window anyway, so the list is capped during a database outage.
    if (this.#fenced.length >= 2 * DUPLICATE_WINDOW_CALLS)
      this.#fenced = this.#fenced.slice(-DUPLICATE_WINDOW_CALLS)
  }

  /**
   * Adding an existing key restarts its ten-minute lifetime.
   * @param id 32 hexadecimal digits
   */
  add(id: string, known: KeyOutcome): void {
    this.#reserveOne()
    this.#ring.push(id, known.kind === 'fenced' ? [FENCED_OFFSET, 0] : [known.baseOffset, known.at])
  }

  /** Evicts the idempotency keys that were added ten minutes ago. Call it once a minute. */
  grow(): void {
    this.#ages.push(0)
    if (this.#ages.length > AGES) {
      this.forget(this.#ages[0]!)
      this.#ages.shift()
    }
    this.#ring.shrink()
  }

  /** Evicts the oldest keys. */
  forget(count: number): void {
    for (let i = 0; i < count; i++) this.#forgetOldest()
  }

  /** Frees the keys' share of the budget. The window must not be used afterwards. */
  close(): void {
    this.#budget.close(this)
    this.#ring.clear()
  }

  checkConsistency(): void {
    this.#ring.checkConsistency()
    invariant(
      this.#ages.reduce((sum, count) => sum + count) === this.size,
      'each idempotency key has one age',
    )
  }

  #reserveOne(): void {
    if (this.size === DUPLICATE_WINDOW_CALLS) this.#forgetOldest()
    this.#budget.takeOne()
    this.#ages[this.#ages.length - 1]!++
  }

  #forgetOldest(): void {
    this.#ring.removeOldest()
    this.#budget.freeOne()
    this.#ages[this.#ages.findIndex((added) => added > 0)]!--
  }
}
