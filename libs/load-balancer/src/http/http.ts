import type { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { API, authorizationOf, CONNECTION, OPERATIONS, PROBLEMS, type ResponseOf } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Admission, invariant, noteActivity, TurnBudget } from '@sluice/foundation'
import {
  type BrowserGuard,
  connectionBudget,
  createHttpService,
  limitOperations,
  type Metrics,
  responseOn,
  serve,
  tooManyConnections,
} from '@sluice/service'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { Logger } from 'pino'
import { BodyReader } from './body-reader.js'
import type { ClientAccess } from '../managers/client-access.js'
import type { ClientConnections } from '../connection/client-connections.js'
import type { BodyBudget } from '../forwarding/body-budget.js'
import { askToReconnect, stopsEventSource } from '../forwarding/event-source.js'
import { type Exchange, hasLeft, respondWithFailure } from '../forwarding/exchange.js'
import { forwardInTurn } from '../forwarding/forward-in-turn.js'
import { asksToWait, type Forwarder } from '../forwarding/forwarder.js'
import type { ManagerGroup } from '../managers/manager-group.js'
import { servePages } from '../pages.js'
import { givenRequestId, type RequestIds } from '../forwarding/request-id.js'
import { ROUTES, type RouteRule, rulesByPath } from '../forwarding/routes.js'
import { type ScrapeParts, scrapeTargets } from '../managers/scrape-targets.js'
import type { StreamForwarder } from '../forwarding/stream-forwarder.js'

/** Limits the requests that can wait, because reading and queueing a thousand of them would delay the others. */
const WAITABLE_READS_PER_TURN = 64
const WEB_SOCKET_PATHS = new Set([
  CONNECTION.path,
  ...ROUTES.filter(({ isStream }) => isStream).map(({ path }) => path),
])

export interface HttpParts {
  readonly logger: Logger
  readonly metrics: Metrics
  readonly admission: Admission
  readonly forwarder: Forwarder
  readonly streams: StreamForwarder
  readonly connections: ClientConnections
  readonly writeManagers: ManagerGroup
  readonly readManagers: ManagerGroup
  readonly clocks: (authorization: string | undefined) => Promise<ResponseOf<'time'>>
  readonly access: ClientAccess
  readonly browsers: BrowserGuard
  readonly servesTls: ScrapeParts['servesTls']
  readonly requestIds: RequestIds
  readonly bodyBytesMax: number
  readonly budget: BodyBudget
  readonly idleTimeoutMs: number
  readonly stopping: () => boolean
}

/** Requests for managers are forwarded as raw bytes, without parsing their bodies. */
export function buildHttp(parts: HttpParts): FastifyInstance {
  const { logger, metrics, requestIds, bodyBytesMax } = parts
  const app = createHttpService({
    component: 'load-balancer',
    logger,
    bodyLimitBytes: bodyBytesMax,
    metrics,
    ready: (request) => readiness(parts, request),
    acceptsUpgrade: (request) => opensWebSocket(request) && !parts.stopping(),
  })
  app.removeAllContentTypeParsers()
  // Disables Fastify's body parsing: the route handlers read request bodies themselves.
  app.addContentTypeParser('*', (_request, _body, done) => done(null))
  app.setGenReqId((request) => givenRequestId(request.headers['x-request-id']) ?? requestIds.next())
  // Share one logger: creating a child logger is the most expensive step of a request that logs nothing.
  app.setChildLoggerFactory((own) => own)
  app.server.setTimeout(parts.idleTimeoutMs)
  parts.browsers.attach(app)
  rejectWhileStopping(app, parts.stopping)
  guardMetrics(app, parts.access)
  app.get('/metrics/targets', ({ headers }) => scrapeTargets(headers, parts))
  servePages(app)
  app.get('/', async ({ headers }) => describe(parts, await parts.access.mayView(authorizationOf(headers))))
  limitOperations(app, {
    admission: parts.admission,
    ownerOf: ({ headers }) => authorizationOf(headers) ?? '',
  })
  serve(app, API.time, async (_request, { headers }) => {
    const authorization = authorizationOf(headers)
    await parts.access.checkView(authorization)
    return parts.clocks(authorization)
  })
  const respond = createResponder(parts)
  for (const [path, rules] of rulesByPath(ROUTES)) addRoutes(app, path, rules, respond)
  serveDirectly(app, respond, parts)
  serveWebSockets(app, parts)
  return app
}

