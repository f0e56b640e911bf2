import { once } from 'node:events'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { CONNECTION, decodeClientFrames, encodeServerFrames, type RequestFrame } from '@sluice/contracts'
import { type WebSocket, WebSocketServer } from 'ws'
import { FrameClient, parseResponseBody } from '../../harness/frame-client.js'
import type { History } from './history.js'
import { Link, SETTLEMENT } from './link.js'

/** The long poll of a crashed worker stays open, so that its messages are known. This keeps it short. */
const WAIT_MS_MAX = 1000
const DELIVERY = /^\/consumer\/(consume|extend|ack|nack|release)$/

interface RequestFields {
  wait_ms?: number
  readonly ack_ids?: readonly string[]
}

/** A worker's request that the relay has sent to the cluster. */
interface Forwarded {
  readonly link: Link
  readonly path: string
  readonly body: RequestFields | undefined
  readonly sentAt: number
  readonly wasCut: () => boolean
}

/** A worker's WebSocket connection, with the relay's own connection to the cluster. */
interface Tunnel extends Pick<Forwarded, 'link' | 'wasCut'> {
  readonly worker: WebSocket
  readonly upstream: FrameClient
}

/**
 * An HTTP and WebSocket proxy on loopback between all workers and the cluster. Each worker has a link, which can be
 * cut.
 */
export class Relay {
  readonly deliveryCounts = { http: 0, connection: 0 }
  readonly #clusterPort: number
  readonly #say: (text: string) => void
  readonly #server = http.createServer((request, response) => {
    this.#forward(request, response).catch(() => response.destroy())
  })
  readonly #webSockets = new WebSocketServer({ noServer: true })
  /** The cluster's limit on the size of a WebSocket message, in bytes. */
  #bytesMax = 0
  readonly #agent = new http.Agent({ keepAlive: true, timeout: 4000 })
  readonly #links = new Map<number, Link>()
  #nextId = 1
  #outageCount = 0

  private constructor(clusterPort: number, say: (text: string) => void) {
    this.#say = say
    this.#clusterPort = clusterPort
    this.#server.keepAliveTimeout = 60_000
    this.#server.on('upgrade', (request, socket, head) => {
      socket.on('error', () => socket.destroy())
      this.#upgrade(request, socket, head).catch(() => socket.destroy())
    })
    this.#webSockets.on('headers', (lines) => lines.push(`${CONNECTION.bytesMaxHeader}: ${this.#bytesMax}`))
  }

  static async open(clusterPort: number, say: (text: string) => void): Promise<Relay> {
    const relay = new Relay(clusterPort, say)
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening')
    return relay
  }

  connect(history: () => History): { readonly link: Link; readonly url: string } {
    const link = new Link(this.#nextId++, history)
    this.#links.set(link.id, link)
    return { link, url: `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/${link.id}` }
  }

  remove(link: Link): void {
    this.#links.delete(link.id)
  }

  /** Records that any lease may expire until `outage` has finished, although its worker is correct. */
  async during(outage: () => Promise<void>): Promise<void> {
    this.#outageCount++
    for (const link of this.#links.values()) link.noteStall()
    await outage()
    this.#outageCount--
  }

  async #forward(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const sent = await text(request)
    const { link, path } = this.#routeOf(request)
    const body = sent === '' ? undefined : withShortWait(sent)
    link.noteRequest(path, body?.ack_ids)

    const headers = { ...request.headers }
    delete headers['content-length']
    delete headers.host
    const target = { host: '127.0.0.1', port: this.#clusterPort, agent: this.#agent }
    const upstream = http.request({ ...target, method: request.method, path, headers })
    const wasCut = link.carry(response)
    // The cluster notices a client that aborts a request, but not one that a fault has cut off.
    response.once('close', () => wasCut() || response.writableEnded || upstream.destroy())
    const sentAt = link.now()
    const [reply] = (await once(upstream.end(JSON.stringify(body)), 'response')) as [http.IncomingMessage]
    const received = await text(reply)

    this.#record(
      { link, path, body, sentAt, wasCut },
      JSON.parse(received) as Record<string, unknown>,
      'http',
    )
    const offer = reply.headers[CONNECTION.offerHeader]
    if (offer !== undefined) response.setHeader(CONNECTION.offerHeader, offer)
    response.writeHead(reply.statusCode!, { 'content-type': 'application/json' }).end(received)
  }

  async #upgrade(request: http.IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    const { link } = this.#routeOf(request)
    const wasCut = link.carry(socket)
    const closed = new Promise((resolve) => socket.once('close', resolve))
    const upstream = await FrameClient.open(this.#clusterPort)
    const inFlight = new Set<Promise<void>>()
    this.#bytesMax = upstream.bytesMax
    this.#webSockets.handleUpgrade(request, socket, head, (worker) => {
      worker.on('error', () => worker.terminate())
      worker.on('message', (message: Buffer) => {
        for (const frame of wasCut() ? [] : decodeClientFrames(message, Infinity)) {
          if (frame.kind === 'cancel') upstream.cancel(frame.id)
          else {
            const forwarding = this.#forwardFrame({ link, wasCut, worker, upstream }, frame)
            inFlight.add(forwarding)
            void forwarding.then(() => inFlight.delete(forwarding))
          }
        }
      })
    })
    await closed
    // The cluster notices a client that closes its connection, but not one that a fault has cut off.
    if (wasCut()) await Promise.all(inFlight)
    upstream.close()
  }

  async #forwardFrame({ link, wasCut, worker, upstream }: Tunnel, frame: RequestFrame): Promise<void> {
    const { path } = frame
    const body = DELIVERY.test(path) ? withShortWait(frame.body.toString()) : undefined
    link.noteRequest(path, body?.ack_ids)
    const sentAt = link.now()
    const response = await upstream
      .request(body === undefined ? frame : { ...frame, body: Buffer.from(JSON.stringify(body)) })
      .catch(() => undefined)
    if (response?.kind === 'response')
      this.#record({ link, path, body, sentAt, wasCut }, parseResponseBody(response.body), 'connection')
    if (response !== undefined) worker.send(Buffer.concat(encodeServerFrames([response])))
    else if (!upstream.isOpen) worker.terminate()
  }

  /** @throws Error if the worker's link is cut */
  #routeOf({ url }: http.IncomingMessage): Pick<Forwarded, 'link' | 'path'> {
    const [, id, path = ''] = /^\/(\d+)(\/.*)$/.exec(url!) ?? []
    const link = this.#links.get(Number(id))
    if (link === undefined || link.isCut) throw new Error('the link is cut')
    return { link, path }
  }

  #record(
    { link, path, body, sentAt, wasCut }: Forwarded,
    fields: Record<string, unknown>,
    transport: keyof Relay['deliveryCounts'],
  ): void {
    this.#say(
      `worker ${link.id} ${transport} ${path}, sent at ${sentAt.toFixed(0)} ms: ${JSON.stringify([body, fields])}`,
    )
    if (path === '/consumer/consume') {
      link.noteFetched(fields, sentAt, wasCut())
      this.deliveryCounts[transport] += Number(fields['count'] ?? 0)
    }
    if (this.#outageCount > 0) link.noteStall()
    if (SETTLEMENT.test(path)) link.noteSettled(body!.ack_ids!, fields)
  }
}

function withShortWait(json: string): RequestFields {
  const body = JSON.parse(json) as RequestFields
  if (body.wait_ms !== undefined) body.wait_ms = Math.min(body.wait_ms, WAIT_MS_MAX)
  return body
}
