import type { Push, Reply } from '../protocol.js'

/** The subset of the WebSocket API that the client uses. Browsers provide it, and so does the `ws` package in Node. */
export interface Socket {
  send(text: string): void
  close(): void
  addEventListener(type: 'open' | 'close' | 'error', listener: () => void): void
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void
}

export interface Servers {
  /** The addresses of all servers. The client starts with the first, and fails over to the others in order. */
  readonly addresses: readonly string[]
  readonly openSocket: (address: string) => Socket
}

interface Listeners {
  readonly onOpen: () => void
  readonly onReceive: (received: Reply | Push) => void
  readonly onLost: () => void
  /** Called periodically, also while disconnected. A server that stays silent for several heartbeats is left. */
  readonly onHeartbeat: () => void
}

const HEARTBEAT_MS = 2000
const HEARTBEATS_MISSED_MAX = 3
const RECONNECT_MS_MAX = 1000

/** A WebSocket to one of several servers. It fails over to the next server when the current one breaks or hangs. */
export class Connection {
  readonly #servers: Servers
  readonly #listeners: Listeners
  readonly #heartbeat = setInterval(() => this.#beat(), HEARTBEAT_MS)
  #reconnect: ReturnType<typeof setTimeout> | undefined
  #socket: Socket | undefined
  #serverIndex = 0
  #heartbeatsMissed = 0
  #failureCount = 0

  constructor(servers: Servers, listeners: Listeners) {
    this.#servers = servers
    this.#listeners = listeners
    this.#connect()
  }

  get address(): string {
    return this.#servers.addresses[this.#serverIndex]!
  }

  send(request: object): void {
    this.#socket?.send(JSON.stringify(request))
  }

  resetBackoff(): void {
    this.#failureCount = 0
  }

  failOver(): void {
    this.#serverIndex = (this.#serverIndex + 1) % this.#servers.addresses.length
    this.reconnect(Math.min(50 * 2 ** this.#failureCount++, RECONNECT_MS_MAX))
  }

  /** Replaces the socket. Whatever the old one still receives is discarded. */
  reconnect(delayMs = 0): void {
    this.#disconnect()
    this.#reconnect = setTimeout(() => this.#connect(), delayMs)
    this.#listeners.onLost()
  }

  close(): void {
    clearInterval(this.#heartbeat)
    this.#disconnect()
  }

  #connect(): void {
    const socket = this.#servers.openSocket(this.address.replace(/^http/, 'ws'))
    this.#socket = socket
    this.#heartbeatsMissed = 0
    const ifCurrent = (action: () => void): void => (socket === this.#socket ? action() : undefined)
    socket.addEventListener('open', () => ifCurrent(this.#listeners.onOpen))
    socket.addEventListener('message', ({ data }) => ifCurrent(() => this.#receive(String(data))))
    socket.addEventListener('close', () => ifCurrent(() => this.failOver()))
    socket.addEventListener('error', () => ifCurrent(() => this.failOver()))
  }

  #disconnect(): void {
    clearTimeout(this.#reconnect)
    const socket = this.#socket
    this.#socket = undefined
    socket?.close()
  }

  #receive(text: string): void {
    this.#heartbeatsMissed = 0
    this.#listeners.onReceive(JSON.parse(text) as Reply | Push)
  }

  #beat(): void {
    // A hung server does not close its connections, so only missed heartbeats reveal it.
    if (this.#socket !== undefined && ++this.#heartbeatsMissed > HEARTBEATS_MISSED_MAX) this.failOver()
    this.#listeners.onHeartbeat()
  }
}
