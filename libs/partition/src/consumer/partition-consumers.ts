import { checkDerived } from '@sluice/foundation'
import { DiscardCalls } from '../outcomes/discard-calls.js'
import { DiscardedResults } from '../outcomes/discarded-results.js'
import { PartitionOutcomes } from '../outcomes/partition-outcomes.js'
import type { CaptureBounds } from '../capture-bounds.js'
import type { CursorRow, RowCounts } from '../rows.js'
import { withGrantedLeases } from '../stored/granted-leases.js'
import { Consumer, type ConsumerOutcome } from './consumer.js'
import { consumerHashes } from './consumer-hashes.js'
import type { CursorOperation } from './cursor-operation.js'
import { blankCursor, hasPending } from './cursor.js'
import type { LeaseTable } from './lease-table.js'
import { loadRow, rowWithChanges, wholeRow } from './stored-leases.js'

const NO_CONSUMERS: ReadonlyMap<number, Consumer> = new Map()

/** The consumers of one partition, by id. Only this class may change its maps. */
export class PartitionConsumers {
  readonly all = new Map<number, Consumer>()
  readonly leasing = new Map<number, Consumer>()
  /**
   * True once each lease has its own database row: when such rows are loaded, or an entry of the kind `LEASES` is
   * applied.
   */
  hasLeaseRows = false
  /** The consumers' newest outcomes, or `undefined` until an `OutcomeLog` changes. */
  recentOutcomes: PartitionOutcomes | undefined
  /** `undefined` until an ack discards a job. */
  discardedResults: DiscardedResults | undefined
  /** `undefined` until a discard names its call. */
  discardCalls: DiscardCalls | undefined
  #withJobs: Map<number, Consumer> | undefined
  #withPending: Map<number, Consumer> | undefined
  /** The consumers that have changed since the last `drain`. */
  readonly #moved = new Map<number, Consumer>()

  constructor(rows: readonly CursorRow[], logStart: number) {
    for (const stored of rows) {
      const { row, table } = loadRow(stored)
      const consumer = new Consumer(row, table)
      // A row with granted leases may list messages that retention has deleted.
      consumer.trim(logStart)
      this.#keep(consumer)
      this.hasLeaseRows ||= (stored.leases ?? []).length > 0 || stored.knownFrom !== undefined
    }
  }

  get withJobs(): ReadonlyMap<number, Consumer> {
    return this.#withJobs ?? NO_CONSUMERS
  }

  get withPending(): ReadonlyMap<number, Consumer> {
    return this.#withPending ?? NO_CONSUMERS
  }

  apply(operation: CursorOperation, logStart: number): ConsumerOutcome {
    const { consumerId } = operation
    // A consumer deleted since the last drain is reused, because it knows which of its leases are stored.
    const consumer =
      this.all.get(consumerId) ?? this.#moved.get(consumerId) ?? new Consumer(blankCursor(consumerId))
    const outcome = consumer.apply(operation, logStart)
    if (outcome.changed) this.#noteChange(consumer)
    if (consumer.table !== undefined) this.#takeOutcomes(operation, consumer.table)
    if (operation.kind === 'acknowledge' && operation.discardsCompleted === true)
      (this.discardedResults ??= new DiscardedResults()).add(
        consumerId,
        consumer.table!.takeDiscardedResults(),
      )
    else if (operation.kind === 'set' && !operation.forwardOnly && outcome.changed)
      this.discardedResults?.forget(consumerId, operation.offset)
    else if (operation.kind === 'discard-completed' || operation.kind === 'mark-failure') {
      const { offset, callId } = operation
      if (callId !== undefined && outcome.changed)
        (this.discardCalls ??= new DiscardCalls()).add(consumerId, offset, callId)
    }
    if (operation.kind === 'forget') this.all.delete(consumerId)
    return outcome
  }

  trim(logStart: number): void {
    for (const consumer of this.leasing.values()) if (consumer.trim(logStart)) this.#noteChange(consumer)
  }

  snapshot(): readonly CursorRow[] {
    return Array.from(this.all.values(), ({ row, table }) => {
      if (table === undefined) return row
      return this.hasLeaseRows ? wholeRow(row, table) : withGrantedLeases(wholeRow(row, table))
    })
  }

  capture({ logStart }: CaptureBounds): Iterable<number> {
    return consumerHashes(
      Array.from(this.all.values(), (consumer) => consumer.copy()),
      logStart,
    )
  }

  drain(): readonly CursorRow[] | undefined {
    if (this.#moved.size === 0) return undefined
    const rows = Array.from(this.#moved.values(), ({ row, table }) => {
      if (table === undefined) return row
      return this.hasLeaseRows ? rowWithChanges(row, table) : withGrantedLeases(wholeRow(row, table))
    })
    this.#moved.clear()
    return rows
  }

  rowCounts(): RowCounts {
    const counts = { consumer_cursors: 0, consumer_leases: 0, job_outcomes: 0 }
    for (const { row, table } of this.all.values()) {
      if (row.cursor > 0 || table?.outcomes !== undefined || row.grants.length > 0) counts.consumer_cursors++
      counts.consumer_leases += table?.index.size ?? 0
      counts.job_outcomes += table?.outcomes?.pageCount ?? 0
    }
    return counts
  }

  checkConsistency(): void {
    const rebuilt = new PartitionConsumers([], 0)
    for (const consumer of this.all.values()) {
      consumer.table?.checkConsistency(consumer.row.cursor)
      rebuilt.#keep(consumer)
    }
    const indexesOf = ({ leasing, withJobs, withPending }: PartitionConsumers) => ({
      leasing,
      withJobs,
      withPending,
    })
    checkDerived('the indexes of consumers', indexesOf(this), indexesOf(rebuilt))
  }

  #takeOutcomes({ kind, consumerId }: CursorOperation, table: LeaseTable): void {
    const changes = table.takeOutcomeChanges()
    const keptFrom = kind === 'expire-outcomes' ? table.outcomeLog?.summary.keptFrom : undefined
    if (changes === undefined && keptFrom === undefined) return
    const recent = (this.recentOutcomes ??= new PartitionOutcomes())
    recent.add(consumerId, changes ?? [], keptFrom)
  }

  #noteChange(consumer: Consumer): void {
    this.#moved.set(consumer.row.consumerId, consumer)
    this.#keep(consumer)
  }

  #keep(consumer: Consumer): void {
    const { row, table } = consumer
    this.all.set(row.consumerId, consumer)
    if (hasPending(row)) (this.#withPending ??= new Map()).set(row.consumerId, consumer)
    else this.#withPending?.delete(row.consumerId)
    if (table === undefined) return
    const { index, outcomes } = table
    if (outcomes?.isEmpty === false || index.hasCancelling)
      (this.#withJobs ??= new Map()).set(row.consumerId, consumer)
    else this.#withJobs?.delete(row.consumerId)
    if (index.isEmpty && (outcomes?.aheadCount ?? 0) === 0) this.leasing.delete(row.consumerId)
    else this.leasing.set(row.consumerId, consumer)
  }
}
