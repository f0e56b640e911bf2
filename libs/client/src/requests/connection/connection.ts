import type { createConnection, Socket } from 'node:net'
import { WebSocket } from 'ws'
import type { ClusterAddress } from '../cluster-address.js'
import { type ConnectOptions, connectorFor } from '../connector.js'
import type { Probe } from '../probe.js'
import { connectionLost } from '../response.js'
import {
  decodeServerFrames,
  encodeCancel,
  encodeRequest,
  type RequestFrame,
  type ServerFrame,
} from './frames.js'
import { maskMessage } from './masked-message.js'

/** The WebSocket subprotocol. A load balancer that supports it names it in the response header `OFFER_HEADER`. */
export const PROTOCOL = 'sluice.v1'
export const OFFER_HEADER = 'sluice-connection'
const BYTES_MAX_HEADER = 'sluice-message-bytes-max'
const POLLS_HEADER = 'sluice-uncounted-polls'
/** The maximum number of requests in flight, and of frames in one message, that a load balancer accepts. */
const REQUESTS_MAX = 1024
/** The maximum size of a load balancer's WebSocket message. It is above the largest consume response. */
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024
/** Queued frames of this total size are sent at once, because batching them further would save little. */
const FLUSH_BYTES = 16 * 1024
const IDS_MAX = 2 ** 30

interface Pending {
  readonly resolve: (response: ServerFrame) => void
  readonly reject: (error: unknown) => void
  readonly isUncounted: boolean
  readonly timeoutMs: number
  /** Monotonic time. */
  readonly deadline: number
  readonly signal: AbortSignal | undefined
  readonly cancel: () => void
}

/**
 * One WebSocket connection to a load balancer, over which requests are pipelined. The requests of one turn of the event
 * loop are sent as one message. It keeps the process alive only while a request is in flight, and never reconnects.
 */
export class Connection {
  readonly #base: string
  readonly #webSocket: WebSocket
  readonly #pending = new Map<number, Pending>()
  #socket: Socket | undefined
  /** The maximum size of a message to the load balancer, in bytes. It is 0 until the handshake is complete. */
  #bytesMax = 0
  #queue: Buffer[] = []
  #queuedBytes = 0
  #lastId = 0
  /** False if the load balancer counts long polls against `REQUESTS_MAX`. */
  #exemptsPolls = false
  #uncountedCount = 0
  #isRetired = false
  /** Fires no later than the earliest deadline, and keeps the process alive while a request is in flight. */
  #timer: NodeJS.Timeout | undefined
  #timerAt = Infinity

