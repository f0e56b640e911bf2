import {
  type DedupEntry,
  delayedTicket,
  type FreedKeys,
  keyHashes,
  mayHaveDeadlines,
  ticketHash,
  UNNAMED_GROUP,
} from '@sluice/domain'
import { hashEach, invariant } from '@sluice/foundation'
import { type RowChanges, takeChanges } from '../tracked-rows.js'
import { type JobTicket, JobTickets } from './job-tickets.js'

/** About 40 MB per replica. */
export const HELD_KEYS_PER_PARTITION_MAX = 200_000

/** The newest message with a dedup key that has a `KeyHold`. */
export interface HeldKey {
  readonly hash: string
  readonly offset: number
  /** The due time of a delayed message, and otherwise the timestamp that the write manager assigned. */
  readonly at: number
  readonly appendedAt: number
  /** Absent for a delayed message. */
  readonly group?: string | undefined
  readonly consumerId?: number | undefined
  /** The hash of the message's own key, under which its group may have filed it. */
  readonly key?: number | undefined
  /** The row stays until the job is removed, and not only until it has finished. Absent for a delayed message. */
  readonly isKept?: true | undefined
  /** Set once a delayed message is cancelled. */
  readonly isCancelled?: true | undefined
}

export type HeldKeysChange =
  /** A key stays if a later message has taken it. */
  | { readonly removed: readonly (readonly [hash: string, offset: number])[] }
  /** Sets `isKept`, unless a later message has taken the key. */
  | { readonly kept: readonly (readonly [hash: string, offset: number])[] }
  /** Records the id of a group in the keys that were stored before it existed. */
  | { readonly group: string; readonly consumerId: number }
  /** Adds the tickets of duplicates. */
  | { readonly tickets: readonly JobTicket[] }

/**
 * The dedup keys of a partition that do not expire with the deduplication window, oldest first. Finishing or removing a
 * job changes nothing here: the leader looks at the group's leases whenever it needs to know.
 */
export class HeldKeys {
  /** They are stored and copied together with the keys. */
  readonly tickets: JobTickets
  readonly #rows: Map<string, HeldKey>
  readonly #changed = new Set<string>()
  /** The `windowStart` of the last search for orphaned tickets, unless anything has changed since. */
  #searchedAt: number | undefined
  /** No key from this offset on belongs to a job with a deadline. It is not stored, so it begins after the loaded keys. */
  #deadlinesEnd: number
  #keptCount = 0
  /** The number of keys that name each group without its consumer id. */
  readonly #unboundCounts = new Map<string, number>()

