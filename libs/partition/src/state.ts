import {
  type BatchHeader,
  freedKeysOf,
  hasKeyHashes,
  locateDedupEntries,
  readAppendTime,
  readBatchHeader,
  readCommonHeaders,
  readDedupEntries,
  readKeylessTickets,
  sourcePositionOf,
  timeOfBatch,
  timeOfBatchBytes,
  type KeyOutcome,
} from '@sluice/domain'
import { checkDerived, hashEach, invariant, InvariantError, unreachable } from '@sluice/foundation'
import { decodePartitionCommand } from './entries/command.js'
import { Consumer, type ConsumerOutcome } from './consumer/consumer.js'
import type { CursorOperation } from './consumer/cursor-operation.js'
import { blankCursor, type Unread } from './consumer/cursor.js'
import { DedupKeys } from './dedup/dedup-keys.js'
import { HeldKeys } from './dedup/held-keys.js'
import type { DuplicateBudget } from './dedup/duplicate-budget.js'
import { DuplicateWindow } from './dedup/duplicate-window.js'
import type { LostOffsets } from './dedup/lost-offsets.js'
import { ConsumerLeases } from './consumer/consumer-leases.js'
import { LEASES } from './entries/lease-entry.js'
import { PartitionConsumers } from './consumer/partition-consumers.js'
import { dueBatchOperationsOf } from './consumer/due-cancellations.js'
import { advanceSequence, producerToEvict, REMEMBERED_PRODUCERS_MAX } from './dedup/producer-sequence.js'
import type { OffsetSpan } from './offset-span.js'
import type { DiscardCalls } from './outcomes/discard-calls.js'
import type { DiscardedResults } from './outcomes/discarded-results.js'
import type { PartitionOutcomes } from './outcomes/partition-outcomes.js'
import {
  mapParts,
  type Part,
  type PartDeltas,
  type PartitionDelta,
  type PartitionOffsets,
  type PartitionSnapshot,
  type PartName,
  type PartSnapshots,
} from './parts.js'
import { PrioritySpans } from './priority-spans.js'
import type {
  AbortedRange,
  AppliedBatch,
  CursorRow,
  ResidentBatch,
  SequenceRow,
  SourceRow,
  RowCounts,
} from './rows.js'
import { TrackedRows } from './tracked-rows.js'
import { PartitionTransactions } from './transactions/partition-transactions.js'

export type Applied =
  | { readonly kind: 'appended'; readonly batch: ResidentBatch }
  | {
      readonly kind: 'cursors'
      readonly operations: readonly CursorOperation[]
      /** In the same order as `operations`. */
      readonly outcomes: readonly ConsumerOutcome[]
    }
  | { readonly kind: 'compacted' }
  | { readonly kind: 'trimmed'; readonly logStart: number }
  | { readonly kind: 'fenced' }
  | { readonly kind: 'source-removed' | 'source-advanced' | 'keys-changed' | 'aborts-removed' }
  | { readonly kind: 'transaction'; readonly aborted: AbortedRange | undefined }
  | { readonly kind: 'closed' }

/** The shared, read-only state of consumers that have not read from the partition yet. */
const NEW_CONSUMER = new Consumer(blankCursor(0))

/**
 * The deterministic state machine of one partition: the same Raft log entries produce the same state on every replica.
 * It keeps messages only until `drain` hands the accumulated changes over for writing to the database.
 */
export class PartitionState {
  readonly dedupKeys: DedupKeys
  readonly heldKeys: HeldKeys
  readonly sources: TrackedRows<string, SourceRow>
  readonly prioritySpans: PrioritySpans
  #appliedIndex: number
  #appliedTerm: number
  #nextOffset: number
  #logStart: number
  #isClosed: boolean
  #appendedAt: number
  readonly #consumers: PartitionConsumers
  readonly #sequences: TrackedRows<bigint, SequenceRow>
  readonly #duplicates: DuplicateWindow
  #transactions: PartitionTransactions | undefined

  // The changes since the last drain.
  #drainedIndex: number
  #batches: AppliedBatch[] = []
  #batchBytes = 0
  #compacted: AppliedBatch[] = []
  #configuration: Uint8Array | undefined

