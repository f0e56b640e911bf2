import type { AddressInfo } from 'node:net'
import { AccessControl, guardHttp, opennessOf } from '@sluice/access'
import { ClusterClient, noteClock } from '@sluice/broker-client'
import { ManagerHeader } from '@sluice/contracts'
import { type Clock, Closers, type Random } from '@sluice/foundation'
import { APPEND_TIMES_LEVEL, openPartitions, type Removal, type TopicInfo } from '@sluice/metadata'
import {
  BrowserGuard,
  ClockSync,
  countRequests,
  createHttpService,
  describeClock,
  type HttpServiceOptions,
  Metrics,
  openAddressProblem,
  type Openness,
  reasonToEnd,
  secureService,
  type Tracing,
} from '@sluice/service'
import type { FastifyInstance } from 'fastify'
import type { Logger } from 'pino'
import { BrokerAdministration } from './admin/broker-admin.js'
import { brokerClocks } from './admin/broker-clocks.js'
import { BrokerAdmission } from './admin/broker-admission.js'
import { KeyAdministration } from './admin/key-admin.js'
import { Administration } from './admin/topic-admin.js'
import type { WriteManagerConfig } from './config.js'
import { BatchAccumulators } from './produce/batch-accumulators.js'
import { PartitionGrowth } from './produce/partition-growth.js'
import { relayedProduce } from './produce/produce-call.js'
import { Publishing } from './produce/produce-service.js'
import { PublishedCounts } from './produce/published-counts.js'
import { PublishCheck } from './produce/publish-check.js'
import { TracedBatches } from './produce/traced-batches.js'
import { addRoutes } from './routes.js'

/** For calls that change or read the metadata, milliseconds. */
const METADATA_TIMEOUT_MS = 10_000

export interface Dependencies {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Absent: calls are not traced. */
  readonly tracing?: Tracing | undefined
}

export interface WriteManager {
  readonly app: FastifyInstance
  /** Where it listens; 0 before it does. */
  readonly port: number
  readonly failed: Promise<Error>
  stop(): Promise<void>
}

