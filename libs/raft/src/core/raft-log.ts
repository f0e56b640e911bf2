import { invariant, InvariantError } from '@sluice/foundation'
import type { Membership } from './membership.js'
import type { Entry, EntryKind, LogIndex, LogView, SnapshotMeta, Term } from './types.js'

/** Bytes added to each log entry's size, so that byte limits also bound the number of empty entries. */
const ENTRY_OVERHEAD_BYTES = 32

export interface LogPosition {
  readonly index: LogIndex
  readonly term: Term
}

/**
 * A write to the stored log, in order: reset the log to `snapshot`, discard entries from `truncateFrom` on, append
 * `entries`.
 */
export interface LogWrite {
  readonly snapshot: SnapshotMeta | undefined
  readonly truncateFrom: LogIndex | undefined
  readonly entries: readonly Entry[]
}

/** Shared by all idle logs, to save memory. Never modified. */
const NONE: never[] = []
export const NO_WRITE: LogWrite = { snapshot: undefined, truncateFrom: undefined, entries: NONE }

/** An in-flight write. Once it completes, the log is durable up to `last`. */
interface HandedOut {
  readonly persistId: number
  last: LogIndex
}

/**
 * The log as the Raft algorithm sees it: the entries already passed ("handed out") to storage, followed by pending
 * entries that the next `handOut` passes on.
 *
 *     truncated │ durable │ handed out, not durable yet │ pending │
 *               └──────────── LogView ──────────────────┘
 *
 * Writes become durable in the order in which they were handed out. If an in-flight entry is overwritten,
 * the completion of its write does not make the replacement durable, even with the same index and term.
 * Discarding a suffix therefore also shortens every in-flight write.
 */
export class RaftLog {
  readonly membership: Membership
  readonly #view: LogView
  #restored: SnapshotMeta | undefined
  #pending: Entry[] = NONE
  /** The first index that has not been passed to storage. */
  #pendingFrom: LogIndex
  #truncateFrom: LogIndex | undefined
  #durableIndex: LogIndex
  #handedOut: HandedOut[] = NONE

  constructor(view: LogView, membership: Membership) {
    this.#view = view
    this.membership = membership
    this.#pendingFrom = view.lastIndex + 1
    this.#durableIndex = view.lastIndex
  }

  get compactedIndex(): LogIndex {
    return this.#restored?.index ?? this.#view.compactedIndex
  }

  get lastIndex(): LogIndex {
    return this.#pendingFrom + this.#pending.length - 1
  }

  get lastTerm(): Term {
    return this.knownTerm(this.lastIndex)
  }

  get durableIndex(): LogIndex {
    return this.#durableIndex
  }

  get hasPending(): boolean {
    return this.#restored !== undefined || this.#truncateFrom !== undefined || this.#pending.length > 0
  }

