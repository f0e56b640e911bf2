import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { setImmediate } from 'node:timers/promises'
import {
  decodeRecords,
  encodeRecordBatch,
  type GroupId,
  type BrokerId,
  type TopicName,
  type LeaseTerms,
} from '@sluice/domain'
import { delay, invariant, SeededRandom, systemClock } from '@sluice/foundation'
import { eventually, ManualClock } from '@sluice/foundation/testing'
import { MetadataState, FEATURES, type PartitionInfo, topicRulesOf } from '@sluice/metadata'
import { DuplicateBudget, type PartitionDelta, RecentBudget } from '@sluice/partition'
import type { Database, LoadBatches, Stores } from '@sluice/persistence'
import { createTestDatabase, MemoryDatabase, type TestDatabase } from '@sluice/persistence/testing'
import { type NodeId, openWal, type RaftGroupId, RaftHost, type Wal } from '@sluice/raft'
import { pino } from 'pino'
import { DatabaseSnapshots } from '../src/copying/database-snapshots.js'
import { DedupKeyPolicy } from '../src/replica/dedup-key-policy.js'
import { EarlyResponses } from '../src/replica/early-responses.js'
import { LeaderCounts } from '../src/replica/leader-counts.js'
import { ConsumerFetches, type PartitionFetches } from '../src/delivery/consumer-fetches.js'
import { PartitionFlusher } from '../src/replica/partition-flusher.js'
import { MessageLeases } from '../src/delivery/message-leases.js'
import { PartitionJobs } from '../src/jobs/partition-jobs.js'
import { OutcomeMemory } from '../src/replica/outcome-memory.js'
import { PageCache } from '../src/replica/page-cache.js'
import { PartitionReader } from '../src/delivery/reading/partition-reader.js'
import { PriorityFiling } from '../src/delivery/filing/priority-filing.js'
import { PartitionReplica } from '../src/replica/partition-replica.js'
import type { ReplicaLimits } from '../src/replica/replica-limits.js'
import { TimeOrderedLeases } from '../src/delivery/time-ordered-leases.js'

export const INFO: PartitionInfo = {
  groupId: 2 as GroupId,
  topic: 'orders' as TopicName,
  number: 1,
  name: 'orders.1',
  replicas: [1 as BrokerId],
  bootstrapMembers: [1 as BrokerId],
  moveId: 0,
  departing: [],
  departed: [],
  createdAt: 0,
}

/** The replica's limits, with the memory budgets given in bytes. */
interface Limits extends Omit<
  ReplicaLimits,
  | 'duplicates'
  | 'dedupKeyPolicy'
  | 'recent'
  | 'pages'
  | 'clock'
  | 'earlyResponses'
  | 'counts'
  | 'rulesOf'
  | 'outcomes'
> {
  readonly pagesBytesMax: number
  readonly recentBytesMax: number
  readonly heldBytesMax: number
  readonly outcomeBytesMax: number
}

export const LIMITS: Limits = {
  unflushedBytesMax: 1_000_000,
  recentBytesMax: 1_000_000,
  pagesBytesMax: 1_000_000,
  heldBytesMax: 1_000_000,
  outcomeBytesMax: 100_000_000,
  featureLevel: () => FEATURES.max,
  diskShortage: () => undefined,
}

/** A partition of one replica over a real log and an in-memory database, which can be closed and opened again. */
export class SingleReplica {
  readonly directory: string
  stores: Stores = new MemoryDatabase().stores()
  /** If set, every transaction throws it. */
  databaseFault: Error | undefined
  /** The replicas whose stored state differed from their last flush. */
  readonly stale: PartitionReplica[] = []
  readonly info: PartitionInfo
  kafkaSettings: Readonly<Record<string, string>> = {}
  replica!: PartitionReplica
  fetches!: PartitionFetches
  reader!: PartitionReader
  leases!: MessageLeases
  checkConsistency!: () => void
  inOrder!: TimeOrderedLeases
  jobs!: () => PartitionJobs
  /** Files a consumer's prioritised jobs, as the leader's background task does. */
  filing!: (consumerId: number) => PriorityFiling
  fileAhead!: (consumerId: number) => Promise<void>
  /** The clock for leases and append times. */
  readonly clock = new ManualClock()
  readonly terms = new Map<number, LeaseTerms>()
  readonly deregistered = new Set<number>()
  readonly metadata = { state: new MetadataState(), refresh: (): Promise<void> => Promise.resolve() }
  flusher!: PartitionFlusher
  #host!: RaftHost
  #wal!: Wal
  #limits = LIMITS
  #postgres: TestDatabase | undefined
  #isFlushAwaited = false
  #lingering = new AbortController()

