import type { BrokerAddress } from '@sluice/broker-client'
import { type ClusterSettings, DEFAULT_SETTINGS } from '@sluice/metadata'
import { decodeJson, encodeJson, RPC, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { BUILD_VERSION } from '@sluice/foundation'
import type { RpcCaller } from '@sluice/rpc'
import { ScriptedBroker } from './scripted-broker.js'
import { MemoryMetadata } from './memory-metadata.js'
import { type MemoryPartition, MemoryPartitions } from './memory-partitions.js'

interface BrokerCall {
  readonly method: number
  readonly brokerId: number
  readonly payload: Uint8Array
  readonly caller: RpcCaller
}

/** Intercepts an RPC request. It can inject a failure before or after `next` has executed the request. */
export type Script = (
  call: BrokerCall,
  next: () => Uint8Array | Promise<Uint8Array>,
) => Uint8Array | Promise<Uint8Array>

/**
 * An in-process cluster for tests of managers. Its brokers accept real RPC connections and share one set of real
 * partitions. Tests choose the leaders, and inject faults with a script.
 */
export class TestCluster {
  readonly clusterId = 'test-cluster'
  readonly metadata = new MemoryMetadata()
  /** All RPC requests, in order of arrival. */
  readonly calls: BrokerCall[] = []
  readonly activity: unknown[] = []
  metadataLeader = 1
  script: Script = (_call, next) => next()
  readonly #brokers = new Map<number, ScriptedBroker>()
  readonly #partitions = new MemoryPartitions(this.metadata.state)
  readonly #leaders = new Map<number, number>()
  /** All partitions share one Raft term. */
  #term = 1

  static async start(brokerCount = 3, settings: Partial<ClusterSettings> = {}): Promise<TestCluster> {
    const cluster = new TestCluster()
    for (let id = 1; id <= brokerCount; id++) {
      const broker = new ScriptedBroker({
        nodeId: `broker-${id}`,
        clusterId: () => cluster.clusterId,
        respond: (method, payload, _peer, caller) =>
          cluster.#respond({ method, brokerId: id, payload, caller }),
      })
      await broker.start()
      cluster.#brokers.set(id, broker)
    }
    cluster.metadata.propose({
      kind: 'bootstrap',
      at: Date.now(),
      clusterId: cluster.clusterId,
      brokers: Array.from(cluster.#brokers, ([id, { port }]) => ({
        id,
        host: '127.0.0.1',
        port,
        uuid: `uuid-${id}`,
      })),
      settings: { ...DEFAULT_SETTINGS, partitionsPerTopicMax: 100, ...settings },
    })
    return cluster
  }

  addresses(): readonly BrokerAddress[] {
    return Array.from(this.#brokers.values(), ({ port }) => ({ host: '127.0.0.1', port }))
  }

  broker(id: number): ScriptedBroker {
    return this.#brokers.get(id)!
  }

  partition(topic: string, number = 1): MemoryPartition {
    return this.#partitions.get(this.groupOf(topic, number))!
  }

  groupOf(topic: string, number = 1): number {
    return this.metadata.state.partitionsOf(topic)[number - 1]!.groupId
  }

  leaderOf(groupId: number): number {
    return this.#leaders.get(groupId) ?? this.metadata.state.partitionByGroup(groupId)!.replicas[0]!
  }

  moveLeader(groupId: number, brokerId: number): void {
    this.#leaders.set(groupId, brokerId)
    this.#term++
  }

  callsOf(method: number): readonly BrokerCall[] {
    return this.calls.filter((call) => call.method === method)
  }

  async close(): Promise<void> {
    this.metadata.close()
    await Promise.all([this.#partitions.close(), ...Array.from(this.#brokers.values(), (one) => one.stop())])
  }

  #respond(call: BrokerCall): Uint8Array | Promise<Uint8Array> {
    // Read managers sample statistics on a timer, which must not disturb a test's script or its count of calls.
    if (call.method === RpcMethod.STATS)
      throw new BrokerError('UNSUPPORTED_VERSION', 'the test cluster has no statistics', { outcome: 'no' })
    this.calls.push(call)
    return this.script(call, () => this.#carryOut(call))
  }

  #carryOut({ method, payload, brokerId, caller }: BrokerCall): Uint8Array | Promise<Uint8Array> {
    const respond = (): Promise<Uint8Array> => this.#partitions.respond({ method, payload, brokerId }, caller)
    switch (method) {
      case RpcMethod.META_FOLLOW:
        return this.metadata.respondToFollow(payload)
      case RpcMethod.META_CHUNK:
        return this.metadata.respondToChunk(payload)
      case RpcMethod.META_PROPOSE:
        this.#leads(this.metadataLeader, brokerId)
        return this.metadata.respondToPropose(payload)
      case RpcMethod.META_VERSION:
        this.#leads(this.metadataLeader, brokerId)
        return this.metadata.respondToVersion()
      case RpcMethod.ACTIVITY:
        this.#leads(this.metadataLeader, brokerId)
        this.activity.push(decodeJson(payload))
        return encodeJson({})
      case RpcMethod.NODE_INFO:
        return encodeJson({
          clusterId: this.clusterId,
          nodeUuid: `uuid-${brokerId}`,
          brokerId,
          version: BUILD_VERSION,
          protocol: 1,
          state: 'serving',
          groups: 0,
          led: 0,
        })
      case RpcMethod.LEADERS:
        return RPC.LEADERS.response.encode(
          RPC.LEADERS.request
            .decode(payload)
            .map((groupId) =>
              this.metadata.state.partitionByGroup(groupId) === undefined
                ? { leader: 0, term: 0 }
                : { leader: this.leaderOf(groupId), term: this.#term },
            ),
        )
      case RpcMethod.FIND_DEAD:
      case RpcMethod.UNSUBSCRIBE:
        return respond()
      case RpcMethod.SUBSCRIBE: {
        const raftGroupIds = RPC.SUBSCRIBE.request
          .decode(payload)
          .raftGroupIds.filter((one) => this.leaderOf(one) !== brokerId)
        return raftGroupIds.length === 0
          ? respond()
          : RPC.SUBSCRIBE.response.encode({ kind: 'ended', raftGroupIds })
      }
      default: {
        const groupId = new DataView(payload.buffer, payload.byteOffset).getUint32(0, true)
        const partition = this.#partitions.get(groupId)
        if (partition === undefined) return respond()
        this.#leads(this.leaderOf(groupId), brokerId)
        return partition.leader().then(respond)
      }
    }
  }

  #leads(leaderId: number, brokerId: number): void {
    if (leaderId !== brokerId)
      throw new BrokerError('NOT_LEADER', `broker ${leaderId} is the leader`, {
        component: 'broker',
        leaderId,
        outcome: 'no',
      })
  }
}