  /** Returns `undefined` if the entry was truncated or does not exist. Index 0 has term 0. */
  term(index: LogIndex): Term | undefined {
    if (index >= this.#pendingFrom) return this.#pending[index - this.#pendingFrom]?.term
    if (this.#restored !== undefined) return index === this.#restored.index ? this.#restored.term : undefined
    return index === 0 && this.#view.compactedIndex === 0 ? 0 : this.#view.term(index)
  }

  knownTerm(index: LogIndex): Term {
    const term = this.term(index)
    if (term === undefined) throw new InvariantError(`entry ${index} must be in the log`)
    return term
  }

  costBytes(index: LogIndex): number {
    const pending = index - this.#pendingFrom
    const size = pending < 0 ? this.#view.sizeBytes(index) : this.#pending[pending]!.data.length
    return size + ENTRY_OVERHEAD_BYTES
  }

  static proposalCostBytes(sizeBytes: number): number {
    return sizeBytes + ENTRY_OVERHEAD_BYTES
  }

  /**
   * Returns true if a candidate's log, which ends at `last`, is at least as up to date as this node's log.
   * Raft paper §5.4.1: "If the logs have last entries with different terms, then the log with the
   * later term is more up-to-date. If the logs end with the same term, then whichever log is longer
   * is more up-to-date."
   */
  isUpToDate(last: LogPosition): boolean {
    const ours = this.lastTerm
    return last.term > ours || (last.term === ours && last.index >= this.lastIndex)
  }

  /**
   * Returns the last log position at or before `from` whose term is not above `from.term`, which is where the leader's
   * and a follower's logs may match. Both use it after a rejected append to skip a whole term at a time (Raft paper
   * §5.3, end). The search stops at the log's truncation point.
   */
  conflictBackOff(from: LogPosition): LogPosition {
    let index = Math.min(from.index, this.lastIndex)
    if (index < this.compactedIndex) return { index, term: 0 }
    let term = this.knownTerm(index)
    while (term > from.term && index > this.compactedIndex) term = this.knownTerm(--index)
    return { index, term }
  }

  appendOwn(term: Term, kind: EntryKind, data: Uint8Array): void {
    this.#add({ index: this.lastIndex + 1, term, kind, data })
  }

  /** Appends from `entries[at]`, which must directly follow the log's last entry. */
  appendReceived(entries: readonly Entry[], at: number): void {
    invariant(
      entries[at]!.index === this.lastIndex + 1,
      'entries from the leader must directly follow the last Raft log entry',
    )
    for (let i = at; i < entries.length; i++) this.#add(entries[i]!)
  }

  /** Discards the log entries from `index` on. The caller must have checked that none of them is committed. */
  truncate(index: LogIndex): void {
    this.membership.truncated(index)
    if (index >= this.#pendingFrom) {
      this.#pending = this.#pending.slice(0, index - this.#pendingFrom)
      return
    }
    this.#pending = NONE
    this.#pendingFrom = index
    this.#truncateFrom = Math.min(index, this.#truncateFrom ?? index)
    this.#durableIndex = Math.min(this.#durableIndex, index - 1)
    for (const write of this.#handedOut) write.last = Math.min(write.last, index - 1)
  }

  restore(snapshot: SnapshotMeta): void {
    this.#restored = snapshot
    this.#pending = NONE
    this.#pendingFrom = snapshot.index + 1
    this.#truncateFrom = undefined
    this.#durableIndex = 0
    for (const write of this.#handedOut) write.last = 0
    this.membership.restored(snapshot.index, snapshot.configuration)
  }

  /** Returns the pending changes as one write, which the stored log must reflect before the next call. */
  handOut(persistId: number): LogWrite {
    if (!this.hasPending) return NO_WRITE
    this.membership.compacted(this.#view.compactedIndex)
    const snapshot = this.#restored
    const truncateFrom = this.#truncateFrom
    const entries = this.#pending
    const stored = truncateFrom ?? (snapshot ?? { index: this.#view.lastIndex }).index + 1
    invariant(
      this.#pendingFrom === stored,
      'the stored Raft log must contain every entry that was submitted to it',
    )
    if (entries.length > 0 || snapshot !== undefined) {
      const write = { persistId, last: this.lastIndex }
      if (this.#handedOut.length === 0) this.#handedOut = [write]
      else this.#handedOut.push(write)
    }
    this.#pendingFrom += entries.length
    this.#pending = NONE
    this.#truncateFrom = undefined
    this.#restored = undefined
    return { snapshot, truncateFrom, entries }
  }

  persisted(persistId: number): void {
    const writes = this.#handedOut
    while (writes.length > 0 && writes[0]!.persistId <= persistId)
      this.#durableIndex = Math.max(this.#durableIndex, writes.shift()!.last)
    if (writes.length === 0) this.#handedOut = NONE
  }

  #add(entry: Entry): void {
    const kept = this.membership.appended(entry)
    if (this.#pending.length === 0) this.#pending = [kept]
    else this.#pending.push(kept)
  }
}
