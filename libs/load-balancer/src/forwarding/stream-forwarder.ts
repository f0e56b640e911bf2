import type { IncomingHttpHeaders } from 'node:http'
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { finished, pipeline } from 'node:stream/promises'
import { authorizationOf } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { noteLimitReached } from '@sluice/foundation'
import { askToReconnect, stopsEventSource } from './event-source.js'
import { passedOnHeaders } from '../managers/response.js'
import { respondWithFailure, type Exchange } from './exchange.js'
import type { ManagerGroup } from '../managers/manager-group.js'
import type { Manager } from '../managers/manager.js'
import { headOf } from '../managers/upgrade.js'

/** Each stream uses two connections. Further streams are rejected with OVERLOADED. */
export const STREAMS_MAX = 10_000
const PASSED_ON = [
  'accept',
  'last-event-id',
  'traceparent',
  'tracestate',
  'x-requested-with',
  'user-agent',
] as const
const WEB_SOCKET_HEADERS = ['sec-websocket-key', 'sec-websocket-version', 'sec-websocket-protocol'] as const
/** The idle timeout of a WebSocket connection to a manager. */
const SILENT_MS = 60_000

/**
 * Forwards streaming responses (Server-Sent Events and WebSocket) as the data arrives. If a manager crashes, its
 * streams end, and each client reconnects and resumes on another manager after the last event that it received.
 */
export class StreamForwarder {
  readonly #open = new Set<AbortController>()

  get openCount(): number {
    return this.#open.size
  }

  /**
   * Forwards Server-Sent Events.
   * @throws BrokerError OVERLOADED
   */
  forward(group: ManagerGroup, exchange: Exchange): void {
    void this.#pass(group, exchange, this.#begin(exchange.response))
  }

  /**
   * Proxies a WebSocket. `head` has the bytes after the upgrade request.
   * @throws BrokerError OVERLOADED
   */
  connect(group: ManagerGroup, exchange: Exchange, head: Buffer): void {
    void this.#join(group, exchange, head, this.#begin(exchange.request.socket))
  }

  /** The clients reconnect to another load balancer, or to this one after it restarts. */
  close(): void {
    for (const ending of this.#open) ending.abort()
  }

  /**
   * Registers a new stream, which counts as open until `client` closes.
   * @returns a signal that is aborted when the load balancer shuts down or the client disconnects
   */
  #begin(client: ServerResponse | Socket): AbortSignal {
    if (this.#open.size >= STREAMS_MAX) {
      noteLimitReached({
        name: 'open_streams',
        max: STREAMS_MAX,
        remedy: 'Further streams fail with OVERLOADED. Add a load balancer.',
      })
      throw new BrokerError(
        'OVERLOADED',
        `${STREAMS_MAX} streams are already open at this load balancer; retry later`,
        {
          component: 'load-balancer',
        },
      )
    }
    const ending = new AbortController()
    this.#open.add(ending)
    client.once('close', () => {
      this.#open.delete(ending)
      ending.abort()
    })
    return ending.signal
  }

  async #pass(group: ManagerGroup, exchange: Exchange, signal: AbortSignal): Promise<void> {
    const headers = ['x-request-id', exchange.id, ...givenHeaders(exchange, PASSED_ON)]
    const reply = await this.#ask(group, exchange, signal, (manager) =>
      manager.stream(exchange.request.url ?? '/', headers, signal),
    )
    if (reply === undefined) return
    if (stopsEventSource(exchange.request, reply.statusCode)) {
      reply.body.on('error', () => undefined).destroy()
      askToReconnect(exchange, reply.statusCode)
      return
    }
    const { response, id } = exchange
    // Closing the connection marks the end of the stream. Chunked encoding would cost three writes per chunk instead of
    // one.
    response.removeHeader('transfer-encoding')
    response.writeHead(reply.statusCode, closingHeaders(reply.headers, id))
    // Send the headers now, so that the client knows the stream is open before the first message arrives.
    response.flushHeaders()
    // If either side disconnects, the pipeline closes the other, so there is no client left to report the error to.
    await pipeline(reply.body, response).catch(() => undefined)
  }

  async #join(group: ManagerGroup, exchange: Exchange, head: Buffer, signal: AbortSignal): Promise<void> {
    const { request, response, id } = exchange
    const given = givenHeaders(exchange, [...PASSED_ON, ...WEB_SOCKET_HEADERS])
    const headers = { 'x-request-id': id, connection: 'Upgrade', upgrade: 'websocket', ...pairsOf(given) }
    const found = await this.#ask(group, exchange, signal, (manager) =>
      manager.upgrade(request.url ?? '/', headers, signal),
    )
    if (found === undefined) return
    const { response: reply } = found
    if (found.kind === 'refused') {
      response.writeHead(reply.statusCode!, closingHeaders(reply.headers, id))
      await pipeline(reply, response).catch(() => undefined)
      return
    }
    const { socket: client } = request
    response.detachSocket(client)
    client.write(headOf('HTTP/1.1 101 Switching Protocols', [...reply.rawHeaders, 'X-Request-ID', id]))
    client.write(found.head)
    found.socket.write(head)
    client.setTimeout(0)
    // A healthy manager sends pings more often than this timeout.
    found.socket.setTimeout(SILENT_MS, () => found.socket.destroy())
    signal.addEventListener('abort', () => client.destroy())
    // A circular `pipeline` adds so many listeners to the client's socket that Node may warn of a leak.
    client.pipe(found.socket).pipe(client)
    // If either side disconnects, the other side is closed too.
    const ends = [finished(found.socket, { writable: false }), finished(client, { readable: false })]
    await Promise.all(ends).catch(() => undefined)
    client.destroy()
    found.socket.destroy()
  }

  /**
   * Asks each manager in turn to open a stream, and returns the first response. Returns `undefined` if the stream is
   * aborted, or if no manager responds, in which case the client receives MANAGER_UNAVAILABLE.
   */
  async #ask<T>(
    group: ManagerGroup,
    exchange: Exchange,
    signal: AbortSignal,
    ask: (manager: Manager) => Promise<T>,
  ): Promise<T | undefined> {
    const tried: Manager[] = []
    for (;;) {
      const manager = group.next(tried)
      if (manager === undefined) break
      tried.push(manager)
      try {
        return await ask(manager)
      } catch {
        // The manager is not marked down here: its health checks detect the failure.
        if (!signal.aborted) continue
        exchange.response.destroy()
        return undefined
      }
    }
    const { component } = group
    respondWithFailure(
      exchange,
      new BrokerError('MANAGER_UNAVAILABLE', `no ${component} responds`, { component, outcome: 'no' }),
    )
    return undefined
  }
}

function closingHeaders(headers: IncomingHttpHeaders, requestId: string): string[] {
  return [...passedOnHeaders(headers), 'connection', 'close', 'x-request-id', requestId]
}

/** Returns the named request headers and the client's `Authorization` header, as alternating names and values. */
function givenHeaders({ request: { headers } }: Exchange, names: readonly string[]): string[] {
  const authorization = authorizationOf(headers)
  const given = names.flatMap((name) => {
    const value = headers[name]
    return value === undefined ? [] : [name, String(value)]
  })
  return authorization === undefined ? given : [...given, 'authorization', authorization]
}

function pairsOf(headers: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    headers.flatMap((name, i) => (i % 2 === 0 ? [[name, headers[i + 1]!] as const] : [])),
  )
}