  /** @param onClose called once, with whether the connection had been established */
  constructor(
    { base, authorization }: ClusterAddress,
    options: ConnectOptions,
    onClose: (wasOpen: boolean) => void,
  ) {
    const { timeout, ca, proxy } = options
    this.#base = base
    const webSocket = new WebSocket(`${base}connection`, PROTOCOL, {
      headers: authorization === undefined ? {} : { authorization },
      handshakeTimeout: timeout,
      perMessageDeflate: false,
      maxPayload: RESPONSE_BYTES_MAX,
      ...(ca === undefined ? {} : { ca }),
      ...(proxy === undefined ? {} : { createConnection: tunnelTo(base, options) }),
      finishRequest: (request) => request.once('socket', (socket) => (this.#socket = socket.unref())).end(),
    })
    this.#webSocket = webSocket
    webSocket.once('upgrade', ({ headers }) => {
      const bytesMax = Number(headers[BYTES_MAX_HEADER])
      this.#exemptsPolls = headers[POLLS_HEADER] !== undefined
      if (bytesMax > 0) webSocket.once('open', () => (this.#bytesMax = bytesMax))
      else webSocket.terminate()
    })
    webSocket.on('message', (message: Buffer) => this.#received(message))
    webSocket.on('error', (error) => this.#fail(error))
    webSocket.once('close', (code, reason) => {
      this.#fail(new Error(`the connection was closed (${[code, reason.toString()].join(' ').trim()})`))
      onClose(this.#bytesMax > 0)
    })
  }

  get isReady(): boolean {
    return (
      this.#webSocket.readyState === WebSocket.OPEN &&
      !this.#isRetired &&
      this.#pending.size - this.#uncountedCount < REQUESTS_MAX
    )
  }

  /**
   * Sends a request once. Call it only while `isReady`.
   * @returns the load balancer's frame, or `undefined` without sending anything if the request is too large
   * @throws SluiceError UNREACHABLE, or the abort reason of `signal`
   */
  request(
    { path, isRetry, key, body }: Omit<RequestFrame, 'id'>,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined },
  ): Promise<ServerFrame> | undefined {
    const id = (this.#lastId = (this.#lastId + 1) % IDS_MAX)
    const frame = encodeRequest({ id, path, isRetry, key, body })
    if (frame.length > this.#bytesMax) return undefined
    return new Promise((resolve, reject) => {
      const deadline = performance.now() + timeoutMs
      const cancel = (): void => this.#cancel(id, signal!.reason)
      signal?.addEventListener('abort', cancel)
      // Every consume request of this library has `wait_ms`.
      const isUncounted = this.#exemptsPolls && path === 'consumer/consume'
      if (isUncounted) this.#uncountedCount++
      this.#pending.set(id, { resolve, reject, isUncounted, timeoutMs, deadline, signal, cancel })
      if (deadline < this.#timerAt) this.#checkAt(deadline)
      else this.#timer!.ref()
      this.#send(frame)
    })
  }

  /** Sends a ping if the connection is open. Even part of a message counts as a response. */
  probe(): Probe | undefined {
    if (this.#webSocket.readyState === WebSocket.CONNECTING) return undefined
    const before = this.#socket?.bytesRead
    if (this.#webSocket.readyState === WebSocket.OPEN) this.#webSocket.ping()
    return { wasHeard: () => this.#socket?.bytesRead !== before, suspect: () => (cause) => this.#fail(cause) }
  }

  /** Accepts no further requests, and closes the connection once those in flight have ended. */
  retire(): void {
    this.#isRetired = true
    if (this.#pending.size > 0) return
    this.#flush()
    // The closing handshake would start a timer that keeps the process alive.
    if (this.#webSocket.readyState === WebSocket.OPEN) this.#socket?.destroySoon()
    else this.#webSocket.terminate()
  }

  #cancel(id: number, reason: unknown): void {
    this.#send(encodeCancel(id))
    this.#take(id)?.reject(reason)
  }

  #checkAt(deadline: number): void {
    clearTimeout(this.#timer)
    this.#timerAt = deadline
    this.#timer = setTimeout(
      () => this.#checkDeadlines(),
      Math.max(Math.ceil(deadline - performance.now()), 0),
    )
  }

  #checkDeadlines(): void {
    const reached = this.#timerAt
    this.#timerAt = Infinity
    const [first] = [...this.#pending.values()].sort((a, b) => a.deadline - b.deadline)
    if (first === undefined) return
    if (first.deadline > reached) this.#checkAt(first.deadline)
    // A load balancer responds to every request within its own timeout, so this one is broken.
    else this.#fail(new Error(`no response within ${first.timeoutMs} ms`))
  }

  #send(frame: Buffer): void {
    if (this.#queuedBytes + frame.length > this.#bytesMax || this.#queue.length === REQUESTS_MAX)
      this.#flush()
    if (this.#queue.push(frame) === 1) setImmediate(this.#flush)
    this.#queuedBytes += frame.length
    if (this.#queuedBytes >= FLUSH_BYTES) this.#flush()
  }

  readonly #flush = (): void => {
    const frames = this.#queue
    this.#queue = []
    this.#queuedBytes = 0
    if (frames.length === 0 || this.#webSocket.readyState !== WebSocket.OPEN) return
    const message = frames.length === 1 ? frames[0]! : Buffer.concat(frames)
    // Without compression, `ws` writes each of its own frames at once, so this cannot interrupt one.
    const socket = this.#socket!
    socket.cork()
    socket.write(maskMessage(message))
    socket.write(message)
    socket.uncork()
  }

  #received(message: Buffer): void {
    const frames = decodeServerFrames(message)
    if (frames === undefined) this.#fail(new Error('it sent a malformed frame'))
    else for (const frame of frames) this.#take(frame.id)?.resolve(frame)
  }

  #take(id: number): Pending | undefined {
    const pending = this.#pending.get(id)
    this.#pending.delete(id)
    if (pending?.isUncounted === true) this.#uncountedCount--
    pending?.signal?.removeEventListener('abort', pending.cancel)
    if (this.#pending.size === 0) this.#timer?.unref()
    if (this.#isRetired) this.retire()
    return pending
  }

  #fail(cause: Error): void {
    clearTimeout(this.#timer)
    this.#webSocket.terminate()
    const error = connectionLost(this.#base, cause)
    for (const id of [...this.#pending.keys()]) this.#take(id)?.reject(error)
  }
}

function tunnelTo(base: string, options: ConnectOptions): typeof createConnection {
  const { hostname, host, protocol, port } = new URL(base)
  const connect = (_request: unknown, callback: (error: Error | null, socket: Socket | null) => void): void =>
    connectorFor(options)({ hostname, host, protocol, port }, callback)
  return connect as unknown as typeof createConnection
}
