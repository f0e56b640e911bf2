import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { OPEN_PATHS, readRequestFacts } from '@sluice/contracts'
import { BrokerError, type Component } from '@sluice/domain'
import { noteActivity, randomId, systemClock } from '@sluice/foundation'
import Fastify, {
  LogController,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  type FastifyServerOptions,
} from 'fastify'
import type { Logger } from 'pino'
import { limitConnections } from './clients/http-connection.js'
import { fail, failConnection, type LoggedIds, loggedIds, toFailure } from './http-failures.js'
import { parseJsonBody } from './json-body.js'
import type { Metrics } from './metrics/metrics.js'
import { serveMetrics } from './metrics/serve-metrics.js'
import type { Tracing } from './tracing/tracing.js'

export interface HttpServiceOptions {
  /** The default source in error responses. */
  readonly component: Component
  readonly logger: Logger
  readonly bodyLimitBytes: number
  readonly metrics: Metrics
  /** If absent, requests are not traced. */
  readonly tracing?: Tracing | undefined
  /** Returns true, or the reason why this process is not ready. @throws BrokerError SHUTTING_DOWN during shutdown */
  readonly ready: (request: FastifyRequest) => true | string | Promise<true | string>
  /** Selects the offers of another protocol that cause an `upgrade` event. The others are served as plain HTTP. */
  readonly acceptsUpgrade?: (request: IncomingMessage) => boolean
}

/**
 * Holds a burst of new connections while the process is busy. The kernel ignores those beyond the backlog, which Node
 * limits to 511 by default, so the process would seem to be down.
 */
export const LISTEN_BACKLOG = 4096

const REQUEST_TIMEOUT_MS = 300_000

/** Fits any valid name, even if every character is percent-encoded. */
const PATH_PARAMETER_CHARACTERS_MAX = 1024

/**
 * Routes have no Fastify schemas, because the operations in `libs/contracts` validate requests. Without these no-op
 * compilers, Fastify would still load its own, which the package omits (`scripts/bundle.js`).
 */
const NO_COMPILERS = {
  buildValidator: () => () => () => true,
  buildSerializer: () => () => JSON.stringify,
} as unknown as NonNullable<NonNullable<FastifyServerOptions['schemaController']>['compilersFactory']>

/**
 * Creates a Fastify server with the error handling, body parsing, health checks and metrics that all processes share.
 */
export function createHttpService(options: HttpServiceOptions): FastifyInstance {
  const { component, logger, acceptsUpgrade } = options
  const app = Fastify({
    http: { shouldUpgradeCallback: acceptsUpgrade },
    loggerInstance: logger,
    logController: new LogController({ disableRequestLogging: true }),
    bodyLimit: options.bodyLimitBytes,
    // All processes log a request under the same id.
    genReqId: ({ headers }) => readRequestFacts(headers).logId ?? randomId(),
    forceCloseConnections: 'idle',
    // `rejectWhileClosing` rejects requests during shutdown, with the standard error format.
    return503OnClosing: false,
    requestTimeout: REQUEST_TIMEOUT_MS,
    routerOptions: { ignoreTrailingSlash: true, maxParamLength: PATH_PARAMETER_CHARACTERS_MAX },
    // Handles a path that cannot be decoded or has an overlong segment, which reaches no route.
    frameworkErrors: (error, request, reply) => {
      void fail(toFailure(error, idsOf(request), options), request, reply, component)
    },
    clientErrorHandler: (error, socket) => failConnection(error, socket, component),
    schemaController: { compilersFactory: NO_COMPILERS },
  }) as unknown as FastifyInstance
  limitConnections(app.server, component)
  closeIdleConnections(app)
  rejectWhileClosing(app, component)
  app.addHook('preValidation', ({ method, routeOptions }, _reply, done) => {
    noteActivity(options.metrics.requests.of(method, routeOptions.url).name)
    done()
  })
  app.addHttpMethod('GET', { hasBody: true, overrideExisting: true })
  parseBodies(app)
  app.setErrorHandler((error, request, reply) => {
    const bodyLimitBytes = request.routeOptions.bodyLimit
    // The client has disconnected, so the error is neither logged nor counted as a failure.
    if (error instanceof BrokerError && reply.raw.destroyed) return fail(error, request, reply, component)
    const failure = toFailure(error, idsOf(request), { component, logger, bodyLimitBytes })
    options.metrics.requests.of(request.method, request.routeOptions.url).failedWith(failure.code)
    return fail(failure, request, reply, component)
  })
  rejectUnknownRoutes(app, component)
  app.get('/health/live', { logLevel: 'silent' }, () => ({ status: 'success', component, message: 'alive' }))
  app.get('/health/ready', { logLevel: 'silent' }, async (request, reply) => {
    const ready = await options.ready(request)
    if (ready === true) return { status: 'success', component, message: 'ready' }
    return fail(new BrokerError('NOT_READY', ready), request, reply, component)
  })
  serveMetrics(app, options.metrics)
  return app
}

