import http from 'node:http'
import type { Socket } from 'node:net'
import { connect as connectSecurely, type SecureContext } from 'node:tls'
import {
  backoffMs,
  type ByteParts,
  onAbort,
  type Random,
  sizeOfParts,
  systemClock,
  toError,
} from '@sluice/foundation'
import { Connection } from './connection.js'
import { CallerProof } from './caller-proof.js'
import { ABANDON_METHOD, EMPTY, type Frame, FrameKind, frameSizeBytes, payloadBytesMax } from './frame.js'
import {
  helloHeaders,
  peerOf,
  type RpcIdentity,
  type RpcPeer,
  SECRET_REQUIRED,
  UPGRADE_PATH,
} from './hello.js'
import { DEFAULT_LIMITS, type RpcLimits } from './limits.js'
import { PendingRequests, type SlowWatch } from './pending-requests.js'
import { commonVersion, mismatchText, OFFER } from './protocol.js'
import { RpcError, type RpcErrorCode } from './rpc-error.js'
import type { SendWindow } from './send-window.js'
import { isSilence, SilenceError } from './silence.js'

export interface RpcLinkOptions {
  readonly host: string
  readonly port: number
  readonly identity: RpcIdentity
  readonly random: Random
  /** The id of the node that is expected at this address. */
  readonly expectNode?: string
  readonly onUp?: (peer: RpcPeer) => void
  /** Called when an established connection breaks. */
  readonly onDown?: (error: Error) => void
  /** Called if there is no common protocol version, but not again while reconnects keep failing for that reason. */
  readonly onUnsupported?: (error: RpcError) => void
  /** Like `onUnsupported`, for a failed authentication. */
  readonly onUntrusted?: (error: RpcError) => void
  /** Called when the peer rejects the connection. The link keeps reconnecting. */
  readonly onRefused?: (rejection: { readonly code: string; readonly message: string }) => void
  /** Makes `enqueue` count towards the `window`, and is called when that may have room again. */
  readonly onRoom?: () => void
  readonly limits?: Partial<RpcLimits>
}

interface RequestOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  readonly watch?: SlowWatch | undefined
  /** See `RpcLimits.inFlightMax`. */
  readonly canWait?: boolean | undefined
}

type LinkFailure = 'CONNECT_FAILED' | 'REFUSED' | 'UNTRUSTED' | 'UNSUPPORTED_VERSION' | 'CONNECTION_LOST'

interface Rejection {
  readonly code: 'REFUSED' | 'UNTRUSTED' | 'UNSUPPORTED_VERSION'
  readonly message: string
}

const RECONNECT_BACKOFF = { firstMs: 50, maxMs: 1000 }
const REJECTION_BYTES_MAX = 4096

