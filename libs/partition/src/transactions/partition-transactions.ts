import { checkDerived } from '@sluice/foundation'
import type {
  AbortedRange,
  OpenTransaction,
  TransactionRow,
  TransactionsDelta,
  TransactionsSnapshot,
} from '../rows.js'
import { takeChanges } from '../tracked-rows.js'
import { AbortedRanges } from './aborted-ranges.js'
import { effectOf, type TransactionStep } from './transaction-step.js'

/** Per partition. Above this, the producer whose transaction ended first is evicted. */
export const ENDED_TRANSACTIONS_MAX = 1000

const EMPTY: TransactionsSnapshot = { producers: [], aborted: [], droppedEnd: 0 }

/** The applied transactions of one partition. */
export class PartitionTransactions {
  readonly #open = new Map<bigint, Extract<TransactionRow, { readonly isOpen: true }>>()
  /** Sorted by `endOrder`. */
  readonly #ended = new Map<bigint, TransactionRow>()
  readonly #aborted: AbortedRanges
  #firstOpenOffset: number | undefined
  #lastEndOrder = 0

  // The changes since the last drain.
  readonly #changed = new Set<bigint>()
  #newRanges: AbortedRange[] = []
  #hasDropped = false

  constructor({ producers, aborted, droppedEnd }: TransactionsSnapshot = EMPTY) {
    this.#aborted = new AbortedRanges(aborted, droppedEnd)
    for (const row of producers.toSorted((a, b) => endOrderOf(a) - endOrderOf(b))) this.#set(row)
    this.#changed.clear()
    this.#findFirstOpen()
  }

  get firstOpenOffset(): number | undefined {
    return this.#firstOpenOffset
  }

  get openCount(): number {
    return this.#open.size
  }

  get abortedCount(): number {
    return this.#aborted.all.length
  }

  get droppedEnd(): number {
    return this.#aborted.droppedEnd
  }

  open(): OpenTransaction[] {
    return [...this.#open.values()]
  }

  latest(producerId: bigint): TransactionRow | undefined {
    return this.#open.get(producerId) ?? this.#ended.get(producerId)
  }

  /** Also true for a deleted batch whose range may have been dropped, because a read can race with retention. */
  isAborted(producerId: bigint, offset: number): boolean {
    return this.#aborted.includes(producerId, offset)
  }

  /** Returns whether `isAborted` can be true for an offset in [from, to). */
  hasAborted(from: number, to: number): boolean {
    return this.#aborted.overlaps(from, to)
  }

  /** @param index the step's Raft log index */
  apply(step: TransactionStep, nextOffset: number, index: number): void {
    const { producerId } = step.transaction
    // The Raft log of a restored partition starts again at a lower index.
    const endOrder = Math.max(index, this.#lastEndOrder + 1)
    const effect = effectOf(this.latest(producerId), step, { nextOffset, endOrder })
    if (effect === undefined) return
    const heldOffset = this.#open.get(producerId)?.firstOffset
    this.#set(effect.row)
    if (heldOffset !== undefined && heldOffset === this.#firstOpenOffset) this.#findFirstOpen()
    if (effect.aborted === undefined) return
    this.#aborted.add(effect.aborted)
    this.#newRanges.push(effect.aborted)
  }

  appended(producerId: bigint, baseOffset: number): void {
    const open = this.#open.get(producerId)
    if (open === undefined || open.firstOffset !== undefined) return
    this.#set({ ...open, firstOffset: baseOffset })
    this.#firstOpenOffset ??= baseOffset
  }

  trim(logStart: number): void {
    if (!this.#aborted.dropBefore(logStart)) return
    this.#hasDropped = true
    this.#newRanges = this.#newRanges.filter(({ lastOffset }) => lastOffset >= logStart)
  }

  drain(): TransactionsDelta | undefined {
    if (this.#changed.size === 0 && !this.#hasDropped) return undefined
    const aborted = this.#newRanges
    this.#newRanges = []
    this.#hasDropped = false
    return {
      ...takeChanges(this.#changed, (id) => this.latest(id)),
      aborted,
      droppedEnd: this.#aborted.droppedEnd,
      firstOpenOffset: this.#firstOpenOffset,
    }
  }

  snapshot(): TransactionsSnapshot {
    return {
      producers: [...this.#open.values(), ...this.#ended.values()],
      aborted: this.#aborted.all.slice(),
      droppedEnd: this.#aborted.droppedEnd,
    }
  }

  checkConsistency(): void {
    this.#aborted.checkConsistency()
    checkDerived(
      'the indexes of transactions',
      this.#derived(),
      new PartitionTransactions(this.snapshot()).#derived(),
    )
  }

  #derived(): object {
    return { open: this.#open, ended: [...this.#ended], firstOpenOffset: this.#firstOpenOffset }
  }

  #set(row: TransactionRow): void {
    const { producerId } = row
    this.#changed.add(producerId)
    this.#ended.delete(producerId)
    if (row.isOpen) {
      this.#open.set(producerId, row)
      return
    }
    this.#open.delete(producerId)
    this.#ended.set(producerId, row)
    this.#lastEndOrder = row.endOrder
    if (this.#ended.size <= ENDED_TRANSACTIONS_MAX) return
    const oldest = this.#ended.keys().next().value!
    this.#ended.delete(oldest)
    this.#changed.add(oldest)
  }

  #findFirstOpen(): void {
    let first = Infinity
    for (const { firstOffset = Infinity } of this.#open.values()) first = Math.min(first, firstOffset)
    this.#firstOpenOffset = first === Infinity ? undefined : first
  }
}

/** @param nextOffset the partition's end offset */
export function abortOpenTransactions(
  snapshot: TransactionsSnapshot,
  nextOffset: number,
): TransactionsSnapshot {
  const transactions = new PartitionTransactions(snapshot)
  for (const transaction of transactions.open())
    transactions.apply({ kind: 'abort', transaction }, nextOffset, 0)
  return transactions.snapshot()
}

function endOrderOf(row: TransactionRow): number {
  return row.isOpen ? 0 : row.endOrder
}
