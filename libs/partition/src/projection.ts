import { type DedupEntry, type KeyOutcome, SCHEDULER_SOURCE, type SourcePosition } from '@sluice/domain'
import { invariant, TurnoverMap } from '@sluice/foundation'
import { Consumer } from './consumer/consumer.js'
import type { CursorOperation } from './consumer/cursor-operation.js'
import {
  blankCursor,
  deliveryOf,
  PENDING_DELIVERIES_MAX,
  pendingOf,
  type Unread,
  unreadOf,
} from './consumer/cursor.js'
import { ConsumerLeases } from './consumer/consumer-leases.js'
import { countOf } from './consumer/lease.js'
import {
  type BatchIdentity,
  advanceSequence,
  judgeAcross,
  judgeSequence,
  type StrictSequence,
  type TransactionalWriter,
} from './dedup/producer-sequence.js'
import { readRequestId, REQUEST_ID_BYTES } from './entries/request-id.js'
import type { OffsetSpan } from './offset-span.js'
import { PrioritySpans } from './priority-spans.js'
import type { CursorDelivery, SequenceRow, SourceRow } from './rows.js'
import type { PartitionState } from './state.js'
import { ProjectedTransactions, type TransactionFault } from './transactions/projected-transactions.js'

type ReopenListener = (consumerId: number, offset: number, cause: 'redrive' | 'set') => void

/** Per partition. */
export const SOURCES_MAX = 1000

/** Dedup key hashes share a map with idempotency keys, which clients choose freely, so the two could collide. */
const KEY_HASH_PREFIX = 'k'

type AppendPlan =
  | { readonly kind: 'append'; readonly baseOffset: number }
  /**
   * The batch is a retry. The original is in the pending Raft log entry at `index`, or already applied if that is 0.
   */
  | { readonly kind: 'duplicate'; readonly baseOffset: number; readonly index: number }
  | { readonly kind: 'stale' }
  | { readonly kind: 'rejected'; readonly fault: TransactionFault }
  | { readonly kind: 'closed' }

/** `known` is the newest batch of that source. */
export type SourcePlan =
  | Exclude<AppendPlan, { readonly kind: 'stale' | 'rejected' }>
  /** The position is lower than the known one, or equal with another token. `index` is as for a duplicate. */
  | { readonly kind: 'behind'; readonly known: SourceRow; readonly index: number }
  | { readonly kind: 'too-many-sources' }

/** The messages that an earlier attempt of a consume request received. */
export interface EarlierDelivery extends CursorDelivery {
  /** The consumer's `cursorIndex`. Unless it is 0, this delivery may itself be unapplied. */
  readonly index: number
}

interface ProposedBatch {
  readonly baseOffset: number
  readonly lastOffset: number
  readonly bytes: Uint8Array
}

interface Ahead<T> {
  readonly index: number
  readonly row: T
}

/**
 * A leader's view of its partition as it will be once all entries in its Raft log are applied.
 *
 * The view is exact: the leader creates it after applying the first entry of its term, adds its proposals in log order,
 * and discards it when it loses leadership. Message offsets and consumer offsets can therefore be written into a
 * command at proposal time, and are still correct when each replica applies it.
 */