/** Takes produce calls and administration. Keeps nothing: any copy of it may die at any time. */
export async function startWriteManager(
  config: WriteManagerConfig,
  { clock: machineClock, random, logger, tracing }: Dependencies,
  signal?: AbortSignal,
): Promise<WriteManager> {
  const closers = new Closers()
  try {
    signal?.throwIfAborted()
    if (tracing !== undefined) closers.add('traces', () => tracing.close())
    const time = new ClockSync({ source: machineClock, settings: config.time, logger })
    closers.add('comparison of the clock', () => time.close())
    const { clock } = time
    const metrics = new Metrics({ component: 'write-manager', logger })
    describeClock(metrics, time)
    const cluster = new ClusterClient({
      clusterId: config.clusterId,
      nodeId: config.id,
      credentials: config.credentials,
      seeds: config.brokers,
      clock,
      random,
      logger,
    })
    closers.add('cluster client', () => cluster.close())
    const { metadata } = cluster
    const administration = new Administration({
      metadata,
      clock,
      timeoutMs: METADATA_TIMEOUT_MS,
      topicPartitionsMax: config.topicPartitionsMax,
      messageBytesMax: config.messageBytesMax,
    })
    const published = new PublishedCounts()
    const traced =
      tracing === undefined
        ? undefined
        : new TracedBatches({
            tracing,
            client: cluster.partitions,
            partitionOf: (groupId) => metadata.state.partitionByGroup(groupId)?.name,
          })
    const accumulators = new BatchAccumulators({
      client: traced ?? cluster.partitions,
      clock,
      limits: {
        batchBytesMax: config.batchBytesMax,
        batchRecordsMax: config.batchRecordsMax,
        queueBytesMax: config.partitionQueueBytesMax,
        totalBytesMax: config.queueBytesMax,
        timeoutMs: config.produceTimeoutMs,
      },
      datesAppends: () => metadata.state.settings.featureLevel >= APPEND_TIMES_LEVEL,
      onStored: ({ topic }, note) => {
        publishCheck.stored()
        published.stored(note)
        const known = metadata.state.topic(topic)
        if (known !== undefined) growth.note(known, note)
      },
      onFailed: () => {
        publishCheck.failed()
        published.failed()
      },
    })
    published.describe(metrics, accumulators.queue)
    closers.add('accumulators', () => accumulators.close())
    const publishCheck = new PublishCheck({
      metadata,
      client: cluster.partitions,
      isFailing: (partition) => accumulators.isFailing(partition),
      clock,
      random,
    })
    const publishing = new Publishing({
      metadata,
      activity: cluster.activity,
      accumulators,
      client: cluster.partitions,
      clock,
      limits: config,
      traced,
    })
    const growth = new PartitionGrowth({
      limits: config,
      add: (topic, expectedCount) => administration.grow(topic, expectedCount),
      countHeld: (topic) => countHeld(cluster.partitions, topic),
      spreads: (topic) => publishing.spreads(topic),
      clock,
      logger,
    })
    closers.add('growth of topics', () => growth.close())
    metadata.onChange((changes) => {
      if (changes?.every(({ removed }) => removed.length === 0) === true) return
      const deleted = new Set(changes?.flatMap(({ removed }) => removed.flatMap(nameOf)))
      const exists = (topic: string): boolean =>
        !deleted.has(topic) && metadata.state.topic(topic) !== undefined
      growth.retain(exists)
      publishing.retain(exists)
      accumulators.retain((groupId) => metadata.state.partitionByGroup(groupId) !== undefined)
    })
    const admission = new BrokerAdmission({ cluster, clock, timeoutMs: METADATA_TIMEOUT_MS })
    const brokers = new BrokerAdministration({ metadata, clock, timeoutMs: METADATA_TIMEOUT_MS })
    const service: HttpServiceOptions = {
      component: 'write-manager',
      logger,
      metrics,
      tracing,
      bodyLimitBytes: config.bodyBytesMax,
      ready: async ({ headers }) => {
        if (!metadata.ready) return 'no broker has given this write manager the metadata yet'
        if (headers[ManagerHeader.PUBLISH_CHECK] === undefined) return true
        return (await publishCheck.run()) || 'no partition takes messages'
      },
    }
    const app = createHttpService(service)
    countRequests(app, metrics)
    const access = new AccessControl({ settings: config.access, metadata, clock })
    const browsers = await BrowserGuard.create({
      settings: config.publicAccess.browsers,
      hosts: [config.host],
      isProtected: () => access.requiresKey,
    })
    browsers.attach(app)
    guardHttp(app, access)
    // Ends only when every call under way is answered, so the accumulators are empty afterwards.
    closers.add('http server', () => app.close())
    secureService(app, config.credentials.tls, logger)
    const { messageBytesMax, topicPartitionsMax } = config
    const relay = relayedProduce({
      nodeId: config.id,
      credentials: config.credentials,
      publishing,
      messageBytesMax,
      service,
      access,
    })
    relay.attach(app.server)
    closers.add('relayed calls', () => relay.close())
    addRoutes(app, {
      cluster,
      administration,
      admission,
      brokers,
      publishing,
      keys: new KeyAdministration({ metadata, access, clock, timeoutMs: METADATA_TIMEOUT_MS }),
      clock,
      messageBytesMax,
      topicPartitionsMax,
    })
    app.get('/clock', () => time.report)
    app.get('/broker-clocks', () => brokerClocks(metadata, clock))
    // Load balancers ask for it.
    const askCluster = (): Promise<Openness> =>
      opennessOf({ access, metadata, predatesCredentials: () => cluster.predatesCredentials() })
    app.get('/access', async () => ({ openness: await askCluster() }))
    const accessProblem = await openAddressProblem('WRITE_MANAGER_HOST', config.host, config.publicAccess)
    cluster.start()
    time.start((change) =>
      noteClock(change, {
        state: metadata.state,
        propose: (command) => metadata.propose(command, { timeoutMs: METADATA_TIMEOUT_MS }),
        now: clock.now(),
        process: `write-manager/${config.id}`,
      }),
    )
    accumulators.start()
    await app.listen({ host: config.host, port: config.port })
    const { port } = app.server.address() as AddressInfo
    logger.info({ host: config.host, port }, 'write manager listens')
    const failed = reasonToEnd(accessProblem, askCluster, logger)
    return { app, port, failed, stop: () => closers.closeAll() }
  } catch (error) {
    await closers.closeAll()
    throw error
  }
}

function nameOf(removal: Removal): readonly string[] {
  return removal.kind === 'topic' ? [removal.name] : []
}

async function countHeld(client: ClusterClient['partitions'], topic: TopicInfo): Promise<number> {
  const held = await Promise.all(
    openPartitions(topic).map(async ({ groupId }) => {
      const { end, logStart } = await client.offsets(groupId, 0, { timeoutMs: METADATA_TIMEOUT_MS })
      return end - logStart
    }),
  )
  return held.reduce((sum, count) => sum + count, 0)
}
