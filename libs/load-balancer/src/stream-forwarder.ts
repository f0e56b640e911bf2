import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { pipeline } from 'node:stream/promises'
import { authorizationOf } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { passedOnHeaders } from './answer.js'
import { answerFailure, type Exchange } from './exchange.js'
import type { ManagerGroup } from './manager-group.js'
import type { Manager } from './manager.js'
import { headOf } from './upgrade.js'

/** Streams that are open at once; more are refused with OVERLOADED. Each takes two connections. */
const STREAMS_MAX = 10_000
const PASSED_ON = ['accept', 'last-event-id', 'traceparent', 'user-agent'] as const
const WEB_SOCKET_HEADERS = ['sec-websocket-key', 'sec-websocket-version', 'sec-websocket-protocol'] as const
/** A WebSocket over which a manager has sent nothing for so long is dead. Milliseconds. */
const SILENT_MS = 60_000

/**
 * Passes answers on that have no end, as they come. When a manager dies, its streams end, and the clients connect again: what
 * they last got tells another manager where to go on.
 */
export class StreamForwarder {
  readonly #open = new Set<AbortController>()

  get openCount(): number {
    return this.#open.size
  }

  /** @throws BrokerError OVERLOADED */
  forward(group: ManagerGroup, exchange: Exchange): void {
    void this.#pass(group, exchange, this.#begin(exchange.response))
  }

  /**
   * Joins a client with a manager over a WebSocket.
   * @param head what the client has sent behind its request
   * @throws BrokerError OVERLOADED
   */
  connect(group: ManagerGroup, exchange: Exchange, head: Buffer): void {
    void this.#join(group, exchange, head, this.#begin(exchange.request.socket))
  }

  /** Ends all streams: their clients find another load balancer, or this one when it is back. */
  close(): void {
    for (const ending of this.#open) ending.abort()
  }

  /**
   * @param client closes when the stream is over
   * @returns aborted when the stream is to end, or its client has left
   */
  #begin(client: ServerResponse | Socket): AbortSignal {
    if (this.#open.size >= STREAMS_MAX)
      throw new BrokerError(
        'OVERLOADED',
        `${STREAMS_MAX} streams are already open at this load balancer; retry later`,
        {
          component: 'load-balancer',
        },
      )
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
    const answer = await this.#ask(group, exchange, signal, (manager) =>
      manager.stream(exchange.request.url ?? '/', headers, signal),
    )
    if (answer === undefined) return
    const { response, id } = exchange
    // The end of the connection is the end of the stream: chunks would cost three writes each in place of one.
    response.removeHeader('transfer-encoding')
    response.writeHead(answer.statusCode, [
      ...passedOnHeaders(answer.headers),
      'connection',
      'close',
      'x-request-id',
      id,
    ])
    // The client learns that the stream is open before there is a message.
    response.flushHeaders()
    // Either end may break off; the other is closed then, and nobody is left to be told.
    await pipeline(answer.body, response).catch(() => undefined)
  }

  async #join(group: ManagerGroup, exchange: Exchange, head: Buffer, signal: AbortSignal): Promise<void> {
    const { request, response, id } = exchange
    const given = givenHeaders(exchange, [...PASSED_ON, ...WEB_SOCKET_HEADERS])
    const headers = { 'x-request-id': id, connection: 'Upgrade', upgrade: 'websocket', ...pairsOf(given) }
    const found = await this.#ask(group, exchange, signal, (manager) =>
      manager.upgrade(request.url ?? '/', headers, signal),
    )
    if (found === undefined) return
    const { answer } = found
    if (found.kind === 'refused') {
      response.writeHead(answer.statusCode!, [
        ...passedOnHeaders(answer.headers),
        'connection',
        'close',
        'x-request-id',
        id,
      ])
      await pipeline(answer, response).catch(() => undefined)
      return
    }
    const { socket: client } = request
    response.detachSocket(client)
    client.write(headOf('HTTP/1.1 101 Switching Protocols', [...answer.rawHeaders, 'X-Request-ID', id]))
    client.write(found.head)
    found.socket.write(head)
    client.setTimeout(0)
    // A manager sends pings more often.
    found.socket.setTimeout(SILENT_MS, () => found.socket.destroy())
    signal.addEventListener('abort', () => client.destroy())
    // Either end may break off; the other is closed then.
    await pipeline(client, found.socket, client).catch(() => undefined)
    client.destroy()
    found.socket.destroy()
  }

  /** The answer of the first manager that gives one. */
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
        // Its health checks notice what is wrong with it.
        if (!signal.aborted) continue
        exchange.response.destroy()
        return undefined
      }
    }
    const { component } = group
    answerFailure(
      exchange,
      new BrokerError('MANAGER_UNAVAILABLE', `no ${component} responds`, { component, outcome: 'no' }),
    )
    return undefined
  }
}

/** Those headers of the client that are named, and its key, names and values in turn. */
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
