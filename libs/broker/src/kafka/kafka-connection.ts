import type { Socket } from 'node:net'
import { type Clock, messageOf } from '@sluice/foundation'
import {
  API_VERSIONS,
  FrameReader,
  LOGIN_BYTES_MAX,
  PRODUCE,
  ProtocolError,
  readRequestHeader,
  type RequestHeader,
  SASL_HANDSHAKE,
} from '@sluice/kafka-protocol'
import { BrokerError } from '@sluice/domain'
import {
  type ClientState,
  PROGRESS_LIMITS,
  type ResponseMemory,
  type Sender,
  transferredBytesOf,
} from '@sluice/service'
import type { Logger } from 'pino'
import type { KafkaAccess } from './kafka-access.js'
import { KafkaClient } from './kafka-client.js'
import { KafkaError } from './kafka-errors.js'
import type { PendingLogins } from './pending-logins.js'
import type { MemoryHolder, RequestMemory } from './request-memory.js'
import type { RequestRouter } from './request-router.js'
import { SaslSession } from './sasl-session.js'

export interface ConnectionParts {
  readonly listener: string
  readonly access: KafkaAccess
  readonly router: RequestRouter
  readonly memory: RequestMemory
  readonly unsent: ResponseMemory
  readonly sentBytes: () => number
  /** Returns true while new clients should use another broker. */
  readonly isCutOff: () => boolean
  /** Aborts the TCP connection. */
  readonly reset: () => void
  /** Called, possibly more than once, when the connection is closed and serves no more requests. */
  readonly onFinished: () => void
  readonly logins: PendingLogins
  readonly clock: Clock
  readonly logger: Logger
  /** Reports a client that was rejected, probably because it is misconfigured. */
  readonly onRejected: (client: string, reason: string) => void
}

/** A request that has started. Its response is set once it is known. */
interface Exchange {
  readonly requestBytes: number
  response: readonly Uint8Array[] | undefined
}

/** How far a connection reads ahead of a request that must wait. */
const READ_AHEAD_BYTES = 64 * 1024
const PREFIX_BYTES = 4
const IN_FLIGHT_MAX = 1000
/** Well below a partition's queue limit, so that one fast producer is slowed down by TCP, and not rejected. */
const IN_FLIGHT_BYTES_MAX = 8 * 1024 * 1024
/** As in Kafka, whose clients close an idle connection after nine minutes. */
export const IDLE_MS = 10 * 60_000

/** One client's connection. It starts the requests in the order of their arrival, and responds in that order. */
export class KafkaConnection implements MemoryHolder, Sender {
  readonly client = new KafkaClient()
  /** The number of requests that have ended. */
  servedMark = 0
  readonly #socket: Socket
  readonly #parts: ConnectionParts
  readonly #clientHost: string
  readonly #connectedAt: number
  readonly #frames: FrameReader
  readonly #sasl: SaslSession
  readonly #closed = new AbortController()
  readonly #exchanges: Exchange[] = []
  /** The request that keeps the following ones from starting. */
  #blocking: Exchange | undefined
  /** The request that starts next, once its turn has come. */
  #next: { readonly frame: Uint8Array; readonly header: RequestHeader | undefined } | undefined
  #inFlightBytes = 0
  #startedAt: number
  #respondedAt: number
  #isEnded = false
  #isBroken = false
  /** True while the connection uses the budget of `logins`, and not `memory`. */
  #isLoggingIn: boolean

