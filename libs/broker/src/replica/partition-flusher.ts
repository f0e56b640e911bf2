import type { FlushStall } from '@sluice/contracts'
import { backoffMs, type Clock, delay, invariant, noteActivity } from '@sluice/foundation'
import type { PartitionDelta } from '@sluice/partition'
import { isRowFailure, type LoadBatches, StaleDeltaError } from '@sluice/persistence'
import type { Logger } from 'pino'
import { FlushProgress, longestStall } from '../flush-progress.js'
import type { PartitionReplica } from './partition-replica.js'

export interface DeltaStore {
  /** Writes the deltas in one transaction. */
  flush(deltas: readonly PartitionDelta[], load: LoadBatches): Promise<void>
}

/** Maximum bytes of record batches per flush transaction, unless a single partition has more. */
const TRANSACTION_BYTES = 8 * 1024 * 1024
/** How long a flush waits for more entries. */
const GATHER_MS = 100
/**
 * The time between flushes under continuous traffic, because a transaction costs about the same for few batches as for
 * many. SQL queries still see a message within a second.
 */
const GATHER_WHILE_BUSY_MS = 700
/** How long a burst counts as continuing after its last flush. */
const BURST_MS = 500
/** A burst of this size is flushed as soon as it ends. */
const BURST_BYTES = 512 * 1024
/** This backlog is flushed without further waiting. */
const BACKLOG_BYTES = TRANSACTION_BYTES / 2
/** The same for a backlog of outcomes. A small outcome counts with its memory, which is several times its stored size. */
const DEFERRED_BYTES = 4 * BACKLOG_BYTES
/**
 * The wait when only cursors, outcomes and other state are pending, which are durable in the Raft log meanwhile. Each flush
 * rewrites the leases that have changed, so frequent ones slow the workers down.
 */
const GATHER_WITHOUT_BATCHES_MS = 5000
const RETRY_MS_MAX = 2000
const NAMED_PARTITIONS_MAX = 100

interface Share {
  readonly replica: PartitionReplica
  readonly delta: PartitionDelta
  readonly bytes: number
}

/**
 * A partition's flush that the database rejected because of its rows. The partition's later changes wait until this
 * flush succeeds.
 */
interface Rejected {
  readonly share: Share
  readonly progress: FlushProgress
}

/**
 * Writes applied Raft entries to PostgreSQL after they have been acknowledged to clients. Many partitions share one
 * transaction, which is retried unchanged while the database is unavailable. If the database rejects a partition's
 * rows, that partition is retried in separate transactions while the others continue.
 */
export class PartitionFlusher {
  readonly #store: DeltaStore
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #linger: typeof delay
  readonly #nextTick: typeof delay
  readonly #phase: number
  readonly #dirty = new Set<PartitionReplica>()
  /** In the order of their next retry. */
  readonly #rejected = new Map<PartitionReplica, Rejected>()
  readonly #stopped = new AbortController()
  #writing: ReadonlySet<PartitionReplica> = new Set()
  #written: Promise<void> = Promise.resolve()
  #progress: FlushProgress | undefined
  #running: Promise<void> | undefined
  /** Monotonic time of the last retry of a rejected flush. */
  #retriedMs = -Infinity
  /** Monotonic time at which the last flush of batches ended. */
  #flushedMs = -Infinity
  /** The same for the last flush of at least `BURST_BYTES`. */
  #burstMs = -Infinity
  #flushedBytes = 0
  #bytes = 0
  /** The part of `#bytes` that needs no early flush. */
  #deferrableBytes = 0
  #failing = false
  #onStale: (replica: PartitionReplica) => void = () => undefined

  constructor(parts: {
    readonly store: DeltaStore
    readonly clock: Clock
    readonly logger: Logger
    readonly linger?: typeof delay
    /** Waits at most this long, without a wake-up of its own. Defaults to `linger`. */
    readonly nextTick?: typeof delay
    /** This broker's place in the cycle of flushes under continuous traffic, from 0 to below 1. */
    readonly phase?: number
  }) {
    this.#store = parts.store
    this.#clock = parts.clock
    this.#phase = parts.phase ?? 0
    this.#linger = parts.linger ?? delay
    this.#nextTick = parts.nextTick ?? this.#linger
    this.#logger = parts.logger.child({ component: 'flusher' })
  }

  /**
   * Sets the listener for a replica whose stored state differs from its last flush. This happens when the database was
   * emptied, restored from a backup, or written to by another process.
   */
  onStale(listener: (replica: PartitionReplica) => void): void {
    this.#onStale = listener
  }

  /** The total since this process started. */
  get flushedBytes(): number {
    return this.#flushedBytes
  }

  get unflushedBytes(): number {
    return this.#bytes
  }

