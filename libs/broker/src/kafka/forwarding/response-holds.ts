import { callRpc, RPC, type RpcRequest } from '@sluice/contracts'
import { endedWithin } from '@sluice/foundation'
import type { KafkaParts } from '../kafka-parts.js'

type Parts = Pick<KafkaParts, 'brokerId' | 'source' | 'peers' | 'clock'>

interface Hold {
  readonly clientIds: ReadonlySet<string>
  readonly endsAt: number
  readonly released: PromiseWithResolvers<void>
}

/** A hold ends after this time, in case its broker has crashed. */
export const HOLD_MS_MAX = 2000
/** Even the longest client ids then fit into one RPC. */
const CLIENT_IDS_LENGTH_MAX = 1024 * 1024
const POLL_MS = 5
const CALL_TIME = { timeoutMs: 500 }

/**
 * Delays produce responses while another broker closes its connections. A producer that awaits a send to several brokers
 * then cannot begin the next one, so the closing connection has no request in flight.
 *
 * A transaction's send also needs responses to other requests before its last batches. If a delayed response blocked
 * those, the producer would seem idle in the middle of the send. That response is therefore released, and the response
 * to EndTxn is delayed instead.
 */
export class ResponseHolds {
  readonly #parts: Parts
  /** By the id of the stopping broker. */
  readonly #holds = new Map<number, Hold>()
  #isStopping = false

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Asks the other brokers to hold their responses to these clients. An empty list releases them. */
  async holdElsewhere(ids: Iterable<string>): Promise<void> {
    const { brokerId, source, peers } = this.#parts
    // Brokers that stop together would otherwise wait for each other.
    this.#isStopping = true
    for (const id of this.#holds.keys()) this.#release(id)
    let length = 0
    const clientIds = [...new Set(ids)].filter((id) => (length += id.length) <= CLIENT_IDS_LENGTH_MAX)
    const calls = source.state.brokers().flatMap(({ id }) => {
      const link = peers.link(id)
      return link?.connected === true
        ? [callRpc(link, RPC.HOLD_RESPONSES, { brokerId, clientIds }, CALL_TIME)]
        : []
    })
    await Promise.allSettled(calls)
  }

  /** Serves `holdElsewhere` of another broker. */
  hold({ brokerId, clientIds }: RpcRequest<'HOLD_RESPONSES'>): void {
    this.#release(brokerId)
    if (clientIds.length === 0 || this.#isStopping) return
    const endsAt = this.#parts.clock.monotonic() + HOLD_MS_MAX
    this.#holds.set(brokerId, { clientIds: new Set(clientIds), endsAt, released: Promise.withResolvers() })
  }

  get isEmpty(): boolean {
    return this.#holds.size === 0
  }

  /** @param isBlocking ends the wait once it returns true */
  async awaitRelease(clientId: string, isBlocking?: () => boolean): Promise<void> {
    for (const [brokerId, hold] of this.#holds)
      while (this.#holds.get(brokerId) === hold) {
        const leftMs = hold.endsAt - this.#parts.clock.monotonic()
        if (leftMs <= 0) this.#release(brokerId)
        else if (!hold.clientIds.has(clientId) || isBlocking?.() === true) break
        else await endedWithin([hold.released.promise], isBlocking ? Math.min(leftMs, POLL_MS) : leftMs)
      }
  }

  #release(brokerId: number): void {
    this.#holds.get(brokerId)?.released.resolve()
    this.#holds.delete(brokerId)
  }
}