/** An RPC client's connection to one address. It reconnects automatically until it is closed. */
export class RpcLink {
  readonly #options: RpcLinkOptions
  readonly #limits: RpcLimits
  readonly #pending = new PendingRequests((id) =>
    this.#connection?.send({ kind: FrameKind.MESSAGE, method: ABANDON_METHOD, id, payload: EMPTY }),
  )
  #connection: Connection | undefined
  #window: SendWindow | undefined
  /** Requests that are waiting for the current connection attempt or for room in the window, in submission order. */
  #unsent: Frame<ByteParts>[] = []
  #unsentBytes = 0
  #retries = 0
  #reconnect: NodeJS.Timeout | undefined
  #attempt: http.ClientRequest | undefined
  /** The error code with which the last handshake failed, kept so that the same failure is not reported again. */
  #obstacle: RpcErrorCode | undefined
  #isSilent = false
  #closed = false

  constructor(options: RpcLinkOptions) {
    this.#options = options
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits }
    this.#connect()
  }

  get connected(): boolean {
    return this.#connection !== undefined
  }

  /**
   * True while the link is down because nothing arrives from the peer, as when the network drops its packets or its
   * machine is off. A machine that rejects connections, for example while the peer restarts, is not silent.
   */
  get isSilent(): boolean {
    return this.#isSilent
  }

  /** Absent while the link is not connected, or has needed none. */
  get window(): Readonly<Pick<SendWindow, 'roomBytes' | 'isBusy'>> | undefined {
    return this.#window
  }

  /** True if the link has recently passed enough bytes, in either direction, to delay a frame on a slow network. */
  get isLoaded(): boolean {
    return this.#connection?.isLoaded === true
  }

  /**
   * Sends a request, and returns its response. If the link is not connected, the request waits for the current
   * connection attempt, or starts one immediately. That wait counts towards `timeoutMs`. After a timeout or an
   * abort, the peer is told that the request is abandoned.
   * @throws RpcError, or the signal's reason
   */
  request(
    method: number,
    payload: ByteParts,
    { timeoutMs, signal, watch, canWait }: RequestOptions,
  ): Promise<Uint8Array> {
    const sizeBytes = sizeOfParts(payload)
    const rejection = this.#rejection(sizeBytes, signal, canWait)
    if (rejection !== undefined) return Promise.reject(rejection)
    const { id, response } = this.#pending.add(timeoutMs, { sent: this.#connection !== undefined, watch })
    try {
      this.#dispatch({ kind: FrameKind.REQUEST, method, id, payload }, sizeBytes)
    } catch (error) {
      this.#pending.reject(id, toError(error))
    }
    return signal === undefined ? response : this.#untilAborted(id, response, signal)
  }

  /** Sends a one-way message. Returns false if it was dropped: not connected, too large, or the buffer is full. */
  send(method: number, payload: ByteParts): boolean {
    if (sizeOfParts(payload) > payloadBytesMax(this.#limits.frameBytesMax)) return false
    return this.#connection?.send({ kind: FrameKind.MESSAGE, method, id: 0, payload }) ?? false
  }

  /** Like `send`, but the caller must call `flush`. That saves scheduling a write, and cancelling it again. */
  enqueue(method: number, payload: ByteParts): boolean {
    const connection = this.#connection
    const sizeBytes = sizeOfParts(payload)
    if (connection === undefined || sizeBytes > payloadBytesMax(this.#limits.frameBytesMax)) return false
    if (!connection.enqueue({ kind: FrameKind.MESSAGE, method, id: 0, payload })) return false
    this.#window?.sent(sizeBytes)
    return true
  }

  /** Sends the queued frames now, instead of at the end of the event loop turn. */
  flush(): void {
    this.#connection?.flush()
  }

  close(): Promise<void> {
    if (this.#closed) return Promise.resolve()
    this.#closed = true
    systemClock.clearTimeout(this.#reconnect)
    const attempt = this.#attempt
    this.#attempt = undefined
    attempt?.destroy()
    this.#takeUnsent()
    this.#pending.rejectAll(closedError)
    this.#connection?.end(closedError('unknown'))
    return Promise.resolve()
  }

  async #untilAborted(id: number, response: Promise<Uint8Array>, signal: AbortSignal): Promise<Uint8Array> {
    const stopListening = onAbort(signal, () => this.#pending.abandon(id, toError(signal.reason)))
    try {
      return await response
    } finally {
      stopListening()
    }
  }

  #rejection(sizeBytes: number, signal: AbortSignal | undefined, canWait = false): Error | undefined {
    if (this.#closed) return closedError('no')
    if (signal?.aborted) return toError(signal.reason)
    const payloadMax = payloadBytesMax(this.#limits.frameBytesMax)
    // The peer would close the connection on an oversized frame, which would fail all other requests.
    if (sizeBytes > payloadMax)
      return new RpcError(
        'PROTOCOL',
        `a request of ${sizeBytes} bytes exceeds the limit of ${payloadMax} bytes`,
        {
          outcome: 'no',
        },
      )
    const count = Math.max(this.#pending.size, this.#unsent.length)
    if ((canWait ? 2 * count : count) >= this.#limits.inFlightMax)
      return new RpcError('OVERLOADED', `too many requests are in flight (${count})`, { outcome: 'no' })
    return undefined
  }

  #dispatch(frame: Frame<ByteParts>, payloadBytes: number): void {
    const connection = this.#connection
    if (connection !== undefined && payloadBytes < this.#limits.pacedBytesMin) {
      if (!connection.send(frame)) this.#overloaded(frame.id, connection.bufferedBytes)
      return
    }
    const size = frameSizeBytes(frame.payload)
    const waitingBytes = this.#unsentBytes + (connection?.bufferedBytes ?? 0)
    if (waitingBytes + size > this.#limits.writeBufferBytesMax) {
      this.#overloaded(frame.id, waitingBytes)
      return
    }
    this.#unsent.push(frame)
    this.#unsentBytes += size
    if (connection !== undefined) this.#sendPaced(connection)
    else if (this.#attempt === undefined) this.#connect()
  }

  /** Skips the requests that were abandoned while they waited. */
  #sendPaced(connection: Connection): void {
    const window = this.#window ?? this.#openWindow(connection)
    while (this.#unsent.length > 0 && window.roomBytes > 0) {
      const frame = this.#unsent.shift()!
      const size = frameSizeBytes(frame.payload)
      this.#unsentBytes -= size
      if (!this.#pending.markSent(frame.id)) continue
      if (connection.send(frame)) window.sent(size)
      else this.#overloaded(frame.id, connection.bufferedBytes)
    }
  }

  #openWindow(connection: Connection): SendWindow {
    return (this.#window = connection.openWindow(() => {
      this.#sendPaced(connection)
      this.#options.onRoom?.()
    }))
  }

  #overloaded(id: number, bytes: number): void {
    this.#pending.reject(
      id,
      new RpcError('OVERLOADED', `the write buffer is full: ${bytes} bytes are waiting to be sent`, {
        outcome: 'no',
      }),
    )
  }

  #takeUnsent(): readonly Frame<ByteParts>[] {
    const frames = this.#unsent
    this.#unsent = []
    this.#unsentBytes = 0
    return frames
  }

  #connect(): void {
    systemClock.clearTimeout(this.#reconnect)
    const proof = new CallerProof(this.#options.identity)
    // In `[::1]:7001`, the brackets only separate the address from the port, and are not part of the host.
    const host = this.#options.host.replace(/^\[(.+)\]$/, '$1')
    const { port, identity } = this.#options
    const secureContext = secureContextOf(identity)
    const request = http.request({
      host,
      port,
      path: UPGRADE_PATH,
      headers: {
        ...helloHeaders(identity, { nonce: proof.nonce, proof: '' }),
        Connection: 'Upgrade',
        Upgrade: OFFER,
      },
      ...(secureContext === undefined
        ? { agent: false }
        : { createConnection: () => connectSecurely({ host, port, secureContext }) }),
    })
    this.#attempt = request
    const timer = systemClock.setTimeout(
      () => request.destroy(new SilenceError(`no response within ${this.#limits.connectTimeoutMs} ms`)),
      this.#limits.connectTimeoutMs,
    )
    const failed = (error: RpcError): void => {
      systemClock.clearTimeout(timer)
      if (this.#attempt !== request) return
      this.#attempt = undefined
      this.#isSilent = isSilence(error.cause)
      this.#scheduleReconnect()
      this.#noteObstacle(error)
      for (const frame of this.#takeUnsent()) this.#pending.reject(frame.id, error)
    }
    request.on('error', (cause: NodeJS.ErrnoException) => {
      const code = CERTIFICATE_FAILURE.test(cause.code ?? '') ? 'UNTRUSTED' : 'CONNECT_FAILED'
      failed(this.#failure(code, cause.message, cause))
    })
    request.on('response', (response) => {
      const chunks: Buffer[] = []
      let size = 0
      response.on('data', (chunk: Buffer) => {
        size += chunk.length
        if (size <= REJECTION_BYTES_MAX) chunks.push(chunk)
      })
      response.on('error', () => undefined)
      response.on('close', () => {
        const body = Buffer.concat(chunks).toString()
        const rejection = rejectionOf(body)
        failed(this.#failure(rejection.code, rejection.message))
        // Act only on an authenticated rejection. Otherwise any listener at a broker's address could make this process
        // exit.
        if (!this.#closed && proof.believes(response.headers, body))
          this.#options.onRefused?.({ code: rejection.said, message: rejection.message })
      })
    })
    request.on('upgrade', (response, socket, head) => {
      systemClock.clearTimeout(timer)
      const peer = peerOf(response.headers, `${this.#options.host}:${this.#options.port}`)
      const version = commonVersion(response.headers.upgrade)
      const reply = proof.respond(response.headers, peer)
      const rejection =
        this.#peerRejection(peer, response.headers.upgrade) ?? (reply === undefined ? STRANGER : undefined)
      if (this.#attempt !== request || rejection !== undefined || version === undefined) {
        socket.destroy()
        failed(this.#failure(rejection?.code ?? 'REFUSED', rejection?.message ?? 'closed'))
        return
      }
      this.#attempt = undefined
      if (reply !== undefined && reply.length > 0) socket.write(reply)
      this.#open(socket, head, { peer, version })
    })
    request.end()
  }

  #peerRejection(peer: RpcPeer, protocol: string | undefined): Rejection | undefined {
    const { expectNode, identity } = this.#options
    if (commonVersion(protocol) === undefined)
      return {
        code: 'UNSUPPORTED_VERSION',
        message: mismatchText({ speaks: protocol ?? '', build: peer.build }),
      }
    if (expectNode !== undefined && peer.nodeId !== expectNode)
      return {
        code: 'REFUSED',
        message: `expected node ${expectNode} at this address, but found ${peer.nodeId}`,
      }
    if (identity.clusterId !== '' && peer.clusterId !== identity.clusterId)
      return {
        code: 'REFUSED',
        message: `the process at this address belongs to another cluster (${peer.clusterId})`,
      }
    return undefined
  }

  #noteObstacle(error: RpcError): void {
    // An unreachable peer may be restarting with any version or secret, so its last handshake error is kept.
    if (error.code === 'CONNECT_FAILED') return
    const isNew = error.code !== this.#obstacle
    this.#obstacle = error.code
    if (isNew && error.code === 'UNSUPPORTED_VERSION') this.#options.onUnsupported?.(error)
    if (isNew && error.code === 'UNTRUSTED') this.#options.onUntrusted?.(error)
  }

  #open(
    socket: Socket,
    head: Buffer,
    { peer, version }: { readonly peer: RpcPeer; readonly version: number },
  ): void {
    this.#obstacle = undefined
    this.#isSilent = false
    socket.setNoDelay(true)
    if (head.length > 0) socket.unshift(head)
    this.#retries = 0
    this.#connection = new Connection({
      socket,
      limits: this.#limits,
      version,
      onFrame: (frame) => this.#take(frame),
      onClose: (error) => this.#down(error),
    })
    if (this.#options.onRoom !== undefined) this.#openWindow(this.#connection)
    this.#options.onUp?.(peer)
    for (const frame of this.#takeUnsent())
      if (this.#pending.markSent(frame.id)) this.#dispatch(frame, sizeOfParts(frame.payload))
  }

  #take(frame: Frame): void {
    if (frame.kind === FrameKind.RESPONSE) {
      this.#pending.resolve(frame.id, frame.payload)
    } else if (frame.kind === FrameKind.ERROR) {
      const remote = parseRemote(frame.payload)
      this.#pending.reject(
        frame.id,
        new RpcError(
          'REMOTE',
          typeof remote['message'] === 'string' ? remote['message'] : 'the peer responded with an error',
          {
            outcome: remote['outcome'] === 'no' ? 'no' : 'unknown',
            remote,
          },
        ),
      )
    }
  }

  #down(error: Error): void {
    this.#connection = undefined
    this.#window = undefined
    this.#takeUnsent()
    this.#isSilent = isSilence(error)
    const lost = this.#failure('CONNECTION_LOST', error.message, error)
    this.#pending.rejectAll(() => lost)
    if (this.#closed) return
    this.#scheduleReconnect()
    this.#options.onDown?.(error)
  }

  #scheduleReconnect(): void {
    if (this.#closed) return
    const waitMs = backoffMs(this.#retries++, RECONNECT_BACKOFF) * (0.5 + this.#options.random.next())
    systemClock.clearTimeout(this.#reconnect)
    this.#reconnect = systemClock.setTimeout(() => {
      if (this.#attempt === undefined && this.#connection === undefined) this.#connect()
    }, waitMs)
  }

  #failure(code: LinkFailure, why: string, cause?: unknown): RpcError {
    const { host, port } = this.#options
    const said = {
      CONNECT_FAILED: `cannot connect to ${host}:${port}: ${why}`,
      REFUSED: `${host}:${port} rejected the connection: ${why}`,
      UNTRUSTED: `authentication with ${host}:${port} failed: ${why}`,
      UNSUPPORTED_VERSION: `no protocol version in common with ${host}:${port}: ${why}`,
      CONNECTION_LOST: `the connection to ${host}:${port} broke: ${why}`,
    }[code]
    return new RpcError(code, said, { outcome: code === 'CONNECTION_LOST' ? 'unknown' : 'no', cause })
  }
}

/** Matches the TLS error codes for a rejected certificate. */
const CERTIFICATE_FAILURE = /CERT|SELF_SIGNED|UNABLE_TO|INVALID_PURPOSE/

const STRANGER: Rejection = {
  code: 'UNTRUSTED',
  message: 'the peer does not know the cluster secret of this process',
}

/** Returns `undefined` if connections are not encrypted. */
function secureContextOf({ credentials }: RpcIdentity): SecureContext | undefined {
  return credentials?.tls?.isMutual === true ? credentials.tls.context : undefined
}

function closedError(outcome: 'no' | 'unknown'): RpcError {
  return new RpcError('CLOSED', 'this side closed the connection', { outcome })
}

function rejectionOf(body: string): Rejection & { readonly said: string } {
  const { code, message } = parseRemote(Buffer.from(body))
  return {
    code: code === 'UNSUPPORTED_VERSION' ? code : code === SECRET_REQUIRED ? 'UNTRUSTED' : 'REFUSED',
    said: typeof code === 'string' ? code : '',
    message: typeof message === 'string' ? message : 'the server at this address is not a Sluice process',
  }
}

function parseRemote(payload: Uint8Array): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(
      Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString(),
    )
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
  } catch {
    return {}
  }
}
