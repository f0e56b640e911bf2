import path from 'node:path'
import {
  CLUSTER_PROTOCOL,
  decodeJson,
  encodeJson,
  errorBody,
  type NodeInfoAnswer,
  type NodeJoinCall,
  RpcMethod,
} from '@sluice/contracts'
import { BrokerError, toBrokerId } from '@sluice/domain'
import { BUILD_VERSION, Closers, entropy, messageOf, systemClock } from '@sluice/foundation'
import { FEATURES } from '@sluice/metadata'
import {
  BatchReader,
  type Database,
  ensureDatabase,
  isUnused,
  migrateDatabase,
  openDatabase,
} from '@sluice/persistence'
import {
  freeReserveOfFullDisk,
  type NodeId,
  openSnapshotStore,
  openOrReplaceWal,
  type OpenedLog,
  RaftDecodeError,
  Role,
  type SnapshotStore,
  type Wal,
} from '@sluice/raft'
import { type RpcPeer, RpcServer } from '@sluice/rpc'
import {
  BrowserGuard,
  ClockSync,
  countRequests,
  createHttpService,
  isProofRequired,
  describeClock,
  Histogram,
  LATENCY_BOUNDS,
  Metrics,
  requireProof,
  secureService,
  type Service,
  type SkewChange,
  strangerLog,
  type Tracing,
} from '@sluice/service'
import type { Logger } from 'pino'
import { type BrokerAddress, toBrokerAddress } from './broker-address.js'
import { brokerIdentity, brokerIdOf, nodeName } from './broker-peers.js'
import { ClusterMember } from './cluster-member.js'
import type { BrokerConfig } from './config.js'
import { loggedCall } from './rpc/logged-call.js'
import type { ForcedRecovery } from './forced-recovery/forced-recovery.js'
import { checkPublicAccess } from './joining/public-access.js'
import { checkAdmission } from './joining/admission-check.js'
import { agreeOnBootstrapMembers } from './joining/bootstrap.js'
import { type NodeIdentity, NodeIdentityError, openIdentity, saveIdentity } from './joining/node-identity.js'
import { CallTimes } from './rpc/call-times.js'
import { describeStorage } from './metrics/describe-storage.js'
import { MetricsReaders } from './http/metrics-readers.js'
import { SqlCalls } from './rpc/sql-calls.js'
import { TracedCommits } from './rpc/traced-commits.js'
import { BackgroundTasks } from './upkeep/background-tasks.js'
import { DiskWatch, freeBytesOf } from './upkeep/disk-watch.js'

const BODY_BYTES_MAX = 64 * 1024
const DISK_CHECK_MS = 500

export interface BrokerHooks {
  /** Called on an unrecoverable error. Must exit the process. */
  readonly onFatal: (error: Error) => void
  /** If absent, requests are not traced. */
  readonly tracing?: Tracing | undefined
}

/** A broker service. It rejoins its cluster on start, or waits to be added to one. */
export class Broker implements Service {
  readonly #config: BrokerConfig
  readonly #logger: Logger
  readonly #hooks: BrokerHooks
  readonly #closers = new Closers()
  readonly #time: ClockSync
  readonly #metrics: Metrics
  readonly #callTimes = new CallTimes()
  readonly #tracedCommits: TracedCommits | undefined
  #identity: NodeIdentity
  #saving: Promise<void> = Promise.resolve()
  /** The feature level that has been written to node.json. */
  #savedLevel = 0
  readonly #sql: SqlCalls
  #port = 0
  #database: Database | undefined
  #batches: BatchReader | undefined
  #wal: Wal | undefined
  #disk: DiskWatch | undefined
  #log: OpenedLog | undefined
  #snapshots: SnapshotStore | undefined
  #member: ClusterMember | undefined
  readonly #stopping = new AbortController()
  #joining: Promise<void> | undefined

