import type { IncomingHttpHeaders } from 'node:http'
import { isNavigation, sourceOf } from './request-source.js'

/** With every answer 401: how a client may say who it is. Browsers ask their user for a password. */
export const CHALLENGE = 'Bearer realm="sluice", Basic realm="sluice"'

/**
 * The `Authorization` header of a request, unless it may be a password that the browser cached and added to a request of another
 * origin's page. This holds for allowed origins too: their pages send a key as `Bearer`.
 */
export function authorizationOf(headers: IncomingHttpHeaders): string | undefined {
  const { authorization } = headers
  if (authorization === undefined || !/^basic\s/i.test(authorization)) return authorization
  const source = sourceOf(headers)
  // An address that the user typed looks like this over plain HTTP. No other page can read the response.
  return source === 'own' || (source === 'unknown' && isNavigation(headers)) ? authorization : undefined
}
