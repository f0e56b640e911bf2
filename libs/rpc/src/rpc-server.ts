import type { IncomingMessage, Server } from 'node:http'
import { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { type ByteParts, systemClock } from '@sluice/foundation'
import { ClusterSecrets, freshNonce, PROOF_BYTES } from './cluster-secrets.js'
import { Connection, endWithin } from './connection.js'
import { ABANDON_METHOD, FrameKind } from './frame.js'
import {
  type HelloFacts,
  helloHeaders,
  helloProofOf,
  helloStatement,
  peerOf,
  rejectionProof,
  type RpcIdentity,
  type RpcPeer,
  SECRET_REQUIRED,
  UPGRADE_PATH,
} from './hello.js'
import { DEFAULT_LIMITS, type RpcLimits } from './limits.js'
import { commonVersion, mismatchText, OFFER, protocolName } from './protocol.js'
import { RequestResponder } from './request-responder.js'
import { ConnectionState, type RpcCaller, type RpcConnection } from './rpc-caller.js'

export interface RpcHandlers {
  /** An exception is sent back as an error response. The handler may keep the payload. */
  request(
    method: number,
    payload: Uint8Array,
    peer: RpcPeer,
    caller: RpcCaller,
  ): ByteParts | Promise<ByteParts>
  /** Handles a one-way message. An exception closes the connection. */
  message(method: number, payload: Uint8Array, peer: RpcPeer, connection: RpcConnection): void
  /** Called when more bytes of an incomplete request or message have arrived. */
  receiving?(method: number, peer: RpcPeer): void
}

export interface RpcServerOptions {
  /** Called for every handshake, because the identity changes when a node joins a cluster. */
  readonly identity: () => RpcIdentity
  readonly handlers: RpcHandlers
  /** Converts an error into the plain JSON that is sent to the peer. */
  readonly encodeError: (error: unknown) => Readonly<Record<string, unknown>>
  /** The reason with which a caller's signal aborts. */
  readonly abandonedError?: Error
  /**
   * Returns a reason to reject a peer that passed the cluster and secret checks, with a code that the peer can branch
   * on.
   */
  readonly admit?: (peer: RpcPeer) => { readonly code: string; readonly message: string } | undefined
  readonly limits?: Partial<RpcLimits>
  /** Called when a connection closes while the server is running. */
  readonly onError?: (error: Error, peer: RpcPeer) => void
  /** Called when a caller is rejected because it did not prove that it knows the cluster secret. */
  readonly onUntrusted?: (peer: RpcPeer) => void
}

interface Rejection {
  readonly status: number
  readonly code: string
  readonly message: string
}

/** Time that a rejected client has to read the reason and close the connection, before its socket is destroyed. */
const REJECTION_GRACE_MS = 1000

/** Accepts RPC connections, which start as an HTTP Upgrade on a server that also serves plain HTTP. */
export class RpcServer {
  readonly #options: RpcServerOptions
  readonly #limits: RpcLimits
  readonly #connections = new Map<Connection, RpcPeer>()
  readonly #sockets = new Set<Socket>()
  #closed = false

  constructor(options: RpcServerOptions) {
    this.#options = options
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits }
  }

  get connectionCount(): number {
    return this.#connections.size
  }

  /** The caller of each open connection. */
  get peers(): readonly RpcPeer[] {
    return [...this.#connections.values()]
  }

  attach(server: Server): void {
    server.on('upgrade', (request, socket, head) => {
      // A TCP server always provides a TCP socket, although the type allows other streams.
      if (socket instanceof Socket) this.#upgrade(request, socket, head)
      else socket.destroy()
    })
  }

  /** Closes every connection. Requests in flight get no response. */
  close(): Promise<void> {
    this.#closed = true
    for (const connection of [...this.#connections.keys()]) connection.end(new Error('the server closed'))
    for (const socket of this.#sockets) socket.destroy()
    return Promise.resolve()
  }

  #upgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    socket.on('error', () => socket.destroy())
    const peer = peerOf(request.headers, socket.remoteAddress ?? '')
    const identity = this.#options.identity()
    const secrets = identity.credentials?.secrets ?? ClusterSecrets.NONE
    const callerNonce = helloProofOf(request.headers).nonce
    const verdict = this.#judge(request, peer, { identity, secrets, callerNonce })
    if (typeof verdict === 'object') {
      if (verdict.code === SECRET_REQUIRED) this.#options.onUntrusted?.(peer)
      this.#reject(socket, verdict, { secrets, callerNonce })
      return
    }
    const isProved = secrets.isSet && callerNonce !== ''
    const facts = { caller: peer, callee: identity, callerNonce, calleeNonce: isProved ? freshNonce() : '' }
    const proof = isProved ? secrets.prove(helloStatement('callee', facts)) : ''
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${protocolName(verdict)}\r\n${headerLines(helloHeaders(identity, { nonce: facts.calleeNonce, proof }))}\r\n`,
      // Use the encoding in which the caller reads headers, because the proof covers their values.
      'latin1',
    )
    socket.setNoDelay(true)
    socket.setTimeout(0)
    if (head.length > 0) socket.unshift(head)
    this.#track(socket)
    if (isProved) this.#awaitProof(socket, secrets, facts, peer, () => this.#serve(socket, peer, verdict))
    else this.#serve(socket, peer, verdict)
  }

  #reject(
    socket: Socket,
    { status, code, message }: Rejection,
    { secrets, callerNonce }: { readonly secrets: ClusterSecrets; readonly callerNonce: string },
  ): void {
    const component = this.#options.identity().role
    const body = JSON.stringify({ status: 'failure', code, message, component, outcome: 'no' })
    this.#track(socket)
    endWithin(socket, REJECTION_GRACE_MS)
    socket.resume()
    socket.end(
      `HTTP/1.1 ${status} Rejected\r\nUpgrade: ${OFFER}\r\n${headerLines(rejectionProof(secrets, callerNonce, body))}Content-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
    )
  }

  /**
   * Waits for the client's proof that it knows the cluster secret, which precedes its first frame. No frame is parsed
   * until the proof is verified.
   */
  #awaitProof(
    socket: Socket,
    secrets: ClusterSecrets,
    facts: HelloFacts,
    peer: RpcPeer,
    serve: () => void,
  ): void {
    const timer = systemClock.setTimeout(() => socket.destroy(), this.#limits.connectTimeoutMs)
    socket.once('close', () => systemClock.clearTimeout(timer))
    const read = (): void => {
      const proof = socket.read(PROOF_BYTES) as Buffer | null
      if (proof === null) return
      systemClock.clearTimeout(timer)
      socket.off('readable', read)
      if (proof.length === PROOF_BYTES && secrets.accepts(helloStatement('caller', facts), proof)) {
        serve()
        socket.resume()
      } else {
        this.#options.onUntrusted?.(peer)
        socket.destroy()
      }
    }
    socket.on('readable', read)
  }

  /** Returns the protocol version to use, or the reason to reject the handshake. */
  #judge(
    request: IncomingMessage,
    peer: RpcPeer,
    own: {
      readonly identity: RpcIdentity
      readonly secrets: ClusterSecrets
      readonly callerNonce: string
    },
  ): number | Rejection {
    const { clusterId } = own.identity
    if (this.#closed) return { status: 503, code: 'SHUTTING_DOWN', message: 'this process is shutting down' }
    if (request.url !== UPGRADE_PATH)
      return {
        status: 404,
        code: 'ROUTE_NOT_FOUND',
        message: `RPC connections must upgrade at ${UPGRADE_PATH}, not at ${request.url ?? ''}`,
      }
    const version = commonVersion(request.headers.upgrade)
    if (version === undefined) {
      const speaks = request.headers.upgrade ?? ''
      return {
        status: 426,
        code: 'UNSUPPORTED_VERSION',
        message: mismatchText({ speaks, build: peer.build }),
      }
    }
    const { tls } = own.identity.credentials ?? {}
    if (tls?.isMutual === true && !tls.takesPlain && !isCertified(request.socket))
      return {
        status: 401,
        code: SECRET_REQUIRED,
        message: certificateRemedy(request.socket),
      }
    if (!own.secrets.acceptsNone && own.callerNonce === '')
      return {
        status: 401,
        code: SECRET_REQUIRED,
        message:
          'this process has a cluster secret, but the caller has none: set SLUICE_CLUSTER_SECRET on the caller',
      }
    const stranger = peer.clusterId !== clusterId && !(peer.role === 'admin' && peer.clusterId === '')
    if (stranger)
      return {
        status: 409,
        code: 'BROKER_REFUSED',
        message: `this process belongs to ${clusterId === '' ? 'no cluster yet' : `cluster ${clusterId}`}, but the caller belongs to ${peer.clusterId === '' ? 'none' : peer.clusterId}`,
      }
    const reason = this.#options.admit?.(peer)
    return reason === undefined ? version : { status: 403, ...reason }
  }

  /** Tracks a socket until it closes, so that closing the server can destroy it. */
  #track(socket: Socket): void {
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
  }

  #serve(socket: Socket, peer: RpcPeer, version: number): void {
    const state = new ConnectionState()
    const responder = new RequestResponder({
      handle: (request, caller) =>
        this.#options.handlers.request(request.method, request.payload, peer, caller),
      state,
      abandonedError: this.#options.abandonedError ?? new Error('the caller has abandoned the request'),
      encodeError: this.#options.encodeError,
      limits: this.#limits,
    })
    const connection = new Connection({
      socket,
      limits: this.#limits,
      version,
      onFrame: (frame) => {
        if (frame.kind === FrameKind.REQUEST) responder.respond(connection, frame)
        if (frame.kind !== FrameKind.MESSAGE) return
        if (frame.method === ABANDON_METHOD) responder.abandon(frame.id)
        else this.#options.handlers.message(frame.method, frame.payload, peer, state)
      },
      onPartialFrame: (method) => this.#options.handlers.receiving?.(method, peer),
      onClose: (error) => {
        this.#connections.delete(connection)
        state.close()
        responder.abandonAll()
        if (!this.#closed) this.#options.onError?.(error, peer)
      },
    })
    this.#connections.set(connection, peer)
  }
}

/** Returns true if the caller presented a certificate from a trusted certificate authority. */
function isCertified(socket: Socket): boolean {
  return socket instanceof TLSSocket && socket.authorized
}

function certificateRemedy(socket: Socket): string {
  // Despite its declared type, `authorizationError` is OpenSSL's error code.
  if (socket instanceof TLSSocket && String(socket.authorizationError) === 'INVALID_PURPOSE')
    return "the caller's certificate does not allow clientAuth: add that extended key usage to it and its CAs"
  return 'this process accepts internal connections only over TLS, with a certificate of its cluster: set SLUICE_TLS_CA_FILE, SLUICE_TLS_CERT_FILE and SLUICE_TLS_KEY_FILE on the caller, or start its machine with --tls auto'
}

function headerLines(headers: Readonly<Record<string, string>>): string {
  return Object.entries(headers)
    .map(([name, value]) => `${name}: ${value}\r\n`)
    .join('')
}