  private constructor(config: BrokerConfig, identity: NodeIdentity, logger: Logger, hooks: BrokerHooks) {
    this.#config = config
    this.#sql = new SqlCalls(config)
    this.#identity = identity
    this.#logger = logger
    this.#hooks = hooks
    const { tracing } = hooks
    this.#tracedCommits = tracing === undefined ? undefined : new TracedCommits(tracing)
    if (tracing !== undefined) this.#closers.add('traces', () => tracing.close())
    this.#time = new ClockSync({ source: systemClock, settings: config.time, logger })
    this.#metrics = new Metrics({ component: 'broker', logger })
    describeClock(this.#metrics, this.#time)
    this.#metrics.histogram(
      'sluice_broker_call_duration_seconds',
      'Latency of RPC requests from managers, by method and outcome; for produce requests it includes the wait for a quorum to fsync',
      () => this.#callTimes.durations(),
    )
  }

  /**
   * @param signal aborts a start that is waiting for other brokers
   * @throws the reason of `signal`, after closing everything that was opened
   */
  static async start(
    config: BrokerConfig,
    logger: Logger,
    hooks: BrokerHooks,
    signal: AbortSignal = new AbortController().signal,
  ): Promise<Broker> {
    // Frees disk space first, because node.json, the database and the write-ahead log may all need it.
    await freeReserveOfFullDisk(logDirectory(config))
    const stored = await openIdentity(config.dataDirectory)
    const identity = foundingIdentity(stored, config)
    await checkPublicAccess(config, identity, logger)
    const broker = new Broker(config, identity, logger, hooks)
    const abort = (): void => broker.#stopping.abort(signal.reason)
    if (signal.aborted) abort()
    signal.addEventListener('abort', abort, { once: true })
    try {
      await broker.#open()
      return broker
    } catch (error) {
      await broker.stop()
      throw error
    } finally {
      signal.removeEventListener('abort', abort)
    }
  }

  get port(): number {
    return this.#port
  }

  stop(): Promise<void> {
    this.#stopping.abort(new Error('the broker is stopping'))
    return this.#closers.closeAll()
  }

