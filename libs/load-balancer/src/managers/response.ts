import type { IncomingHttpHeaders } from 'node:http'
import { challengesFor, ManagerHeader } from '@sluice/contracts'

export interface Reply {
  readonly status: number
  /** Alternating header names and values, without hop-by-hop headers. */
  readonly headers: readonly string[]
  /** The response owns this buffer. */
  readonly body: Buffer
  /** Lets a read manager requeue the messages if the response is lost. Absent or empty if there are none. */
  readonly receipt?: Uint8Array
  /** Set if the receipt's messages are leased. */
  readonly isLeased?: true | undefined
  /** Set if the receipt must be confirmed once the response is sent. */
  readonly isPending?: true | undefined
}

/** Not forwarded: hop-by-hop headers (RFC 9110 §7.6.1), and those that the load balancer sets itself. */
const ownHop = new Set([
  'connection',
  'keep-alive',
  'proxy-authenticate',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
  'content-length',
  'date',
  'x-request-id',
  ManagerHeader.RECEIPT,
])

export function passedOnHeaders(headers: IncomingHttpHeaders): string[] {
  const kept: string[] = []
  for (const name in headers) {
    const value = headers[name]
    if (value === undefined || ownHop.has(name)) continue
    if (typeof value === 'string') kept.push(name, value)
    else for (const one of value) kept.push(name, one)
  }
  return kept
}

/**
 * Sets the challenges of a 401 response. They depend on request headers that a manager does not receive.
 * @param headers alternating names and values
 */
export function withChallenges(headers: readonly string[], requestHeaders: IncomingHttpHeaders): string[] {
  const others = headers.filter((_text, i) => headers[i - (i % 2)] !== 'www-authenticate')
  return [...others, ...challengesFor(requestHeaders).flatMap((challenge) => ['www-authenticate', challenge])]
}

/** Says why a response is malformed. Checks only the content type and the first and last byte: the client parses it. */
export function defectOf(contentType: string | string[] | undefined, body: Buffer): string | undefined {
  if (body.length === 0) return 'responded with an empty body (empty response)'
  const isJson = typeof contentType === 'string' && /^application\/(problem\+)?json(;|$)/.test(contentType)
  if (!isJson) return 'sent a response that is not JSON'
  if (body[0] !== 0x7b || body[body.length - 1] !== 0x7d) return 'sent a response that is not a JSON object'
  return undefined
}

/**
 * Recognises a request that a stopping manager did not process. The manager and its HTTP framework format that 503
 * differently.
 */
export function isRejection(status: number, body: Buffer): boolean {
  if (status !== 503 || body.length > 4096) return false
  if (!body.includes('"status":"failure"')) return body.includes('"Service Unavailable"')
  return body.includes('"SHUTTING_DOWN"') && body.includes('"outcome":"no"')
}
