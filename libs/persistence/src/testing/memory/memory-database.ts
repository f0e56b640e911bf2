import { type Clock, databaseReason, delay, type Random, SeededRandom, systemClock } from '@sluice/foundation'
import type { AbortedRange } from '@sluice/partition'
import { DatabaseError } from '../../connection/database.js'
import type { Stores } from '../../stores.js'
import { batchesOf } from './batch-lists.js'
import { type Damage, injectDamage } from './memory-damage.js'
import { transactionsOf } from './memory-parts.js'
import { memoryStores } from './memory-stores.js'
import { copyOf, emptyTables, type MemoryTables } from './memory-tables.js'
import { connectionLost, connectionRefused, diskFull } from './pg-errors.js'
import { damageRandomRow, type RowDamage } from './random-damage.js'
import { Transaction } from './transaction.js'

/** PostgreSQL writes an asynchronous commit to disk within three times `wal_writer_delay`. */
const ASYNCHRONOUS_COMMIT_MS = 600

interface PartitionContents {
  readonly groupId: number
  readonly topic: string
  readonly number: number
  readonly logStart: number
  readonly nextOffset: number
  readonly stableOffset: number
  readonly aborted: readonly AbortedRange[]
  /** The stored bytes themselves, from the batch that contains `logStart`, without those on damaged pages. */
  readonly batches: readonly Uint8Array[]
}

let serverCount = 0

/** One broker's PostgreSQL server, in memory and with injectable faults. It outlives the processes that open it. */
export class MemoryDatabase {
  /** The mean duration of a call, part of which passes after the commit. At 0, no timers are used. */
  latencyMs = 0
  /** Inserts and updates fail. Reads and deletes succeed. */
  isFull = false
  /** The number of calls so far, apart from those of `stores()`. */
  callCount = 0
  /** Receives the result of each such call that succeeds. */
  onResult: ((result: unknown) => void) | undefined
  readonly #random: Random
  /** Its length is fixed, so that the sizes of simulated messages do not depend on earlier runs. */
  readonly #serverId = String(++serverCount).padStart(10, '0')
  #tables = emptyTables()
  #isDown = false
  /** Increases whenever all connections break. */
  #epoch = 0
  #unsynced: { readonly at: number; readonly transaction: Transaction }[] = []

  constructor({ random = new SeededRandom(1) }: { readonly random?: Random } = {}) {
    this.#random = random
  }

  /** Setting it breaks the calls in flight, which may have committed, and rejects new connections. */
  get isDown(): boolean {
    return this.#isDown
  }

  set isDown(isDown: boolean) {
    this.#isDown = isDown
    if (isDown) this.#epoch++
  }

  /** Pass it to a broker as `openStores`. */
  readonly open = async ({ clock }: { readonly clock: Clock } = { clock: systemClock }): Promise<Stores> => {
    try {
      await this.#call(() => undefined)
    } catch (cause) {
      throw new DatabaseError(`cannot use the in-memory database: ${databaseReason(cause)}`, { cause })
    }
    return memoryStores((work) => this.#call(work), this.#random, this.#serverId, clock)
  }

  /** Returns stores for a test's own checks, which have no latency and no faults. */
  stores(): Stores {
    return memoryStores(
      (work) => new Promise((resolve) => resolve(this.#commit(work, { isFull: false }))),
      this.#random,
      this.#serverId,
      systemClock,
    )
  }

  partitions(): readonly PartitionContents[] {
    return Array.from(this.#tables.partitions, ([groupId, { state, parts, quarantined }]) => ({
      groupId,
      topic: state.topic,
      number: state.number,
      logStart: state.log_start,
      nextOffset: state.next_offset,
      stableOffset: state.stable_offset ?? state.next_offset,
      aborted: transactionsOf({ state, parts, quarantined }).aborted,
      batches: batchesOf(this.#tables, groupId)
        .filter(({ lastOffset, isUnreadable }) => lastOffset >= state.log_start && isUnreadable !== true)
        .map(({ bytes }) => bytes),
    }))
  }

  metadataRows(): Pick<MemoryTables['metadata'], 'producers' | 'consumers'> & {
    readonly topics: readonly string[]
  } {
    const { topics, producers, consumers } = this.#tables.metadata
    return { topics: [...topics.keys()], producers: new Map(producers), consumers: new Map(consumers) }
  }

  /** Breaks the calls in flight and loses recent asynchronous commits. Unless it is down, it recovers immediately. */
  crash(): void {
    this.#epoch++
    for (const { transaction } of this.#stillUnsynced().reverse()) transaction.rollBack()
    this.#unsynced = []
  }

  /** Damages stored rows, as a failing disk does. */
  damage(damage: Damage): void {
    injectDamage(this.#tables, damage)
  }

  /** Returns the name of the row's table. */
  damageRandomRow(damage: RowDamage, random: Random, inTable?: string): string {
    // Only rows that are on disk can be damaged, and a crash must not undo the damage.
    this.#unsynced = []
    return damageRandomRow(this.#tables, damage, random, inTable)
  }

  snapshot(): MemoryTables {
    return copyOf(this.#tables)
  }

  /** Breaks the calls in flight. The snapshot can be restored again. */
  restore(snapshot: MemoryTables): void {
    this.crash()
    this.#tables = copyOf(snapshot)
  }

  empty(): void {
    this.restore(emptyTables())
  }

  async #call<T>(work: (transaction: Transaction) => T): Promise<T> {
    this.callCount++
    const epoch = this.#epoch
    const wasDown = this.#isDown
    await this.#oneWay()
    if (wasDown) throw connectionRefused()
    if (epoch !== this.#epoch) throw connectionLost()
    const result = this.#commit(work, this)
    await this.#oneWay()
    if (epoch !== this.#epoch) throw connectionLost()
    this.onResult?.(result)
    return result
  }

  #oneWay(): Promise<void> {
    return this.latencyMs === 0 ? Promise.resolve() : delay(this.latencyMs * this.#random.next())
  }

  #commit<T>(work: (transaction: Transaction) => T, { isFull }: { readonly isFull: boolean }): T {
    const transaction = new Transaction(this.#tables)
    try {
      const result = work(transaction)
      if (isFull && transaction.needsSpace) throw diskFull()
      // A synchronous commit also writes all earlier ones to disk.
      if (transaction.hasChanges)
        this.#unsynced = transaction.isSynchronous
          ? []
          : [...this.#stillUnsynced(), { at: Date.now(), transaction }]
      return result
    } catch (error) {
      transaction.rollBack()
      throw error
    }
  }

  #stillUnsynced(): { readonly at: number; readonly transaction: Transaction }[] {
    const syncedAt = Date.now() - ASYNCHRONOUS_COMMIT_MS
    return this.#unsynced.slice(this.#unsynced.findLastIndex(({ at }) => at < syncedAt) + 1)
  }
}