  async #open(): Promise<void> {
    const config = this.#config
    this.#time.start((change) => this.#noteClock(change))
    this.#closers.add('clock synchronisation', () => this.#time.close())
    await ensureDatabase(config.databaseUrl)
    // A third of the connections is reserved for reads by lagging consumers.
    const readersMax = Math.max(1, Math.floor(config.databasePoolMax / 3))
    const connections = {
      url: config.databaseUrl,
      mayBeOff: config.databaseMayBeOff,
      applicationName: `sluice broker ${this.#identity.brokerId}`,
      onError: (err: Error) => this.#logger.warn({ err }, 'lost a database connection'),
    }
    await migrateDatabase(connections)
    const database = await openDatabase({
      ...connections,
      poolMax: Math.max(2, config.databasePoolMax - readersMax),
    })
    this.#database = database
    this.#closers.add('database', () => database.destroy())
    const batches = new BatchReader({ ...connections, poolMax: readersMax })
    this.#batches = batches
    this.#closers.add('database readers', () => batches.close())
    if (!this.#identity.isPlaced) await this.#checkEmpty(database)
    const disk = await this.#watchDisk()
    const syncSeconds = new Histogram(LATENCY_BOUNDS)
    const log = await openOrReplaceWal({
      directory: logDirectory(config),
      isUsed: this.#identity.isPlaced,
      nodeUuid: new Uint8Array(Buffer.from(this.#identity.nodeUuid, 'hex')),
      segmentBytes: config.segmentBytes,
      cacheBytesMax: config.logCacheBytesMax,
      mayReserve: () => disk.shortage === undefined,
      onWritten: (tookMs) => syncSeconds.observe(tookMs / 1000),
      onFatal: this.#hooks.onFatal,
    })
    const { wal } = log
    describeStorage(this.#metrics, { wal, syncSeconds, dataDirectory: config.dataDirectory })
    this.#log = log
    this.#wal = wal
    this.#closers.add('log', () => wal.close())
    this.#logger.info(wal.report, 'opened the write-ahead log')
    const snapshots = await openSnapshotStore({
      directory: path.join(config.dataDirectory, 'snapshots'),
      onEvent: (event) => this.#logger.debug(event, 'snapshot store event'),
    })
    this.#snapshots = snapshots
    this.#closers.add('snapshots', () => snapshots.close())
    this.#identity = { ...this.#identity, starts: this.#identity.starts + 1 }
    await saveIdentity(config.dataDirectory, this.#identity)
    this.#savedLevel = this.#identity.featureLevel
    await this.#listen()
    if (this.#identity.clusterId !== '') {
      await this.#checkAdmission()
      await this.#takePlace()
    } else this.#logger.info({ port: this.#port }, 'waiting to be added to a cluster: POST /broker')
  }

  async #watchDisk(): Promise<DiskWatch> {
    const { dataDirectory, segmentBytes } = this.#config
    const disk = new DiskWatch({
      freeBytes: () => freeBytesOf(dataDirectory),
      segmentBytes,
      freeElsewhere: () => this.#member?.freeElsewhere() ?? Promise.resolve([]),
      changed: () => this.#wal?.adjustReserve(),
      logger: this.#logger,
    })
    this.#disk = disk
    await disk.look()
    const tasks = new BackgroundTasks(
      [{ name: 'disk watch', everyMs: DISK_CHECK_MS, run: () => disk.look() }],
      this.#logger,
    )
    tasks.start()
    this.#closers.add('disk watch', () => tasks.stop())
    return disk
  }

  /**
   * Rejects an empty data directory with a used database: the directory was lost, or the database is another broker's.
   */
  async #checkEmpty(database: Database): Promise<void> {
    if (await isUnused(database)) return
    throw new BrokerError(
      'BROKER_REFUSED',
      `the data directory ${this.#config.dataDirectory} is empty, but the database already contains a broker's partitions: restore the data directory that belongs to this database, or use an empty database`,
      { component: 'broker', outcome: 'no' },
    )
  }

  #whatItWaitsFor(): string {
    return this.#identity.clusterId === ''
      ? 'this broker is waiting to be added to a cluster'
      : 'this broker is waiting for every bootstrap member to respond'
  }

  async #listen(): Promise<void> {
    const { host, port } = this.#config
    const app = createHttpService({
      component: 'broker',
      logger: this.#logger,
      bodyLimitBytes: BODY_BYTES_MAX,
      metrics: this.#metrics,
      ready: () => this.#member?.ready ?? this.#whatItWaitsFor(),
    })
    const browsers = await BrowserGuard.create({
      settings: this.#config.access.browsers,
      hosts: [host, this.#config.advertisedHost],
      isProtected: () => isProofRequired(this.#config.credentials),
    })
    browsers.attach(app)
    const metricsReaders = new MetricsReaders(
      this.#config.keys,
      () => this.#member?.metadataSource,
      systemClock,
    )
    requireProof(app, this.#config.credentials, (request) => metricsReaders.admits(request))
    countRequests(app, this.#metrics)
    app.get('/status', () => this.#status())
    app.post('/verify', (request) => this.#verify(request.body))
    app.get('/recovery', async () => ({ status: 'success', ...(await this.#forced().view()) }))
    app.post('/recovery/groups', (request) => ({ status: 'success', ...this.#forced().force(request.body) }))
    app.post('/recovery/record', async (request) => ({
      status: 'success',
      ...(await this.#forced().record(request.body)),
    }))
    const rpc = new RpcServer({
      identity: () => ({
        clusterId: this.#identity.clusterId,
        nodeId:
          this.#identity.brokerId === 0
            ? `waiting-${this.#identity.nodeUuid}`
            : nodeName(this.#identity.brokerId),
        role: 'broker',
        credentials: this.#config.credentials,
      }),
      handlers: {
        request: (method, payload, peer) => this.#answer(method, payload, peer),
        message: (method, payload, peer) => this.#take(method, payload, peer),
      },
      admit: (peer) => this.#admit(peer),
      encodeError: (error) => ({ ...errorBody(this.#toFailure(error), 'broker') }),
      onError: (err, peer) => this.#logger.debug({ err, peer: peer.nodeId }, 'an RPC connection failed'),
      onUntrusted: strangerLog(this.#logger),
    })
    rpc.attach(app.server)
    this.#closers.add('http server', () => app.close())
    secureService(app, this.#config.credentials.tls, this.#logger)
    this.#closers.add('connections', () => rpc.close())
    await app.listen({ host, port })
    const address = app.server.address()
    this.#port = typeof address === 'object' && address !== null ? address.port : port
    this.#logger.info({ host, port: this.#port }, 'listening')
  }

  async #checkAdmission(): Promise<void> {
    const { clusterId, brokerId, nodeUuid, isPlaced } = this.#identity
    const others = isPlaced ? this.#addresses() : this.#config.bootstrap
    const parts = {
      brokerId,
      identity: brokerIdentity({ clusterId, brokerId, config: this.#config }),
      others: others.filter(({ id }) => id !== brokerId),
      random: entropy(),
      logger: this.#logger,
      signal: this.#stopping.signal,
    }
    if (isPlaced) return checkAdmission(parts)
    const agreed = await agreeOnBootstrapMembers({ ...parts, nodeUuid })
    this.#identity = { ...this.#identity, isPlaced: true, founders: agreed }
    await saveIdentity(this.#config.dataDirectory, this.#identity)
  }

  /** Broker addresses from the configuration. They override those stored in node.json and in the metadata. */
  #givenAddresses(): readonly BrokerAddress[] {
    return [...this.#config.bootstrap, ...this.#config.peers]
  }

  #addresses(): readonly BrokerAddress[] {
    const given = this.#givenAddresses()
    return [...given, ...this.#identity.brokers.filter(({ id }) => !given.some((one) => one.id === id))]
  }

  async #takePlace(): Promise<void> {
    const { clusterId, brokerId, nodeUuid, starts } = this.#identity
    const member = await ClusterMember.start({
      config: this.#config,
      clusterId,
      brokerId,
      nodeUuid,
      brokers: this.#addresses(),
      addressesGiven: new Set(this.#givenAddresses().map(({ id }) => id)),
      founders: this.#config.bootstrap,
      address: { host: this.#config.advertisedHost, port: this.#port },
      database: this.#database!,
      batches: this.#batches!,
      wal: this.#wal!,
      diskShortage: () => this.#disk?.shortage,
      starts,
      lostLog: { lost: this.#log!.lost, recovered: () => this.#log!.recovered() },
      snapshots: this.#snapshots!,
      clock: this.#time.clock,
      signal: this.#stopping.signal,
      random: entropy(),
      logger: this.#logger.child({ brokerId }),
      onFatal: this.#hooks.onFatal,
      onFeatureLevel: (level) => {
        if (level <= this.#identity.featureLevel) return
        this.#identity = { ...this.#identity, featureLevel: level }
        this.#save()
      },
      highestLevel: () => this.#identity.featureLevel,
      featureLevel: () => Math.max(this.#savedLevel, FEATURES.min),
      onBrokersChanged: (addresses) => {
        this.#identity = { ...this.#identity, brokers: addresses }
        this.#save()
      },
    })
    this.#member = member
    member.measure(this.#metrics)
    this.#closers.add('membership', () => member.stop())
    this.#logger.info({ clusterId, brokerId }, 'joined the cluster')
  }

  async #answer(method: number, payload: Uint8Array, peer: RpcPeer): Promise<Uint8Array> {
    if (method === RpcMethod.NODE_INFO) return encodeJson(this.#info())
    if (method === RpcMethod.CLOCK) return encodeJson(this.#time.report)
    if (method === RpcMethod.NODE_JOIN) return encodeJson(await this.#join(decodeJson(payload)))
    if (peer.role === 'admin')
      throw new BrokerError('INVALID_REQUEST', 'only cluster members may call this RPC method', {
        outcome: 'no',
      })
    if (this.#member === undefined)
      throw new BrokerError('NOT_LEADER', 'this broker is not part of a cluster yet', { outcome: 'no' })
    if (method === RpcMethod.TRACED_BATCH) {
      this.#tracedCommits?.announced(payload)
      return encodeJson({})
    }
    const { calls } = this.#member
    const startedMs = systemClock.monotonic()
    try {
      const carryOut = (): Promise<Uint8Array> =>
        method === RpcMethod.SQL ? this.#sql.answer(payload) : calls.answer(method, payload)
      const answer = await (this.#tracedCommits === undefined
        ? carryOut()
        : this.#tracedCommits.during(method, payload, carryOut))
      this.#callTimes.succeeded(method, startedMs)
      return answer
    } catch (error) {
      this.#callTimes.failed(method, startedMs)
      throw this.#toFailure(error, loggedCall(method, payload))
    }
  }

  #take(method: number, payload: Uint8Array, peer: RpcPeer): void {
    const from = brokerIdOf(peer.nodeId)
    if (
      method !== RpcMethod.RAFT ||
      peer.role !== 'broker' ||
      from === undefined ||
      this.#member === undefined ||
      this.#member.fenceAgainst(from) !== undefined
    )
      return
    try {
      this.#member.host.receive(from as NodeId, payload)
    } catch (error) {
      if (!(error instanceof RaftDecodeError)) throw error
      this.#logger.warn(
        { err: error, peer: peer.nodeId },
        'could not decode a Raft frame from another broker',
      )
    }
  }

  /** Rejects connections from a broker that a forced recovery fenced, so that its stale data cannot return. */
  #admit({ nodeId }: RpcPeer): { readonly code: string; readonly message: string } | undefined {
    const id = brokerIdOf(nodeId)
    const message = id === undefined ? undefined : this.#member?.fenceAgainst(id)
    return message === undefined ? undefined : { code: 'BROKER_FENCED', message }
  }

  #forced(): ForcedRecovery {
    if (this.#member === undefined)
      throw new BrokerError('NOT_LEADER', 'this broker is not part of a cluster yet', { outcome: 'no' })
    return this.#member.forced
  }

  async #join(json: unknown): Promise<Record<string, unknown>> {
    const { clusterId, brokerId, brokers } = (json ?? {}) as Partial<Record<keyof NodeJoinCall, unknown>>
    if (typeof clusterId !== 'string' || clusterId === '' || !Array.isArray(brokers))
      throw new BrokerError(
        'INVALID_REQUEST',
        'a join request needs a cluster id, a broker id and a list of brokers',
      )
    const id = toBrokerId(brokerId)
    if (this.#identity.clusterId === clusterId && this.#identity.brokerId === id) return {}
    if (this.#identity.clusterId !== '' || this.#joining !== undefined)
      throw new BrokerError(
        'BROKER_REFUSED',
        `this broker already belongs to cluster ${this.#identity.clusterId}`,
      )
    const place = { clusterId, brokerId: id, isPlaced: true }
    const identity = { ...this.#identity, ...place, brokers: brokers.map(toBrokerAddress) }
    this.#joining = saveIdentity(this.#config.dataDirectory, identity).then(() => {
      this.#identity = identity
      return this.#takePlace()
    })
    await this.#joining
    return {}
  }

  #info(): NodeInfoAnswer {
    const { clusterId, nodeUuid, brokerId, isPlaced, founders } = this.#identity
    return {
      clusterId,
      nodeUuid,
      brokerId: brokerId === 0 ? null : brokerId,
      isPlaced,
      founders,
      state: this.#member === undefined ? 'waiting' : 'serving',
      protocol: CLUSTER_PROTOCOL,
      groups: this.#member?.partitions.replicas.size ?? 0,
      features: FEATURES,
      version: BUILD_VERSION,
      featureLevel: this.#savedLevel,
      since: this.#identity.since,
    }
  }

  #status(): Record<string, unknown> {
    const partitions = Array.from(this.#member?.partitions.replicas.values() ?? [], (replica) => ({
      name: replica.info.name,
      role: replica.group.state.role === Role.LEADER ? 'leader' : 'follower',
      leader: replica.group.state.leader,
      term: replica.group.state.term,
      start: replica.logStart,
      end: replica.nextOffset,
      materialised: replica.flushedOffset,
      commit: replica.group.commit,
      compacted: replica.group.log.compactedIndex,
      applied: replica.appliedIndex,
    }))
    return {
      status: 'success',
      ...this.#info(),
      partitions,
      database: this.#databaseState(),
      database_failure: this.#member?.databaseFailure ?? null,
      disk_shortage: this.#disk?.shortage ?? null,
      metadata: this.#member?.metadataProgress,
      replica_checks: this.#checks(),
      catch_up: this.#member?.copying.catchUp.counters,
      recovering: this.#member?.copying.recovery.recoveries ?? [],
      log: this.#wal?.stats(),
      lostLog: this.#lostLog() ?? null,
    }
  }

  #checks(): Record<string, unknown> {
    const counters = this.#member?.upkeep.check.counters
    return {
      ranges_checked: counters?.rangesChecked ?? 0,
      differences: counters?.differences ?? 0,
      repairs: counters?.repairs ?? 0,
      alarms: counters?.alarms ?? [],
    }
  }

  /** Compares one offset range across the replicas of a partition that this broker leads. */
  async #verify(body: unknown): Promise<Record<string, unknown>> {
    const { partition, from } = (body ?? {}) as { partition?: unknown; from?: unknown }
    if (typeof partition !== 'string')
      throw new BrokerError('INVALID_REQUEST', 'partition is missing', { field: 'partition' })
    if (typeof from !== 'number' || !Number.isSafeInteger(from) || from < 0)
      throw new BrokerError('INVALID_REQUEST', 'from must be an offset', { field: 'from' })
    const member = this.#member
    const replica = Array.from(member?.partitions.replicas.values() ?? []).find(
      ({ info }) => info.name === partition,
    )
    if (member === undefined || replica?.isLeading !== true)
      throw new BrokerError('NOT_LEADER', `this broker is not the leader of ${partition}`, { outcome: 'no' })
    return { status: 'success', ...(await member.upkeep.check.check(replica, from, { awaitReplicas: true })) }
  }

  async #noteClock(change: SkewChange): Promise<void> {
    if (this.#member === undefined)
      throw new BrokerError('NOT_READY', 'this broker is not part of a cluster yet', { outcome: 'no' })
    await this.#member.noteClock(change)
  }

  #databaseState(): string {
    const member = this.#member
    if (member === undefined) return 'ok'
    if (member.databaseFailure !== undefined) return 'failing'
    return member.copying.recovery.recoveries.length > 0 ? 'recovering' : 'ok'
  }

  /** Reports a lost write-ahead log until all Raft groups have recovered. No Raft group is open during startup. */
  #lostLog(): { readonly lost: string; readonly groups: number } | undefined {
    if (this.#member !== undefined) return this.#member.copying.logRecovery.status
    const lost = this.#log?.lost
    return lost === undefined ? undefined : { lost, groups: 0 }
  }

  #save(): void {
    this.#saving = this.#saving
      .then(async () => {
        const identity = this.#identity
        await saveIdentity(this.#config.dataDirectory, identity)
        this.#savedLevel = identity.featureLevel
      })
      .catch((err: unknown) => this.#logger.warn({ err }, 'could not write node.json'))
  }

  /** @param call fields that identify the failed request in the log */
  #toFailure(error: unknown, call: Readonly<Record<string, unknown>> = {}): BrokerError {
    if (error instanceof BrokerError) return error
    this.#logger.error({ err: error, ...call }, 'an RPC request failed with an internal error')
    return new BrokerError('INTERNAL', `internal error in a broker: ${messageOf(error)}`, {
      outcome: 'unknown',
      cause: error,
    })
  }
}

function logDirectory({ dataDirectory }: BrokerConfig): string {
  return path.join(dataDirectory, 'log')
}

/**
 * Applies the cluster id and broker id from a bootstrap member's configuration. A data directory is permanently bound
 * to one such pair.
 * If bootstrapping never completed and the broker is restarted without these ids, it belongs to no cluster and waits to
 * be added to one.
 */
function foundingIdentity(identity: NodeIdentity, config: BrokerConfig): NodeIdentity {
  if (config.clusterId === '')
    return identity.isPlaced ? identity : { ...identity, clusterId: '', brokerId: 0 }
  const { clusterId, brokerId } = config
  const fresh = identity.clusterId === ''
  if (!fresh && (identity.clusterId !== clusterId || identity.brokerId !== brokerId))
    throw new NodeIdentityError(
      `${config.dataDirectory} belongs to broker ${identity.brokerId} of cluster ${identity.clusterId}, not to broker ${brokerId} of cluster ${clusterId}`,
    )
  return { ...identity, clusterId, brokerId }
}
