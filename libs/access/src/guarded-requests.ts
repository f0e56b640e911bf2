import {
  authorizationOf,
  ManagerHeader,
  needsAt,
  readRequestFacts,
  type RelayedRequest,
  relayedMethodOf,
} from '@sluice/contracts'
import { randomId, Task } from '@sluice/foundation'
import type { Authorize } from '@sluice/service'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { type AccessControl, isForTopic } from './access-control.js'
import type { Caller } from './caller.js'

const callers = new WeakMap<object, Caller>()

/** Returns the authenticated caller of a request, or `undefined` without access control. */
export function callerOf({ raw }: Pick<FastifyRequest, 'raw'>): Caller | undefined {
  return callers.get(raw)
}

/**
 * Describes the author of a change for the audit trail: the caller's access key, if any, and the request id, which also
 * appears in the logs and in the response.
 */
export function askerOf(request: Pick<FastifyRequest, 'headers' | 'raw'>): string {
  return askerNamed(callerOf(request)?.name, readRequestFacts(request.headers).requestId ?? randomId())
}

/**
 * Returns a task for a request that can wait, such as a list. Routes take turns, and so do access keys. A `yield` right
 * before the response is built also charges its encoding to the slice.
 */
export function taskOf(request: Pick<FastifyRequest, 'method' | 'routeOptions' | 'raw'>): Task {
  return new Task(`${request.method} ${request.routeOptions.url ?? ''}`, { owner: callerOf(request)?.name })
}

/** Like `askerOf`, for a request that did not arrive over HTTP. */
export function askerNamed(keyName: string | undefined, requestId: string): string {
  return keyName === undefined ? `request ${requestId}` : `${keyName}, request ${requestId}`
}

/**
 * The paths that do not count towards rate limits. A load balancer requests them from the managers with a client's
 * access key, to build its own response to that client.
 */
const UNCOUNTED: ReadonlySet<string | undefined> = new Set(['/clock', '/broker-clocks'])

/** Authenticates every HTTP request before its body is read, and checks its scopes before its handler runs. */
export function guardHttp(app: FastifyInstance, access: AccessControl): void {
  app.addHook('onRequest', async (request, reply) => {
    const needs = needsOf(request)
    if (needs.length === 0) {
      if (access.isOn) void reply.header(ManagerHeader.ACCESS_CONTROL, 'on')
      return
    }
    const caller = await access.identify(authorizationOf(request.headers))
    if (caller === undefined) return
    callers.set(request.raw, caller)
    const { url } = request.routeOptions
    const admission = UNCOUNTED.has(url) ? undefined : access.admit(caller, url)
    const headers = admission?.headers ?? []
    for (let i = 0; i < headers.length; i += 2) void reply.header(headers[i]!, headers[i + 1]!)
    if (admission?.rejection !== undefined) throw admission.rejection
    // Only a topic scope can depend on the body. Any other scope is checked before the body is read.
    if (!needs.some(isForTopic)) access.check(caller, needs, [])
  })
  app.addHook('preHandler', (request, _reply, done) => {
    const caller = callerOf(request)
    if (caller !== undefined)
      access.check(caller, needsOf(request), [request.params, request.query, request.body])
    done()
  })
}

/** Returns the scopes that a request needs. An unknown path needs none, so it gets a 404 without a key. */
function needsOf({ method, routeOptions }: FastifyRequest): ReturnType<typeof needsAt> {
  const { url } = routeOptions
  return url === undefined ? [] : needsAt(method, url.replaceAll(/:([a-z_]+)/g, '{$1}'))
}

/**
 * Authenticates a request that a load balancer relayed, and applies the rate limit of its access key, before its body
 * is parsed.
 * @param responseHeaders receives alternating names and values of headers to add to the response, whether it succeeds
 * or fails
 * @returns a function that checks the key's scopes against the parsed fields of the request
 */
export function admitRelayedRequest(
  access: AccessControl,
  request: RelayedRequest,
  responseHeaders: string[],
): Authorize | Promise<Authorize> {
  const needs = needsAt(relayedMethodOf(request), request.path)
  const admit = (caller: Caller | undefined): Authorize => {
    if (caller === undefined) return allowAll
    const admission = access.admit(caller, request.path)
    if (admission !== undefined) responseHeaders.push(...admission.headers)
    if (admission?.rejection !== undefined) throw admission.rejection
    return (input) => {
      access.check(caller, needs, [{ topic: request.topic }, input])
      return caller.name
    }
  }
  const caller = access.identify(request.authorization === '' ? undefined : request.authorization)
  return caller instanceof Promise ? caller.then(admit) : admit(caller)
}

const allowAll: Authorize = () => undefined