function addRoutes(
  app: FastifyInstance,
  path: string,
  rules: readonly RouteRule[],
  respond: (rule: RouteRule, exchange: Omit<Exchange, 'body'>) => void,
): void {
  for (const rule of rules)
    app.route({
      method: rule.method,
      url: path,
      exposeHeadRoute: false,
      handler: (request, reply) => {
        reply.hijack()
        const { topic } = request.params as { readonly topic?: string }
        respond(rule, { request: request.raw, response: reply.raw, id: request.id, topic })
      },
    })
  const allowed = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'].filter((method) =>
    rules.some((rule) => rule.method === method),
  )
  const allow = allowed.join(', ')
  app.route({
    method: app.supportedMethods.filter((method) => !allowed.includes(method)),
    url: path,
    handler: (request, reply) => {
      void reply.header('allow', allow)
      throw new BrokerError(
        'METHOD_NOT_ALLOWED',
        `${request.method} is not allowed for ${path}; use ${allow}`,
      )
    },
  })
}

function createResponder(parts: HttpParts): (rule: RouteRule, exchange: Omit<Exchange, 'body'>) => void {
  const { forwarder, streams, writeManagers, readManagers, logger, metrics } = parts
  const bodies = new BodyReader(parts)
  const sockets = connectionBudget()
  const reject = (
    rule: RouteRule,
    incoming: Omit<Exchange, 'body'>,
    error: unknown,
    closes = false,
  ): void => {
    if (!(error instanceof BrokerError))
      logger.error({ err: error, requestId: incoming.id }, 'a request failed with an internal error')
    const failure =
      error instanceof BrokerError
        ? error
        : new BrokerError('INTERNAL', 'internal error; the log of this component has the details')
    const counts = metrics.requests.of(incoming.request.method ?? '', rule.path)
    counts.responded(PROBLEMS[failure.code].status, 0)
    counts.failedWith(failure.code)
    // Close the connection if the client's upload has stalled.
    respondWithFailure(incoming, failure, { closes: closes || failure.code === 'REQUEST_TIMEOUT' })
  }
  const read = (rule: RouteRule, incoming: Omit<Exchange, 'body'>): void =>
    bodies.read(incoming.request, incoming.response, (rejection, body) => {
      try {
        if (rejection !== undefined) throw rejection
        const group = rule.managers === 'write' ? writeManagers : readManagers
        const { request, response, id, topic } = incoming
        const exchange = { request, response, id, topic, body }
        if (
          sockets.spareCount > 0 &&
          (rule.isStream || asksToWait(rule, exchange)) &&
          !sockets.mayStay(request.socket)
        )
          reject(rule, incoming, tooManyConnections(), true)
        else if (rule.isStream) streams.forward(group, exchange)
        else if (rule.isCommonPath) forwarder.forward(rule, group, exchange)
        else
          forwardInTurn(parts, rule, group, exchange).catch(
            (error: unknown) => hasLeft(exchange) || reject(rule, incoming, error),
          )
      } catch (error) {
        reject(rule, incoming, error)
      }
    })
  const reads = new TurnBudget(WAITABLE_READS_PER_TURN)
  return (rule, incoming) => {
    if (sockets.spareCount > 0 && !sockets.mayWork(incoming.request.socket)) {
      reject(rule, incoming, tooManyConnections(), true)
      return
    }
    const waiting = rule.isCommonPath || rule.isStream ? undefined : reads.spend(1)
    if (waiting === undefined) read(rule, incoming)
    else void waiting.then(() => hasLeft(incoming) || read(rule, incoming))
  }
}

/** Produce and consume requests bypass Fastify: they are frequent, and need nothing from it but routing. */
function serveDirectly(
  app: FastifyInstance,
  respond: (rule: RouteRule, exchange: Omit<Exchange, 'body'>) => void,
  { forwarder, browsers, requestIds, stopping }: HttpParts,
): void {
  const rules = rulesByPath(ROUTES.filter(({ relayed, path }) => relayed && !path.includes(':')))
  const [framework] = app.server.listeners('request') as ((
    request: IncomingMessage,
    response: ServerResponse,
  ) => void)[]
  invariant(framework !== undefined, 'Fastify has registered a request listener')
  app.server.removeAllListeners('request')
  app.server.on('request', (request, response) => {
    noteActivity('HTTP requests')
    forwarder.requested(request.socket)
    const { url = '/', method, headers } = request
    const query = url.indexOf('?')
    const rule = rules.get(query === -1 ? url : url.slice(0, query))?.find((one) => one.method === method)
    if (rule === undefined || stopping() || !browsers.isPlain(headers)) {
      framework(request, response)
      return
    }
    const id = givenRequestId(headers['x-request-id']) ?? requestIds.next()
    respond(rule, { request, response, id })
  })
}

