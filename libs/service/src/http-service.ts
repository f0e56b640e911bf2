import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { OPEN_PATHS, readCallFacts } from '@sluice/contracts'
import { BrokerError, type Component } from '@sluice/domain'
import Fastify, {
  LogController,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  type FastifyServerOptions,
} from 'fastify'
import type { Logger } from 'pino'
import { fail, failConnection, type LoggedIds, loggedIds, toFailure } from './http-failures.js'
import { parseJsonBody } from './json-body.js'
import type { Metrics } from './metrics/metrics.js'
import { serveMetrics } from './metrics/serve-metrics.js'
import type { Tracing } from './tracing/tracing.js'

export interface HttpServiceOptions {
  /** Named in every failure that names no other. */
  readonly component: Component
  readonly logger: Logger
  readonly bodyLimitBytes: number
  /** Answered at `/metrics`. */
  readonly metrics: Metrics
  /** Absent: calls are not traced. */
  readonly tracing?: Tracing | undefined
  /** True, or why this process cannot serve yet. @throws BrokerError SHUTTING_DOWN when it stops */
  readonly ready: (request: FastifyRequest) => true | string | Promise<true | string>
}

/** How long a whole request may take to arrive, milliseconds. */
const REQUEST_TIMEOUT_MS = 300_000

/** Longer than any name in a path, also when each of its characters is escaped. */
const PATH_PARAMETER_CHARACTERS_MAX = 1000

/**
 * Schemas only describe; the parsers of the contracts check, and name a field as the client spelt it. Without these Fastify
 * would load its schema compilers, which the package leaves out (`scripts/bundle.js`).
 */
const NO_COMPILERS = {
  buildValidator: () => () => () => true,
  buildSerializer: () => () => JSON.stringify,
} as unknown as NonNullable<NonNullable<FastifyServerOptions['schemaController']>['compilersFactory']>

/** A Fastify server with the failures, the body rules, the health paths and the metrics that all processes share. */
export function createHttpService(options: HttpServiceOptions): FastifyInstance {
  const { component, logger } = options
  const app = Fastify({
    loggerInstance: logger,
    logController: new LogController({ disableRequestLogging: true }),
    bodyLimit: options.bodyLimitBytes,
    // Logs of all processes name a call by the same id.
    genReqId: ({ headers }) => readCallFacts(headers).logId ?? randomBytes(16).toString('hex'),
    forceCloseConnections: 'idle',
    // What arrives while the server closes is refused as everything else is: see below.
    return503OnClosing: false,
    requestTimeout: REQUEST_TIMEOUT_MS,
    routerOptions: { ignoreTrailingSlash: true, maxParamLength: PATH_PARAMETER_CHARACTERS_MAX },
    // A path that cannot be decoded, or a part of one that is too long, reaches no route.
    frameworkErrors: (error, request, reply) => {
      void fail(toFailure(error, idsOf(request), options), request, reply, component)
    },
    clientErrorHandler: (error, socket) => failConnection(error, socket, component),
    schemaController: { compilersFactory: NO_COMPILERS },
  }) as unknown as FastifyInstance
  closeIdleConnections(app)
  refuseWhileClosing(app, component)
  app.addHttpMethod('GET', { hasBody: true, overrideExisting: true })
  parseBodies(app)
  app.setErrorHandler((error, request, reply) => {
    const bodyLimitBytes = request.routeOptions.bodyLimit
    const failure = toFailure(error, idsOf(request), { component, logger, bodyLimitBytes })
    options.metrics.calls.of(request.method, request.routeOptions.url).failedWith(failure.code)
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

/** Responds with 404 or 405 before the body is read: no key is asked for on a route that does not exist. */
function rejectUnknownRoutes(app: FastifyInstance, component: Component): void {
  const reject = (request: FastifyRequest, reply: FastifyReply): void => {
    const allow = allowedMethods(app, request).join(', ')
    if (allow !== '') void reply.header('allow', allow)
    const error =
      allow === ''
        ? new BrokerError('ROUTE_NOT_FOUND', `there is nothing at ${pathOf(request)}`)
        : new BrokerError(
            'METHOD_NOT_ALLOWED',
            `${request.method} is not for ${pathOf(request)}; ${allow} is`,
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
/** A client that has just connected gets this long to send its request, and be told that the process is stopping. */
const SILENT_GRACE_MS = 500

/**
 * Closes connections that would hold up the closing of the server: those that fall idle meanwhile, and those that never sent
 * a request, as browsers and connection pools open them in advance. Node does not count the latter as idle.
 */
function closeIdleConnections(app: FastifyInstance): void {
  const sockets = new Set<Socket>()
  app.server.on('connection', (socket: Socket) => {
    if (!sockets.has(socket)) socket.once('close', () => sockets.delete(socket))
    sockets.add(socket)
  })
  app.addHook('preClose', (done) => {
    const reaper = setInterval(() => app.server.closeIdleConnections(), REAP_MS)
    const grace = setTimeout(() => {
      for (const socket of sockets) if (socket.bytesRead === 0) socket.destroy()
    }, SILENT_GRACE_MS).unref()
    app.server.once('close', () => {
      clearInterval(reaper)
      clearTimeout(grace)
    })
    done()
  })
}

/** On a connection that is kept alive a call may come when the process stops already: it has done nothing then. */
function refuseWhileClosing(app: FastifyInstance, component: Component): void {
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

/** Routes that need no key take no fields either. Some clients send `{}` with every request. */
const OPEN_BODY_BYTES_MAX = 1024

/** JSON only; a body that is none is MALFORMED_JSON, an empty one is no body. */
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
  return loggedIds(id, readCallFacts(headers).requestId)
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
