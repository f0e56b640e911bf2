import type { Dispatcher } from 'undici'
import { AddressWatch } from './address-watch.js'
import { attempt } from './attempt.js'
import type { ClusterAddress } from './cluster-address.js'
import { Connection, type ConnectOptions, OFFER_HEADER, PROTOCOL } from './connection/connection.js'
import { decodeBody, hasOperation, type ServerFrame } from './connection/frames.js'
import type { Attempt, Reply } from './request.js'
import { inDoubt, replyOf } from './response.js'
import { SluiceError } from '../sluice-error.js'

/** How long requests use HTTP after a connection was lost, in milliseconds. */
const RECONNECT_MS = 1000
/** How long requests use HTTP after a handshake failed or the load balancer asked for HTTP, in milliseconds. */
const FALLBACK_MS = 30_000

interface EndpointParts {
  readonly dispatcher: Dispatcher
  readonly connect: ConnectOptions
  /** Whether to open a WebSocket connection when the load balancer offers one. */
  readonly mayConnect: boolean
}

/**
 * Sends requests to one load balancer. They use HTTP until a response offers a WebSocket connection, which is then
 * opened in the background. Whenever that connection is not available, they use HTTP again, so no request waits for it.
 */
export class Endpoint {
  readonly #address: ClusterAddress
  readonly #parts: EndpointParts
  readonly #watch: AddressWatch
  #connection: Connection | undefined
  /** The monotonic time before which no new connection is opened, in milliseconds. */
  #connectAt: number

  constructor(address: ClusterAddress, parts: EndpointParts) {
    this.#address = address
    this.#parts = parts
    this.#connectAt = parts.mayConnect ? 0 : Infinity
    this.#watch = new AddressWatch(address.base, parts.connect, () => this.#connection)
  }

  /** True while the WebSocket connection is open. */
  get isConnected(): boolean {
    return this.#connection?.isReady === true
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
    )
  }

  /** Closes the WebSocket connection once its requests have ended. Later requests use HTTP. */
  close(): void {
    this.#connectAt = Infinity
    this.#connection?.retire()
  }

  #replyOf(frame: ServerFrame, connection: Connection, request: Attempt): Reply | Promise<Reply> {
    if (frame.kind === 'response') return replyOf(this.#address.base, frame, decodeBody(frame.body))
    this.#pause(FALLBACK_MS)
    connection.retire()
    return this.#sendOverHttp(request).catch((error: unknown) => {
      throw frame.isInDoubt && error instanceof SluiceError ? inDoubt(error) : error
    })
  }

  #sendOverHttp(request: Attempt): Promise<Reply> {
    return attempt(this.#parts.dispatcher, this.#address, request, (headers) => {
      if (headers[OFFER_HEADER] === PROTOCOL) this.#connect()
    })
  }

  #connect(): void {
    if (this.#connection !== undefined || performance.now() < this.#connectAt) return
    this.#connection = new Connection(this.#address, this.#parts.connect, (wasOpen) => {
      this.#connection = undefined
      this.#pause(wasOpen ? RECONNECT_MS : FALLBACK_MS)
    })
  }

  #pause(durationMs: number): void {
    this.#connectAt = Math.max(this.#connectAt, performance.now() + durationMs)
  }
}

/** Lease extensions always use HTTP, because a lease could expire while its extension waits behind a large message. */
function isPipelined(path: string): boolean {
  return path !== 'consumer/extend' && hasOperation(path)
}
