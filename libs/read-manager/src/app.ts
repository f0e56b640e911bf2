import type { AddressInfo } from 'node:net'
import { AccessControl, guardHttp, GuardedStreams, opennessOf } from '@sluice/access'
import { ClusterClient, noteClock } from '@sluice/broker-client'
import { type Clock, Closers, type Random } from '@sluice/foundation'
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
import type { ReadManagerConfig } from './config.js'
import { TopicBrowser } from './browse/topic-browser.js'
import { ConsumerDirectory } from './consumer-directory.js'
import { ConsumeService } from './consume-service.js'
import { DeliveryCounts } from './consume/delivery-counts.js'
import { LongPoll } from './consume/long-poll.js'
import { PartitionWatch } from './consume/partition-watch.js'
import { relayedConsume } from './relayed-consume.js'
import { Requeues } from './consume/requeues.js'
import { ServedPartitions } from './consume/served-partitions.js'
import { SuspectPartitions } from './consume/suspect-partitions.js'
import { ConsumerGroups } from './consumer-groups.js'
import { ConsumerOffsets } from './consumer-offsets.js'
import { DeadLetterSweep } from './leases/dead-letter-sweep.js'
import { DeadLetters } from './leases/dead-letters.js'
import { MemberPartitions } from './leases/member-partitions.js'
import { MessageSettlement } from './leases/message-settlement.js'
import { Redrive } from './redrive/redrive.js'
import { addRoutes } from './routes.js'
import { MessageStreams } from './stream/message-streams.js'
import { SharedReads } from './stream/shared-reads.js'
import { StreamCommands } from './stream/stream-commands.js'
import { WebSocketStreams } from './stream/web-socket-streams.js'

/** The largest ones acknowledge as many messages as one answer can hold. */
const BODY_BYTES_MAX = 1024 * 1024
/** For what is told to the audit trail, milliseconds. */
const NOTE_TIMEOUT_MS = 10_000

export interface Dependencies {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Absent: calls are not traced. */
  readonly tracing?: Tracing | undefined
}

export interface ReadManager {
  readonly app: FastifyInstance
  readonly port: number
  readonly failed: Promise<Error>
  stop(): Promise<void>
}

/** Takes consume calls. Keeps nothing that counts: positions live in the partitions. */
export async function startReadManager(
  config: ReadManagerConfig,
  { clock: machineClock, random, logger, tracing }: Dependencies,
  signal?: AbortSignal,
): Promise<ReadManager> {
  const closers = new Closers()
  try {
    signal?.throwIfAborted()
    if (tracing !== undefined) closers.add('traces', () => tracing.close())
    const time = new ClockSync({ source: machineClock, settings: config.time, logger })
    closers.add('comparison of the clock', () => time.close())
    const { clock } = time
    const metrics = new Metrics({ component: 'read-manager', logger })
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
    const { metadata, partitions, activity } = cluster
    const watch = new PartitionWatch(partitions)
    closers.add('waits for new messages', () => watch.close())
    const requeues = new Requeues({ partitions, clock, logger })
    closers.add('messages to be requeued', () => requeues.close())
    const directory = new ConsumerDirectory(metadata)
    const counts = new DeliveryCounts()
    counts.describe(metrics)
    const longPoll = new LongPoll(metadata)
    const timeoutMs = config.consumeTimeoutMs
    const deadLetters = new DeadLetters({ metadata, partitions, clock, timeoutMs, counts, logger })
    closers.add('messages for dead-letter topics', () => deadLetters.close())
    const sweep = new DeadLetterSweep({ metadata, partitions, deadLetters, random, timeoutMs, logger })
    closers.add('sweep for dead letters', () => sweep.close())
    const members = new MemberPartitions({ directory, partitions, clock, timeoutMs })
    const { partitionTimeoutMs, answerBytesMax } = config
    const consumeService = new ConsumeService({
      directory,
      partitions,
      activity,
      longPoll,
      watch,
      requeues,
      deadLetters,
      members,
      counts,
      clock,
      random,
      served: new ServedPartitions(),
      suspects: new SuspectPartitions(clock),
      limits: { timeoutMs, partitionTimeoutMs, answerBytesMax },
    })
    const redrive = new Redrive({ directory, metadata, partitions, clock, timeoutMs })
    const settlement = new MessageSettlement({
      directory,
      metadata,
      partitions,
      activity,
      random,
      timeoutMs,
      members,
      counts,
      sweep,
    })
    const offsets = new ConsumerOffsets({
      directory,
      metadata,
      partitions,
      activity,
      clock,
      timeoutMs,
    })
    const reads = new SharedReads({ partitions, timeoutMs, clock })
    const streams = new MessageStreams({
      directory,
      metadata,
      partitions,
      reads,
      longPoll,
      activity,
      clock,
      logger,
      timeoutMs,
      consumeService,
      watch,
      members,
      counts,
    })
    metrics.gauge('sluice_open_streams', 'Streams of messages that are open', () => streams.openCount)
    const groups = new ConsumerGroups({ offsets, members, metadata, activity, clock, timeoutMs })
    const service: HttpServiceOptions = {
      component: 'read-manager',
      logger,
      metrics,
      tracing,
      bodyLimitBytes: BODY_BYTES_MAX,
      ready: () => metadata.ready || 'no broker has given this read manager the metadata yet',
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
    const guarded = new GuardedStreams(access)
    closers.add('look at the keys of streams', () => guarded.close())
    closers.add('http server', () => app.close())
    secureService(app, config.credentials.tls, logger)
    const relay = relayedConsume({
      nodeId: config.id,
      credentials: config.credentials,
      consumeService,
      service,
      access,
    })
    relay.attach(app.server)
    closers.add('relayed calls', () => relay.close())
    const commands = new StreamCommands({ offsets, settlement, logger })
    const webSockets = new WebSocketStreams({ streams, commands, browsers, access, guarded, logger })
    webSockets.attach(app.server)
    closers.add('streams over WebSockets', () => webSockets.close())
    closers.add('waiting consumers', () => longPoll.stop())
    addRoutes(app, {
      browser: new TopicBrowser({ directory, partitions, clock, timeoutMs }),
      consumeService,
      offsets,
      groups,
      streams,
      guarded,
      settlement,
      redrive,
      members,
      directory,
    })
    app.get('/clock', () => ({ ...time.report, lateMessages: counts.lateMessages }))
    // Load balancers ask for it.
    const askCluster = (): Promise<Openness> =>
      opennessOf({ access, metadata, predatesCredentials: () => cluster.predatesCredentials() })
    app.get('/access', async () => ({ openness: await askCluster() }))
    const accessProblem = await openAddressProblem('READ_MANAGER_HOST', config.host, config.publicAccess)
    cluster.start()
    sweep.start()
    time.start((change) =>
      noteClock(change, {
        state: metadata.state,
        propose: (command) => metadata.propose(command, { timeoutMs: NOTE_TIMEOUT_MS }),
        now: clock.now(),
        process: `read-manager/${config.id}`,
      }),
    )
    await app.listen({ host: config.host, port: config.port })
    const { port } = app.server.address() as AddressInfo
    logger.info({ host: config.host, port }, 'read manager listens')
    const failed = reasonToEnd(accessProblem, askCluster, logger)
    return { app, port, failed, stop: () => closers.closeAll() }
  } catch (error) {
    await closers.closeAll()
    throw error
  }
}