export class LeaderProjection {
  /** When an earlier leader last appended or leased messages, in milliseconds since the epoch. */
  readonly inheritedAt: number
  readonly transactions: ProjectedTransactions
  readonly #state: PartitionState
  readonly #prioritySpans: PrioritySpans
  #nextOffset: number
  #logStart: number
  #isClosed: boolean
  readonly #cursors = new TurnoverMap<number, Ahead<Consumer>>()
  readonly #sequences = new TurnoverMap<bigint, Ahead<SequenceRow>>()
  readonly #keys = new TurnoverMap<string, { readonly index: number; readonly known: KeyOutcome }>()
  /** The source positions that unapplied entries change. An undefined row is being removed. */
  readonly #sources = new Map<string, Ahead<SourceRow | undefined>>()
  /** The unapplied batches that may be leased, in offset order. */
  #batches: ProposedBatch[] = []
  #reopenListeners: readonly ReopenListener[] = []
  #lowestReopened = Infinity
  // The entries in flight, in log order. Applied entries are removed from the front.
  #pending: {
    readonly index: number
    readonly consumerIds: readonly number[]
    readonly producerId: bigint
    readonly ids?: readonly string[]
    readonly operations?: readonly CursorOperation[]
  }[] = []

  constructor(state: PartitionState) {
    this.#state = state
    this.transactions = new ProjectedTransactions(state)
    this.#prioritySpans = new PrioritySpans(state.prioritySpans.snapshot())
    this.inheritedAt = state.appendedAt
    this.#nextOffset = state.nextOffset
    this.#logStart = state.logStart
    this.#isClosed = state.isClosed
  }

  get logStart(): number {
    return this.#logStart
  }

  get nextOffset(): number {
    return this.#nextOffset
  }

  /** The end of what may be leased. A proposed end of a transaction does not move it, because readers filter by applied aborts. */
  get stableOffset(): number {
    return this.transactions.firstOpenOffset ?? this.#nextOffset
  }

  /**
   * Keeps the bytes of the batch that was proposed last until it is applied, so that its messages can be leased before
   * it is committed. Such a lease follows the batch in the Raft log, so it cannot be committed without the batch.
   */
  keepBatch(baseOffset: number, bytes: Uint8Array): void {
    this.#batches.push({ baseOffset, lastOffset: this.#nextOffset - 1, bytes })
  }

  batchAt(offset: number): ProposedBatch | undefined {
    return this.#batches.find(({ baseOffset, lastOffset }) => baseOffset <= offset && offset <= lastOffset)
  }

  /** Records that the batch that was proposed last has a message with a priority. */
  prioritised(baseOffset: number): void {
    this.#prioritySpans.add(baseOffset, this.#nextOffset)
  }

  /** See `PrioritySpans.next`. */
  nextPrioritySpan(offset: number): OffsetSpan | undefined {
    return this.#prioritySpans.next(offset)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  closed(): void {
    this.#isClosed = true
  }

  planAppend(batch: BatchIdentity, strict?: StrictSequence): AppendPlan {
    if (batch.producerId < 0n) return this.#append()
    const [known, other] = this.#sequencesOf(batch.producerId, strict)
    const verdict =
      strict === undefined ? judgeSequence(known, batch) : judgeAcross(known, other, batch, strict)
    const fault = this.transactions.faultOfBatch(batch, verdict, strict)
    if (fault !== undefined) return { kind: 'rejected', fault }
    switch (verdict.kind) {
      case 'new':
        return this.#append()
      case 'duplicate': {
        const indexes = [known, other].map((row) => (row && this.#sequences.get(row.producerId)?.index) ?? 0)
        return { kind: 'duplicate', baseOffset: verdict.baseOffset, index: Math.max(...indexes) }
      }
      case 'stale':
        return { kind: 'stale' }
    }
  }

  /** Returns whether a batch has the sequence numbers of one that is stored or proposed. */
  isRetry(batch: BatchIdentity, writer?: TransactionalWriter): boolean {
    return this.#sequencesOf(batch.producerId, writer).some(
      (row) => judgeSequence(row, batch).kind === 'duplicate',
    )
  }

  sequenceRow(producerId: bigint): SequenceRow | undefined {
    return this.#sequences.get(producerId)?.row ?? this.#state.sequenceRow(producerId)
  }

  /** Decides whether a batch with a source position is stored. A closed partition still recognises a duplicate. */
  planSourceAppend({ id, position, token }: SourcePosition): SourcePlan {
    const { row: known, index } = this.#sources.get(id) ?? { row: this.#state.sources.get(id), index: 0 }
    if (known === undefined) {
      const proposed = [...this.#sources.keys()].filter((one) => this.#state.sources.get(one) === undefined)
      const hasRoom = this.#state.sources.size + proposed.length < SOURCES_MAX
      // Other sources must not be able to block the topic's scheduled messages.
      return hasRoom || id.startsWith(SCHEDULER_SOURCE) ? this.#append() : { kind: 'too-many-sources' }
    }
    if (position > known.position) return this.#append()
    return position === known.position && token === known.token
      ? { kind: 'duplicate', baseOffset: known.baseOffset, index }
      : { kind: 'behind', known, index }
  }

  /** An undefined `row` removes the source. */
  sourceChanged(index: number, id: string, row: SourceRow | undefined): void {
    this.#sources.set(id, { index, row })
  }

  /** The committed position of each source. */
  get sources(): readonly SourceRow[] {
    return [...this.#state.sources.all()]
  }

  appended(
    index: number,
    batch: BatchIdentity & { readonly maxTimestamp: number },
    baseOffset: number,
    entries: readonly DedupEntry[] = [],
    principal?: string,
  ): void {
    invariant(
      baseOffset === this.#nextOffset,
      'a batch is proposed at the partition end offset that includes all earlier proposals',
    )
    this.#nextOffset += batch.recordCount
    if (batch.producerId >= 0n) {
      const known = this.sequenceRow(batch.producerId)
      const row = advanceSequence(known, batch, { baseOffset, at: batch.maxTimestamp, principal })
      this.#sequences.set(batch.producerId, { index, row })
      this.transactions.appended(index, batch.producerId, baseOffset)
    }
    const ids: string[] = []
    for (const { id, keyHash, at, first, hold } of entries) {
      const ahead = {
        index,
        known: { kind: 'stored', baseOffset: baseOffset + first, at: hold?.dueAt ?? at },
      } as const
      this.#keys.set(id, ahead)
      ids.push(id)
      if (keyHash === undefined) continue
      this.#keys.set(KEY_HASH_PREFIX + keyHash, ahead)
      ids.push(KEY_HASH_PREFIX + keyHash)
    }
    this.#pending.push({ index, consumerIds: [], producerId: batch.producerId, ids })
  }

  /** Looks up an idempotency key. `index` is the unapplied entry that decides its outcome, or 0. */
  keyOutcome(id: string): { readonly known: KeyOutcome; readonly index: number } | undefined {
    const ahead = this.#keys.get(id)
    if (ahead !== undefined) return ahead
    const known = this.#state.keyOutcome(id)
    return known === undefined ? undefined : { known, index: 0 }
  }

  /** Like `keyOutcome`, but ignores applied messages that were appended at or before `expiredAt`. */
  dedupKeyOutcome(keyHash: string, expiredAt: number): ReturnType<LeaderProjection['keyOutcome']> {
    const ahead = this.#keys.size === 0 ? undefined : this.#keys.get(KEY_HASH_PREFIX + keyHash)
    if (ahead !== undefined) return ahead
    const known = this.#state.dedupKeys.find(keyHash, expiredAt)
    return known?.kind === 'stored' && !this.#state.lost.has(known.baseOffset)
      ? { known, index: 0 }
      : undefined
  }

  /** Returns `dedupKeyOutcome` for each 16-byte hash. Only a hash that may be known is converted to a string. */
  dedupKeyOutcomes(
    keyHashes: Uint8Array,
    expiredAt: number,
  ): readonly ReturnType<LeaderProjection['keyOutcome']>[] {
    const outcomes = []
    for (let at = 0; at < keyHashes.length; at += REQUEST_ID_BYTES) {
      const mayBeKnown = this.#keys.size > 0 || this.#state.dedupKeys.has(keyHashes, at)
      outcomes.push(mayBeKnown ? this.dedupKeyOutcome(readRequestId(keyHashes, at), expiredAt) : undefined)
    }
    return outcomes
  }

  fenced(index: number, ids: readonly string[]): void {
    for (const id of ids) this.#keys.set(id, { index, known: { kind: 'fenced' } })
    this.#pending.push({ index, consumerIds: [], producerId: -1n, ids })
  }

  /** The log start never decreases. */
  trimmed(index: number, logStart: number): void {
    this.#logStart = Math.max(this.#logStart, logStart)
    this.#prioritySpans.trim(this.#logStart)
    const consumerIds = [
      ...new Set([
        ...this.#state.leasingConsumers.keys(),
        ...this.#pending.flatMap((entry) => entry.consumerIds),
      ]),
    ]
    for (const consumerId of consumerIds) this.#ahead(consumerId, index).trim(this.#logStart)
    this.#pending.push({ index, consumerIds, producerId: -1n })
  }

  unread(consumerId: number): Unread {
    return unreadOf(this.#consumer(consumerId)?.row, this.#logStart)
  }

  /** Returns the offset of the oldest retained message that a consumer may not have received, or has not acknowledged. */
  firstUnfinished(consumerId: number): number {
    const consumer = this.#consumer(consumerId)
    let first = consumer?.unread(this.#logStart).from ?? this.#logStart
    for (const { pending, from, to } of consumer?.row.grants ?? [])
      if (pending === true && to > this.#logStart) first = Math.min(first, Math.max(from, this.#logStart))
    return first
  }

  /** Returns the deliveries whose responses are not confirmed as sent, oldest first. */
  pendingDeliveries(consumerId: number): readonly CursorDelivery[] {
    return pendingOf(this.#consumer(consumerId)?.row)
  }

  hasRoomForPending(consumerId: number): boolean {
    const row = this.#consumer(consumerId)?.row
    return (
      (row?.grants.length ?? 0) < PENDING_DELIVERIES_MAX || pendingOf(row).length < PENDING_DELIVERIES_MAX
    )
  }

  /** The lowest offset of any redrive or seek in this term, or `Infinity`. */
  get lowestReopened(): number {
    return this.#lowestReopened
  }

  /** The listener is called when a redrive or a seek is proposed, which can make finished messages unfinished. */
  onReopen(listener: ReopenListener): void {
    this.#reopenListeners = [...this.#reopenListeners, listener]
  }

  /** @param now the leader's time, in milliseconds since the epoch */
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

  /** True if the request holds leases or a report of skipped messages, which must be undone if its response is lost. */
  hasReceived(consumerId: number, requestId: string): boolean {
    const table = this.#consumer(consumerId)?.table
    return (
      table !== undefined &&
      (table.reportOf(requestId) !== undefined || table.index.heldBy(requestId).length > 0)
    )
  }

  /** Includes expired leases. */
  countHeldBy(consumerId: number, requestId: string): number {
    const held = this.#consumer(consumerId)?.table?.index.heldBy(requestId) ?? []
    return held.reduce((sum, lease) => sum + countOf(lease), 0)
  }

  keepsOutcomes(consumerId: number): boolean {
    return this.#consumer(consumerId)?.table?.outcomes !== undefined
  }

  hasOutcomeLog(consumerId: number): boolean {
    return this.#consumer(consumerId)?.table?.outcomeLog !== undefined
  }

  /** Returns true if an unapplied operation removes the committed outcome of a job. */
  removesOutcome(consumerId: number, offset: number): boolean {
    const removes = (operation: CursorOperation): boolean => {
      if (operation.consumerId !== consumerId) return false
      if (operation.kind === 'set') return operation.offset <= offset
      if (operation.kind === 'discard-completed') return operation.offset === offset
      if (operation.kind === 'mark-failure')
        return operation.mark !== 'claimed' && operation.offset === offset
      return (
        (operation.kind === 'redrive' || operation.kind === 'drop-outcome') && operation.offset === offset
      )
    }
    return this.#pending.some(({ operations }) => operations?.some(removes))
  }

  /** The newest unapplied entry, or 0. */
  get newestIndex(): number {
    return this.#pending.at(-1)?.index ?? 0
  }

  earlierDelivery(consumerId: number, requestId: string): EarlierDelivery | undefined {
    const delivery = deliveryOf(this.#consumer(consumerId)?.row, requestId)
    if (delivery === undefined) return undefined
    return { ...delivery, index: this.cursorIndex(consumerId) }
  }

  /** The newest unapplied entry that changes this consumer, or 0. */
  cursorIndex(consumerId: number): number {
    return this.#cursors.get(consumerId)?.index ?? 0
  }

  moved(index: number, operations: readonly CursorOperation[]): void {
    for (const operation of operations) {
      const consumer = this.#ahead(operation.consumerId, index)
      consumer.apply(operation, this.#logStart)
      // Only committed outcomes are stored.
      consumer.table?.takeOutcomeChanges()
      if (operation.kind === 'acknowledge' && operation.discardsCompleted === true)
        consumer.table?.takeDiscardedResults()
      if (operation.kind === 'redrive' || (operation.kind === 'set' && !operation.forwardOnly)) {
        this.#lowestReopened = Math.min(this.#lowestReopened, operation.offset)
        for (const listener of this.#reopenListeners)
          listener(operation.consumerId, operation.offset, operation.kind)
      }
    }
    this.#pending.push({
      index,
      consumerIds: operations.map((o) => o.consumerId),
      producerId: -1n,
      operations,
    })
  }

  /** Drops the pending changes that the partition's state now includes. */
  appliedTo(index: number): void {
    this.transactions.appliedTo(index)
    if (this.#sources.size > 0)
      for (const [id, ahead] of this.#sources) if (ahead.index <= index) this.#sources.delete(id)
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
    if (done === 0) return
    this.#pending = this.#pending.slice(done)
    const end = this.#state.nextOffset
    if (this.#batches.length > 0) this.#batches = this.#batches.filter(({ lastOffset }) => lastOffset >= end)
  }

  /** Returns the row that a writer's batch would advance, and the producer's other row, unless that is another principal's. */
  #sequencesOf(
    producerId: bigint,
    writer: TransactionalWriter | undefined,
  ): readonly [known: SequenceRow | undefined, other?: SequenceRow | undefined] {
    const plain = this.sequenceRow(producerId)
    if (writer?.alias === undefined) return [plain]
    const aliased = this.sequenceRow(writer.alias)
    const [known, other] = writer.transactionalId === undefined ? [aliased, plain] : [plain, aliased]
    return other?.principal === undefined || other.principal === writer.principal ? [known, other] : [known]
  }

  #append(): Extract<AppendPlan, { readonly kind: 'append' | 'closed' }> {
    return this.#isClosed ? { kind: 'closed' } : { kind: 'append', baseOffset: this.#nextOffset }
  }

  #consumer(consumerId: number): Consumer | undefined {
    return this.#cursors.get(consumerId)?.row ?? this.#state.consumer(consumerId)
  }

  /** Returns the working copy of a consumer, which is kept until the entry at `index` is applied. */
  #ahead(consumerId: number, index: number): Consumer {
    const row =
      this.#cursors.get(consumerId)?.row ??
      this.#state.consumer(consumerId)?.copy() ??
      new Consumer(blankCursor(consumerId))
    this.#cursors.set(consumerId, { index, row })
    return row
  }
}
