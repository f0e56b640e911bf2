import type { FlushStall } from '@sluice/contracts'
import { backoffMs, type Clock, delay, noteActivity, systemClock } from '@sluice/foundation'
import { erasedOf, type MetadataChanges, type PartitionInfo, type Removal } from '@sluice/metadata'
import { type MetadataDelta, MetadataLostError } from '@sluice/persistence'
import type { Logger } from 'pino'
import { FlushProgress } from '../flush-progress.js'
import type { MetadataReplica } from './metadata-replica.js'
import { allOf } from './metadata-snapshot.js'

export interface MetadataDeltaStore {
  /** Writes one transaction. Returns false if the tables had already reached the delta's index. */
  flush(delta: MetadataDelta): Promise<boolean>
}

interface Shortfall {
  readonly storedIndex: number
  readonly flushedIndex: number
}

const GATHER_MS = 100
/** Active clients change their last-seen times every second, so up to this many such rows wait longer. */
const LAST_SEEN = { gatherMs: 5000, rowsMax: 1000 }
/**
 * A metadata snapshot is written after at least this many Raft log entries, and at least `SNAPSHOT_ENTRIES_PER_ROW`
 * entries per metadata row. This keeps the snapshot cost per change constant as the metadata grows.
 */
const SNAPSHOT_ENTRIES_MIN = 1000
const SNAPSHOT_ENTRIES_PER_ROW = 0.25
/** One entry can change thousands of clients. This many such changes count as an entry, which bounds the log's size. */
const CHANGES_PER_ENTRY = 10
const RETRY_MS_MAX = 2000

type Gathered = {
  readonly [K in Exclude<keyof MetadataChanges, 'removed'>]: Map<string, MetadataChanges[K][number]>
} & { readonly removed: Removal[] }

/** Writes the metadata to PostgreSQL, as rows for SQL queries and as snapshots for restarts. */
export class MetadataFlusher {
  readonly #replica: MetadataReplica
  readonly #store: MetadataDeltaStore
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #stopped = new AbortController()
  #changes = empty()
  #snapshotIndex: number
  /** The number of health changes and removals since the last snapshot. */
  #changeCount = 0
  /** The last log index that the database has committed. */
  #writtenIndex: number
  /** The requests to rewrite all metadata. Each is resolved by the first rewrite that begins after it. */
  readonly #rewrites: (() => void)[] = []
  #running: Promise<void> | undefined
  #progress: FlushProgress | undefined
  #lastSeenTimer: NodeJS.Timeout | undefined
  #waiting = false
  #isSnapshotRequested = false
  /** An older version may have written the tables last, without the erased offsets. */
  #mayLackErased = true
  #onBehind: (shortfall: Shortfall) => void = () => undefined

