import { BrokerError } from '@sluice/domain'
import { Closers, systemClock } from '@sluice/foundation'
import type { OpenStores } from '@sluice/persistence'
import { freeReserveOfFullDisk } from '@sluice/raft'
import type { RpcServer } from '@sluice/rpc'
import {
  ADMISSION_LIMITS,
  ClockSync,
  describeClock,
  Metrics,
  openAdmission,
  type Service,
  type SkewChange,
  type Tracing,
} from '@sluice/service'
import type { Logger } from 'pino'
import type { BrokerConfig } from './config.js'
import { listen } from './http/http-server.js'
import { IdentityFile } from './joining/identity-file.js'
import { checkOlderClusterIsStopped } from './joining/older-cluster.js'
import { Membership } from './membership.js'
import { CallTimes } from './rpc/call-times.js'
import { createRpcServer } from './rpc/rpc-server.js'
import { logDirectory, openStorage } from './storage.js'

export interface BrokerHooks {
  /** Called on an unrecoverable error. Must exit the process. */
  readonly onFatal: (error: Error) => void
  readonly tracing?: Tracing | undefined
  readonly openStores?: OpenStores | undefined
}

/** A broker opens its storage, starts listening, and then rejoins its cluster or waits to be added to one. */
export class Broker implements Service {
  readonly #closers = new Closers()
  readonly #stopping = new AbortController()
  #membership: Membership | undefined
  #port = 0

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
    const identity = await IdentityFile.open(config, logger)
    if (identity.current.restore?.isComplete === false)
      throw new BrokerError(
        'BROKER_REFUSED',
        `the restore into ${config.dataDirectory} did not finish: run the same restore again`,
        { component: 'broker', outcome: 'no' },
      )
    await checkOlderClusterIsStopped(config, identity.current, { logger, signal })
    const broker = new Broker()
    const abort = (): void => broker.#stopping.abort(signal.reason)
    if (signal.aborted) abort()
    signal.addEventListener('abort', abort, { once: true })
    try {
      await broker.#open(config, identity, logger, hooks)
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

  /**
   * Recomputes the counters and indexes of every replica and Kafka coordinator, for tests.
   * @throws InvariantError
   */
  checkConsistency(): void {
    if (!this.#stopping.signal.aborted) this.#membership?.member?.checkConsistency()
  }

  get isDraining(): boolean {
    return this.#membership?.member?.isDraining === true
  }

  stop(): Promise<void> {
    this.#stopping.abort(new Error('the broker is stopping'))
    return this.#closers.closeAll()
  }

  async #open(
    config: BrokerConfig,
    identity: IdentityFile,
    logger: Logger,
    { onFatal, tracing, openStores }: BrokerHooks,
  ): Promise<void> {
    const closers = this.#closers
    if (tracing !== undefined) closers.add('traces', () => tracing.close())
    const time = new ClockSync({ source: systemClock, settings: config.time, logger })
    const metrics = new Metrics({ component: 'broker', logger })
    describeClock(metrics, time)
    const callTimes = new CallTimes()
    metrics.histogram(
      'sluice_broker_call_duration_seconds',
      'Latency of RPC requests from managers, by method and outcome; for produce requests it includes the wait for a quorum to fsync',
      () => callTimes.durations(),
    )
    time.start((change) => this.#noteClock(change))
    closers.add('clock synchronisation', () => time.close())

    const shared = { config, metrics, closers, logger, onFatal }
    const storage = await openStorage({
      ...shared,
      identity: identity.current,
      clock: time.clusterClock,
      openStores,
      freeElsewhere: () => this.#membership?.member?.freeElsewhere() ?? Promise.resolve([]),
    })
    await identity.countStart({ isLogLost: storage.log.lost !== undefined })
    // A deadline would pass early if it were computed from a clock that is behind.
    await time.awaitFirstQuery()

    const membership = new Membership({
      ...shared,
      identity,
      storage,
      port: () => this.#port,
      callers: () => rpc.peers,
      time,
      signal: this.#stopping.signal,
    })
    this.#membership = membership
    const admission = openAdmission('broker', ADMISSION_LIMITS.broker, metrics)
    const rpc: RpcServer = createRpcServer({
      config,
      identity,
      membership,
      time,
      callTimes,
      admission,
      tracing,
      logger,
    })
    this.#port = await listen({ ...shared, membership, storage, rpc })
    await membership.start()
  }

  async #noteClock(change: SkewChange): Promise<void> {
    const member = this.#membership?.member
    if (member === undefined)
      throw new BrokerError('NOT_READY', 'this broker is not part of a cluster yet', { outcome: 'no' })
    await member.noteClock(change)
  }
}
