import type { IncomingHttpHeaders } from 'node:http'

const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|\[?::1\]?)$/i

/**
 * Returns the reason to reject a request that may come from a web page, or `undefined` to allow it. This server has no
 * pages of its own, and other sites must not stop a node or read its log. The `Host` header is checked too, because
 * nothing else reveals a request from a page whose domain name resolves to a loopback address (DNS rebinding).
 * @param ownHost the host that this node listens on
 */
export function browserProblem(headers: IncomingHttpHeaders, ownHost: string): string | undefined {
  const { origin, host, 'sec-fetch-site': site = 'none' } = headers
  if (origin !== undefined || site !== 'none') return 'requests from web pages are not allowed'
  if (host === undefined || !LOOPBACK.test(ownHost) || LOOPBACK.test(host.replace(/:\d+$/, '')))
    return undefined
  return `the host ${host} is not allowed, because this node listens on loopback: use ${ownHost}`
}
