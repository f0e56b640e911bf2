import { AddressWatch } from './address-watch.js'
import { attempt } from './attempt.js'
import type { ClusterAddress } from './cluster-address.js'
import { Connection, OFFER_HEADER, PROTOCOL } from './connection/connection.js'
import { decodeBody, hasOperation, type ServerFrame } from './connection/frames.js'
import type { ConnectOptions } from './connector.js'
import { HttpPool } from './http-pool.js'
import type { Attempt, Reply } from './request.js'
import { inDoubt, replyOf } from './response.js'
import { SluiceError } from '../sluice-error.js'

/** How long requests use HTTP after a connection was lost. */
const RECONNECT_MS = 1000
/** How long requests use HTTP after a handshake failed or the load balancer asked for HTTP. */
const FALLBACK_MS = 30_000

interface EndpointParts {
  readonly connect: ConnectOptions
  readonly mayConnect: boolean
}

/**
 * Sends requests to one load balancer. They use HTTP until a response offers a WebSocket connection, which is then
 * opened in the background. Whenever that connection is not available, they use HTTP again, so no request waits for it.
 *
 * - If no response offers the connection, or the client has `transport: 'http'`, it uses only HTTP.
 * - If the handshake fails, for example at a proxy, or the load balancer asks for HTTP, it accepts the next offer after
 *   `FALLBACK_MS`.
 * - If the connection is lost, the requests in flight are retried, and it accepts the next offer after `RECONNECT_MS`.
 * - If a request has waited about 1.5 seconds, and nothing arrives after a ping, it closes the connection about 1.5 seconds
 *   later, and treats it as lost.
 * - A request that exceeds the size limit, or that finds 1024 requests other than long polls in flight, is sent over HTTP.
 */
export class Endpoint {
  #address: ClusterAddress
  readonly #parts: EndpointParts
  readonly #watch: AddressWatch
  readonly #http: HttpPool
  /** The current WebSocket connection, and retired ones that still have requests in flight. */
  readonly #connections = new Set<Connection>()
  /** The latest result of the application's key function, if there is one. */
  #key: string | undefined
  #connection: Connection | undefined
  /** The monotonic time before which no new connection is opened. */
  #connectAt: number

  constructor(address: ClusterAddress, parts: EndpointParts) {
    this.#address = address
    this.#parts = parts
    this.#connectAt = parts.mayConnect ? 0 : Infinity
    this.#http = new HttpPool(address.base, parts.connect)
    this.#watch = new AddressWatch(address.base, parts.connect, () =>
      [this.#http, ...this.#connections].flatMap((open) => open.probe() ?? []),
    )
  }

  get isConnected(): boolean {
    return this.#connection?.isReady === true
  }

  /**
   * Uses this key for all later requests. A WebSocket connection keeps the key of its handshake, so one with another key
   * is replaced, and closes once its requests have ended.
   */
  useKey(key: string): void {
    if (key === this.#key) return
    this.#key = key
    this.#address = { base: this.#address.base, authorization: `Bearer ${key}` }
    this.#connection?.retire()
    this.#connection = undefined
  }

  /**
   * Sends a request once.
   * @throws SluiceError, or the abort reason of its signal
   */
  send(request: Attempt): Promise<Reply> {
    const { path, idempotencyKey: key, isRetry, body, signal } = request
    signal?.throwIfAborted()
    const connection = this.#connection
    const responded =
      connection?.isReady === true && key !== undefined && body !== undefined && isPipelined(path)
        ? connection.request({ path, key, isRetry, body: body.binary() }, request)
        : undefined
    return this.#watch.guard(
      responded?.then((frame) => this.#replyOf(frame, connection!, request)) ?? this.#sendOverHttp(request),
      request.busyUntil,
    )
  }

  /**
   * Sends one readiness check. It needs no key, and therefore opens no WebSocket connection.
   * @throws SluiceError unless the cluster is ready, or the abort reason of `signal`
   */
  async checkReady(timeoutMs: number, signal: AbortSignal): Promise<void> {
    const request: Attempt = {
      method: 'GET',
      path: 'health/ready',
      body: undefined,
      idempotencyKey: undefined,
      isRetry: false,
      timeoutMs,
      signal,
    }
    await attempt(this.#http.use(), this.#address, request, () => undefined)
  }

  /** Closes the WebSocket connection once its requests have ended. Later requests use HTTP. */
  close(): void {
    this.#connectAt = Infinity
    this.#connection?.retire()
  }

  #replyOf(frame: ServerFrame, connection: Connection, request: Attempt): Reply | Promise<Reply> {
    this.#watch.noteResponse()
    if (frame.kind === 'response') return replyOf(this.#address.base, frame, decodeBody(frame.body))
    this.#pause(FALLBACK_MS)
    connection.retire()
    return this.#sendOverHttp(request).catch((error: unknown) => {
      throw frame.isInDoubt && error instanceof SluiceError ? inDoubt(error) : error
    })
  }

  #sendOverHttp(request: Attempt): Promise<Reply> {
    return attempt(this.#http.use(), this.#address, request, (headers) => {
      this.#watch.noteResponse()
      if (headers[OFFER_HEADER] === PROTOCOL) this.#connect()
    })
  }

  #connect(): void {
    if (this.#connection !== undefined || performance.now() < this.#connectAt) return
    const connection: Connection = new Connection(this.#address, this.#parts.connect, (wasOpen) => {
      this.#connections.delete(connection)
      if (this.#connection !== connection) return
      this.#connection = undefined
      this.#pause(wasOpen ? RECONNECT_MS : FALLBACK_MS)
    })
    this.#connection = connection
    this.#connections.add(connection)
  }

  #pause(durationMs: number): void {
    this.#connectAt = Math.max(this.#connectAt, performance.now() + durationMs)
  }
}

/** Lease extensions always use HTTP, because a lease could expire while its extension waits behind a large message. */
function isPipelined(path: string): boolean {
  return path !== 'consumer/extend' && hasOperation(path)
}
