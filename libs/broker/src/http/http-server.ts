import { BrokerError } from '@sluice/domain'
import { type Closers, systemClock } from '@sluice/foundation'
import type { RpcServer } from '@sluice/rpc'
import {
  BrowserGuard,
  countRequests,
  createHttpService,
  describeCertificates,
  isProofRequired,
  isPublicHost,
  type Metrics,
  requireProof,
  secureService,
} from '@sluice/service'
import type { Logger } from 'pino'
import type { BrokerConfig } from '../config.js'
import type { ForcedRecovery } from '../forced-recovery/forced-recovery.js'
import type { Membership } from '../membership.js'
import type { Storage } from '../storage.js'
import { skipLostState } from './lost-state.js'
import { MetricsReaders } from './metrics-readers.js'
import { addPeerRoutes } from './peer-routes.js'
import { addRemovalRoute } from './removal-route.js'
import { addStateRoutes } from './state-routes.js'
import { statusOf } from './status.js'
import { VerifyBudget } from './verify-budget.js'

const BODY_BYTES_MAX = 64 * 1024

interface Needs {
  readonly config: BrokerConfig
  readonly membership: Membership
  readonly storage: Storage
  /** Shares the HTTP server's port, and is closed with it. */
  readonly rpc: RpcServer
  readonly metrics: Metrics
  readonly closers: Closers
  readonly logger: Logger
}

/** Starts the broker's HTTP server with its routes for operators, and returns the port. */
export async function listen(needs: Needs): Promise<number> {
  const { config, membership, storage, rpc, metrics, closers, logger } = needs
  const { host, credentials } = config
  const app = createHttpService({
    component: 'broker',
    logger,
    bodyLimitBytes: BODY_BYTES_MAX,
    metrics,
    ready: () => membership.ready,
  })
  const metricsReaders = new MetricsReaders(config.keys, () => membership.member?.metadataSource, {
    clock: systemClock,
    mayBeOpen: config.access.isOpen || !(await isPublicHost(host)),
  })
  const browsers = await BrowserGuard.create({
    settings: config.access.browsers,
    hosts: [host, config.advertisedHost],
    isProtected: () => isProofRequired(credentials) && !metricsReaders.admitsEveryone,
  })
  browsers.attach(app)
  requireProof(app, credentials, {
    admits: (request) => metricsReaders.admits(request),
    clusterId: () => membership.info.clusterId,
  })
  countRequests(app, metrics)
  const budget = new VerifyBudget(config.databasePoolMax)
  app.get('/status', () => ({ ...statusOf(membership, storage), verify_concurrency: budget.concurrency }))
  app.post('/verify', ({ body }, { raw }) => budget.run(raw, () => verify(membership, body)))
  app.post('/verify/skip-state', ({ body }) => skipLostState(membership.member, body))
  app.get('/recovery', async () => ({ status: 'success', ...(await recoveryOf(membership).view()) }))
  app.get('/recovery/transactions', async () => ({
    status: 'success',
    replicas: await recoveryOf(membership).transactionTraces(),
  }))
  app.post('/recovery/groups', ({ body }) => ({ status: 'success', ...recoveryOf(membership).force(body) }))
  app.post('/recovery/record', async ({ body }) => ({
    status: 'success',
    ...(await recoveryOf(membership).record(body)),
  }))
  addStateRoutes(app, membership, budget)
  addPeerRoutes(app, config, membership)
  addRemovalRoute(app, membership)
  rpc.attach(app.server)
  closers.add('http server', () => app.close())
  secureService(app, credentials.tls, logger)
  describeCertificates(metrics, [credentials.tls, config.kafka.certificates])
  closers.add('connections', () => rpc.close())
  await app.listen({ host, port: config.port })
  const address = app.server.address()
  const port = typeof address === 'object' && address !== null ? address.port : config.port
  logger.info({ host, port }, 'listening')
  return port
}

async function verify({ member }: Membership, body: unknown): Promise<Record<string, unknown>> {
  const {
    partition,
    from,
    skip_lost: skipsLost = false,
    skip_schedules: skipsSchedules = false,
    outcomes_of: consumerId,
  } = (body ?? {}) as Record<string, unknown>
  if (typeof partition !== 'string')
    throw new BrokerError('INVALID_REQUEST', 'partition must be the name of the partition to verify', {
      field: 'partition',
    })
  if (typeof from !== 'number' || !Number.isSafeInteger(from) || from < 0)
    throw new BrokerError(
      'INVALID_REQUEST',
      'from must be the first offset to verify, an integer of at least 0',
      { field: 'from' },
    )
  if (typeof skipsLost !== 'boolean')
    throw new BrokerError('INVALID_REQUEST', 'skip_lost must be true or false', { field: 'skip_lost' })
  if (typeof skipsSchedules !== 'boolean')
    throw new BrokerError('INVALID_REQUEST', 'skip_schedules must be true or false', {
      field: 'skip_schedules',
    })
  if (
    consumerId !== undefined &&
    (typeof consumerId !== 'number' || !Number.isSafeInteger(consumerId) || consumerId < 0)
  )
    throw new BrokerError(
      'INVALID_REQUEST',
      'outcomes_of must be the id of the first consumer to verify, or 0',
      { field: 'outcomes_of' },
    )
  const replica = Array.from(member?.partitions.replicas.values() ?? []).find(
    ({ info }) => info.name === partition,
  )
  if (member === undefined || replica?.isLeading !== true)
    throw new BrokerError('NOT_LEADER', `this broker is not the leader of ${partition}`, { outcome: 'no' })
  if (consumerId !== undefined)
    return {
      status: 'success',
      ...(await member.verification.outcomes.check(
        replica,
        { consumerId, offset: from },
        { awaitReplicas: true },
      )),
    }
  const found = await (skipsLost
    ? member.verification.skipLost(replica, { from, skipsSchedules })
    : member.verification.messages.check(replica, from, { awaitReplicas: true, isThorough: true }))
  return {
    status: 'success',
    ...found,
    ...(replica.committed.jobConsumers.size > 0 && { has_outcomes: true }),
  }
}

function recoveryOf({ member }: Membership): ForcedRecovery {
  if (member === undefined)
    throw new BrokerError('NOT_LEADER', 'this broker is not part of a cluster yet', { outcome: 'no' })
  return member.forced
}
