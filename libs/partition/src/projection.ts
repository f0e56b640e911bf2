import type { DedupEntry, KeyOutcome } from '@sluice/domain'
import { invariant, TurnoverMap } from '@sluice/foundation'
import { Consumer } from './consumer.js'
import type { CursorOperation } from './cursor-operation.js'
import { blankCursor, grantOf, type Unread, unreadOf } from './cursor.js'
import { ConsumerLeases } from './leases/consumer-leases.js'
import { type BatchIdentity, advanceSequence, judgeSequence } from './producer-sequence.js'
import type { CursorGrant, SequenceRow } from './rows.js'
import type { PartitionState } from './state.js'

/** Keeps the hashes of dedup keys apart from idempotency keys, which clients can choose. */
const KEY_HASH_PREFIX = 'k'

export type AppendPlan =
  | { readonly kind: 'append'; readonly baseOffset: number }
  /** Stored already, or on its way in the entry at `index` (0: applied). */
  | { readonly kind: 'duplicate'; readonly baseOffset: number; readonly index: number }
  | { readonly kind: 'stale' }
  | { readonly kind: 'closed' }

/** What a request was given before. */
export interface EarlierGrant extends CursorGrant {
  /** The newest entry on its way that moves this consumer, perhaps the one that gives it; 0: all applied. */
  readonly index: number
}

interface Ahead<T> {
  readonly index: number
  readonly row: T
}

/**
 * A leader's view of its partition as it will be once everything in its log is applied.
 *
 * It is exact: a leader starts it after it has applied its own first entry, adds its proposals in log
 * order, and drops it when it stops leading. So offsets and cursors can be written into a command
 * when it is proposed, and every replica finds them right when it applies it.
 */
