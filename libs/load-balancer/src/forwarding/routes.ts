import { type HttpMethod, OPERATIONS, RETRY_RULES, type RetryRule } from '@sluice/contracts'
import type { RequestKind } from '../managers/manager.js'

export interface RouteRule extends Omit<RetryRule, 'description'> {
  readonly name: string
  readonly method: HttpMethod
  /** The route in Fastify syntax, such as `/topics/:topic`. */
  readonly path: string
  /** The route as OpenAPI writes it, by which a relayed request names it. */
  readonly apiPath: string
  readonly managers: 'write' | 'read'
  /** Forwarded over a relay connection, if the manager supports one. */
  readonly relayed: boolean
  readonly isStream: boolean
  /** False if requests pass admission. */
  readonly isCommonPath: boolean
  /** The kind of a request that is not a long poll. */
  readonly kind: RequestKind
  /** True if a request can long-poll for messages (`wait_ms`), so that a slow response is not a failure. */
  readonly waits: boolean
  /** The manager needs the client's address. */
  readonly isRegistration: boolean
}

function ruleOf(operation: (typeof OPERATIONS)[number]): RouteRule {
  const { id, method, path, route, servedBy, retry, transport, isLongPoll, isCommonPath } = operation
  return {
    ...RETRY_RULES[retry],
    name: id,
    method,
    path: route,
    apiPath: path,
    managers: servedBy === 'write-manager' ? 'write' : 'read',
    relayed: transport === 'relay',
    isStream: transport === 'stream',
    isCommonPath: isCommonPath === true,
    kind: isCommonPath === true ? 'common' : id === 'getOverview' ? 'verdict' : 'other',
    waits: isLongPoll === true,
    isRegistration: retry === 'registration',
  }
}

export const ROUTES = OPERATIONS.filter(({ servedBy }) => servedBy !== 'load-balancer').map(ruleOf)

export function rulesByPath(rules: readonly RouteRule[]): ReadonlyMap<string, readonly RouteRule[]> {
  return new Map(rules.map(({ path }) => [path, rules.filter((rule) => rule.path === path)]))
}
