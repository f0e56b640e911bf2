import { systemClock } from '@sluice/foundation'
import { type Holder, Usage } from '@sluice/service'

export const LOGIN_LIMITS = {
  connectionsMax: 1000,
  /** The bytes received from all of these connections together. */
  bytesMax: 8 * 1024 * 1024,
  /** Per connection. A login takes at most four. */
  requestsMax: 16,
  /** Some clients connect first, and then request a token from their identity provider. */
  timeoutMs: 30_000,
} as const

/**
 * The budget of the connections that have not authenticated yet. At a limit, the address that uses the most loses its
 * oldest connection. Rejecting new connections instead would let a flood lock out every client.
 */
export class PendingLogins {
  readonly #logins = new Map<Holder, { readonly timeout: NodeJS.Timeout; requestCount: number }>()
  readonly #connections = new Usage()
  readonly #bytes = new Usage()

  get count(): number {
    return this.#logins.size
  }

  add(holder: Holder): void {
    const { connectionsMax, timeoutMs } = LOGIN_LIMITS
    if (this.count >= connectionsMax)
      this.#evict(
        this.#connections.nextToEvict(),
        `More than ${connectionsMax} connections have not authenticated.`,
      )
    const timeout = systemClock.setTimeout(
      () => this.#evict(holder, `The client did not authenticate within ${timeoutMs} ms.`),
      timeoutMs,
    )
    this.#logins.set(holder, { timeout, requestCount: 0 })
    this.#connections.add(holder, 1)
  }

  countBytes(holder: Holder, bytes: number): void {
    const { bytesMax, connectionsMax } = LOGIN_LIMITS
    if (this.#logins.has(holder)) this.#bytes.add(holder, bytes)
    while (this.#bytes.total > bytesMax)
      this.#evict(
        this.#bytes.nextToEvict(bytesMax / connectionsMax),
        `Connections that have not authenticated have sent more than ${bytesMax} bytes.`,
      )
  }

  /** Counts a request, and returns whether it may start. */
  admitRequest(holder: Holder): boolean {
    const { requestsMax } = LOGIN_LIMITS
    const login = this.#logins.get(holder)
    if (login !== undefined && ++login.requestCount > requestsMax)
      this.#evict(holder, `The client did not authenticate within ${requestsMax} requests.`)
    return this.#logins.has(holder)
  }

  /** Records that a connection has authenticated or closed. */
  remove(holder: Holder): void {
    systemClock.clearTimeout(this.#logins.get(holder)?.timeout)
    this.#logins.delete(holder)
    this.#connections.add(holder, -Infinity)
    this.#bytes.add(holder, -Infinity)
  }

  #evict(holder: Holder, reason: string): void {
    this.remove(holder)
    holder.reject(reason)
  }
}