  /**
   * The backlog that counts against a replica's limit. Partitions with rejected rows share a separate limit, so that
   * they never stop publishing to the others.
   */
  backlogBytes(replica?: PartitionReplica): number {
    let rejectedBytes = 0
    for (const { share } of this.#rejected.values()) rejectedBytes += share.bytes + share.replica.pendingBytes
    return replica !== undefined && this.#rejected.has(replica) ? rejectedBytes : this.#bytes - rejectedBytes
  }

  /** The flush that has been failing or hanging the longest. */
  get stall(): FlushStall | undefined {
    const rejected = [...this.#rejected.values()]
    const stall = longestStall([this.#progress?.stall, ...rejected.map(({ progress }) => progress.stall)])
    const partitions = rejected.map(({ share }) => share.replica.info.name).sort()
    return stall && { ...stall, partitions: partitions.slice(0, NAMED_PARTITIONS_MAX) }
  }

  /** True while the database is unreachable or fails whole transactions. */
  get failing(): boolean {
    return this.#failing
  }

  /**
   * Schedules a flush.
   * @param bytes the size of the newly applied batches and outcomes
   * @param deferrableBytes how much of that can wait like a cursor
   */
  dirty(replica: PartitionReplica, bytes: number, deferrableBytes: number): void {
    this.#dirty.add(replica)
    this.#bytes += bytes
    this.#deferrableBytes += deferrableBytes
    if (this.#running === undefined && !this.#stopped.signal.aborted)
      this.#running = this.#run().finally(() => {
        this.#running = undefined
      })
  }

  /**
   * Waits for the replica's flush in flight, discards its unflushed changes, and calls `run` while no flush writes to
   * it.
   */
  async exclusively<T>(replica: PartitionReplica, run: () => Promise<T>): Promise<T> {
    this.#dirty.delete(replica)
    while (this.#writing.has(replica)) await this.#written
    this.#bytes -= replica.pendingBytes + (this.#rejected.get(replica)?.share.bytes ?? 0)
    this.#deferrableBytes = 0
    this.#rejected.delete(replica)
    replica.drain()
    return run()
  }

  /** Stops the flusher after a final flush, which is skipped if the database is failing. */
  async stop(): Promise<void> {
    this.#stopped.abort(new Error('the flusher is stopping'))
    await this.#running
    if (this.#failing) return
    while (this.#dirty.size > 0) {
      const shares = this.#gather()
      if (shares.length === 0) return
      await this.#flush(shares)
    }
  }

  async #run(): Promise<void> {
    let hasBacklog = false
    while (this.#dirty.size + this.#rejected.size > 0 && !this.#isStopped()) {
      if (!hasBacklog) await this.#awaitMoreEntries()
      const shares = this.#gather()
      await this.#start(shares)
      const flushedBytes = shares.reduce((sum, { bytes }) => sum + bytes, 0)
      if (flushedBytes > 0) this.#flushedMs = this.#clock.monotonic()
      if (flushedBytes >= BURST_BYTES) this.#burstMs = this.#flushedMs
      hasBacklog = shares.length > 0 && this.backlogBytes() >= BACKLOG_BYTES
      if (this.#clock.monotonic() - this.#retriedMs >= RETRY_MS_MAX) await this.#retryRejected()
    }
  }

  /** Retries rejected flushes one at a time, until one fails again and moves to the end of the queue. */
  async #retryRejected(): Promise<void> {
    for (const { share } of this.#rejected.values()) {
      if (this.#isStopped()) return
      await this.#start([share])
      this.#retriedMs = this.#clock.monotonic()
      if (this.#rejected.has(share.replica)) return
    }
  }

  #start(shares: readonly Share[]): Promise<void> {
    this.#writing = new Set(shares.map(({ replica }) => replica))
    this.#written = this.#write(shares).finally(() => {
      this.#writing = new Set()
      this.#progress = undefined
    })
    return this.#written
  }

  async #awaitMoreEntries(): Promise<void> {
    const gatherMs = this.#gatherMs
    for (
      let waitedMs = 0;
      waitedMs < GATHER_WITHOUT_BATCHES_MS && !this.#isStopped();
      waitedMs += GATHER_MS
    ) {
      const bytesBefore = this.#bytes
      // Only a full wait can gather a first flush, or tell that a burst has ended.
      const isTrickle = gatherMs > GATHER_MS && !this.#isBurst
      await (isTrickle ? this.#nextTick : this.#linger)(GATHER_MS, this.#stopped.signal).catch(
        () => undefined,
      )
      const hasBurstEnded = this.#isBurst && this.#bytes === bytesBefore
      const promptBytes = this.#bytes - this.#deferrableBytes
      const isDue = waitedMs + GATHER_MS >= gatherMs || hasBurstEnded || promptBytes >= BACKLOG_BYTES
      if ((isDue && promptBytes > 0) || this.#deferrableBytes >= DEFERRED_BYTES) return
    }
  }

  /**
   * Replicas receive the same entries, so they would flush together. They take turns by the cluster time instead, except
   * in a burst, where a turn would only add a transaction.
   */
  get #gatherMs(): number {
    if (this.#clock.monotonic() - this.#flushedMs >= GATHER_WHILE_BUSY_MS - GATHER_MS) return GATHER_MS
    if (this.#isBurst) return GATHER_WHILE_BUSY_MS
    const sinceTurnMs =
      (this.#clock.now() + GATHER_MS + this.#phase * GATHER_WHILE_BUSY_MS) % GATHER_WHILE_BUSY_MS
    return GATHER_MS + GATHER_WHILE_BUSY_MS - sinceTurnMs
  }

  /** A follower learns that a burst's last batch is committed only from the next heartbeat. */
  get #isBurst(): boolean {
    return this.#bytes >= BURST_BYTES || this.#clock.monotonic() - this.#burstMs < BURST_MS
  }

  #gather(): readonly Share[] {
    const shares: Share[] = []
    let bytes = 0
    this.#deferrableBytes = 0
    for (const replica of this.#dirty) {
      if (this.#rejected.has(replica)) continue
      const size = replica.pendingBytes
      if (shares.length > 0 && bytes + size > TRANSACTION_BYTES) break
      this.#dirty.delete(replica)
      const delta = replica.drain()
      if (delta === undefined) continue
      shares.push({ replica, delta, bytes: size })
      bytes += size
    }
    return shares
  }

  async #write(gathered: readonly Share[]): Promise<void> {
    noteActivity('flush')
    let shares = gathered
    const progress = new FlushProgress(this.#clock)
    this.#progress = progress
    for (let attempt = 0; shares.length > 0; attempt++) {
      try {
        await this.#flush(shares)
        if (this.#failing) this.#logger.info('flushes to the database have resumed')
        this.#failing = false
        break
      } catch (err) {
        const stale =
          err instanceof StaleDeltaError
            ? shares.find(({ delta }) => delta.groupId === err.groupId)
            : undefined
        if (stale !== undefined) {
          this.#logger.error(
            { err, partition: stale.replica.info.name },
            'the state of a partition in the database differs from its last flush',
          )
          this.#bytes -= stale.bytes
          this.#rejected.delete(stale.replica)
          shares = shares.filter((share) => share !== stale)
          this.#onStale(stale.replica)
          continue
        }
        if (isRowFailure(err)) return this.#isolate(shares, err)
        if (!this.#failing) this.#logger.error({ err }, 'could not flush messages to the database; retrying')
        this.#failing = true
        progress.failed(err)
        await delay(backoffMs(attempt, { firstMs: 50, maxMs: RETRY_MS_MAX }), this.#stopped.signal).catch(
          () => undefined,
        )
        if (this.#isStopped()) return
      }
    }
    for (const { replica, delta, bytes } of shares) {
      invariant(
        delta.appliedIndex > replica.flushedIndex,
        "a flush advances the partition's applied index in the database",
      )
      replica.flushed(delta)
      this.#bytes -= bytes
      this.#flushedBytes += bytes
      if (this.#rejected.delete(replica))
        this.#logger.info(
          { partition: replica.info.name },
          "the database accepts this partition's flushes again",
        )
    }
  }

  /** Bisects a rejected transaction to find the partitions at fault, and stores the others. */
  async #isolate(shares: readonly Share[], err: unknown): Promise<void> {
    // The database responded, so it is up.
    this.#failing = false
    if (shares.length > 1) {
      const middle = shares.length >> 1
      await this.#write(shares.slice(0, middle))
      await this.#write(shares.slice(middle))
      return
    }
    const share = shares[0]!
    const { replica } = share
    const progress = this.#rejected.get(replica)?.progress ?? new FlushProgress(this.#clock)
    if (!progress.hasFailed)
      this.#logger.error(
        { err, partition: replica.info.name },
        'the database rejects the rows of a partition; retrying it separately while the others continue',
      )
    progress.failed(err)
    this.#rejected.delete(replica)
    this.#rejected.set(replica, { share, progress })
  }

  #flush(shares: readonly Share[]): Promise<void> {
    const replicas = new Map(shares.map(({ replica }) => [replica.info.groupId as number, replica]))
    return this.#store.flush(
      shares.map(({ delta }) => delta),
      (groupId, batches) => replicas.get(groupId)!.withBytes(batches),
    )
  }

  #isStopped(): boolean {
    return this.#stopped.signal.aborted
  }
}
