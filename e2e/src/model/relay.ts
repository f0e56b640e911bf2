import { once } from 'node:events'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { History } from './history.js'
import { Link } from './link.js'
import { LEASE_MS } from './plan.js'

/** The long poll of a crashed worker stays open, so that its messages are known. This keeps it short. */
const WAIT_MS_MAX = 1000
/** After a pause this long, a lease may expire although the client is correct. */
const STALL_MS = LEASE_MS / 3
const STALL_CHECK_MS = 50
const DELIVERY = /^\/consumer\/(consume|extend|ack|nack|release)$/
const SETTLEMENT = /^\/consumer\/(ack|nack|release)$/

/** An HTTP proxy on loopback between all workers and the cluster. Each worker has a link, which can be cut. */
export class Relay {
  /** How often the test machine was too slow for the leases. */
  stallCount = 0
  longestStallMs = 0
  readonly #clusterPort: number
  readonly #server = http.createServer((request, response) => {
    this.#forward(request, response).catch(() => response.destroy())
  })
  readonly #agent = new http.Agent({ keepAlive: true, timeout: 4000 })
  readonly #links = new Map<number, Link>()
  #nextId = 1
  #checkedAt = performance.now()
  #stalledUntil = 0
  readonly #timer = setInterval(() => this.#checkEventLoop(), STALL_CHECK_MS)

  private constructor(clusterPort: number) {
    this.#clusterPort = clusterPort
    this.#server.keepAliveTimeout = 60_000
  }

  static async open(clusterPort: number): Promise<Relay> {
    const relay = new Relay(clusterPort)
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

  close(): void {
    clearInterval(this.#timer)
    this.#server.close()
    this.#server.closeAllConnections()
    this.#agent.destroy()
  }

  async #forward(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const [, id, path = ''] = /^\/(\d+)(\/.*)$/.exec(request.url!) ?? []
    const sent = await text(request)
    const link = this.#links.get(Number(id))
    if (link === undefined || link.isCut) throw new Error('the link is cut')
    const body = sent === '' ? undefined : (JSON.parse(sent) as { wait_ms?: number; ack_ids?: string[] })
    if (body?.wait_ms !== undefined) body.wait_ms = Math.min(body.wait_ms, WAIT_MS_MAX)

    const headers = { ...request.headers }
    delete headers['content-length']
    delete headers.host
    const target = { host: '127.0.0.1', port: this.#clusterPort, agent: this.#agent }
    const upstream = http.request({ ...target, method: request.method, path, headers })
    const wasCut = link.carry(response)
    // The cluster notices a client that aborts a request, but not one that a fault has cut off.
    response.once('close', () => wasCut() || response.writableEnded || upstream.destroy())
    const sentAt = performance.now()
    const [reply] = (await once(upstream.end(JSON.stringify(body)), 'response')) as [http.IncomingMessage]
    const received = await text(reply)

    const fields = JSON.parse(received) as Record<string, unknown>
    if (path === '/consumer/consume') link.noteFetched(fields, wasCut())
    if (DELIVERY.test(path)) this.#checkDelay(performance.now() - sentAt - (body?.wait_ms ?? 0))
    if (performance.now() < this.#stalledUntil) link.noteStall()
    if (SETTLEMENT.test(path)) link.noteSettled(body!.ack_ids!, fields)
    response.writeHead(reply.statusCode!, { 'content-type': 'application/json' }).end(received)
  }

  #checkEventLoop(): void {
    const now = performance.now()
    this.#checkDelay(now - this.#checkedAt)
    this.#checkedAt = now
  }

  #checkDelay(delayMs: number): void {
    if (delayMs < STALL_MS) return
    const now = performance.now()
    this.longestStallMs = Math.max(this.longestStallMs, delayMs)
    if (now >= this.#stalledUntil) this.stallCount++
    this.#stalledUntil = now + STALL_MS
    for (const link of this.#links.values()) link.noteStall()
  }
}
