import type { IncomingHttpHeaders } from 'node:http'
import { isNavigation, sourceOf } from './request-source.js'

/** The `WWW-Authenticate` header of every 401 response. The `Basic` scheme makes browsers prompt for a password. */
export const CHALLENGE = 'Bearer realm="sluice", Basic realm="sluice"'

/**
 * Returns the `Authorization` header of a request. Basic credentials are ignored if a page of another origin may have
 * caused the request, because browsers add cached passwords automatically. They are ignored even if CORS allows that
 * origin, so its pages must send their access key as a `Bearer` token.
 */
export function authorizationOf(headers: IncomingHttpHeaders): string | undefined {
  const { authorization } = headers
  if (authorization === undefined || !/^basic\s/i.test(authorization)) return authorization
  const source = sourceOf(headers)
  // Over plain HTTP, a URL that the user typed is an `unknown` navigation. No other page can read its response.
  return source === 'own' || (source === 'unknown' && isNavigation(headers)) ? authorization : undefined
}
