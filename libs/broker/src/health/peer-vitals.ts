import { callRpc, RPC, type Vitals } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import { RpcError } from '@sluice/rpc'
import type { BrokerPeers } from '../broker-peers.js'

export const VITALS_MS = 1000
const TIMEOUT_MS = 2000

/** A peer's latest vitals. Both times are from this broker's monotonic clock. */
export interface VitalsSample {
  readonly vitals: Vitals
  readonly sentAt: number
  readonly receivedAt: number
}

/** Polls the other brokers for their vitals, with at most one request in flight to each. */
export class PeerVitals {
  readonly #peers: Pick<BrokerPeers, 'urgentLink'>
  readonly #clock: Clock
  readonly #samples = new Map<number, VitalsSample>()
  readonly #inFlight = new Map<number, Promise<void>>()

  constructor(parts: { readonly peers: Pick<BrokerPeers, 'urgentLink'>; readonly clock: Clock }) {
    this.#peers = parts.peers
    this.#clock = parts.clock
  }

  /** By broker id. A peer is absent if the last request to it failed. */
  get samples(): ReadonlyMap<number, VitalsSample> {
    return this.#samples
  }

  /** Starts the next requests. Returns the ones in flight, which never reject. */
  poll(brokerIds: readonly number[]): readonly Promise<void>[] {
    for (const id of this.#samples.keys()) if (!brokerIds.includes(id)) this.#samples.delete(id)
    for (const id of brokerIds)
      if (!this.#inFlight.has(id))
        this.#inFlight.set(
          id,
          this.#sample(id).finally(() => this.#inFlight.delete(id)),
        )
    return [...this.#inFlight.values()]
  }

  async #sample(brokerId: number): Promise<void> {
    const sentAt = this.#clock.monotonic()
    const vitals = await this.#request(brokerId).catch(() => undefined)
    if (vitals === undefined) this.#samples.delete(brokerId)
    else this.#samples.set(brokerId, { vitals, sentAt, receivedAt: this.#clock.monotonic() })
  }

  async #request(brokerId: number): Promise<Vitals | undefined> {
    const link = this.#peers.urgentLink(brokerId)
    if (link === undefined) return undefined
    try {
      return await callRpc(link, RPC.VITALS, undefined, { timeoutMs: TIMEOUT_MS })
    } catch (error) {
      if (!(error instanceof RpcError) || error.code !== 'REMOTE') throw error
      // A broker that is starting reports only its clock.
      const { now } = await callRpc(link, RPC.CLOCK, undefined, { timeoutMs: TIMEOUT_MS })
      return { machineTime: now, impairments: ['starting'] }
    }
  }
}