  private constructor(directory: string, info: PartitionInfo) {
    this.directory = directory
    this.info = info
  }

  static async start(limits: Limits = LIMITS, info: PartitionInfo = INFO): Promise<SingleReplica> {
    const made = new SingleReplica(await mkdtemp(path.join(os.tmpdir(), 'sluice-broker-')), info)
    await made.open(limits)
    return made
  }

  get postgres(): TestDatabase {
    invariant(this.#postgres !== undefined, 'the test has called usePostgres')
    return this.#postgres
  }

  get database(): Database {
    return this.postgres.db
  }

  /** Starts again, empty and on PostgreSQL, for a test that is about SQL. The default is the test run's server. */
  async usePostgres(server?: string): Promise<void> {
    await this.destroy()
    await mkdir(this.directory)
    this.#postgres = await createTestDatabase(server)
    this.stores = this.#postgres.stores
    await this.open(this.#limits)
  }

  /** From the log and the database, as after a restart. */
  async open(limits: Limits = LIMITS): Promise<void> {
    this.#limits = limits
    this.#wal = await openWal({
      directory: this.directory,
      nodeUuid: new Uint8Array(16).fill(7),
      // Every read reaches the disk.
      cacheBytesMax: 0,
      firstSegmentBytes: 64 * 1024,
      onFatal: (error) => {
        throw error
      },
    })
    this.#host = new RaftHost({
      nodeId: 1 as NodeId,
      store: this.#wal,
      transport: { send: () => false },
      random: new SeededRandom(1),
      timings: { tickMs: 5, electionTicks: 3, heartbeatTicks: 1 },
      onFatal: (error) => {
        throw error
      },
    })
    this.flusher = new PartitionFlusher({
      store: { flush: (deltas, load) => this.#flush(deltas, load) },
      clock: systemClock,
      linger: (ms, signal) => this.#linger(ms, signal),
      logger: pino({ level: 'silent' }),
    })
    this.flusher.onStale((replica) => this.stale.push(replica))
    const snapshot = await this.stores.partitions.load(this.info.groupId)
    this.replica = new PartitionReplica({
      info: this.info,
      snapshot,
      limits: {
        ...limits,
        clock: this.clock,
        duplicates: new DuplicateBudget(),
        dedupKeyPolicy: new DedupKeyPolicy({
          windowMsOf: () => undefined,
          metadata: () => new MetadataState(),
          replicas: () => [],
        }),
        pages: new PageCache({ bytesMax: limits.pagesBytesMax }),
        outcomes: new OutcomeMemory({ store: this.stores.outcomes, bytesMax: limits.outcomeBytesMax }),
        earlyResponses: new EarlyResponses({ bytesMax: 1_000_000 }),
        counts: new LeaderCounts(),
        rulesOf: () => topicRulesOf(this),
        recent: new RecentBudget({ bytesMax: limits.recentBytesMax, heldBytesMax: limits.heldBytesMax }),
      },
      owner: this.flusher,
      snapshots: new DatabaseSnapshots(this.stores),
    })
    const fetches = new ConsumerFetches(
      new PartitionReader({
        readBatches: (groupId, offset, bytesMax) => this.stores.batches.read(groupId, offset, bytesMax),
        scattered: {
          readSpans: (...spans) => this.stores.batches.readSpans(...spans),
          readSmallBatches: (...offsets) => this.stores.batches.readSmallBatches(...offsets),
        },
        sparseBatches: (...range) => this.stores.batches.sparseBatches(...range),
        offsetAtTime: (groupId, ms) => this.stores.partitions.offsetAtTime(groupId, ms),
      }),
      (consumerId) => this.deregistered.has(consumerId),
      (consumerId) => this.terms.get(consumerId),
      this.metadata,
    )
    const group = this.#host.openGroup({
      id: this.info.groupId as number as RaftGroupId,
      uuid: new Uint8Array(16).fill(9),
      name: this.info.name,
      voters: [1 as NodeId],
      applied: snapshot?.appliedIndex ?? 0,
      machine: this.replica,
    })
    this.replica.attach(group)
    this.#host.start()
    const leader = await eventually(() => this.replica.leader())
    this.fetches = fetches.of(leader)
    const { reader, fences, takeovers, delivered, keyQueues, filters } = fetches
    this.reader = reader
    const parts = { reader, fences, takeovers, keyQueues, filters, clock: this.clock }
    this.checkConsistency = () => {
      this.replica.committed.checkConsistency()
      keyQueues.checkConsistency(leader)
    }
    this.leases = new MessageLeases(leader, parts)
    this.inOrder = new TimeOrderedLeases(leader, parts, delivered)
    this.fileAhead = async (consumerId) => {
      await this.filing(consumerId).file()?.ended
      await leader.appliedTo(leader.projection.newestIndex)
    }
    this.filing = (consumerId) => new PriorityFiling(leader, parts, consumerId)
    this.jobs = () => new PartitionJobs(leader, parts)
  }

  /** Logs entries that only the leader of an earlier release wrote, and restarts once they are applied. */
  async replay(entries: readonly Uint8Array[]): Promise<void> {
    const { group, appliedIndex } = this.replica
    group.propose(entries)
    await eventually(() =>
      invariant(this.replica.appliedIndex >= appliedIndex + entries.length, 'the entries are applied'),
    )
    await this.close()
    await this.open(this.#limits)
  }

  /** Stops everything but the database. Unflushed entries stay in the log. */
  async close(): Promise<void> {
    this.#host.stop()
    this.replica.close()
    await this.flusher.stop()
    await this.#wal.close()
  }

  async destroy(): Promise<void> {
    await this.close()
    await this.#postgres?.drop()
    await rm(this.directory, { recursive: true })
  }

  /** Waits until the database has every applied entry. Meanwhile the flusher does not linger for more entries. */
  async flushed(): Promise<void> {
    this.#isFlushAwaited = true
    this.#lingering.abort()
    try {
      await eventually(() =>
        invariant(this.replica.flushedIndex === this.replica.appliedIndex, 'every applied entry is flushed'),
      )
    } finally {
      this.#isFlushAwaited = false
    }
  }

  /** As if the database had been emptied. */
  async emptyDatabase(): Promise<void> {
    for (const table of ['record_batches', 'partition_state'] as const)
      await this.database.deleteFrom(table).execute()
  }

  /** As if it had been restored from a backup, or written to by another process. */
  async shiftDatabase(entries: number): Promise<void> {
    await this.database
      .updateTable('partition_state')
      .set((row) => ({ applied_index: row('applied_index', '+', entries) }))
      .execute()
  }

  freeLog(): void {
    this.#host.compact(this.replica.group, this.replica.flushedIndex)
  }

  async messagesInDatabase(): Promise<string[]> {
    if (this.#postgres === undefined) {
      const { groupId } = this.info
      const logStart = (await this.stores.batches.extent(groupId))?.logStart ?? 0
      const records = (await this.stores.batches.read(groupId, 0, 2 ** 30)).flatMap((batch) =>
        decodeRecords(batch),
      )
      return records
        .filter(({ offset }) => offset >= logStart)
        .map(({ value }) => Buffer.from(value ?? []).toString())
    }
    const batches = await this.database
      .selectFrom('messages' as never)
      .selectAll()
      .orderBy('message_offset' as never)
      .execute()
    return (batches as { value: string }[]).map((row) => row.value)
  }

  #linger(ms: number, signal = new AbortController().signal): Promise<void> {
    if (this.#isFlushAwaited) return setImmediate()
    this.#lingering = new AbortController()
    return delay(ms, AbortSignal.any([signal, this.#lingering.signal]))
  }

  async #flush(deltas: readonly PartitionDelta[], load: LoadBatches): Promise<void> {
    if (this.databaseFault !== undefined) throw this.databaseFault
    await this.stores.partitions.flush(deltas, load)
  }
}

export function batchOf(
  values: readonly string[],
  producer?: { readonly sequence: number; readonly epoch?: number },
): Uint8Array {
  const records = values.map((value) => ({
    timestamp: 1_700_000_000_000,
    key: null,
    value: new TextEncoder().encode(value),
    headers: [],
  }))
  if (producer === undefined) return encodeRecordBatch({ records })
  const { sequence, epoch = 0 } = producer
  return encodeRecordBatch({ records, producerId: 5n, producerEpoch: epoch, baseSequence: sequence })
}

export function requestId(n: number): string {
  return n.toString(16).padStart(32, '0')
}
