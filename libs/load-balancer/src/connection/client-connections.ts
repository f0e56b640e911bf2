import { Socket } from 'node:net'
import { authorizationOf, CONNECTION } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { noteLimitReached, systemClock } from '@sluice/foundation'
import { connectionBudget, responseOn } from '@sluice/service'
import { WebSocketServer } from 'ws'
import type { ClientAccess } from '../managers/client-access.js'
import { type Exchange, respondWithFailure } from '../forwarding/exchange.js'
import { ClientConnection, type ConnectionParts } from './client-connection.js'

interface Parts extends ConnectionParts {
  readonly access: Pick<ClientAccess, 'authenticate'>
  readonly bodyBytesMax: number
}

export const CONNECTIONS_MAX = 10_000
/** Clients send larger requests over HTTP. */
const MESSAGE_BYTES_MAX = 8 * 1024 * 1024
/** Below the idle timeouts of common proxies. */
const PING_MS = 15_000

/** Accepts the persistent WebSocket connections over which clients send their produce, consume and ack requests. */
export class ClientConnections {
  readonly #parts: Parts
  readonly #server: WebSocketServer
  readonly #open = new Set<ClientConnection>()
  readonly #timer = systemClock.setInterval(() => this.#ping(), PING_MS).unref()
  #isClosed = false

  constructor(parts: Parts) {
    this.#parts = parts
    const maxPayload = Math.min(parts.bodyBytesMax, MESSAGE_BYTES_MAX)
    this.#server = new WebSocketServer({
      noServer: true,
      maxPayload,
      perMessageDeflate: false,
      clientTracking: false,
      handleProtocols: () => CONNECTION.protocol,
    })
    this.#server.on('headers', (lines) =>
      lines.push(`${CONNECTION.bytesMaxHeader}: ${maxPayload}`, `${CONNECTION.pollsHeader}: 1`),
    )
    this.#server.on('wsClientError', (error, socket, request) => {
      const failure = new BrokerError(
        'INVALID_REQUEST',
        `the WebSocket handshake is invalid: ${error.message}`,
      )
      const response = socket instanceof Socket ? responseOn(request, socket) : undefined
      if (response !== undefined)
        respondWithFailure({ request, response, id: parts.requestIds.next() }, failure)
    })
  }

  get openCount(): number {
    return this.#open.size
  }

  /**
   * Authenticates the handshake. The managers check the access key again for every request.
   * @param head the bytes after the upgrade request
   * @throws BrokerError INVALID_REQUEST, UNAUTHENTICATED, OVERLOADED, MANAGER_UNAVAILABLE, SHUTTING_DOWN
   */
  async accept({ request, response }: Exchange, head: Buffer): Promise<void> {
    const { socket, headers } = request
    const authorization = authorizationOf(headers)
    await this.#parts.access.authenticate(authorization)
    if (headers['sec-websocket-protocol']?.split(/\s*,\s*/).includes(CONNECTION.protocol) !== true)
      throw new BrokerError(
        'INVALID_REQUEST',
        `the connection requires the WebSocket subprotocol ${CONNECTION.protocol}`,
      )
    if (this.#isClosed) throw new BrokerError('SHUTTING_DOWN', 'the load balancer is stopping')
    if (this.#open.size >= CONNECTIONS_MAX) {
      noteLimitReached({
        name: 'client_connections',
        max: CONNECTIONS_MAX,
        remedy:
          'Further clients use HTTP, which is slower. Share one client in each process, or add a load balancer.',
        onlyDelays: true,
      })
      throw new BrokerError(
        'OVERLOADED',
        `${CONNECTIONS_MAX} clients are already connected to this load balancer; use HTTP`,
        {
          component: 'load-balancer',
        },
      )
    }
    response.detachSocket(socket)
    this.#server.handleUpgrade(request, socket, head, (webSocket) => {
      const connection = new ClientConnection(this.#parts, { webSocket, socket, authorization })
      connectionBudget().handOver(socket, connection)
      this.#open.add(connection)
      webSocket.once('close', () => this.#open.delete(connection))
    })
  }

  /** Sends the remaining responses first. */
  close(): void {
    this.#isClosed = true
    systemClock.clearInterval(this.#timer)
    for (const connection of this.#open) connection.close()
  }

  #ping(): void {
    for (const connection of this.#open) connection.ping()
  }
}
