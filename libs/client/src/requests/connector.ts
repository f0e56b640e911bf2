import { request as requestHttp } from 'node:http'
import { request as requestHttps } from 'node:https'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { buildConnector } from 'undici'
import { decodeCredential } from './cluster-address.js'
import { reasonOf } from './response.js'

export interface ConnectOptions {
  /** In milliseconds. */
  readonly timeout: number
  readonly ca?: string[]
  readonly proxy?: ProxyAddress | undefined
}

interface ProxyAddress {
  readonly origin: string
  readonly authorization: string | undefined
}

/** The connection, the proxy's tunnel or the TLS handshake has failed, so no request was sent. */
export class ConnectError extends Error {
  override readonly name = 'ConnectError'
  /** True if the certificate is not trusted, or the proxy has denied access. A retry changes neither. */
  readonly isPermanent: boolean

  constructor(
    message: string,
    { isPermanent = false, cause }: { readonly isPermanent?: boolean; readonly cause?: unknown },
  ) {
    super(message, { cause })
    this.isPermanent = isPermanent
  }
}

/**
 * An empty string means no proxy.
 * @throws TypeError unless it is an HTTP or HTTPS URL. The message omits the URL, which may contain a password.
 */
export function parseProxy(text: string | URL = ''): ProxyAddress | undefined {
  if (text === '') return undefined
  const url = URL.canParse(String(text)) ? new URL(text) : undefined
  if (url === undefined || !/^https?:$/.test(url.protocol))
    throw new TypeError('The option "proxy" must be a URL such as http://127.0.0.1:3128.')
  const credentials = [url.username, url.password].map(decodeCredential).join(':')
  const authorization =
    credentials === ':' ? undefined : `Basic ${Buffer.from(credentials).toString('base64')}`
  return { origin: url.origin, authorization }
}

/** Returns a connector whose every failure is a `ConnectError`. */
export function connectorFor({ proxy, ...options }: ConnectOptions): buildConnector.connector {
  // The checks of liveness write HTTP/1.1, and a lost connection must not take every request with it.
  const connect = withConnectErrors(buildConnector({ ...options, allowH2: false }))
  if (proxy === undefined) return connect
  return (target, callback) => {
    const isSecure = target.protocol === 'https:'
    const hostname = target.hostname.replace(/^\[(.+)\]$/, '$1')
    const authority = `${hostname.includes(':') ? `[${hostname}]` : hostname}:${target.port || (isSecure ? 443 : 80)}`
    void openTunnel(proxy, authority, options.timeout)
      .then((httpSocket) => {
        if (isSecure) connect({ ...target, hostname, httpSocket }, callback)
        else callback(null, httpSocket)
      })
      .catch((error: unknown) => callback(error as Error, null))
  }
}

function withConnectErrors(connect: buildConnector.connector): buildConnector.connector {
  // undici's types omit that a connector returns its socket, with which the pool cancels a connection that it no longer needs.
  const open: (...given: Parameters<typeof connect>) => unknown = connect
  return (target, callback) => {
    const socket = open(target, (cause, connected) => {
      if (cause === null) callback(null, connected)
      else callback(connectErrorOf(cause, socket as Partial<TLSSocket>), null)
    })
    return socket
  }
}

function connectErrorOf(cause: Error, { authorizationError }: Partial<TLSSocket>): ConnectError {
  if (!authorizationError) return new ConnectError(reasonOf(cause), { cause })
  return new ConnectError(
    `its TLS certificate is not trusted (${cause.message}). If a private CA issued it, set "caFile" or --ca-file.`,
    { isPermanent: true, cause },
  )
}

/** Opens a tunnel to `host:port` with a CONNECT request. @throws ConnectError */
function openTunnel(
  { origin, authorization }: ProxyAddress,
  authority: string,
  timeoutMs: number,
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const request = (origin.startsWith('https:') ? requestHttps : requestHttp)(origin, {
      method: 'CONNECT',
      path: authority,
      headers: {
        host: authority,
        ...(authorization === undefined ? {} : { 'proxy-authorization': authorization }),
      },
      agent: false,
    })
    const timer = setTimeout(
      () => request.destroy(new Error(`no response within ${timeoutMs} ms`)),
      timeoutMs,
    )
    request.on('error', (cause) => {
      clearTimeout(timer)
      reject(new ConnectError(`the proxy ${origin} failed: ${reasonOf(cause)}`, { cause }))
    })
    request.once('connect', ({ statusCode: status = 0 }, socket) => {
      clearTimeout(timer)
      if (status >= 200 && status < 300) {
        resolve(socket.setNoDelay())
        return
      }
      socket.destroy()
      const isPermanent = status >= 400 && status < 500 && status !== 408 && status !== 429
      reject(
        new ConnectError(`the proxy ${origin} responded to CONNECT with HTTP ${status}`, { isPermanent }),
      )
    })
    request.end()
  })
}
