import type { Socket } from 'node:net'
import { Agent, type buildConnector, type Dispatcher } from 'undici'
import { Canary } from './canary.js'
import { type ConnectOptions, connectorFor } from './connector.js'
import type { Probe } from './probe.js'

/** How long an idle connection is reused. It is far below the idle timeouts of gateways. */
const KEEP_ALIVE_MS = 4000
/** The interval between pings that keep a gateway from dropping the canary of a busy pool as idle. */
const CANARY_IDLE_MS = 10_000
/** The minimum interval between attempts to open a canary. */
const REOPEN_MS = 1000

/**
 * The HTTP connections to one address. HTTP/1.1 has no ping, so a dropped connection looks like a slow request. While the
 * pool has connections, it therefore keeps a canary open, which a gateway drops together with them.
 *
 * While a request is waiting, `GET /health/live` is sent over the canary every 1.5 seconds. If the canary stays silent for
 * 1.5 seconds, every silent connection is closed, and its request is retried. The client fails over if a new connection
 * gets no response either.
 *
 * The canary closes with the last idle connection. If a gateway drops a single connection and spares the canary, that
 * request waits for its 30-second timeout.
 */
export class HttpPool {
  readonly #base: string
  readonly #connect: buildConnector.connector
  readonly #agent: Agent
  readonly #sockets = new Set<Socket>()
  #canary: Canary | undefined
  /** The monotonic time before which no canary is opened. */
  #reopenAt = 0

  constructor(base: string, options: ConnectOptions) {
    this.#base = base
    this.#connect = connectorFor(options)
    this.#agent = new Agent({
      allowH2: false,
      keepAliveMaxTimeout: KEEP_ALIVE_MS,
      connect: (target, callback) =>
        this.#connect(target, (...result) => {
          if (result[0] === null) this.#add(result[1])
          callback(...result)
        }),
    })
  }

  use(): Dispatcher {
    this.#openCanary()
    if (this.#canary !== undefined && performance.now() - this.#canary.pingedAt > CANARY_IDLE_MS)
      this.#canary.ping()
    return this.#agent
  }

  probe(): Probe | undefined {
    const canary = this.#canary
    if (canary !== undefined) return { wasHeard: canary.ping(), suspect: () => this.#suspect(canary) }
    this.#openCanary()
    return undefined
  }

  #suspect(canary: Canary): ReturnType<Probe['suspect']> {
    const suspects = Array.from(this.#sockets, (socket) => ({ socket, bytesRead: socket.bytesRead }))
    return (cause) => {
      for (const { socket, bytesRead } of suspects)
        if (socket.bytesRead === bytesRead && this.#sockets.delete(socket)) socket.destroy(cause)
      if (this.#canary === canary) this.#closeCanary()
      this.#openCanary()
    }
  }

  #add(socket: Socket): void {
    this.#sockets.add(socket)
    socket.once('close', () => {
      this.#sockets.delete(socket)
      if (this.#sockets.size === 0) this.#closeCanary()
    })
    this.#openCanary()
  }

  #openCanary(): void {
    if (this.#canary !== undefined || this.#sockets.size === 0 || performance.now() < this.#reopenAt) return
    const canary: Canary = new Canary(this.#base, this.#connect, () => {
      this.#canary = undefined
      this.#reopenAt = canary.openedAt + REOPEN_MS
      this.#openCanary()
    })
    this.#canary = canary
  }

  #closeCanary(): void {
    this.#canary?.close()
    this.#canary = undefined
  }
}