  constructor(socket: Socket, parts: ConnectionParts) {
    this.#socket = socket
    this.#parts = parts
    this.#clientHost = socket.remoteAddress ?? ''
    this.#connectedAt = this.#startedAt = this.#respondedAt = parts.clock.monotonic()
    this.#frames = new FrameReader(() =>
      parts.access.isAdmitted ? PRODUCE.requestBytesMax : LOGIN_BYTES_MAX,
    )
    this.#sasl = new SaslSession(parts.access, parts.clock, this.#onRejected)
    this.#isLoggingIn = !parts.access.wasAdmitted
    if (this.#isLoggingIn) parts.logins.add(this)
    socket.setTimeout(IDLE_MS, () => this.close('it was idle'))
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code?.startsWith('ERR_SSL') === true)
        this.#onRejected(`This listener needs TLS (${error.code}).`)
      this.close(error.message)
    })
    socket.on('drain', () => this.resume())
    socket.on('data', (chunk: Buffer) => {
      if (this.#isBroken) return
      if (this.#isLoggingIn) parts.logins.countBytes(this, chunk.length)
      else parts.memory.add(this, chunk.length)
      this.#frames.push(chunk)
      this.resume()
    })
    socket.once('close', () => {
      parts.logins.remove(this)
      if (!this.#isEnded) this.#closed.abort(new ProtocolError('The connection is closed.'))
      // A producer with acks=0 disconnects without waiting, so the requests that have arrived are still served.
      if (this.#exchanges.length === 0) this.#release()
    })
  }

  get sentBytes(): number {
    return this.#parts.sentBytes()
  }

  get transferredBytes(): number {
    return transferredBytesOf(this.#socket)
  }

  get missingBytes(): number {
    return this.#frames.missingBytes
  }

  get state(): ClientState {
    const { writableLength, readableLength, readableHighWaterMark } = this.#socket
    const { bufferedBytes, missingBytes } = this.#frames
    if (writableLength > 0) return 'transferring'
    if (this.#exchanges.length > 0 || this.#next !== undefined) return 'waiting'
    // A few bytes that complete no first request do not make a connection used.
    if (bufferedBytes < (this.servedMark === 0 ? PROGRESS_LIMITS.progressBytes : 1)) return 'idle'
    // A paused socket reads up to its high-water mark, so a client that has sent less is not being held back.
    const isHeldBack = readableLength > 0 && readableLength >= Math.min(readableHighWaterMark, missingBytes)
    return isHeldBack ? 'waiting' : 'transferring'
  }

  get tenant(): string {
    return this.#parts.access.tenant ?? this.#clientHost
  }

  /** The monotonic times at which the latest request started, and since which none has been in flight. */
  get activity(): { readonly startedAt: number; readonly idleSince: number | undefined } {
    const isIdle =
      this.#exchanges.length === 0 && this.#next === undefined && this.#frames.bufferedBytes === 0
    return { startedAt: this.#startedAt, idleSince: isIdle ? this.#respondedAt : undefined }
  }

  /** Starts the requests whose turn has come, and reads on if there is room for more. */
  resume(): void {
    if (this.#isBroken) return
    if (this.#exchanges.length === 0) this.#updateLogin()
    try {
      while (this.#startNext());
    } catch (error) {
      this.#fail(error)
      return
    }
    if (this.#socket.destroyed) {
      if (this.#exchanges.length === 0) this.#release()
      return
    }
    const isWaiting = this.#next !== undefined || this.#isBusy()
    const hasRoom = !isWaiting || this.#frames.bufferedBytes < READ_AHEAD_BYTES
    if (hasRoom && this.#parts.memory.mayRead(this)) this.#socket.resume()
    else this.#socket.pause()
  }

  /** Drops the connection, and the requests that have not started. */
  close(reason: string): void {
    if (this.#isBroken) return
    this.#isBroken = true
    this.#parts.logger.debug({ client: this.#clientHost, reason }, 'closing the connection of a Kafka client')
    this.#socket.destroy()
    if (this.#isEnded) this.#closed.abort(new ProtocolError('The connection is closed.'))
    this.#release()
  }

  /** Tells the client to disconnect. The requests that it has sent until then are still served, without a response. */
  end(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#socket.end()
  }

  reject(reason: string): void {
    this.#onRejected(reason)
    this.close(reason)
  }

  /** Kafka has no error for a connection, and its clients reconnect. */
  evict(reason: string): void {
    this.reject(reason)
  }

  readonly #onRejected = (reason: string): void => this.#parts.onRejected(this.#clientHost, reason)

  #release(): void {
    this.#parts.memory.release(this, Infinity)
    this.#parts.onFinished()
  }

  /** Moves the connection to the other budget after a login, or after a failed reauthentication. */
  #updateLogin(): void {
    const { access, logins, memory } = this.#parts
    if (this.#isLoggingIn !== access.wasAdmitted) return
    this.#isLoggingIn = !this.#isLoggingIn
    const heldBytes =
      this.#frames.bufferedBytes + (this.#next === undefined ? 0 : PREFIX_BYTES + this.#next.frame.length)
    if (!this.#isLoggingIn) {
      logins.remove(this)
      memory.add(this, heldBytes)
    } else if (!this.#socket.destroyed) {
      logins.add(this)
      logins.countBytes(this, heldBytes)
      memory.release(this, Infinity)
    }
  }

  #isBusy(): boolean {
    return (
      this.#blocking !== undefined ||
      this.#exchanges.length >= IN_FLIGHT_MAX ||
      this.#inFlightBytes >= IN_FLIGHT_BYTES_MAX ||
      this.#socket.writableNeedDrain
    )
  }

  /** Starts one request. Returns false if none has arrived, or it must wait. @throws ProtocolError */
  #startNext(): boolean {
    if (this.#isBusy()) return false
    if (this.#next === undefined) {
      const frame = this.#frames.next()
      if (frame === undefined) return false
      this.#next = { frame, header: this.#sasl.expectsBareFrame ? undefined : readRequestHeader(frame) }
    }
    const { frame, header } = this.#next
    this.client.hasQueuedRequest =
      this.#exchanges.length > 0 && (header === undefined || !this.#parts.router.isPipelined(header))
    if (this.client.hasQueuedRequest) return false
    if (this.#isLoggingIn && !this.#parts.logins.admitRequest(this)) return false
    this.#next = undefined
    const exchange: Exchange = { requestBytes: PREFIX_BYTES + frame.length, response: undefined }
    this.#exchanges.push(exchange)
    this.#startedAt = this.#parts.clock.monotonic()
    this.#inFlightBytes += exchange.requestBytes
    this.#blocking = exchange
    const responding =
      header === undefined ? this.#authenticate(frame) : this.#respond(exchange, header, frame)
    responding.then(
      (response) => this.#finish(exchange, response),
      (error: unknown) => this.#fail(error),
    )
    return true
  }

  #respond(exchange: Exchange, header: RequestHeader, frame: Uint8Array): Promise<readonly Uint8Array[]> {
    const { listener, access, router } = this.#parts
    // KafkaJS connects with one of these requests, and tries another broker only after a reset.
    const isConnecting = header.apiKey === API_VERSIONS.key || header.apiKey === SASL_HANDSHAKE.key
    if (isConnecting && this.#parts.isCutOff()) {
      this.#parts.reset()
      return Promise.reject(new BrokerError('NOT_READY', 'this broker is cut off from most other brokers'))
    }
    const context = {
      version: header.apiVersion,
      clientId: header.clientId ?? '',
      clientHost: this.#clientHost,
      listener,
      connectedAt: this.#connectedAt,
      access,
      client: this.client,
      tenant: this.tenant,
      onRejected: this.#onRejected,
      signal: this.#closed.signal,
      startNext: () => {
        if (this.#blocking !== exchange) return
        this.#blocking = undefined
        queueMicrotask(() => this.resume())
      },
    }
    return router.respond(header, frame, context, this.#sasl)
  }

  /** Serves a SASL message without a request header. An empty frame means success, and disconnecting means failure. */
  async #authenticate(frame: Uint8Array): Promise<readonly Uint8Array[]> {
    const { errorMessage } = await this.#sasl.authenticate(frame)
    if (typeof errorMessage === 'string') throw new ProtocolError(errorMessage)
    return [new Uint8Array(PREFIX_BYTES)]
  }

  #finish(exchange: Exchange, response: readonly Uint8Array[]): void {
    exchange.response = response
    this.servedMark++
    this.#respondedAt = this.#parts.clock.monotonic()
    if (this.#blocking === exchange) this.#blocking = undefined
    const socket = this.#socket
    // The responses of one commit share a system call.
    if (socket.writableCorked === 0) {
      socket.cork()
      process.nextTick(() => socket.uncork())
    }
    for (let first = this.#exchanges[0]; first?.response !== undefined; first = this.#exchanges[0]) {
      this.#exchanges.shift()
      this.#inFlightBytes -= first.requestBytes
      if (socket.writable && first.response.length > 0) this.#write(first.response)
      this.#parts.memory.release(this, first.requestBytes)
    }
    this.resume()
  }

  #write(response: readonly Uint8Array[]): void {
    const { unsent } = this.#parts
    const sizeBytes = response.reduce((sum, chunk) => sum + chunk.length, 0)
    // Node also calls back when the connection closes first.
    const onSent = (): void => unsent.release(this, sizeBytes)
    for (const [i, chunk] of response.entries())
      this.#socket.write(chunk, i === response.length - 1 ? onSent : undefined)
    unsent.add(this, sizeBytes)
  }

  #fail(error: unknown): void {
    const isExpected =
      error instanceof ProtocolError || error instanceof KafkaError || error instanceof BrokerError
    if (!isExpected)
      this.#parts.logger.error({ err: error, client: this.#clientHost }, 'a Kafka request failed')
    else if (!this.#socket.destroyed) this.#onRejected(messageOf(error))
    this.close(messageOf(error))
  }
}
