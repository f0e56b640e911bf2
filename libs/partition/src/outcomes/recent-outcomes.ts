import type { OutcomeSequence } from '@sluice/domain'
import { OffsetExtents } from '../consumer/offset-extents.js'
import type { LoggedOutcome } from '../consumer/outcome-line.js'
import { PairTree } from '../consumer/pair-tree.js'
import {
  FINAL_STATES,
  type FinalState,
  finalStateOf,
  isRemovedBy,
  type OutcomeChange,
  type OutcomeDelta,
  type OutcomeIdentity,
  type OutcomeRemoval,
  type OutcomeWindow,
} from './outcome-window.js'

/** The memory of a change apart from its strings, with headroom for the garbage collector. */
const CHANGE_BYTES = 400

function sizeOf(change: OutcomeChange): number {
  return 'states' in change ? CHANGE_BYTES : CHANGE_BYTES + change.text.length + change.progress.length
}

const isCut = (change: OutcomeChange): change is OutcomeRemoval =>
  'states' in change && change.to === Infinity
const offsetOf = (change: OutcomeChange): number => ('states' in change ? change.from : change.offset)
const bitOf = (state: FinalState): number => 1 << FINAL_STATES.indexOf(state)

const EXTENTS = new OffsetExtents<OutcomeChange>((change) => ({
  from: offsetOf(change),
  to: offsetOf(change) + 1,
  count: 1,
  kinds: 'states' in change ? 0 : bitOf(finalStateOf(change)),
}))

/**
 * The newest changes of one consumer's `OutcomeLog` on one replica: all that are not flushed, and some that are. They
 * override the database. How many there are differs between replicas, so the state machine never reads them.
 *
 * A change is _pending_ until `drain` hands it to a flush, then _flushing_, and _flushed_ once the database has it.
 * Only flushed changes can be freed.
 */
export class RecentOutcomes {
  /** The changes in the order of their sequence numbers. The first `#drainedCount` are flushing or flushed. */
  #changes: OutcomeChange[] = []
  #drainedCount = 0
  /** The newest change of each offset: an outcome, or a removal of that offset alone. */
  readonly #byOffset = new PairTree<OutcomeChange>()
  /** The removals that have no end, such as those of a seek. Each covers all offsets from its `from` on. */
  readonly #cuts: OutcomeRemoval[] = []
  #keptFrom: OutcomeWindow['keptFrom'] | undefined
  readonly #bytes = { pending: 0, flushing: 0, flushed: 0 }

  /** The size of the changes since the last `drain`. */
  get pendingBytes(): number {
    return this.#bytes.pending
  }

  get unflushedBytes(): number {
    return this.#bytes.pending + this.#bytes.flushing
  }

  get flushedBytes(): number {
    return this.#bytes.flushed
  }

  get isEmpty(): boolean {
    return this.#changes.length === 0 && this.#keptFrom === undefined
  }

  /** The sequence number of the oldest change here, if there is one. Every later change is here too. */
  get firstSequence(): OutcomeSequence | undefined {
    return this.#changes[0]?.sequence
  }

  get newest(): OutcomeChange | undefined {
    return this.#changes.at(-1)
  }

  /**
   * Returns the changes after `change`, which is an earlier value of `newest`. If it is `undefined` or has been freed,
   * all changes are returned.
   */
  after(change: OutcomeChange | undefined): readonly OutcomeChange[] {
    return this.#changes.slice(change === undefined ? 0 : this.#changes.lastIndexOf(change) + 1)
  }

  /**
   * Returns the newest outcome of an offset, or `removed`. With `undefined`, the outcome in the database applies,
   * unless `hides` is true for it.
   */
  at(offset: number): LoggedOutcome | 'removed' | undefined {
    const change = this.#byOffset.get(offset, 0)
    if (change === undefined) return undefined
    return 'states' in change || this.#isCutOff(change) ? 'removed' : change
  }

  /** Returns true if one of these changes removes or replaces `stored`, an outcome that was read from the database. */
  hides(stored: OutcomeIdentity): boolean {
    return this.at(stored.offset) !== undefined || this.#isCutOff(stored)
  }

  *within(from: number, to: number, states: readonly FinalState[] = FINAL_STATES): Generator<LoggedOutcome> {
    const kinds = states.reduce((bits, state) => bits | bitOf(state), 0)
    for (const change of EXTENTS.overlapping(this.#byOffset, { from, to, kinds }))
      if (!('states' in change) && !this.#isCutOff(change)) yield change
  }

  add(change: OutcomeChange): void {
    this.#changes.push(change)
    this.#bytes.pending += sizeOf(change)
    if (isCut(change)) this.#cuts.push(change)
    else this.#byOffset.set(offsetOf(change), 0, change)
  }

  expired(keptFrom: OutcomeWindow['keptFrom']): void {
    this.#keptFrom = keptFrom
  }

  drain(consumerId: number): OutcomeDelta | undefined {
    const changes = this.#changes.slice(this.#drainedCount)
    const keptFrom = this.#keptFrom
    if (changes.length === 0 && keptFrom === undefined) return undefined
    const removals: OutcomeRemoval[] = []
    const added: LoggedOutcome[] = []
    for (const change of changes)
      if ('states' in change) removals.push(change)
      else if (this.at(change.offset) === change) added.push(change)
    this.#drainedCount = this.#changes.length
    this.#keptFrom = undefined
    this.#bytes.flushing += this.#bytes.pending
    this.#bytes.pending = 0
    return { consumerId, removals, added, ...(keptFrom && { keptFrom }) }
  }

  /** Records that the database has everything that was drained. */
  flushed(): void {
    this.#bytes.flushed += this.#bytes.flushing
    this.#bytes.flushing = 0
  }

  /** Frees the oldest flushed changes, until at most `bytesMax` of them are left. */
  freeFlushed(bytesMax: number): void {
    let count = 0
    for (; this.#bytes.flushed > bytesMax; count++) {
      const change = this.#changes[count]!
      this.#bytes.flushed -= sizeOf(change)
      if (isCut(change)) this.#cuts.shift()
      else if (this.#byOffset.get(offsetOf(change), 0) === change) this.#byOffset.delete(offsetOf(change), 0)
    }
    if (count === 0) return
    this.#changes = this.#changes.slice(count)
    this.#drainedCount -= count
  }

  #isCutOff(outcome: OutcomeIdentity): boolean {
    for (const cut of this.#cuts)
      if (outcome.sequence < cut.sequence && isRemovedBy(outcome, cut)) return true
    return false
  }
}