/** Responds with 404 or 405 before the body is read, because a route that does not exist requires no access key. */
function rejectUnknownRoutes(app: FastifyInstance, component: Component): void {
  const reject = (request: FastifyRequest, reply: FastifyReply): void => {
    const allow = allowedMethods(app, request).join(', ')
    if (allow !== '') void reply.header('allow', allow)
    const error =
      allow === ''
        ? new BrokerError('ROUTE_NOT_FOUND', `there is no route ${pathOf(request)}`)
        : new BrokerError(
            'METHOD_NOT_ALLOWED',
            `${request.method} is not allowed for ${pathOf(request)}; use ${allow}`,
          )
    void fail(error, request, reply, component)
  }
  app.setNotFoundHandler(reject)
  app.addHook('preParsing', (request, reply, payload, done) => {
    if (request.is404) reject(request, reply)
    else done(null, payload)
  })
}

const REAP_MS = 20
/** During shutdown, a new connection has this long to send its request and receive SHUTTING_DOWN. */
const SILENT_GRACE_MS = 500

/**
 * Closes connections that would delay shutdown: those that become idle, and those that never sent a request, which
 * browsers and connection pools open in advance. Node does not count the latter as idle.
 */
function closeIdleConnections(app: FastifyInstance): void {
  const sockets = new Set<Socket>()
  app.server.on('connection', (socket: Socket) => {
    if (!sockets.has(socket)) socket.once('close', () => sockets.delete(socket))
    sockets.add(socket)
  })
  app.addHook('preClose', (done) => {
    const reaper = systemClock.setInterval(() => app.server.closeIdleConnections(), REAP_MS)
    const grace = systemClock
      .setTimeout(() => {
        for (const socket of sockets) if (socket.bytesRead === 0) socket.destroy()
      }, SILENT_GRACE_MS)
      .unref()
    app.server.once('close', () => {
      systemClock.clearInterval(reaper)
      systemClock.clearTimeout(grace)
    })
    done()
  })
}

/** Rejects requests that arrive on keep-alive connections during shutdown. Such a request has no effect. */
function rejectWhileClosing(app: FastifyInstance, component: Component): void {
  let isClosing = false
  app.addHook('preClose', (done) => {
    isClosing = true
    done()
  })
  app.addHook('onRequest', (_request, _reply, done) => {
    done(
      isClosing
        ? new BrokerError('SHUTTING_DOWN', 'this process is stopping', { component, outcome: 'no' })
        : undefined,
    )
  })
}

/** Routes without authentication take no fields, but some clients send `{}` with every request. */
const OPEN_BODY_BYTES_MAX = 1024

/** Accepts only JSON bodies. Invalid JSON is MALFORMED_JSON, and an empty body counts as absent. */
function parseBodies(app: FastifyInstance): void {
  app.addHook('onRoute', (route) => {
    if (OPEN_PATHS.has(route.url)) route.bodyLimit = OPEN_BODY_BYTES_MAX
  })
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('application/json', { parseAs: 'buffer' }, (request, bytes, done) => {
    done(null, parseJsonBody(bytes as Buffer, request.headers))
  })
}

function idsOf({ id, headers }: FastifyRequest): LoggedIds {
  return loggedIds(id, readRequestFacts(headers).requestId)
}

const METHODS = ['GET', 'POST', 'PUT', 'DELETE', 'PATCH'] as const

function allowedMethods(app: FastifyInstance, request: FastifyRequest): readonly string[] {
  return METHODS.filter(
    (method) => method !== request.method && app.hasRoute({ url: pathOf(request), method }),
  )
}

function pathOf(request: FastifyRequest): string {
  return request.url.split('?')[0]!
}
