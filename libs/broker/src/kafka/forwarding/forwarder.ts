import { judgeFailure } from '@sluice/broker-client'
import { callRpc, RPC, type RpcRequest } from '@sluice/contracts'
import { BrokerError, producerOfClientBatch } from '@sluice/domain'
import { endedWithin } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { PartitionInfo } from '@sluice/metadata'
import type { Metrics } from '@sluice/service'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import type { BatchResult, Moved } from '../apis/batch-store.js'
import type { RequestContext } from '../handler.js'
import type { KafkaClient } from '../kafka-client.js'
import type { Failure } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { type Attempt, ForwardQueue, type QueuedBatch } from './forward-queue.js'
import { FORWARD_TIME } from './forward-times.js'
import { type ForwardedBatches, toForwarded } from './forwarded-batches.js'

type Parts = Pick<KafkaParts, 'brokerId' | 'source' | 'replicas' | 'leaders' | 'peers' | 'clock'>

/** The forwarding state of one connection. */
interface Route {
  /** By Raft group id. A queue exists only while it has batches. */
  readonly queues: Map<number, ForwardQueue>
  /** The term in which the connection last produced to each partition that this broker led. */
  readonly terms: WeakMap<PartitionReplica, number>
}

/** Further attempts back off. They share the links to other brokers, which limit the requests in flight. */
export const ATTEMPTS_IN_FLIGHT_MAX = 1024
/** How long a new leader waits for the batches that other brokers have accepted. */
const EARLIER_BATCHES_MS = 1000
const UNCONFIRMED: Failure = {
  errorCode: ErrorCode.REQUEST_TIMED_OUT,
  errorMessage: "The batch was forwarded to the partition's leader, which did not respond.",
}

/** Forwards the batches of partitions that this broker does not lead, so that their producer needs no retry (ADR 76). */
export class Forwarder {
  readonly #parts: Parts
  readonly #local: Pick<ForwardedBatches, 'store'>
  readonly #routes = new WeakMap<KafkaClient, Route>()
  /** The client id of each queue that has batches. */
  readonly #active = new Map<ForwardQueue, string>()
  /** The broker that last stored a forwarded batch. Without a replica, finding the leader costs a round trip. */
  readonly #leaders = new WeakMap<PartitionInfo, number>()
  #attemptCount = 0
  #forwardedCount = 0
  #isClosed = false

  constructor(parts: Parts, local: Pick<ForwardedBatches, 'store'>) {
    this.#parts = parts
    this.#local = local
  }

  /** True if earlier batches of the connection are waiting, so that a new one must not be proposed locally. */
  isForwarding(client: KafkaClient, { groupId }: PartitionInfo): boolean {
    return this.#routes.get(client)?.queues.get(groupId)?.isForwarding === true
  }