  constructor(parts: {
    readonly replica: MetadataReplica
    readonly store: MetadataDeltaStore
    readonly clock: Clock
    readonly logger: Logger
  }) {
    this.#replica = parts.replica
    this.#store = parts.store
    this.#clock = parts.clock
    this.#logger = parts.logger.child({ part: 'metadata-flusher' })
    this.#snapshotIndex = parts.replica.appliedIndex
    this.#writtenIndex = parts.replica.appliedIndex
    parts.replica.onChange((changes) => {
      // An installed snapshot has rewritten the tables with newer rows than those that are waiting.
      if (changes === undefined) {
        this.#changes = empty()
        this.#writtenIndex = parts.replica.appliedIndex
      }
      for (const change of changes ?? []) this.#gather(change)
    })
    if (this.#allErased().length > 0) this.#wake()
  }

  /** A restart begins at this index, so the Raft log can be truncated up to it. */
  get snapshotIndex(): number {
    return this.#snapshotIndex
  }

  /** The index that the tables must have reached, which is 0 while a rewrite is pending. */
  get writtenIndex(): number {
    return this.#rewrites.length > 0 ? 0 : this.#writtenIndex
  }

  /** Undefined while flushes succeed. */
  get stall(): FlushStall | undefined {
    return this.#progress?.stall
  }

  /** Sets the listener for tables that are older than their last flush. */
  onBehind(listener: (shortfall: Shortfall) => void): void {
    this.#onBehind = listener
  }

  /**
   * Rewrites all metadata. Call it when the database has lost data that it had confirmed.
   * @returns a promise that resolves after the commit, and never if the flusher stops first
   */
  rewrite(shortfall?: Shortfall): Promise<void> {
    if (shortfall !== undefined) this.#onBehind(shortfall)
    this.#logger.error('the database has lost metadata; rewriting all of it')
    this.#wake()
    return new Promise((resolve) => this.#rewrites.push(resolve))
  }

  requestSnapshot(): void {
    if (this.#snapshotIndex === this.#replica.appliedIndex) return
    this.#isSnapshotRequested = true
    this.#wake()
  }

  async stop(): Promise<void> {
    this.#stopped.abort(new Error('the flusher is stopping'))
    systemClock.clearTimeout(this.#lastSeenTimer)
    await this.#running
  }

  #gather(changes: MetadataChanges): void {
    this.#changeCount += changes.healthChecks.length + changes.removed.length
    for (const removal of changes.removed) this.#remove(removal)
    for (const broker of changes.brokers) this.#changes.brokers.set(String(broker.id), broker)
    for (const topic of changes.topics) this.#changes.topics.set(topic.name, topic)
    for (const partition of changes.partitions)
      this.#changes.partitions.set(String(partition.groupId), partition)
    for (const producer of changes.producers) this.#changes.producers.set(String(producer.id), producer)
    for (const consumer of changes.consumers) this.#changes.consumers.set(String(consumer.id), consumer)
    for (const check of changes.healthChecks)
      this.#changes.healthChecks.set(`${check.type} ${check.id}`, check)
    for (const id of changes.removedBrokers) {
      this.#changes.brokers.delete(String(id))
      this.#changes.healthChecks.delete(`broker ${id}`)
      this.#changes.removedBrokers.set(String(id), id)
    }
    for (const event of changes.auditEvents) this.#changes.auditEvents.set(String(event.id), event)
    if (hasOnlyLastSeenTimes(changes) && this.#changes.healthChecks.size <= LAST_SEEN.rowsMax)
      this.#lastSeenTimer ??= systemClock.setTimeout(() => this.#wake(), LAST_SEEN.gatherMs).unref()
    else this.#wake()
  }

  #wake(): void {
    systemClock.clearTimeout(this.#lastSeenTimer)
    this.#lastSeenTimer = undefined
    this.#waiting = true
    if (this.#running === undefined && !this.#stopped.signal.aborted)
      this.#running = this.#run().finally(() => {
        this.#running = undefined
      })
  }

  /** Also drops the row's pending writes, because a flush applies deletions first. */
  #remove(removal: Removal): void {
    const { topics, partitions, healthChecks, removed } = this.#changes
    const id =
      removal.kind === 'topic' ? removal.name : String('id' in removal ? removal.id : removal.groupId)
    if (removal.kind === 'topic') topics.delete(id)
    else if (removal.kind === 'partition') partitions.delete(id)
    else {
      this.#changes[`${removal.kind}s`].delete(id)
      healthChecks.delete(`${removal.kind} ${id}`)
    }
    removed.push(removal)
  }

  async #run(): Promise<void> {
    while (this.#waiting && !this.#isStopped()) {
      await delay(GATHER_MS, this.#stopped.signal).catch(() => undefined)
      if (this.#isStopped()) return
      noteActivity('flush of the metadata')
      this.#waiting = false
      const gathered = this.#changes
      this.#changes = empty()
      const { appliedIndex, appliedTerm } = this.#replica
      const rewriteCount = this.#rewrites.length
      const whole = rewriteCount > 0
      const entriesMin = Math.max(SNAPSHOT_ENTRIES_MIN, this.#replica.state.size * SNAPSHOT_ENTRIES_PER_ROW)
      const entryCount = Math.max(appliedIndex - this.#snapshotIndex, this.#changeCount / CHANGES_PER_ENTRY)
      const withSnapshot = whole || this.#isSnapshotRequested || entryCount >= entriesMin
      if (withSnapshot) this.#changeCount = 0
      const snapshot = withSnapshot ? this.#replica.state.snapshot() : undefined
      this.#progress = new FlushProgress(this.#clock)
      const written = await this.#write({
        appliedIndex,
        appliedTerm,
        ...(this.#mayLackErased && { allErased: this.#allErased() }),
        ...(snapshot === undefined ? {} : { snapshot }),
        ...(snapshot !== undefined && whole
          ? { changes: allOf(snapshot), whole }
          : { changes: rowsOf(gathered), previousIndex: this.#writtenIndex }),
      })
      this.#progress = undefined
      if (!written) continue
      this.#writtenIndex = appliedIndex
      for (const resolve of this.#rewrites.splice(0, rewriteCount)) resolve()
      if (!withSnapshot) continue
      this.#snapshotIndex = appliedIndex
      this.#isSnapshotRequested = false
    }
  }

  /** Retries failures. Returns false if the broker is stopping or all metadata must be rewritten. */
  async #write(delta: MetadataDelta): Promise<boolean> {
    for (let attempt = 0; !this.#isStopped(); attempt++) {
      try {
        if (await this.#store.flush(delta)) this.#mayLackErased = false
        return true
      } catch (err) {
        if (err instanceof MetadataLostError) {
          const { storedIndex } = err
          void this.rewrite(
            storedIndex === undefined ? undefined : { storedIndex, flushedIndex: delta.previousIndex ?? 0 },
          )
          return false
        }
        this.#progress?.failed(err)
        if (attempt === 0)
          this.#logger.error({ err }, 'could not write the metadata to the database; retrying')
        const waitMs = backoffMs(attempt, { firstMs: 50, maxMs: RETRY_MS_MAX })
        await delay(waitMs, this.#stopped.signal).catch(() => undefined)
      }
    }
    return false
  }

  #allErased(): readonly PartitionInfo[] {
    return [...this.#replica.state.partitions()].filter((partition) => erasedOf(partition).runs.length > 0)
  }

  #isStopped(): boolean {
    return this.#stopped.signal.aborted
  }
}

function hasOnlyLastSeenTimes({ healthChecks, ...others }: MetadataChanges): boolean {
  return (
    healthChecks.length > 0 &&
    healthChecks.every(({ status, since, lastSeenAt }) => status === 'alive' && since < lastSeenAt) &&
    Object.values(others).every((rows) => rows.length === 0)
  )
}

function empty(): Gathered {
  return {
    brokers: new Map(),
    topics: new Map(),
    partitions: new Map(),
    producers: new Map(),
    consumers: new Map(),
    healthChecks: new Map(),
    removedBrokers: new Map(),
    auditEvents: new Map(),
    removed: [],
  }
}

function rowsOf(gathered: Gathered): MetadataChanges {
  return {
    brokers: [...gathered.brokers.values()],
    topics: [...gathered.topics.values()],
    partitions: [...gathered.partitions.values()],
    producers: [...gathered.producers.values()],
    consumers: [...gathered.consumers.values()],
    healthChecks: [...gathered.healthChecks.values()],
    removedBrokers: [...gathered.removedBrokers.values()],
    auditEvents: [...gathered.auditEvents.values()],
    removed: gathered.removed,
  }
}