/**
 * True for a WebSocket upgrade on a stream route, or for the client library's connection. Any other upgrade, such as
 * `h2c`, is ignored (RFC 9110 §7.8).
 */
function opensWebSocket(request: IncomingMessage): boolean {
  const { method, headers } = request
  return (
    method === 'GET' &&
    headers.upgrade?.toLowerCase() === 'websocket' &&
    WEB_SOCKET_PATHS.has(pathOf(request))
  )
}

function pathOf({ url = '/' }: IncomingMessage): string {
  return url.split('?')[0]!.replace(/\/$/, '')
}

function serveWebSockets(app: FastifyInstance, parts: HttpParts): void {
  const { streams, connections, readManagers, browsers, requestIds } = parts
  app.server.on('upgrade', (request, socket, head) => {
    // Node passes another stream for a request with a body, which a WebSocket handshake does not have.
    if (!(socket instanceof Socket)) {
      socket.destroy()
      return
    }
    const { headers } = request
    const path = pathOf(request)
    socket.on('error', () => socket.destroy())
    const id = givenRequestId(headers['x-request-id']) ?? requestIds.next()
    const response = responseOn(request, socket)
    if (response === undefined) return
    const exchange = { request, response, id, body: null }
    const reject = (error: unknown): void => {
      if (!(error instanceof BrokerError)) throw error
      respondWithFailure(exchange, error)
    }
    try {
      browsers.check(request, path)
      if (!connectionBudget().mayStay(socket)) throw tooManyConnections()
      if (path === CONNECTION.path) connections.accept(exchange, head).catch(reject)
      else streams.connect(readManagers, exchange, head)
    } catch (error) {
      reject(error)
    }
  })
}

/** Requires the `view` permission for metrics, because they reveal manager addresses and publish rates. */
function guardMetrics(app: FastifyInstance, access: ClientAccess): void {
  app.addHook('onRequest', (request, _reply, done) => {
    if (request.routeOptions.url?.startsWith('/metrics') !== true) {
      done()
      return
    }
    access.checkMetrics(authorizationOf(request.headers)).then(() => done(), done)
  })
}

/** Rejects requests other than health checks during shutdown, before their bodies are read. */
function rejectWhileStopping(app: FastifyInstance, stopping: () => boolean): void {
  app.addHook('onRequest', (request, reply, done) => {
    if (stopping()) {
      void reply.header('connection', 'close')
      const { status } = PROBLEMS.SHUTTING_DOWN
      if (stopsEventSource(request.raw, status)) {
        askToReconnect({ response: reply.hijack().raw, id: request.id }, status)
        return
      }
      if (!request.url.startsWith('/health/'))
        throw new BrokerError('SHUTTING_DOWN', 'the load balancer is stopping')
    }
    done()
  })
}

/** Returns true, or the reason why not. `?publish=false` skips the check that messages can be published. */
async function readiness(
  { stopping, writeManagers, readManagers }: HttpParts,
  request: FastifyRequest,
): Promise<true | string> {
  if (stopping()) throw new BrokerError('SHUTTING_DOWN', 'the load balancer is stopping')
  // A caller that polls during startup then sees a manager come up without waiting for the periodic health check.
  for (const manager of [...writeManagers.managers, ...readManagers.managers]) manager.checkIfDown()
  const missing = [writeManagers, readManagers]
    .filter((group) => !group.ready)
    .map(({ component }) => component)
  if (missing.length > 0) return `no ${missing.join(' and no ')} is ready`
  if ((request.query as Record<string, unknown>)['publish'] === 'false') return true
  const publishes = await writeManagers.publishes()
  return publishes === true || `messages cannot be published: ${publishes}`
}

/** The response to `GET /`, with manager addresses only if `mayView`. */
function describe({ writeManagers, readManagers }: HttpParts, mayView: boolean): object {
  const managers = [writeManagers, readManagers].flatMap(({ component, known: all }) =>
    all.map(({ address, up, reason }) => ({
      component,
      address: address.label,
      up,
      ...(reason === '' ? {} : { reason }),
    })),
  )
  return {
    status: 'success',
    service: 'sluice',
    component: 'load-balancer',
    ...(mayView ? { managers } : {}),
    pages: ['/console', '/docs', '/openapi.json'],
    paths: OPERATIONS.map(({ method, route }) => `${method} ${route}`),
    message: 'Sluice, a message broker',
  }
}