  /** @param local the outcome of the batch's proposal, if this broker has proposed it */
  add(
    context: RequestContext,
    partition: PartitionInfo,
    batch: QueuedBatch,
    local: Promise<BatchResult | Moved> | undefined,
  ): Promise<BatchResult> {
    const { queues } = this.#routeOf(context.client)
    return (queues.get(partition.groupId) ?? this.#open(queues, context, partition)).add(batch, local)
  }

  /** Records a connection's use of a partition. Returns true if it may have just switched here from another broker. */
  noteUse(client: KafkaClient, { groupId }: PartitionInfo): boolean {
    const replica = this.#parts.replicas.get(groupId)
    if (replica?.group.isLeader !== true || replica.term <= 1) return false
    const { terms } = this.#routeOf(client)
    if (terms.get(replica) === replica.term) return false
    terms.set(replica, replica.term)
    return true
  }

  /** Waits for the batches that other brokers have accepted from a client id, so that its next ones do not overtake them. */
  async awaitElsewhere(clientId: string): Promise<void> {
    const { source, peers } = this.#parts
    const calls = source.state.brokers().flatMap(({ id }) => {
      const link = peers.link(id)
      if (link?.connected !== true || link.isSilent) return []
      return [callRpc(link, RPC.AWAIT_FORWARDS, { clientId }, { timeoutMs: EARLIER_BATCHES_MS })]
    })
    await Promise.allSettled(calls)
  }

  /** Serves `awaitElsewhere` of another broker. */
  async awaitAccepted(clientId: string): Promise<void> {
    const accepted = [...this.#active].flatMap(([queue, id]) => (id === clientId ? [queue.last] : []))
    if (accepted.length > 0) await endedWithin(accepted, EARLIER_BATCHES_MS)
  }

  describe(metrics: Metrics): void {
    metrics.counter(
      'sluice_kafka_forwarded_batches_total',
      "Batches of Kafka producers that this broker has forwarded to their partition's leader",
      () => this.#forwardedCount,
    )
  }

  close(): void {
    this.#isClosed = true
  }

  #routeOf(client: KafkaClient): Route {
    let route = this.#routes.get(client)
    if (route === undefined) this.#routes.set(client, (route = { queues: new Map(), terms: new WeakMap() }))
    return route
  }

  #open(queues: Route['queues'], context: RequestContext, partition: PartitionInfo): ForwardQueue {
    const { access, client, clientHost, clientId } = context
    const raftGroupId = partition.groupId
    const queue: ForwardQueue = new ForwardQueue({
      clock: this.#parts.clock,
      send: (batches) =>
        this.#attempt(client, {
          raftGroupId,
          client: `${access.name}/${clientHost}`,
          batches: batches.map(toForwarded),
        }),
      onIdle: () => {
        queues.delete(raftGroupId)
        this.#active.delete(queue)
      },
    })
    queues.set(raftGroupId, queue)
    this.#active.set(queue, clientId)
    return queue
  }

  async #attempt(client: KafkaClient, call: RpcRequest<'FORWARD_BATCHES'>): Promise<Attempt> {
    const { source, leaders } = this.#parts
    const partition = source.state.partitionByGroup(call.raftGroupId)
    if (partition === undefined || this.#isClosed || leaders.isCutOff) return 'unavailable'
    if (this.#attemptCount >= ATTEMPTS_IN_FLIGHT_MAX) return []
    this.#attemptCount++
    try {
      const leader =
        this.#leaders.get(partition) ?? (await leaders.of([partition])).get(call.raftGroupId)!.leader
      const outcomes = await this.#send(leader, call)
      const isLeader = outcomes !== 'unavailable' && outcomes.some((outcome) => 'baseOffset' in outcome)
      if (isLeader) this.#leaders.set(partition, leader)
      else this.#leaders.delete(partition)
      if (isLeader && leader !== this.#parts.brokerId) client.forwardedAt = this.#parts.clock.monotonic()
      return outcomes
    } finally {
      this.#attemptCount--
    }
  }

  async #send(leader: number, call: RpcRequest<'FORWARD_BATCHES'>): Promise<Attempt> {
    const { brokerId, peers } = this.#parts
    if (leader === brokerId) return this.#local.store(call)
    const link = peers.link(leader)
    if (link?.connected !== true) return []
    try {
      const outcomes = (await callRpc(link, RPC.FORWARD_BATCHES, call, FORWARD_TIME)) as Exclude<
        Attempt,
        string
      >
      this.#forwardedCount += outcomes.filter((outcome) => !('isMoved' in outcome)).length
      return outcomes
    } catch (thrown) {
      const { error, outcome } = judgeFailure(thrown)
      if (error instanceof BrokerError && error.code === 'UNSUPPORTED_VERSION') return 'unavailable'
      // Without a sequence number, sending a batch again could store it twice.
      const isRepeatable = call.batches.every(({ records }) => producerOfClientBatch(records) !== undefined)
      return outcome === 'no' || isRepeatable ? [] : call.batches.map(() => UNCONFIRMED)
    }
  }
}
