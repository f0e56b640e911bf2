import { request as requestHttp } from 'node:http'
import { request as requestHttps } from 'node:https'
import type { Socket } from 'node:net'
import { buildConnector } from 'undici'
import { decodeCredential } from './cluster-address.js'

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

/** The proxy did not open a tunnel, so nothing was sent to the cluster. */
export class TunnelError extends Error {
  override readonly name = 'TunnelError'
  /** True if the proxy rejected the client or the destination, which a retry does not change. */
  readonly isDenied: boolean

  constructor(
    message: string,
    { status = 0, cause }: { readonly status?: number; readonly cause?: unknown },
  ) {
    super(message, { cause })
    this.isDenied = status >= 400 && status < 500 && status !== 408 && status !== 429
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

export function connectorFor({ proxy, ...options }: ConnectOptions): buildConnector.connector {
  // The checks of liveness write HTTP/1.1, and a lost connection must not take every request with it.
  const connect = buildConnector({ ...options, allowH2: false })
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

/** Opens a tunnel to `host:port` with a CONNECT request. @throws TunnelError */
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
    request.on('error', (cause: NodeJS.ErrnoException) => {
      clearTimeout(timer)
      reject(new TunnelError(`the proxy ${origin} failed: ${cause.message || cause.code}`, { cause }))
    })
    request.once('connect', ({ statusCode: status = 0 }, socket) => {
      clearTimeout(timer)
      if (status >= 200 && status < 300) {
        resolve(socket.setNoDelay())
        return
      }
      socket.destroy()
      reject(new TunnelError(`the proxy ${origin} responded to CONNECT with HTTP ${status}`, { status }))
    })
    request.end()
  })
}
