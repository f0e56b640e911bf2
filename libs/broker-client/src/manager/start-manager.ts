import type { AddressInfo } from 'node:net'
import { AccessControl, admitRelayedRequest, callerOf, guardHttp, opennessOf } from '@sluice/access'
import type { AttemptClock, ConfirmationBatch } from '@sluice/contracts'
import { type Clock, Closers, type Random } from '@sluice/foundation'
import {
  ADMISSION_LIMITS,
  BrowserGuard,
  ProcessReports,
  CLOCK_VOTE_MS,
  ClockSync,
  countRequests,
  createHttpService,
  createRelayServer,
  describeCertificates,
  describeClock,
  type HttpServiceOptions,
  LISTEN_BACKLOG,
  limitOperations,
  Metrics,
  openAddressProblem,
  openAdmission,
  type Openness,
  processAt,
  reasonToEnd,
  type RelayedRoute,
  secureService,
  type Tracing,
} from '@sluice/service'
import type { FastifyInstance } from 'fastify'
import type { Logger } from 'pino'
import { ClusterClient } from '../cluster-client.js'
import { noteClock } from '../note-clock.js'
import type { ManagerConfig, ManagerKind } from './manager-config.js'
import { reportProcess } from './report-process.js'
import { SecretGuard } from './secret-guard.js'
import { shareRates } from './share-rates.js'

const NOTE_TIMEOUT_MS = 10_000

export interface ManagerDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly tracing?: Tracing | undefined
}

/** `clock` has the cluster time. */
export interface ManagerParts extends ManagerDependencies {
  /** The closers run in reverse order when the manager stops or fails to start. */
  readonly closers: Closers
  readonly time: ClockSync
  readonly metrics: Metrics
  readonly cluster: ClusterClient
  readonly access: AccessControl
  readonly processes: ProcessReports
}

export interface ManagerRole {
  readonly bodyLimitBytes: number
  /** An additional readiness check, which runs only once the metadata has arrived. */
  readonly ready?: HttpServiceOptions['ready']
  /** The requests that load balancers may relay, by path. Their responses must be the same as over HTTP. */
  readonly relayedRoutes: ReadonlyMap<string, RelayedRoute>
  /** Called when a relayed response with a receipt did not reach its client. */
  readonly undelivered: (receipt: Uint8Array) => void
  /** Confirms or renews a load balancer's pending deliveries, and returns the indexes of those to retry. */
  readonly confirm?: (batch: ConfirmationBatch) => Promise<readonly number[]>
  /** Receives the load balancers' reports. */
  readonly onProcessReports?: ProcessReports['record']
  /** The time to report to load balancers. */
  readonly clusterTime?: () => number | undefined
  /** The clock that load balancers share through this manager. */
  readonly attemptClock?: AttemptClock
  /** Adds routes and protocols. Closers that it registers run before the server closes. */
  serve(server: ManagerServer): void
  /** Starts background work, just before the server listens. */
  start?(): void
}

interface ManagerServer {
  readonly app: FastifyInstance
  readonly admission: { readonly queuedCount: number }
  readonly relay: ReturnType<typeof createRelayServer>
  readonly browsers: BrowserGuard
  readonly secret: SecretGuard
}

export interface RunningManager {
  readonly app: FastifyInstance
  readonly port: number
  /**
   * Resolves with an error if the manager has to exit, because it would serve a public address without access control.
   */
  readonly failed: Promise<Error>
  stop(): Promise<void>
}

interface ManagerPlan {
  readonly kind: ManagerKind
  readonly config: ManagerConfig
  /** Closers that it registers run after the HTTP server has closed. */
  readonly createRole: (parts: ManagerParts) => ManagerRole
}

/** If the start fails, everything that was opened is closed again. */
export async function startManager(
  plan: ManagerPlan,
  dependencies: ManagerDependencies,
  signal: AbortSignal | undefined,
): Promise<RunningManager> {
  const { kind, config } = plan
  const closers = new Closers()
  try {
    signal?.throwIfAborted()
    const parts = createParts(plan, dependencies, closers)
    const { cluster, access, time, clock, logger } = parts
    const { metadata } = cluster
    const role = plan.createRole(parts)
    const server = await createServer(plan, parts, role)
    const { app } = server
    role.serve(server)
    // Load balancers ask whether the cluster requires access keys.
    const askCluster = (): Promise<Openness> =>
      opennessOf({ access, metadata, predatesCredentials: () => cluster.predatesCredentials() })
    app.get('/access', async () => ({ openness: await askCluster() }))
    const accessProblem = await openAddressProblem(kind.settings.host, config.host, config.publicAccess)
    cluster.start()
    role.start?.()
    time.start((change) =>
      noteClock(change, {
        state: metadata.state,
        propose: (command) => metadata.propose(command, { timeoutMs: NOTE_TIMEOUT_MS }),
        now: clock.now(),
        process: `${kind.component}/${config.id}`,
      }),
    )
    await app.listen({ host: config.host, port: config.port, backlog: LISTEN_BACKLOG })
    const { port } = app.server.address() as AddressInfo
    logger.info({ host: config.host, port }, `${nameOf(kind)} is listening`)
    const failed = reasonToEnd(accessProblem, askCluster, logger)
    return { app, port, failed, stop: () => closers.closeAll() }
  } catch (error) {
    await closers.closeAll()
    throw error
  }
}