  /** @param budget the limit on idempotency keys that all partitions of a broker share */
  constructor(snapshot?: PartitionSnapshot, budget?: DuplicateBudget) {
    this.#appliedIndex = snapshot?.appliedIndex ?? 0
    this.#appliedTerm = snapshot?.appliedTerm ?? 0
    this.#nextOffset = snapshot?.nextOffset ?? 0
    this.#logStart = snapshot?.logStart ?? 0
    this.#isClosed = snapshot?.isClosed ?? false
    this.#appendedAt = snapshot?.appendedAt ?? 0
    this.#drainedIndex = this.#appliedIndex
    this.#consumers = new PartitionConsumers(snapshot?.cursors ?? [], this.#logStart)
    this.#sequences = new TrackedRows(({ producerId }) => producerId, snapshot?.sequences)
    this.#duplicates = new DuplicateWindow(budget)
    this.#duplicates.load(snapshot?.dedupEntries, snapshot?.fenced)
    this.sources = new TrackedRows(({ id }) => id, snapshot?.sources)
    this.prioritySpans = new PrioritySpans(snapshot?.prioritySpans)
    this.heldKeys = new HeldKeys(snapshot?.heldKeys)
    this.dedupKeys = new DedupKeys(snapshot?.dedupKeys)
    this.#transactions = snapshot?.transactions && new PartitionTransactions(snapshot.transactions)
  }

  #parts(): { readonly [Name in PartName]: Part<Name> | undefined } {
    return {
      cursors: this.#consumers,
      sequences: this.#sequences,
      fenced: this.#duplicates,
      sources: this.sources,
      heldKeys: this.heldKeys,
      dedupKeys: this.dedupKeys,
      transactions: this.#transactions,
      storedTickets: this.heldKeys.tickets.unflushed,
      prioritySpans: this.prioritySpans,
    }
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get nextOffset(): number {
    return this.#nextOffset
  }

  /** The last stable offset (LSO): the first offset of any open transaction, or else the end offset. */
  get stableOffset(): number {
    return this.#transactions?.firstOpenOffset ?? this.#nextOffset
  }

  /** `undefined` until the partition takes part in a transaction. */
  get transactions(): PartitionTransactions | undefined {
    return this.#transactions
  }

