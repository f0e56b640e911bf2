import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { createServer, TLSSocket } from 'node:tls'
import { systemClock } from '@sluice/foundation'
import type { FastifyInstance } from 'fastify'
import type { Logger } from 'pino'
import type { Certificates } from './certificates.js'
import { admitConnection } from './clients/http-connection.js'
import { detectTls } from './detect-tls.js'

/** The timeout for a connection's first byte, and for its handshake. */
const BEGIN_MS = 5000

/**
 * Enables TLS on a service, and reloads the certificate until the service closes. Does nothing without a certificate.
 * @param options.asksForCertificate peers may present a cluster certificate; those without one are served as clients
 */
export function secureService(
  app: FastifyInstance,
  certificates: Certificates | undefined,
  logger: Logger,
  { asksForCertificate = true }: { readonly asksForCertificate?: boolean } = {},
): void {
  if (certificates === undefined) return
  const beginning = serveTls(app.server, certificates, asksForCertificate && certificates.isMutual)
  const stopWatching = certificates.watch(logger)
  app.addHook('preClose', (done) => {
    stopWatching()
    // The server would wait for these connections before it closes.
    for (const socket of beginning.values()) socket.destroy()
    done()
  })
}

/**
 * Enables TLS on an HTTP server. Plaintext connections are accepted from this machine, for health checks and `sluice
 * start`, and from other machines only while a cluster migrates to TLS.
 * @returns the connections that have not completed their handshake, by remote address
 */
function serveTls(
  server: Server,
  certificates: Certificates,
  requestCert: boolean,
): ReadonlyMap<string, Socket> {
  const beginning = new Map<string, Socket>()
  const listeners = server.listeners('connection') as ((socket: Socket) => void)[]
  const serve = (socket: Socket): void => {
    beginning.delete(callerOf(socket))
    for (const listener of listeners) listener.call(server, socket)
  }
  const options = { requestCert, rejectUnauthorized: false, handshakeTimeout: BEGIN_MS }
  const tls = createServer({ ...certificates.texts, ...options }, serve)
  tls.on('tlsClientError', (_, socket) => socket.destroy())
  certificates.onRenewed(() => tls.setSecureContext(certificates.texts))
  const plain = new WeakSet<Socket>()
  server.removeAllListeners('connection')
  server.on('connection', (socket: Socket) => {
    // The load balancer re-emits a connection after it has declined a protocol upgrade.
    if (socket instanceof TLSSocket || plain.has(socket)) serve(socket)
    else if (admitConnection(server, socket)) {
      const caller = callerOf(socket)
      beginning.set(caller, socket)
      const timer = systemClock.setTimeout(() => socket.destroy(), BEGIN_MS)
      socket.once('close', () => {
        systemClock.clearTimeout(timer)
        if (beginning.get(caller) === socket) beginning.delete(caller)
      })
      detectTls(socket, (isTls) => {
        systemClock.clearTimeout(timer)
        if (isTls) tls.emit('connection', socket)
        else if (certificates.takesPlain || isOfThisMachine(socket)) {
          plain.add(socket)
          serve(socket)
        } else reject(socket)
      })
    }
  })
  return beginning
}

function callerOf({ remoteAddress = '', remotePort = 0 }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}

/** Linux connects to every loopback address from 127.0.0.1, and to its other addresses from the same address. */
function isOfThisMachine({ remoteAddress, localAddress }: Socket): boolean {
  return remoteAddress !== undefined && (remoteAddress === localAddress || remoteAddress === '127.0.0.1')
}

function reject(socket: Socket): void {
  const message = 'this port requires TLS: use an address that begins with https://'
  const body = JSON.stringify({ status: 'failure', code: 'INVALID_REQUEST', message, outcome: 'no' })
  socket.on('error', () => undefined)
  socket.end(
    `HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\nconnection: close\r\n\r\n${body}`,
    () => socket.destroy(),
  )
}
