import { setImmediate } from 'node:timers/promises'
import { decodeRecords, readBatchHeader, type StoredRecord } from '@sluice/domain'
import { type Clock, partsOf, SeededRandom, systemClock } from '@sluice/foundation'
import { dedupWindowMsOf, type MetadataState, type PartitionInfo } from '@sluice/metadata'
import { DuplicateBudget, RecentBudget } from '@sluice/partition'
import { type NodeId, type RaftGroupId, RaftHost, VolatileStore } from '@sluice/raft'
import type { RpcConnection } from '@sluice/rpc'
import { BrokerCalls } from '../rpc/broker-calls.js'
import { ConsumerFetches } from '../delivery/consumer-fetches.js'
import { DedupKeyPolicy } from '../replica/dedup-key-policy.js'
import { EarlyResponses } from '../replica/early-responses.js'
import { LeaderCounts } from '../replica/leader-counts.js'
import { PageCache } from '../replica/page-cache.js'
import { PartitionReader } from '../delivery/partition-reader.js'
import type { ProduceResult, RepeatedKeys } from '../replica/partition-appends.js'
import { type PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { replicaRulesOf } from '../replica/replica-rules.js'

const NODE = 1 as NodeId
/** Large enough that no batch is evicted. */
const BYTES_MAX = 1024 ** 3

const noDatabase = (): Promise<never> => Promise.reject(new Error('A test cluster has no database.'))

/**
 * Runs the partitions of a test cluster with the real broker code. Each partition is a Raft group of one replica, with
 * its log in memory.
 */
export class MemoryPartitions {
  readonly #state: MetadataState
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
    // Nothing is flushed, so the database is empty.
    const reader = new PartitionReader({
      readBatches: noDatabase,
      offsetAtTime: () => Promise.resolve(undefined),
    })
    const parts = {
      replicas: {
        get: (groupId: number) => this.get(groupId)?.replica,
        all: () => Array.from(this.#partitions.values(), ({ replica }) => replica).values(),
      },
      fetches: new ConsumerFetches(
        reader,
        (consumerId) => state.wasDeregistered(consumerId),
        (consumerId) => state.consumer(consumerId)?.leases,
      ),
      clock: systemClock,
      metadata: { state },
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
    const partition = this.#partitions.get(groupId) ?? new MemoryPartition(this.#host, info, this.#state)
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
    connection: RpcConnection,
  ): Promise<Uint8Array> {
    const calls = this.#calls.get(brokerId) ?? new BrokerCalls(this.#parts)
    this.#calls.set(brokerId, calls)
    return calls.respond(method, payload, connection).then((bytes) => Buffer.concat(partsOf(bytes)))
  }

  close(): void {
    this.#host.stop()
    for (const partition of this.#partitions.values()) partition.close()
  }
}

export class MemoryPartition {
  readonly replica: PartitionReplica
  /** Milliseconds added to this partition's clock. Increase it to make leases expire sooner. */
  aheadMs = 0
  readonly warnings: string[] = []
  #isClosed = false

  /** @param voters the members of the partition's Raft group; by default, only this replica */
  constructor(host: RaftHost, info: PartitionInfo, state: MetadataState, voters = [NODE]) {
    const clock: Clock = { now: () => Date.now() + this.aheadMs, monotonic: () => systemClock.monotonic() }
    this.replica = new PartitionReplica({
      info,
      snapshot: undefined,
      limits: {
        unflushedBytesMax: BYTES_MAX,
        recent: new RecentBudget({ bytesMax: BYTES_MAX, heldBytesMax: BYTES_MAX }),
        duplicates: new DuplicateBudget(),
        dedupKeyPolicy: new DedupKeyPolicy({
          warn: (message) => this.warnings.push(message),
          windowMsOf: (topic) => dedupWindowMsOf(state.topic(topic)!.settings),
          metadata: () => state,
          replicas: () => [this.replica],
        }),
        pages: new PageCache({ bytesMax: BYTES_MAX }),
        earlyResponses: new EarlyResponses({ bytesMax: BYTES_MAX }),
        counts: new LeaderCounts(),
        rulesOf: (topic) => replicaRulesOf(state, topic),
        clock,
        featureLevel: () => state.settings.featureLevel,
        diskShortage: () => undefined,
      },
      owner: { dirty: () => undefined, backlogBytes: () => 0, exclusively: (_replica, run) => run() },
      snapshots: { open: noDatabase, restore: noDatabase },
    })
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

  async produce(batch: Uint8Array): Promise<ProduceResult | RepeatedKeys> {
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

  close(): void {
    this.#isClosed = true
    this.replica.close()
  }

  #batches(): readonly Uint8Array[] {
    const { recent, logStart, nextOffset } = this.replica
    return recent.read(logStart, BYTES_MAX, nextOffset)?.map(({ bytes }) => bytes) ?? []
  }
}
