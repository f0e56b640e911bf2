import { BrokerError } from '@sluice/domain'
import { OPERATIONS } from '../api/index.js'
import type { RelayedCall } from '../calls/relayed-call.js'
import type { Need } from './scopes.js'

/** Paths that need no key: health probes and a process's description of itself. */
export const OPEN_PATHS: ReadonlySet<string> = new Set(['/', '/access', '/health/live', '/health/ready'])
/** Paths of managers that are not part of the API. Load balancers and Prometheus read them. */
const VIEW_PATHS = ['/clock', '/broker-clocks', '/metrics']

/** Required scopes by path, then by method. */
const NEEDS = new Map<string, Map<string, readonly Need[]>>()
for (const { method, path, scopes } of [
  ...OPERATIONS,
  ...[...OPEN_PATHS].map((open) => ({ method: 'GET', path: open, scopes: [] })),
  ...VIEW_PATHS.map((viewed) => ({ method: 'GET', path: viewed, scopes: ['view'] as const })),
])
  NEEDS.set(path, (NEEDS.get(path) ?? new Map<string, readonly Need[]>()).set(method, scopes))

/**
 * Returns the scopes that allow a request under access control. One of them is enough. The list is empty for a route
 * that needs no key.
 * @param path as in the OpenAPI document, such as `/topics/{topic}`
 * @throws BrokerError FORBIDDEN for a route without an access rule, which no key may use
 */
export function needsAt(method: string, path: string): readonly Need[] {
  const needs = NEEDS.get(path)?.get(method === 'HEAD' ? 'GET' : method)
  if (needs !== undefined) return needs
  throw new BrokerError('FORBIDDEN', `${method} ${path} has no access rule, so no key allows it`, {
    outcome: 'no',
  })
}

/**
 * The method of the route that serves a relayed request. The relay does not carry the client's method, and fields in the query do
 * not imply GET: a path that only has a POST route is a POST wherever its fields are.
 */
export function relayedMethodOf({ path, isQuery }: Pick<RelayedCall, 'path' | 'isQuery'>): 'GET' | 'POST' {
  return isQuery && NEEDS.get(path)?.has('GET') === true ? 'GET' : 'POST'
}