  constructor(rows: readonly (HeldKey | JobTicket)[] = []) {
    this.#rows = new Map(rows.filter((row) => !('ticketOf' in row)).map((row) => [row.hash, row]))
    for (const row of this.#rows.values()) this.#count(row, 1)
    this.#deadlinesEnd = rows.reduce((end, { offset }) => Math.max(end, offset + 1), 0)
    this.tickets = new JobTickets(
      rows.filter((row) => 'ticketOf' in row),
      (hash) => this.#noteChange(hash),
    )
  }

  get size(): number {
    return this.#rows.size
  }

  /** The number of keys with `isKept`. */
  get keptCount(): number {
    return this.#keptCount
  }

  /** Returns the groups that did not exist when a key named them, and whose creation the keys have not recorded since. */
  unboundGroups(): IteratorObject<string> {
    return this.#unboundCounts.keys()
  }

  get(hash: string): HeldKey | undefined {
    return this.#rows.get(hash)
  }

  all(): Iterable<HeldKey> {
    return this.#rows.values()
  }

  /** If this is false, no unique job from this offset on has a deadline, so the leader need not read its message. */
  mayHaveDeadlinesFrom(offset: number): boolean {
    return offset < this.#deadlinesEnd
  }

  add(
    entries: readonly DedupEntry[],
    batch: { readonly baseOffset: number; readonly bytes: Uint8Array },
    appendedAt: number,
  ): void {
    let keys: readonly (number | undefined)[] | undefined
    let hasDeadlines: boolean | undefined
    for (const { keyHash: hash, hold, tickets, first, at } of entries) {
      if (hash === undefined) continue
      const offset = batch.baseOffset + first
      for (const ticket of tickets ?? [])
        this.tickets.add({ hash: ticket, ticketOf: hash, offset, at: hold?.dueAt ?? at, appendedAt })
      if (hold === undefined) continue
      const { dueAt, group, consumerId } = hold
      const key = group === undefined ? undefined : (keys ??= keyHashes(batch.bytes))[first]
      if (group !== undefined && (hasDeadlines ??= mayHaveDeadlines(batch.bytes)))
        this.#deadlinesEnd = offset + 1
      this.#remove(hash)
      this.#set({
        hash,
        offset,
        at: dueAt ?? at,
        appendedAt,
        group,
        consumerId,
        key,
        isKept: group === undefined ? undefined : hold.isKept,
      })
    }
  }

  free({ released, cancelled }: FreedKeys): void {
    for (const hash of released) this.#remove(hash)
    for (const hash of cancelled) {
      const row = this.#rows.get(hash)
      if (row === undefined) continue
      this.#set({ ...row, isCancelled: true })
      // The next message with the key replaces the row. A row has no ticket base, so this ticket is only a position.
      const { offset, at, appendedAt } = row
      this.tickets.add({
        hash: ticketHash(hash, delayedTicket(offset, at)),
        ticketOf: hash,
        offset,
        at,
        appendedAt,
      })
    }
  }

  apply(change: HeldKeysChange): void {
    if ('tickets' in change) {
      for (const ticket of change.tickets) this.tickets.add(ticket)
      return
    }
    if ('removed' in change) {
      for (const [hash, offset] of change.removed)
        if (this.#rows.get(hash)?.offset === offset) this.#remove(hash)
      return
    }
    if ('kept' in change) {
      for (const [hash, offset] of change.kept) {
        const row = this.#rows.get(hash)
        if (row?.offset === offset) this.#set({ ...row, isKept: true })
      }
      return
    }
    for (const row of this.#rows.values())
      if (row.group === change.group && row.consumerId === undefined) this.#set({ ...row, ...change })
  }

  /**
   * Removes the tickets whose dedup keys were forgotten or reused at or before `expiredAt`.
   * @param windowStart the first offset in the partition's `DedupKeys`
   */
  expireTickets(
    windowStart: number,
    { now, expiredAt }: Readonly<Record<'now' | 'expiredAt', number>>,
  ): void {
    if (this.#searchedAt !== windowStart)
      this.tickets.markOrphans(
        now,
        ({ ticketOf, offset }) => offset >= windowStart || this.#rows.get(ticketOf)?.offset === offset,
      )
    this.tickets.expire(expiredAt)
    this.#searchedAt = windowStart
  }

  snapshot(): readonly (HeldKey | JobTicket)[] | undefined {
    return this.size + this.tickets.size === 0 ? undefined : [...this.all(), ...this.tickets.all()]
  }

  /** Omits the recent tickets, which only cache the stored ones. */
  capture(): Iterable<number> {
    return hashEach([...this.all()])
  }

  drain(): RowChanges<string, HeldKey | JobTicket> | undefined {
    if (this.#changed.size === 0) return undefined
    return takeChanges(this.#changed, (hash) => this.#rows.get(hash) ?? this.tickets.get(hash))
  }

  checkConsistency(): void {
    this.tickets.checkConsistency()
    let previous = 0
    let keptCount = 0
    for (const { hash, offset, group, isKept } of this.#rows.values()) {
      invariant(isKept !== true || group !== undefined, 'only the key of a job is kept')
      if (isKept === true) keptCount++
      invariant(offset >= previous, 'held keys are in offset order')
      invariant(this.tickets.get(hash) === undefined, 'a held key and a ticket never share a hash')
      previous = offset
    }
    invariant(keptCount === this.#keptCount, 'the kept keys are counted')
    const unboundCount = this.#unboundCounts.values().reduce((sum, count) => sum + count, 0)
    invariant(
      unboundCount === [...this.all()].filter(isUnbound).length,
      'the keys that wait for a missing group are counted',
    )
  }

  #set(row: HeldKey): void {
    this.#count(this.#rows.get(row.hash), -1)
    this.#count(row, 1)
    this.#rows.set(row.hash, row)
    this.#noteChange(row.hash)
  }

  #remove(hash: string): void {
    this.#count(this.#rows.get(hash), -1)
    if (this.#rows.delete(hash)) this.#noteChange(hash)
  }

  #count(row: HeldKey | undefined, change: 1 | -1): void {
    if (row?.isKept === true) this.#keptCount += change
    if (!isUnbound(row)) return
    const count = (this.#unboundCounts.get(row.group) ?? 0) + change
    if (count === 0) this.#unboundCounts.delete(row.group)
    else this.#unboundCounts.set(row.group, count)
  }

  #noteChange(hash: string): void {
    this.#changed.add(hash)
    this.#searchedAt = undefined
  }
}

function isUnbound(row: HeldKey | undefined): row is HeldKey & { readonly group: string } {
  return row?.group !== undefined && row.group !== UNNAMED_GROUP && row.consumerId === undefined
}
