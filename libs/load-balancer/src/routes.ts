import { type HttpMethod, type Operation, OPERATIONS, RETRY_RULES, type RetryRule } from '@sluice/contracts'

/** How the load balancer forwards the requests of one operation. */
export interface RouteRule extends Omit<RetryRule, 'description'> {
  readonly method: HttpMethod
  /** The path as Fastify writes it, such as `/topics/:topic`. */
  readonly path: string
  readonly managers: 'write' | 'read'
  /** Requests are multiplexed on shared connections to the managers that support it. Other managers get them over HTTP. */
  readonly relayed: boolean
  /** The response continues until the client disconnects. */
  readonly isStream: boolean
  /** A request can ask to wait for messages (`wait_ms`), so a late response is not a fault. */
  readonly waits: boolean
}

function ruleOf({ method, route, servedBy, retry, transport, isLongPoll }: Operation): RouteRule {
  return {
    ...RETRY_RULES[retry],
    method,
    path: route,
    managers: servedBy === 'write-manager' ? 'write' : 'read',
    relayed: transport === 'relay',
    isStream: transport === 'stream',
    waits: isLongPoll === true,
  }
}

/** The operations that managers serve. */
export const ROUTES = OPERATIONS.filter(({ servedBy }) => servedBy !== 'load-balancer').map(ruleOf)

/** Groups rules by their path. */
export function rulesByPath(rules: readonly RouteRule[]): ReadonlyMap<string, readonly RouteRule[]> {
  return new Map(rules.map(({ path }) => [path, rules.filter((rule) => rule.path === path)]))
}
