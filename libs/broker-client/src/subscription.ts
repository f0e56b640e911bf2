import { callRpc, type LeaseResponse, RPC, type Rpc, type SubscribeCall } from '@sluice/contracts'
import type { GroupId } from '@sluice/domain'
import { endedWithin } from '@sluice/foundation'
import { RpcError } from '@sluice/rpc'
import { type BrokerAddress, isSameAddress } from './broker-address.js'
import type { BrokerLinks } from './broker-links.js'
import { AWAIT_SLACK_MS } from './partition-calls.js'
import type { PartitionLeaders } from './partition-leaders.js'

/** What the leaders of a topic's partitions reported to a subscription. Partitions are named by their Raft group ids. */
export interface Pushed {
  /** In order of arrival. */
  readonly leased: ReadonlyMap<number, LeaseResponse>
  /** The partitions that need a lease request, because they have a backlog or their leader is not known. */
  readonly ready: ReadonlySet<number>
  /** The partitions whose broker failed or did not respond. They may have leased messages, or may still do so. */
  readonly inDoubt: ReadonlySet<number>
}

export type SubscriptionRequest = Omit<SubscribeCall, 'raftGroupIds' | 'isOnlyBroker'>

/** The partitions that one broker is expected to lead. */
interface Share {
  readonly broker: BrokerAddress
  readonly raftGroupIds: GroupId[]
}

/** How long a broker's confirmation may delay the messages of the others. */
const END_MS = 100

/**
 * Waits for messages on behalf of one consume request, with one RPC to each broker that leads any of the partitions.
 * Each broker leases messages as soon as it has any, so several may do so before the subscription is ended.
 */
export class Subscription {
  readonly #leaders: PartitionLeaders
  readonly #links: BrokerLinks
  readonly #request: SubscriptionRequest
  readonly #wake: () => void
  /** The brokers that have not responded yet. */
  readonly #open = new Map<Share, Promise<void>>()
  readonly #leased = new Map<number, LeaseResponse>()
  readonly #ready = new Set<number>()
  readonly #inDoubt = new Set<number>()

  /** @param wake called whenever a broker responds or fails; the caller should then call `end` */
  constructor(
    { leaders, links }: { readonly leaders: PartitionLeaders; readonly links: BrokerLinks },
    raftGroupIds: readonly GroupId[],
    request: SubscriptionRequest,
    wake: () => void,
  ) {
    this.#leaders = leaders
    this.#links = links
    this.#request = request
    this.#wake = wake
    const shares: Share[] = []
    for (const raftGroupId of raftGroupIds) {
      const broker = leaders.of(raftGroupId).likely
      if (broker === undefined) this.#ready.add(raftGroupId)
      else {
        const share = shares.find((one) => isSameAddress(one.broker, broker))
        if (share === undefined) shares.push({ broker, raftGroupIds: [raftGroupId] })
        else share.raftGroupIds.push(raftGroupId)
      }
    }
    if (this.#ready.size > 0) wake()
    for (const share of shares) {
      const responded = this.#subscribe(share, shares.length === 1).then(() => {
        this.#open.delete(share)
        this.#wake()
      })
      this.#open.set(share, responded)
    }
  }

  /** Withdraws the credit from the brokers that have not responded, and returns what all of them reported. */
  async end(): Promise<Pushed> {
    if (this.#open.size === 0) return { leased: this.#leased, ready: this.#ready, inDoubt: this.#inDoubt }
    // The subscription's own response says how it ended.
    for (const { broker } of this.#open.keys())
      this.#send(broker, RPC.UNSUBSCRIBE, this.#request.request, AWAIT_SLACK_MS).catch(() => undefined)
    await endedWithin(this.#open.values(), END_MS)
    if (this.#open.size > 0 && !this.#hasNews) await this.#awaitSlowBrokers()
    // Copies, because a silent broker may still respond.
    const silent = [...this.#open.keys()].flatMap(({ raftGroupIds }) => raftGroupIds)
    return {
      leased: new Map(this.#leased),
      ready: new Set(this.#ready),
      inDoubt: new Set([...this.#inDoubt, ...silent]),
    }
  }

  get #hasNews(): boolean {
    return this.#leased.size > 0 || this.#ready.size > 0
  }

  /**
   * Waits while the brokers are only slow. Each of their partitions would otherwise be in doubt, and cost them a lookup,
   * a lease request and a requeue.
   */
  async #awaitSlowBrokers(): Promise<void> {
    const { promise: isOver, resolve } = Promise.withResolvers<undefined>()
    const stops = Array.from(this.#open, ([share, responded]) => {
      const stop = this.#leaders
        .of(share.raftGroupIds[0]!)
        .watchSuccessor(share.broker, () => resolve(undefined))
      void responded.then(() => {
        stop()
        if (this.#open.size === 0 || this.#hasNews) resolve(undefined)
      })
      return stop
    })
    await endedWithin([isOver], AWAIT_SLACK_MS)
    for (const stop of stops) stop()
  }

  async #subscribe({ broker, raftGroupIds }: Share, isOnlyBroker: boolean): Promise<void> {
    try {
      const { request, waitMs, waitedMs } = this.#request
      const call = { request, waitMs, waitedMs, raftGroupIds, isOnlyBroker }
      const response = await this.#send(broker, RPC.SUBSCRIBE, call, waitMs + AWAIT_SLACK_MS)
      if (response.kind === 'leased') this.#leased.set(response.raftGroupId, response.response)
      else for (const raftGroupId of response.raftGroupIds) this.#ready.add(raftGroupId)
    } catch (error) {
      const isUnsent = error instanceof RpcError && error.code !== 'REMOTE' && error.outcome === 'no'
      for (const raftGroupId of raftGroupIds) (isUnsent ? this.#ready : this.#inDoubt).add(raftGroupId)
    }
  }

  async #send<Request, Response>(
    broker: BrokerAddress,
    rpc: Rpc<Request, Response>,
    request: Request,
    timeoutMs: number,
  ): Promise<Response> {
    return callRpc(this.#links.to(broker), rpc, request, { timeoutMs })
  }
}
