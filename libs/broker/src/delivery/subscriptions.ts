import type { LeaseRequest, SubscribeCall, SubscribeResponse, SubscriptionId } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { systemClock, toError, toFullSecond } from '@sluice/foundation'
import type { RpcConnection } from '@sluice/rpc'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { type LeaseParts, MessageLeases, SLEEP_MS } from './message-leases.js'
import { isLeasable } from './filters/partition-filter.js'
import { RESPONSE_ROOM } from './response-room.js'

/** One waiting consume request, which can receive messages from any partition of its topic that this broker leads. */
interface Subscription {
  readonly request: LeaseRequest
  readonly connection: RpcConnection
  /** The monotonic time at which the consume request began to wait. */
  readonly sinceMs: number
  /** Removes the subscription, and sends the response to the read manager. */
  readonly end: (response: SubscribeResponse | Promise<SubscribeResponse>) => void
}

/** The minimum interval at which subscriptions make a replica confirm its leadership. */
const CONFIRM_MS = 20_000
/** What a push reserves for each message that it may lease, until it has chosen them. */
const MESSAGE_BYTES = 1024 * 1024
const NOTHING: SubscribeResponse = { kind: 'ended', raftGroupIds: [] }

/**
 * Pushes messages to the consume requests that wait for them. When a partition's leader proposes a record batch, it
 * leases the messages to one subscription in the same turn of the event loop, so that one disk sync commits both.
 * Subscriptions are kept only in memory, and each ends with its first delivery.
 *
 * A waiting subscription holds no bytes. If a push finds no room, the subscription only reports its partition, and the
 * read manager asks for the messages once it has reserved their bytes.
 */
export class Subscriptions {
  readonly #parts: LeaseParts
  readonly #replicaOf: (raftGroupId: number) => PartitionReplica | undefined
  readonly #byId = new Map<string, Subscription>()
  /** The waiting subscriptions, by partition and consumer id. */
  readonly #queues = new WeakMap<PartitionLeader, Map<number, Set<Subscription>>>()
  /**
   * The subscriptions of each connection, which end when it closes. The limit on its requests in flight bounds their
   * number.
   */
  readonly #byConnection = new WeakMap<RpcConnection, Set<Subscription>>()
  /** The monotonic time at which each leader last began to confirm its leadership. */
  readonly #confirmedMs = new WeakMap<PartitionLeader, number>()
  /** The size of the pushes that are being read or committed. */
  #pushingBytes = 0

  constructor(parts: LeaseParts, replicaOf: (raftGroupId: number) => PartitionReplica | undefined) {
    this.#parts = parts
    this.#replicaOf = replicaOf
  }