export class LeaderProjection {
  readonly #state: PartitionState
  #nextOffset: number
  #logStart: number
  /** A close is on its way, or applied. */
  #isClosed: boolean
  readonly #cursors = new TurnoverMap<number, Ahead<Consumer>>()
  readonly #sequences = new TurnoverMap<bigint, Ahead<SequenceRow>>()
  readonly #keys = new TurnoverMap<string, { readonly index: number; readonly known: KeyOutcome }>()
  // In log order; what is applied is removed from the front.
  #pending: {
    readonly index: number
    readonly consumerIds: readonly number[]
    readonly producerId: bigint
    readonly ids?: readonly string[]
  }[] = []

  constructor(state: PartitionState) {
    this.#state = state
    this.#nextOffset = state.nextOffset
    this.#logStart = state.logStart
    this.#isClosed = state.isClosed
  }

  /** Offset of the oldest message kept, once what is on its way is applied. */
  get logStart(): number {
    return this.#logStart
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** A close was proposed: nothing may be appended behind it. */
  closed(): void {
    this.#isClosed = true
  }

  planAppend(batch: BatchIdentity): AppendPlan {
    if (batch.producerId < 0n) return this.#append()
    const ahead = this.#sequences.get(batch.producerId)
    const verdict = judgeSequence(ahead?.row ?? this.#state.sequenceRow(batch.producerId), batch)
    switch (verdict.kind) {
      case 'new':
        return this.#append()
      case 'duplicate':
        return { kind: 'duplicate', baseOffset: verdict.baseOffset, index: ahead?.index ?? 0 }
      case 'stale':
        return { kind: 'stale' }
    }
  }

  appended(
    index: number,
    batch: BatchIdentity & { readonly maxTimestamp: number },
    baseOffset: number,
    entries: readonly DedupEntry[] = [],
  ): void {
    invariant(baseOffset === this.#nextOffset, 'a batch is proposed at the projected end')
    this.#nextOffset += batch.recordCount
    if (batch.producerId >= 0n) {
      const known = this.#sequences.get(batch.producerId)?.row ?? this.#state.sequenceRow(batch.producerId)
      const row = advanceSequence(known, batch, { baseOffset, at: batch.maxTimestamp })
      this.#sequences.set(batch.producerId, { index, row })
    }
    const ids: string[] = []
    for (const { id, keyHash, at, first } of entries) {
      const ahead = { index, known: { kind: 'stored', baseOffset: baseOffset + first, at } } as const
      this.#keys.set(id, ahead)
      ids.push(id)
      if (keyHash === undefined) continue
      this.#keys.set(KEY_HASH_PREFIX + keyHash, ahead)
      ids.push(KEY_HASH_PREFIX + keyHash)
    }
    this.#pending.push({ index, consumerIds: [], producerId: batch.producerId, ids })
  }

  /** What became of the messages sent under an id, and the entry on its way that says so (0: applied). */
  keyOutcome(id: string): { readonly known: KeyOutcome; readonly index: number } | undefined {
    const ahead = this.#keys.get(id)
    if (ahead !== undefined) return ahead
    const known = this.#state.keyOutcome(id)
    return known === undefined ? undefined : { known, index: 0 }
  }

  /** As `keyOutcome`, for the hash of a dedup key. Keys that were appended at or before `expiredAt` do not count. */
  dedupKeyOutcome(keyHash: string, expiredAt: number): ReturnType<LeaderProjection['keyOutcome']> {
    const ahead = this.#keys.get(KEY_HASH_PREFIX + keyHash)
    if (ahead !== undefined) return ahead
    const known = this.#state.dedupKeys.find(keyHash, expiredAt)
    return known === undefined ? undefined : { known, index: 0 }
  }

  /** Ids that were not known. */
  fenced(index: number, ids: readonly string[]): void {
    for (const id of ids) this.#keys.set(id, { index, known: { kind: 'fenced' } })
    this.#pending.push({ index, consumerIds: [], producerId: -1n, ids })
  }

  /** The start of the log moves to `logStart`, never back. */
  trimmed(index: number, logStart: number): void {
    this.#logStart = Math.max(this.#logStart, logStart)
    const consumerIds = [
      ...new Set([
        ...this.#state.leasingConsumers.keys(),
        ...this.#pending.flatMap((entry) => entry.consumerIds),
      ]),
    ]
    for (const consumerId of consumerIds) this.#ahead(consumerId, index).trim(this.#logStart)
    this.#pending.push({ index, consumerIds, producerId: -1n })
  }

  /** The consumer's next unread messages, counting what is on its way. */
  unread(consumerId: number): Unread {
    return unreadOf(this.#consumer(consumerId)?.row, this.#logStart)
  }

  /** The leases of a consumer, including the operations in flight. @param now in milliseconds since the epoch */
  leases(consumerId: number, now: number): ConsumerLeases {
    const consumer = this.#consumer(consumerId)
    const cursor = consumer?.row.cursor ?? 0
    return new ConsumerLeases({
      cursor,
      table: consumer?.table,
      logStart: this.#logStart,
      now,
      partitionBytes: this.#state.leaseBytes,
    })
  }

  /** Index of the newest entry on its way; 0 when there is none. */
  get newestIndex(): number {
    return this.#pending.at(-1)?.index ?? 0
  }

  /** What the request was given before, and the entry that gives it (0: applied). */
  earlierGrant(consumerId: number, requestId: string): EarlierGrant | undefined {
    const grant = grantOf(this.#consumer(consumerId)?.row, requestId)
    if (grant === undefined) return undefined
    return { ...grant, index: this.cursorIndex(consumerId) }
  }

  /** Index of the newest entry on its way that moves this consumer; 0 when there is none. */
  cursorIndex(consumerId: number): number {
    return this.#cursors.get(consumerId)?.index ?? 0
  }

  moved(index: number, operations: readonly CursorOperation[]): void {
    for (const operation of operations)
      this.#ahead(operation.consumerId, index).apply(operation, this.#logStart)
    this.#pending.push({ index, consumerIds: operations.map((o) => o.consumerId), producerId: -1n })
  }

  /** The state has applied everything up to `index`. */
  appliedTo(index: number): void {
    let done = 0
    for (const entry of this.#pending) {
      if (entry.index > index) break
      done++
      for (const id of entry.consumerIds)
        if (this.#cursors.get(id)?.index === entry.index) this.#cursors.delete(id)
      for (const id of entry.ids ?? []) if (this.#keys.get(id)?.index === entry.index) this.#keys.delete(id)
      if (entry.producerId >= 0n && this.#sequences.get(entry.producerId)?.index === entry.index)
        this.#sequences.delete(entry.producerId)
    }
    if (done > 0) this.#pending = this.#pending.slice(done)
  }

  #append(): AppendPlan {
    return this.#isClosed ? { kind: 'closed' } : { kind: 'append', baseOffset: this.#nextOffset }
  }

  #consumer(consumerId: number): Consumer | undefined {
    return this.#cursors.get(consumerId)?.row ?? this.#state.consumer(consumerId)
  }

  /** Returns this projection's own copy of a consumer, which it keeps until the entry at `index` is applied. */
  #ahead(consumerId: number, index: number): Consumer {
    const row =
      this.#cursors.get(consumerId)?.row ??
      this.#state.consumer(consumerId)?.copy() ??
      new Consumer(blankCursor(consumerId))
    this.#cursors.set(consumerId, { index, row })
    return row
  }
}
