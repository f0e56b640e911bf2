import type { Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { BrokerError, type Component } from '@sluice/domain'
import { rawFailure } from '../http-failures.js'
import { connectionBudget, type Spares } from './connection-budget.js'
import type { BudgetHolder, ClientState } from './progress-watch.js'
import { tcpSocketOf, transferredBytesOf } from './socket-bytes.js'

/** What Node's HTTP server keeps on a socket. Listening to every request instead would slow each one down. */
interface HttpSocket extends Socket {
  /** The response in flight. */
  readonly _httpMessage?: ServerResponse | null
  /** Absent until the server has the socket, and `null` after a protocol upgrade. */
  readonly parser?: object | null
}

const NO_ROOM = 'the server has reached its limit of connections'

const listeners = new WeakMap<Server, { readonly component: Component; readonly spares: Spares }>()

/** Counts a server's connections against the process's budget. */
export function limitConnections(server: Server, component: Component): void {
  listeners.set(server, { component, spares: new Set() })
  server.on('connection', (socket: Socket) => void admitConnection(server, socket))
}

/** Counts a connection, also before its TLS handshake. Returns false, after closing it, if there is no room. */
export function admitConnection(server: Server, socket: Socket): boolean {
  const { component, spares } = listeners.get(server)!
  const connection = new HttpConnection(socket, component)
  const budget = connectionBudget()
  if (budget.handOver(socket, connection)) return true
  if (!socket.destroyed && budget.admit(tcpSocketOf(socket), connection, spares)) return true
  connection.evict(NO_ROOM)
  return false
}

export function tooManyConnections(): BrokerError {
  return new BrokerError('OVERLOADED', `${NO_ROOM}; retry later`, { outcome: 'no' })
}

class HttpConnection implements BudgetHolder {
  readonly #socket: HttpSocket
  readonly #component: Component

  constructor(socket: Socket, component: Component) {
    this.#socket = socket
    this.#component = component
  }

  /** An upgraded connection belongs to a peer or a stream, whose pings detect a dead one. */
  get state(): ClientState {
    const { parser, writableLength, _httpMessage: response } = this.#socket
    if (parser === null) return 'waiting'
    if (writableLength > 0 || response?.req.complete === false) return 'transferring'
    return response ? 'waiting' : 'idle'
  }

  get transferredBytes(): number {
    return transferredBytesOf(this.#socket)
  }

  get servedMark(): number {
    // The bytes of a TLS handshake serve no request.
    return this.#socket.parser === undefined ? 0 : this.#socket.bytesWritten
  }

  /** A connection between two requests closes silently, as after its keep-alive timeout. */
  evict(reason: string): void {
    const socket = this.#socket
    const { parser, _httpMessage: response } = socket
    const mayRespond = response ? !response.headersSent && !response.req.complete : this.servedMark === 0
    if (parser && socket.writable && mayRespond) {
      const code = response ? 'REQUEST_TIMEOUT' : 'OVERLOADED'
      socket.write(rawFailure(new BrokerError(code, reason, { outcome: 'no' }), this.#component))
    }
    socket.destroy()
  }
}
