import { newKey } from '../calls/cluster-calls.js'
import { lagOf } from './consumer-identity.js'
import type { MessageFields } from './message.js'
import { cleanupOptions, type Registration } from './registration.js'

/** A response of POST /consumer/consume. */
export interface Fetched {
  readonly messages: readonly MessageFields[]
  /** Messages that retention deleted before they were handled, by partition. */
  readonly skipped?: Readonly<Record<string, number>>
  readonly lease_ms?: number
  /** Messages are waiting in the window of `order: 'time'`. */
  readonly held?: boolean
  readonly paused?: boolean
}

/**
 * How long a consumer without leases retries a fetch, in milliseconds. After ten minutes the cluster would have forgotten the
 * request, and would skip the messages of a lost response.
 */
const RETRY_MS = 300_000
const NOTHING: Fetched = { messages: [] }

/** Sends the requests by which a consumer gets messages, one at a time. */
export class Fetcher {
  readonly #registration: Registration
  readonly #stopping = new AbortController()
  #previousLag: number | undefined

  constructor(registration: Registration) {
    this.#registration = registration
  }

  /** Ends the request in flight. It may still return messages, which the caller has to release. */
  stop(): void {
    this.#stopping.abort()
  }

  /** @throws SluiceError */
  async fetch(countMax: number, waitMs: number): Promise<Fetched> {
    const { calls, identity, member, leases } = this.#registration
    const { signal } = this.#stopping
    const body = { ...identity, member, max_messages: countMax, wait_ms: waitMs }
    const deadline = leases === undefined ? performance.now() + RETRY_MS : Number.POSITIVE_INFINITY
    const idempotencyKey = newKey()
    try {
      return (await calls.post('consumer/consume', body, {
        deadline,
        waitMs,
        signal,
        idempotencyKey,
      })) as unknown as Fetched
    } catch (error) {
      if (signal.aborted) return this.#recall(idempotencyKey)
      throw error
    }
  }

  /**
   * Whether every message has been delivered, or the consumer is paused. Ask after a fetch that returned nothing.
   * @throws SluiceError
   */
  async isDrained({ held, paused }: Fetched): Promise<boolean> {
    if (paused === true) return true
    if (held === true) return false
    const { calls, identity, timeoutMs } = this.#registration
    const options = { deadline: performance.now() + timeoutMs, signal: this.#stopping.signal }
    const { undelivered, partitions } = await lagOf(calls, identity, options)
    if (undelivered !== undefined) return undelivered === 0
    // An older cluster's lag includes what other members hold, so it counts as drained once it stops changing.
    const lag = partitions.reduce((sum, partition) => sum + partition.lag, 0)
    const isSteady = lag === this.#previousLag
    this.#previousLag = lag
    return lag === 0 || isSteady
  }

  /**
   * The response to an aborted fetch may already have been on its way, and its leases would expire as attempts. A retry with the
   * same key makes the cluster take them back.
   */
  async #recall(idempotencyKey: string): Promise<Fetched> {
    const { calls, identity, member, isGroup, leases } = this.#registration
    if (!isGroup || leases?.isLegacy !== false) return NOTHING
    const body = { ...identity, member, max_messages: 1, wait_ms: 0 }
    const recalled = calls.post('consumer/consume', body, { ...cleanupOptions(), idempotencyKey })
    return recalled.then(
      (answer) => answer as unknown as Fetched,
      () => NOTHING,
    )
  }
}