  get logStart(): number {
    return this.#logStart
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** When the partition last appended or leased messages, in milliseconds since the epoch, or 0 if not recorded. */
  get appendedAt(): number {
    return this.#appendedAt
  }

  /** The size of the batches and outcomes applied since the last `drain`. */
  get pendingBytes(): number {
    return this.#batchBytes + (this.recentOutcomes?.pendingBytes ?? 0)
  }

  /** `undefined` until an `OutcomeLog` changes. */
  get recentOutcomes(): PartitionOutcomes | undefined {
    return this.#consumers.recentOutcomes
  }

  /** `undefined` until an ack discards a job. */
  get discardedResults(): DiscardedResults | undefined {
    return this.#consumers.discardedResults
  }

  /** `undefined` until a discard names its call. */
  get discardCalls(): DiscardCalls | undefined {
    return this.#consumers.discardCalls
  }

  /** See `PrioritySpans.next`. */
  nextPrioritySpan(offset: number): OffsetSpan | undefined {
    return this.prioritySpans.next(offset)
  }

  cursorRow(consumerId: number): CursorRow | undefined {
    return this.#consumers.all.get(consumerId)?.row
  }

  /** Returns whether an idempotency key was stored or fenced, if the partition remembers it. */
  keyOutcome(id: string): KeyOutcome | undefined {
    return this.#duplicates.get(id)
  }

  get lost(): LostOffsets {
    return this.#duplicates.lost
  }

  /** Expires old idempotency keys. Call it once a minute. */
  growOlder(): void {
    this.#duplicates.grow()
  }

  /** The caller must not change the result. */
  consumer(consumerId: number): Consumer | undefined {
    return this.#consumers.all.get(consumerId)
  }

  unread(consumerId: number): Unread {
    return (this.#consumers.all.get(consumerId) ?? NEW_CONSUMER).unread(this.#logStart)
  }

  consumerIds(): Iterable<number> {
    return this.#consumers.all.keys()
  }

  get consumerCount(): number {
    return this.#consumers.all.size
  }

  /** The consumers that have unacknowledged messages, or cancelled ones after their cursor, by id. */
  get leasingConsumers(): ReadonlyMap<number, Consumer> {
    return this.#consumers.leasing
  }

  /** The consumers that have pending deliveries, by id. */
  get pendingConsumers(): ReadonlyMap<number, Consumer> {
    return this.#consumers.withPending
  }

  /** The consumers that have outcomes, or jobs that are being cancelled, by id. */
  get jobConsumers(): ReadonlyMap<number, Consumer> {
    return this.#consumers.withJobs
  }

  /** Estimates the size of all leases. Infinite while a consumer's leases share one row, which cannot hold many. */
  readonly leaseBytes = (): number => {
    if (!this.#consumers.hasLeaseRows) return Infinity
    let bytes = 0
    for (const { table } of this.#consumers.leasing.values()) bytes += table!.index.counts.bytes
    return bytes
  }

  /** @param now the leader's time, in milliseconds since the epoch */
  leases(consumerId: number, now: number): ConsumerLeases {
    const { row, table } = this.#consumers.all.get(consumerId) ?? NEW_CONSUMER
    return new ConsumerLeases({
      cursor: row.cursor,
      table,
      logStart: this.#logStart,
      now,
      partitionBytes: this.leaseBytes,
    })
  }

  /** Includes messages that are requeued, leased or backing off. */
  countUnread(consumerId: number, end = this.#nextOffset): number {
    const consumer = this.#consumers.all.get(consumerId) ?? NEW_CONSUMER
    return consumer.countUnread({ logStart: this.#logStart, end })
  }

  sequenceRows(): Iterable<SequenceRow> {
    return this.#sequences.all()
  }

  sequenceRow(producerId: bigint): SequenceRow | undefined {
    return this.#sequences.get(producerId)
  }

  /**
   * Advances the applied index past a Raft log entry that is not a partition command, such as a new leader's first
   * entry.
   * @param configuration the Raft configuration in the entry, if any; it is stored in case the log is lost
   */
  skip(index: number, term: number, configuration?: Uint8Array): void {
    this.#advance(index, term)
    this.#configuration = configuration ?? this.#configuration
  }

  apply(index: number, term: number, bytes: Uint8Array): Applied {
    const command = decodePartitionCommand(bytes)
    this.#advance(index, term)
    switch (command.kind) {
      case 'append': {
        const batch = this.#append(index, term, command.batch, command.principal)
        if (command.hasPriority === true) this.prioritySpans.add(batch.baseOffset, this.#nextOffset)
        return { kind: 'appended', batch }
      }
      case 'compact':
        this.#compact(index, term, command.batch)
        return { kind: 'compacted' }
      case 'cursors':
        this.#consumers.hasLeaseRows ||= bytes[0] === LEASES
        return {
          kind: 'cursors',
          operations: command.operations,
          outcomes: command.operations.map((operation) => this.#move(operation)),
        }
      case 'fence':
        for (const id of command.ids) this.#duplicates.fence(id, this.#nextOffset)
        return { kind: 'fenced' }
      case 'trim':
        return { kind: 'trimmed', logStart: this.#trim(command.logStart) }
      case 'remove-source':
        this.sources.remove(command.id)
        return { kind: 'source-removed' }
      case 'advance-source':
        this.sources.set({ ...command.source, baseOffset: this.#nextOffset })
        return { kind: 'source-advanced' }
      case 'remove-keys':
        this.dedupKeys.removeIn(command.spans)
        this.lost.add(command.spans)
        return { kind: 'keys-changed' }
      case 'held-keys':
        this.heldKeys.apply(command.change)
        return { kind: 'keys-changed' }
      case 'transaction':
        this.#transactions ??= new PartitionTransactions()
        return {
          kind: 'transaction',
          aborted: this.#transactions.apply(command.step, this.#nextOffset, index),
        }
      case 'remove-aborts':
        invariant(command.end <= this.#nextOffset, 'only stored aborted batches are removed')
        this.#transactions?.removeBefore(command.end)
        return { kind: 'aborts-removed' }
      case 'close':
        this.#isClosed = true
        return { kind: 'closed' }
      default:
        return unreachable(command)
    }
  }

  /** Returns the changes since the last call, if any. */
  drain(partition: {
    readonly groupId: number
    readonly topic: string
    readonly number: number
  }): PartitionDelta | undefined {
    if (this.#appliedIndex === this.#drainedIndex) return undefined
    const parts = this.#parts()
    const outcomes = this.recentOutcomes?.drain()
    const delta: PartitionDelta = {
      ...partition,
      ...this.#offsets(),
      ...mapParts<PartDeltas>(parts, (name) => parts[name]?.drain()),
      ...(outcomes && { outcomes }),
      previousIndex: this.#drainedIndex,
      // Batches that retention deleted before their flush are not written.
      batches: this.#batches.filter((batch) => batch.lastOffset >= this.#logStart),
      ...(this.#compacted.length === 0
        ? {}
        : { compacted: this.#compacted.filter((batch) => batch.lastOffset >= this.#logStart) }),
      ...(this.#configuration === undefined ? {} : { configuration: this.#configuration }),
    }
    this.#configuration = undefined
    this.#drainedIndex = this.#appliedIndex
    this.#batches = []
    this.#batchBytes = 0
    this.#compacted = []
    return delta
  }

  /** Counts the rows of the parts that were just drained, except those whose deletion every later flush repeats. */
  rowCounts({
    cursors,
    sequences,
    sources,
    heldKeys,
    transactions,
    prioritySpans,
  }: Partial<PartDeltas>): RowCounts {
    return {
      ...(cursors && this.#consumers.rowCounts()),
      ...(sequences && { producer_sequences: this.#sequences.size }),
      ...(sources && { source_positions: this.sources.size }),
      ...(heldKeys && { held_keys: this.heldKeys.size + this.heldKeys.tickets.size }),
      ...(transactions && { producer_transactions: this.#transactions!.producerCount }),
      ...(prioritySpans && { priority_spans: Math.min(prioritySpans.length, 1) }),
    }
  }

  /** @param isWanted selects the parts */
  snapshot(isWanted: (name: PartName) => boolean = () => true): PartitionSnapshot {
    const parts = this.#parts()
    const wanted = mapParts<PartSnapshots>(parts, (name) =>
      isWanted(name) ? parts[name]?.snapshot(this.#nextOffset) : undefined,
    )
    return { ...this.#offsets(), cursors: [], sequences: [], ...wanted }
  }

  /** Returns each part's hashes, for a comparison with other replicas. See `Part.capture`. */
  capture(keysFrom: number): Readonly<Record<string, Iterable<number>>> {
    const parts = this.#parts()
    const bounds = { logStart: this.#logStart, keysFrom }
    return {
      offsets: hashEach([[this.#logStart, this.#nextOffset, this.#isClosed]]),
      ...mapParts<Record<PartName, Iterable<number>>>(parts, (name) => parts[name]?.capture(bounds) ?? []),
    }
  }

  consumerSnapshot(): PartitionSnapshot {
    return this.snapshot((name) => name === 'cursors')
  }

  /** Returns everything that `consumerSnapshot` lacks. A backup takes the two at different times. */
  producerSnapshot(): PartitionSnapshot {
    return this.snapshot((name) => name !== 'cursors')
  }

  /**
   * Recomputes all counters and indexes, and changes nothing. It reads the whole state, so only tests call it.
   * @throws InvariantError
   */
  checkConsistency(): void {
    for (const part of Object.values(this.#parts())) part?.checkConsistency?.()
  }

  /** Checks that a restart would not change the hashes of `capture`. Only simulations call it. @throws InvariantError */
  checkCanonical(): void {
    const hashesOf = (state: PartitionState): object =>
      Object.entries(state.capture(0)).map(([name, hashes]) => [
        name,
        [...hashes].reduce((sum, hash) => sum + hash, 0),
      ])
    checkDerived(
      'the hashes that replicas compare',
      hashesOf(this),
      hashesOf(new PartitionState(this.snapshot())),
    )
  }

  #offsets(): PartitionOffsets {
    return {
      appliedIndex: this.#appliedIndex,
      appliedTerm: this.#appliedTerm,
      nextOffset: this.#nextOffset,
      logStart: this.#logStart,
      ...(this.#appendedAt > 0 ? { appendedAt: this.#appendedAt } : {}),
      ...(this.#isClosed ? { isClosed: true } : {}),
    }
  }

  /** Frees this partition's share of the broker's limit on idempotency keys. The state must not be used afterwards. */
  close(): void {
    this.#duplicates.close()
  }

  #advance(index: number, term: number): void {
    if (index !== this.#appliedIndex + 1)
      throw new InvariantError(
        `Raft log entry ${index} does not follow the partition's last applied entry ${this.#appliedIndex}`,
      )
    this.#appliedIndex = index
    this.#appliedTerm = term
  }

  #append(index: number, term: number, bytes: Uint8Array, principal: string | undefined): ResidentBatch {
    const header = readBatchHeader(bytes)
    if (this.#isClosed)
      throw new InvariantError(`the batch at Raft log index ${index} comes after the partition was closed`)
    // The leader computed the offset from exactly the entries that precede this one.
    if (header.baseOffset !== this.#nextOffset)
      throw new InvariantError(
        `the batch at Raft log index ${index} starts at offset ${header.baseOffset}, but the partition ends at ${this.#nextOffset}`,
      )
    const { packedEntries, appendTimeAt } = readCommonHeaders(bytes)
    this.#appendedAt = Math.max(this.#appendedAt, readAppendTime(bytes, appendTimeAt) ?? 0)
    const entries = this.#addKeys(bytes, header, packedEntries)
    const batch: ResidentBatch = {
      baseOffset: header.baseOffset,
      lastOffset: header.baseOffset + header.recordCount - 1,
      term,
      index,
      maxTimestamp: timeOfBatch(header, entries),
      sizeBytes: bytes.length,
      bytes,
    }
    this.#nextOffset = batch.lastOffset + 1
    this.#batches.push(batch)
    this.#batchBytes += bytes.length
    if (header.producerId >= 0n) {
      const known = this.#sequences.get(header.producerId)
      // Uses the arrival time, because clients choose timestamps freely and one write manager batches many clients.
      const at = entries.at(-1)?.at ?? header.maxTimestamp
      this.#sequences.set(advanceSequence(known, header, { baseOffset: header.baseOffset, at, principal }))
      this.#transactions?.appended(header.producerId, header.baseOffset)
      if (this.#sequences.size > REMEMBERED_PRODUCERS_MAX + (this.#transactions?.openCount ?? 0))
        this.#evictProducer(at)
    } else {
      const freed = this.heldKeys.size === 0 ? undefined : freedKeysOf(bytes)
      if (freed !== undefined) this.heldKeys.free(freed)
      const tickets = readKeylessTickets(bytes)
      if (tickets !== undefined)
        this.heldKeys.tickets.addKeyless(tickets, header.baseOffset, this.#appendedAt)
      const source = sourcePositionOf(bytes)
      if (source === undefined) return batch
      this.sources.set({ ...source, baseOffset: header.baseOffset })
      for (const operation of dueBatchOperationsOf(bytes)) {
        this.#consumers.hasLeaseRows = true
        this.#move(operation)
      }
    }
    return batch
  }

  /** Remembers a batch's idempotency keys and dedup keys, and returns its dedup entries. */
  #addKeys(
    bytes: Uint8Array,
    header: BatchHeader,
    packed: Uint8Array | null,
  ): readonly { readonly at: number }[] {
    const { baseOffset } = header
    if (packed === null) return []
    if (!hasKeyHashes(packed)) {
      const located = locateDedupEntries(packed, header.recordCount)
      this.#duplicates.addPacked(packed, located, baseOffset)
      return located
    }
    const entries = readDedupEntries(bytes, header, packed)
    this.#duplicates.addBatch(entries, baseOffset)
    this.dedupKeys.add(entries, baseOffset, this.#appendedAt)
    this.heldKeys.add(entries, { baseOffset, bytes }, this.#appendedAt)
    return entries
  }

  /**
   * Queues a compacted record batch for the next flush to the database, which reads its bytes from the Raft log. The
   * original batches in the memory cache stay valid until then.
   */
  #compact(index: number, term: number, bytes: Uint8Array): void {
    const header = readBatchHeader(bytes)
    const { baseOffset } = header
    const lastOffset = baseOffset + header.lastOffsetDelta
    invariant(lastOffset < this.#nextOffset, 'compaction replaces stored batches')
    const batch = { baseOffset, lastOffset, term, index, maxTimestamp: timeOfBatchBytes(header, bytes) }
    this.#compacted.push({ ...batch, sizeBytes: bytes.length, bytes: undefined })
    this.#batchBytes += bytes.length
  }

  #evictProducer(now: number): void {
    const rows = [...this.#sequences.all()].filter(
      ({ producerId }) => this.#transactions?.latest(producerId)?.isOpen !== true,
    )
    this.#sequences.remove(producerToEvict(rows, now))
  }

  #trim(logStart: number): number {
    invariant(
      logStart <= this.#nextOffset,
      `a partition's log start offset ${logStart} cannot be after its end offset ${this.#nextOffset}`,
    )
    this.#logStart = Math.max(this.#logStart, logStart)
    this.#transactions?.trim(this.#logStart)
    this.#consumers.trim(this.#logStart)
    this.prioritySpans.trim(this.#logStart)
    return this.#logStart
  }

  #move(operation: CursorOperation): ConsumerOutcome {
    if (operation.kind === 'lease') this.#appendedAt = Math.max(this.#appendedAt, operation.at)
    return this.#consumers.apply(operation, this.#logStart)
  }
}