  /**
   * Waits for the next messages of any of the partitions, and leases them. If partitions already have messages, it only
   * returns their ids, because each broker would otherwise lease as many as the request allows. The exception is a
   * single such partition on the request's only broker, whose messages it leases at once.
   * @throws BrokerError if the lease fails, in which case it may nevertheless have been committed
   */
  subscribe(call: SubscribeCall, connection: RpcConnection): Promise<SubscribeResponse> {
    this.unsubscribe(call.request)
    const empty: PartitionLeader[] = []
    const raftGroupIds: number[] = []
    for (const raftGroupId of call.raftGroupIds) {
      const leader = this.#leaderOf(raftGroupId)
      if (leader !== undefined && !hasNews(leader, call.request, this.#parts)) empty.push(leader)
      else raftGroupIds.push(raftGroupId)
    }
    if (raftGroupIds.length === 0 && !connection.isClosed) return this.#wait(call, empty, connection)
    const only = call.isOnlyBroker && raftGroupIds.length === 1 ? this.#leaderOf(raftGroupIds[0]!) : undefined
    if (only !== undefined) return this.#lease(only, call.request, connection)
    return Promise.resolve({ kind: 'ended', raftGroupIds })
  }

  unsubscribe(id: SubscriptionId): void {
    if (this.#byId.size > 0) this.#byId.get(keyOf(id))?.end(NOTHING)
  }

  #leaderOf(raftGroupId: number): PartitionLeader | undefined {
    const replica = this.#replicaOf(raftGroupId)
    return replica?.isLeading === true ? replica.leader() : undefined
  }

  #wait(
    { request, waitMs, waitedMs }: SubscribeCall,
    leaders: readonly PartitionLeader[],
    connection: RpcConnection,
  ): Promise<SubscribeResponse> {
    return new Promise((resolve) => {
      const key = keyOf(request)
      const nowMs = this.#parts.clock.monotonic()
      const sets = [this.#subscriptionsOf(connection)]
      const subscription: Subscription = {
        request,
        connection,
        sinceMs: nowMs - waitedMs,
        end: (response) => {
          systemClock.clearTimeout(timer)
          this.#byId.delete(key)
          for (const set of sets) set.delete(subscription)
          resolve(response)
        },
      }
      const timer = systemClock.setTimeout(() => subscription.end(NOTHING), waitMs)
      this.#byId.set(key, subscription)
      sets[0]!.add(subscription)
      for (const leader of leaders) {
        sets.push(this.#enqueue(leader, subscription))
        this.#confirmLeader(leader, nowMs)
      }
    })
  }

  /**
   * Wakes an idle Raft group from time to time. Its leader sends no heartbeats, so it would not notice that it was cut
   * off and replaced. A leader that finds no quorum steps down, which ends its subscriptions.
   */
  #confirmLeader(leader: PartitionLeader, nowMs: number): void {
    if (nowMs - (this.#confirmedMs.get(leader) ?? -Infinity) < CONFIRM_MS) return
    this.#confirmedMs.set(leader, nowMs)
    // The heartbeats of a Raft group that is awake serve the same purpose.
    if (leader.replica.group.isQuiesced) leader.barrier().catch(() => undefined)
  }

  #subscriptionsOf(connection: RpcConnection): Set<Subscription> {
    const known = this.#byConnection.get(connection)
    if (known !== undefined) return known
    const subscriptions = new Set<Subscription>()
    this.#byConnection.set(connection, subscriptions)
    connection.onClose(() => {
      for (const { end } of subscriptions) end(NOTHING)
    })
    return subscriptions
  }

  #enqueue(leader: PartitionLeader, subscription: Subscription): Set<Subscription> {
    const queues = this.#queues.get(leader) ?? new Map<number, Set<Subscription>>()
    this.#queues.set(leader, queues)
    const { consumerId } = subscription.request
    const known = queues.get(consumerId)
    if (known !== undefined) return known.add(subscription)
    const queue = new Set([subscription])
    queues.set(consumerId, queue)
    void this.#serve(leader, queue, () => queues.delete(consumerId))
    return queue
  }

  /** Serves a consumer's subscriptions in one partition until none is left. Never rejects. */
  async #serve(leader: PartitionLeader, queue: Set<Subscription>, forget: () => void): Promise<void> {
    try {
      // A new subscription must be in all of its queues before it is served, so that it is removed from each.
      await Promise.resolve()
      let quietAt = Infinity
      for (let next = nextOf(queue); next !== undefined; next = nextOf(queue)) {
        const { request, connection } = next
        const leases = leader.proposedLeases(request.consumerId)
        if (hasNews(leader, request, this.#parts, leases)) next.end(this.#lease(leader, request, connection))
        else {
          const expiry = leases.nextExpiry() ?? Infinity
          const wakeAt = Math.min(expiry, this.#parts.keyQueues.of(leader, request)?.wakeAt ?? Infinity)
          const { now } = leases
          // Only an idle partition rounds its sleep, because that resets its timer.
          const sleepMs = now < quietAt ? SLEEP_MS : toFullSecond(SLEEP_MS)
          quietAt = now + SLEEP_MS / 2
          await leader.awaitNews(request.consumerId, Math.min(Math.max(wakeAt - now, 1), sleepMs))
        }
      }
    } catch (error) {
      // After a change of leader, the read manager's lease request finds the new one.
      const isDeposed = error instanceof BrokerError && error.code === 'NOT_LEADER'
      for (const { end } of queue)
        end(
          isDeposed
            ? { kind: 'ended', raftGroupIds: [leader.replica.info.groupId] }
            : Promise.reject(toError(error)),
        )
    } finally {
      forget()
    }
  }

  /** Leases messages to a subscription. The lease is proposed to Raft before this method returns its promise. */
  async #lease(
    leader: PartitionLeader,
    request: LeaseRequest,
    connection: RpcConnection,
  ): Promise<SubscribeResponse> {
    const { groupId } = leader.replica.info
    // A subscription that arrives after its request has received messages leases nothing, because that would requeue
    // them.
    const isLate = leader.projection.hasReceived(request.consumerId, request.requestId)
    if (isLate || this.#pushingBytes + connection.unsentBytes > RESPONSE_ROOM.tightBytes)
      return { kind: 'ended', raftGroupIds: [groupId] }
    let heldBytes = Math.min(request.bytesMax, request.messagesMax * MESSAGE_BYTES)
    this.#pushingBytes += heldBytes
    try {
      const response = await new MessageLeases(leader, this.#parts).lease(request, (sizeBytes) => {
        this.#pushingBytes += sizeBytes - heldBytes
        heldBytes = sizeBytes
      })
      return { kind: 'leased', raftGroupId: groupId, response }
    } finally {
      this.#pushingBytes -= heldBytes
    }
  }
}

/**
 * Returns whether a lease request would find messages, or report deleted ones, once the leader's proposals are
 * committed.
 * @throws BrokerError NOT_LEADER
 */
function hasNews(
  leader: PartitionLeader,
  request: LeaseRequest,
  { keyQueues, filters }: LeaseParts,
  leases = leader.proposedLeases(request.consumerId),
): boolean {
  const { consumerId, order } = request
  if (leases.abandoned().length > 0 || filters.isMissing(request)) return true
  if (order === 'partition' && leases.isBusy()) return false
  if (leases.skipped > 0) return true
  return (
    keyQueues.of(leader, request)?.hasLeasable() ??
    isLeasable(leases.next(), leader.projection.stableOffset, filters.of(leader, consumerId))
  )
}

/**
 * Returns the subscription to serve next. Idle workers come before busy ones, and then the worker that has waited
 * longest.
 */
function nextOf(queue: ReadonlySet<Subscription>): Subscription | undefined {
  let next: Subscription | undefined
  for (const other of queue) {
    const isBusy = other.request.hasOthers
    if (next === undefined || (isBusy === next.request.hasOthers ? other.sinceMs < next.sinceMs : !isBusy))
      next = other
  }
  return next
}

function keyOf({ consumerId, requestId, attempt }: SubscriptionId): string {
  return `${consumerId}/${requestId}/${attempt}`
}
