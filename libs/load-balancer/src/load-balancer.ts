import type { AddressInfo } from 'node:net'
import { AttemptClock } from '@sluice/contracts'
import { type Clock, Closers, delay } from '@sluice/foundation'
import {
  ADMISSION_LIMITS,
  BrowserGuard,
  ClockSync,
  Confirmations,
  describeClock,
  LISTEN_BACKLOG,
  Metrics,
  openAddressProblem,
  openAdmission,
  reasonToEnd,
  secureService,
  type Service,
  type Tracing,
  UnsentResponses,
} from '@sluice/service'
import type { Logger } from 'pino'
import { gzipIfAccepted, identity } from './forwarding/response-encoding.js'
import { RequestIdentities } from './forwarding/request-identity.js'
import { ClientAccess } from './managers/client-access.js'
import { describeClocks } from './managers/clocks.js'
import type { LoadBalancerConfig } from './config.js'
import { ClientConnections } from './connection/client-connections.js'
import { BodyBudget } from './forwarding/body-budget.js'
import { Forwarder } from './forwarding/forwarder.js'
import { buildHttp } from './http/http.js'
import type { ManagerGroup } from './managers/manager-group.js'
import { openManagers } from './open-managers.js'
import { confirmThrough } from './forwarding/relayed-confirmations.js'
import { RequestIds } from './forwarding/request-id.js'
import { StreamForwarder } from './forwarding/stream-forwarder.js'
import { Undelivered } from './forwarding/undelivered.js'
import { watchProcess } from './watch-process.js'

export interface LoadBalancer extends Service {
  readonly port: number
}

const drainPollMs = 20

/** If startup fails, everything already opened is closed. */
export async function startLoadBalancer(
  config: LoadBalancerConfig,
  logger: Logger,
  machineClock: Clock,
  tracing?: Tracing,
): Promise<LoadBalancer> {
  const closers = new Closers()
  if (tracing !== undefined) closers.add('traces', () => tracing.close())
  const time = new ClockSync({ source: machineClock, settings: config.time, logger })
  closers.add('clock synchronisation', () => time.close())
  const { clock } = time
  try {
    let stopping = false
    const metrics = new Metrics({ component: 'load-balancer', logger })
    describeClock(metrics, time)
    const requestIds = new RequestIds()
    const { requestIdRepeats } = config
    const writeManagers = openManagers('write', { config, closers, logger })
    const attemptClock = new AttemptClock(clock)
    const readManagers = openManagers('read', {
      config,
      closers,
      logger,
      clock: time.clusterClock,
      attemptClock,
    })
    const undelivered = new Undelivered(
      () => readManagers.managers.flatMap((manager) => manager.relay({ isBulk: false }) ?? []),
      logger,
    )
    closers.add('undelivered responses', () => undelivered.close())
    const confirmations = new Confirmations(confirmThrough(readManagers), logger)
    closers.add('confirmations', () => confirmations.close())
    const unsent = new UnsentResponses((bytes) => {
      for (const manager of readManagers.managers) manager.relay({ isBulk: false })?.tellUnsent(bytes)
    })
    metrics.gauge(
      'sluice_unsent_response_bytes',
      'Size of the large responses that clients have not received yet',
      () => unsent.bytes,
    )
    const identities = new RequestIdentities({ requestIds, requestIdRepeats })
    const encode = config.gzip ? gzipIfAccepted : identity
    const streams = new StreamForwarder()
    const forwarder = new Forwarder(config.requests, {
      clock,
      attemptClock,
      identities,
      undelivered,
      confirmations,
      unsent,
      encode,
      requests: metrics.requests,
      tracing,
    })
    const access = new ClientAccess([writeManagers, readManagers], clock)
    const budget = new BodyBudget(config.bodiesBytesMax)
    const connections = new ClientConnections({
      forwarder,
      managers: { write: writeManagers, read: readManagers },
      access,
      budget,
      undelivered,
      confirmations,
      unsent,
      requestIds,
      requests: metrics.requests,
      bodyBytesMax: config.bodyBytesMax,
      stopping: () => stopping,
      clock,
      tracing,
    })
    describeLoad(metrics, { forwarder, streams, connections, managers: [writeManagers, readManagers] })
    const browsers = await BrowserGuard.create({
      settings: config.access.browsers,
      hosts: [config.publishedHost === '' ? config.host : config.publishedHost],
      isProtected: () => access.requiresKey,
    })
    const admission = openAdmission('load-balancer', ADMISSION_LIMITS.loadBalancer, metrics)
    const app = buildHttp({
      logger,
      metrics,
      admission,
      forwarder,
      streams,
      connections,
      writeManagers,
      readManagers,
      clocks: (authorization) =>
        describeClocks({ clock, report: () => time.report, writeManagers, readManagers, authorization }),
      access,
      browsers,
      servesTls: { own: config.certificates !== undefined, internal: config.credentials.tls !== undefined },
      requestIds,
      bodyBytesMax: config.bodyBytesMax,
      budget,
      idleTimeoutMs: config.idleTimeoutMs,
      stopping: () => stopping,
    })
    closers.add('http server', () => app.close())
    closers.add('client connections', () => connections.close())
    secureService(app, config.certificates, logger, { asksForCertificate: false })
    watchProcess({ config, readManagers, metrics, clock, closers, logger })
    time.start()
    const accessProblem =
      config.publishedHost === ''
        ? await openAddressProblem('LOAD_BALANCER_HOST', config.host, config.access)
        : await openAddressProblem('LOAD_BALANCER_PUBLISHED_HOST', config.publishedHost, config.access)
    await app.listen({ host: config.host, port: config.port, backlog: LISTEN_BACKLOG })
    const { port } = app.server.address() as AddressInfo
    logger.info({ host: config.host, port }, 'listening')
    const ending = new AbortController()
    const failed = reasonToEnd(accessProblem, () => writeManagers.openness(ending.signal), logger)
    let stopped: Promise<void> | undefined
    const stop = async (): Promise<void> => {
      stopping = true
      ending.abort(new Error('this process is stopping'))
      forwarder.beginStop()
      streams.close()
      const limit = clock.monotonic() + config.drainMs
      while (forwarder.openCount + admission.queuedCount > 0 && clock.monotonic() < limit)
        await delay(drainPollMs)
      forwarder.close()
      await closers.closeAll()
    }
    return { port, failed, stop: () => (stopped ??= stop()) }
  } catch (error) {
    await closers.closeAll()
    throw error
  }
}

function describeLoad(
  metrics: Metrics,
  {
    forwarder,
    streams,
    connections,
    managers,
  }: {
    readonly forwarder: Pick<Forwarder, 'openCount'>
    readonly streams: Pick<StreamForwarder, 'openCount'>
    readonly connections: Pick<ClientConnections, 'openCount'>
    readonly managers: readonly ManagerGroup[]
  },
): void {
  metrics.gauge('sluice_open_calls', 'Requests in flight', () => forwarder.openCount)
  metrics.gauge(
    'sluice_open_streams',
    'Open message streams, over Server-Sent Events or WebSocket',
    () => streams.openCount,
  )
  metrics.gauge(
    'sluice_client_connections',
    'Open WebSocket connections of client libraries',
    () => connections.openCount,
  )
  metrics.gauge('sluice_manager_up', '1 if the manager passes its health check, 0 otherwise', () =>
    managers.flatMap((group) =>
      group.known.map(
        ({ address, up }) => [{ kind: group.component, manager: address.label }, up ? 1 : 0] as const,
      ),
    ),
  )
}
