import type { IncomingHttpHeaders } from 'node:http'

const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|\[?::1\]?)$/i

/**
 * Why a request may come from a web page, which must not stop a node or read its log; `undefined` if it cannot. This server has no
 * pages of its own. A page whose name resolves to loopback (DNS rebinding) shows only in `Host`.
 * @param ownHost the host that this node listens on
 */
export function browserProblem(headers: IncomingHttpHeaders, ownHost: string): string | undefined {
  const { origin, host, 'sec-fetch-site': site = 'none' } = headers
  if (origin !== undefined || site !== 'none') return 'requests from web pages are not allowed'
  if (host === undefined || !LOOPBACK.test(ownHost) || LOOPBACK.test(host.replace(/:\d+$/, '')))
    return undefined
  return `the host ${host} is not allowed, because this node listens on loopback: use ${ownHost}`
}