function createParts(
  { kind, config }: ManagerPlan,
  { clock: machineClock, random, logger, tracing }: ManagerDependencies,
  closers: Closers,
): ManagerParts {
  if (tracing !== undefined) closers.add('tracing', () => tracing.close())
  const time = new ClockSync({ source: machineClock, settings: config.time, logger })
  closers.add('clock synchronisation', () => time.close())
  const clock = time.clusterClock
  const metrics = new Metrics({ component: kind.component, logger })
  describeClock(metrics, time)
  const cluster = new ClusterClient({
    clusterId: config.clusterId,
    nodeId: config.id,
    credentials: config.credentials,
    seeds: config.brokers,
    clock,
    onTime: (timeMs, errorMs, { jumpMs = 0, jumps = [] }) => {
      const wasAgreed = clock.isAgreed
      clock.set(timeMs, errorMs)
      const { jump } = clock
      // The broker may not have noticed this machine's jump yet.
      const isNew = jump?.isOwn === true && jump.sizeMs > 0 && clock.monotonic() - jump.since < CLOCK_VOTE_MS
      clock.judge({ isDismissed: !wasAgreed || !isNew, reportedMs: jumpMs })
      clock.adopt(jumps)
    },
    random,
    logger,
  })
  closers.add('cluster client', () => cluster.close())
  const access = new AccessControl({ settings: config.access, metadata: cluster.metadata, clock, logger })
  closers.add(
    'rate limit shares',
    shareRates({ component: kind.component, limits: access.limits, metadata: cluster.metadata, logger }),
  )
  const { tls } = config.credentials
  describeCertificates(metrics, [tls])
  const processes = new ProcessReports(processAt(nameOf(kind), config), [tls], clock)
  closers.add('process reports', reportProcess(processes, cluster.metadata, logger))
  return { clock, random, logger, tracing, closers, time, metrics, cluster, access, processes }
}

async function createServer(
  { kind, config }: ManagerPlan,
  { logger, metrics, tracing, cluster, access, closers }: ManagerParts,
  role: ManagerRole,
): Promise<ManagerServer> {
  const { bodyLimitBytes, ready = () => true, clusterTime } = role
  const service: HttpServiceOptions = {
    component: kind.component,
    logger,
    metrics,
    tracing,
    bodyLimitBytes,
    ready: (request) =>
      cluster.metadata.ready
        ? ready(request)
        : (cluster.metadata.levelProblem ??
          `this ${nameOf(kind)} has not received the metadata from any broker yet`),
  }
  const app = createHttpService(service)
  countRequests(app, metrics)
  const browsers = await BrowserGuard.create({
    settings: config.publicAccess.browsers,
    hosts: [config.host],
    isProtected: () => access.requiresKey,
  })
  browsers.attach(app)
  const secret = new SecretGuard(config.credentials.secrets, cluster.metadata)
  secret.attach(app)
  guardHttp(app, access)
  const admission = openAdmission(kind.component, ADMISSION_LIMITS.manager, metrics)
  limitOperations(app, {
    admission,
    ownerOf: (http) => callerOf(http)?.name ?? '',
  })
  // Closing waits for every request in flight, so the role's components are idle when they close.
  closers.add('HTTP server', () => app.close())
  secureService(app, config.credentials.tls, logger)
  const relay = createRelayServer(
    role.relayedRoutes,
    service,
    (request, responseHeaders) => admitRelayedRequest(access, request, responseHeaders),
    {
      nodeId: config.id,
      credentials: config.credentials,
      undelivered: role.undelivered,
      confirm: role.confirm,
      health: () => ({
        isReady: cluster.metadata.ready,
        hasAccessControl: access.isOn,
        time: clusterTime?.(),
      }),
      attemptClock: role.attemptClock,
      clusterView: () => ({ id: config.clusterId, brokers: cluster.metadata.state.brokers() }),
      countReachable: () => cluster.countReachable(),
      onProcessReports: role.onProcessReports,
      onManagerCount: (count) => access.limits.shareAmong(count),
    },
  )
  relay.attach(app.server)
  closers.add('relayed requests', () => relay.close())
  return { app, browsers, secret, relay, admission }
}

function nameOf({ component }: ManagerKind): string {
  return component.replace('-', ' ')
}
