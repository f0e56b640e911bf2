import type { SecureContext } from 'node:tls'
import type Undici from 'undici'

export interface HttpRequestInit {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
  readonly signal?: AbortSignal
}

/**
 * Sends an HTTP request to a process of the cluster, and reads the whole response. Unlike `fetch`, it ignores
 * NODE_USE_ENV_PROXY, and never resends a request. It closes its connection, which would delay that process's shutdown.
 * @param secureContext the client certificate and the CAs for mutual TLS
 */
export async function fetchDirectly(
  url: string,
  init: HttpRequestInit,
  secureContext?: SecureContext,
): Promise<Response> {
  const { Agent, request } = await loadUndici()
  const dispatcher = new Agent({
    connect: { ...(secureContext && { secureContext }) },
    pipelining: 0,
    allowH2: false,
  })
  const { statusCode, headers, body } = await request(url, { ...init, dispatcher })
  const bytes = await body.arrayBuffer()
  return new Response(bytes.byteLength === 0 ? null : bytes, {
    status: statusCode,
    headers: Object.entries(headers).map(([name, value]) => [name, String(value)]),
  })
}

/** Loaded on demand, because it would add a tenth of a second to the start of every process. */
export async function loadUndici(): Promise<typeof Undici> {
  // In the package's bundle, this CommonJS module has only a default export.
  return (await import('undici')).default
}
