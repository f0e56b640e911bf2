import { setImmediate } from 'node:timers/promises'
import type { RpcResponse } from '@sluice/contracts'
import { decodeRecords, readBatchHeader, type StoredRecord } from '@sluice/domain'
import { type Clock, partsOf, SeededRandom, systemClock } from '@sluice/foundation'
import { activeTermsOf, dedupWindowMsOf, type MetadataState, type PartitionInfo } from '@sluice/metadata'
import type { Stores } from '@sluice/persistence'
import { MemoryDatabase } from '@sluice/persistence/testing'
import { type NodeId, type RaftGroupId, RaftHost, VolatileStore } from '@sluice/raft'
import type { RpcCaller } from '@sluice/rpc'
import { pino } from 'pino'
import { readBrokerConfig } from '../config.js'
import { DatabaseSnapshots } from '../copying/database-snapshots.js'
import { Vouching } from '../repair/vouching.js'
import { BrokerCalls } from '../rpc/broker-calls.js'
import { ConsumerFetches } from '../delivery/consumer-fetches.js'
import { PartitionReader } from '../delivery/reading/partition-reader.js'
import { openPartitions, type Partitions } from '../replica/open-partitions.js'
import { type PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { replicaRulesOf } from '../replica/replica-rules.js'
import { KeyEviction } from '../retention/key-eviction.js'
import { StoredFailures } from '../dead-letters/stored-failures.js'

const NODE = 1 as NodeId
/** Large enough that no batch is evicted. */
const BYTES_MAX = 1024 ** 3

const CONFIG = {
  ...readBrokerConfig({ BROKER_DATA_DIR: 'unused', BROKER_DATABASE_URL: 'postgres://127.0.0.1/unused' }),
  recentBytesMax: BYTES_MAX,
  heldBytesMax: BYTES_MAX,
}

/**
 * Runs the partitions of a test cluster with the real broker code. Each partition is a Raft group of one replica, with
 * its log and its database in memory.
 */
export class MemoryPartitions {
  readonly #state: MetadataState
  readonly #stores = new MemoryDatabase().stores()
  readonly #partitions = new Map<number, MemoryPartition>()
  readonly #parts: ConstructorParameters<typeof BrokerCalls>[0]
  /** The RPC handlers of each broker. They share the partitions, but each has its own subscriptions. */
  readonly #calls = new Map<number, BrokerCalls>()
  readonly #host = new RaftHost({
    nodeId: NODE,
    store: new VolatileStore(),
    transport: { send: () => false },
    random: new SeededRandom(1),
    onFatal: (error) => {
      throw error
    },
  })

  constructor(state: MetadataState) {
    this.#state = state
    const reader = new PartitionReader({
      readBatches: (...range) => this.#stores.batches.read(...range),
      sparseBatches: (...range) => this.#stores.batches.sparseBatches(...range),
      offsetAtTime: (groupId, ms) => this.#stores.partitions.offsetAtTime(groupId, ms),
    })
    // Redrives, discards and seeks use no other parts. Dead letters are not indexed.
    const failureParts = {
      reader,
      clock: systemClock,
      letters: { topicsOf: () => [] },
      source: { state, refresh: () => Promise.resolve() },
    }
    const parts = {
      replicas: {
        get: (groupId: number) => this.get(groupId)?.replica,
        all: () => Array.from(this.#partitions.values(), ({ replica }) => replica).values(),
      },
      fetches: new ConsumerFetches(
        reader,
        (consumerId) => state.wasDeregistered(consumerId),
        (consumerId) => activeTermsOf(state.consumer(consumerId)),
        failureParts.source,
      ),
      failures: new StoredFailures(
        failureParts as unknown as ConstructorParameters<typeof StoredFailures>[0],
      ),
      // These schedule logs have no index, and no skipped entries.
      schedulers: { completeLog: () => Promise.resolve() },
      clock: systemClock,
      metadata: { state },
      tickets: this.#stores.tickets,
      vouching: new Vouching(this.#stores, () => false),
      losses: { isFinal: () => false, hasLostOutcomes: () => false },
      isGone: (groupId: number) => state.wasRemoved(groupId),
    }
    // Requests for partitions use no other parts.
    this.#parts = parts as unknown as ConstructorParameters<typeof BrokerCalls>[0]
    this.#host.start()
  }

  /** Returns a partition, opening it on first use, or `undefined` if the metadata has no such partition. */
  get(groupId: number): MemoryPartition | undefined {
    const info = this.#state.partitionByGroup(groupId)
    if (info === undefined) return undefined
    const partition =
      this.#partitions.get(groupId) ?? new MemoryPartition(this.#host, info, this.#state, this.#stores)
    partition.replica.changed(info)
    this.#partitions.set(groupId, partition)
    return partition
  }

  respond(
    {
      method,
      payload,
      brokerId,
    }: { readonly method: number; readonly payload: Uint8Array; readonly brokerId: number },
    caller: RpcCaller,
  ): Promise<Uint8Array> {
    const calls = this.#calls.get(brokerId) ?? new BrokerCalls(this.#parts)
    this.#calls.set(brokerId, calls)
    return calls.respond(method, payload, caller).then((bytes) => Buffer.concat(partsOf(bytes)))
  }

  async close(): Promise<void> {
    this.#host.stop()
    await Promise.all(Array.from(this.#partitions.values(), (partition) => partition.close()))
  }
}

export class MemoryPartition {
  readonly replica: PartitionReplica
  /** Milliseconds added to this partition's clock. Increase it to make leases expire sooner. */
  aheadMs = 0
  readonly warnings: string[] = []
  readonly #flusher: Partitions['flusher']
  #isClosed = false

  /** @param voters the members of the partition's Raft group; by default, only this replica */
  constructor(host: RaftHost, info: PartitionInfo, state: MetadataState, stores: Stores, voters = [NODE]) {
    const clock: Clock = { now: () => Date.now() + this.aheadMs, monotonic: () => systemClock.monotonic() }
    const logger = pino({ level: 'warn' }, { write: (line) => void this.warnings.push(line) })
    const { replicas, limits, flusher } = openPartitions({
      brokerId: info.replicas[0]!,
      config: CONFIG,
      stores,
      clock,
      logger,
      keyEvictor: (): KeyEviction => eviction,
      metadata: () => state,
      rulesOf: (topic) => replicaRulesOf(state, topic),
      dedupWindowMsOf: (topic) => dedupWindowMsOf(state.topic(topic)!.settings),
      featureLevel: () => state.settings.featureLevel,
      diskShortage: () => undefined,
    })
    const eviction = new KeyEviction({
      replicas: { get: (groupId) => replicas.get(groupId), all: () => replicas.values() },
      client: { evictHeldKeys: () => Promise.reject(this.replica.notLeader()) },
      logger,
    })
    const snapshots = new DatabaseSnapshots(stores)
    this.replica = new PartitionReplica({ info, snapshot: undefined, limits, owner: flusher, snapshots })
    this.#flusher = flusher
    replicas.set(info.groupId, this.replica)
    const id = info.groupId as number as RaftGroupId
    const uuid = new Uint8Array(16)
    this.replica.attach(
      host.openGroup({ id, uuid, name: info.name, voters, applied: 0, machine: this.replica }),
    )
    this.replica.group.campaign()
  }

  get end(): number {
    return this.replica.nextOffset
  }

  async leader(): Promise<PartitionLeader> {
    while (!this.replica.isLeading && !this.#isClosed) await setImmediate()
    return this.replica.leader()
  }

  records(): readonly StoredRecord[] {
    return this.#batches().flatMap((batch) => decodeRecords(batch))
  }

  headers(): readonly ReturnType<typeof readBatchHeader>[] {
    return this.#batches().map((batch) => readBatchHeader(batch))
  }

  cursor(consumerId: number): number {
    return this.replica.consumers.unread(consumerId).position
  }

  async produce(batch: Uint8Array): Promise<RpcResponse<'PRODUCE'>> {
    return (await this.leader()).appends.produce(batch)
  }

  /** Deletes everything before `logStart`, as retention does. */
  async trim(logStart: number): Promise<void> {
    await (await this.leader()).trim(logStart)
  }

  async closePermanently(): Promise<void> {
    await (await this.leader()).closePermanently()
  }

  /** Inverts a byte of a stored batch, so that its checksum fails. A second call repairs it. */
  corrupt(batchNumber: number): void {
    const batch = this.#batches()[batchNumber]!
    batch[batch.length - 1]! ^= 0xff
  }

  close(): Promise<void> {
    this.#isClosed = true
    this.replica.close()
    return this.#flusher.stop()
  }

  #batches(): readonly Uint8Array[] {
    const { recent, logStart, nextOffset } = this.replica
    return recent.read(logStart, BYTES_MAX, nextOffset)?.map(({ bytes }) => bytes) ?? []
  }
}
