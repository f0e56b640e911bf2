import type { IncomingHttpHeaders, IncomingMessage, Server } from 'node:http'
import { Socket } from 'node:net'
import { parse as parseQuery } from 'node:querystring'
import { type AccessControl, type GuardedStreams } from '@sluice/access'
import { API, authorizationOf, challengesFor, readRequestFacts } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { randomId } from '@sluice/foundation'
import { type BrowserGuard, failureResponse, responseOn, wantsProblem } from '@sluice/service'
import type { Logger } from 'pino'
import { WebSocketServer } from 'ws'
import type { MessageStreams, Stream } from './message-streams.js'
import type { StreamCommands } from './stream-commands.js'
import { WebSocketClient } from './web-socket-client.js'

interface WebSocketStreamsParts {
  readonly streams: MessageStreams
  readonly commands: StreamCommands
  readonly browsers: Pick<BrowserGuard, 'check'>
  readonly secret: { check(headers: IncomingHttpHeaders): Promise<void> }
  readonly access: Pick<AccessControl, 'identify' | 'admit' | 'check'>
  readonly guarded: Pick<GuardedStreams, 'add'>
  readonly logger: Logger
}

const PATH = API.stream.path
/** Fits the ack ids of more messages than a client can hold unacknowledged. */
const COMMAND_BYTES_MAX = 256 * 1024

/** Serves message streams over WebSocket. Clients also ack and nack their messages on the same connection. */
export class WebSocketStreams {
  readonly #parts: WebSocketStreamsParts
  readonly #server = new WebSocketServer({
    noServer: true,
    maxPayload: COMMAND_BYTES_MAX,
    perMessageDeflate: false,
    clientTracking: false,
  })
  /** The rate limit headers for the response to each upgrade request, as alternating names and values. */
  readonly #limitHeaders = new WeakMap<IncomingMessage, readonly string[]>()
  readonly #open = new Set<Promise<void>>()
  #isClosing = false

  constructor(parts: WebSocketStreamsParts) {
    this.#parts = parts
    this.#server.on('headers', (lines, request) => {
      const headers = this.#limitHeaders.get(request) ?? []
      for (let i = 0; i < headers.length; i += 2) lines.push(`${headers[i]!}: ${headers[i + 1]!}`)
    })
    // An invalid handshake gets the same error format as any other request.
    this.#server.on('wsClientError', (error, socket, request) => {
      if (socket instanceof Socket)
        reject(
          request,
          socket,
          new BrokerError('INVALID_REQUEST', `the WebSocket handshake is invalid: ${error.message}`),
        )
    })
  }

  /** Handles upgrade requests for the stream path, and passes all others to the server's existing listeners. */
  attach(server: Server): void {
    const others = server.listeners('upgrade')
    server.removeAllListeners('upgrade')
    server.on('upgrade', (request, socket, head) => {
      const isStream = request.url?.split('?')[0]?.replace(/\/$/, '') === PATH
      if (isStream && socket instanceof Socket) void this.#begin(request, socket, head)
      else for (const other of others) Reflect.apply(other, server, [request, socket, head])
    })
  }

  /**
   * Rejects new WebSocket streams, and resolves when all open ones have ended. They end once this process has stopped
   * its long polls.
   */
  async close(): Promise<void> {
    this.#isClosing = true
    await Promise.all(this.#open)
  }

  async #begin(request: IncomingMessage, socket: Socket, head: Buffer): Promise<void> {
    socket.on('error', () => socket.destroy())
    const requestId = readRequestFacts(request.headers).logId ?? randomId()
    try {
      if (this.#isClosing)
        throw new BrokerError('SHUTTING_DOWN', 'this process is stopping', { outcome: 'no' })
      this.#parts.browsers.check(request, PATH)
      const { secret, access, guarded } = this.#parts
      await secret.check(request.headers)
      const caller = await access.identify(authorizationOf(request.headers))
      const admission = caller === undefined ? undefined : access.admit(caller)
      if (admission !== undefined) this.#limitHeaders.set(request, admission.headers)
      if (admission?.rejection !== undefined) throw admission.rejection
      const query = parseQuery(request.url?.split('?')[1] ?? '')
      if (caller !== undefined) access.check(caller, API.stream.scopes, [query])
      const parsed = API.stream.request.parse({ query })
      const lastEventId = request.headers['last-event-id']?.toString()
      const stream = await this.#parts.streams.open({ ...parsed, lastEventId, requestId })
      if (socket.destroyed) return
      guarded.add(socket, caller)
      this.#server.handleUpgrade(request, socket, head, (connection) => {
        const client = new WebSocketClient(connection, this.#parts.commands.handlerFor(parsed, requestId))
        const running = this.#run(stream, client).finally(() => this.#open.delete(running))
        this.#open.add(running)
      })
    } catch (error) {
      if (!(error instanceof BrokerError))
        this.#parts.logger.error({ err: error, requestId }, 'could not open a stream')
      reject(
        request,
        socket,
        error instanceof BrokerError ? error : new BrokerError('INTERNAL', 'internal error'),
        this.#limitHeaders.get(request),
      )
    }
  }

  async #run(stream: Stream, client: WebSocketClient): Promise<void> {
    await stream.run(client)
    await client.end()
  }
}

function reject(
  request: IncomingMessage,
  socket: Socket,
  error: BrokerError,
  headers: readonly string[] = [],
): void {
  const { status, contentType, body } = failureResponse(error, {
    component: 'read-manager',
    wantsProblem: wantsProblem(request.headers.accept),
    url: request.url ?? PATH,
  })
  responseOn(request, socket)
    ?.writeHead(status, [
      'content-type',
      contentType,
      'content-length',
      String(Buffer.byteLength(body)),
      ...(status === 401 ? challengesFor(request.headers).flatMap((one) => ['www-authenticate', one]) : []),
      ...headers,
    ])
    .end(body)
}
