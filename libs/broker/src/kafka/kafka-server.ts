import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { AccessControl } from '@sluice/access'
import { type Clock, messageOf, noteLimitReached } from '@sluice/foundation'
import type { KafkaAddress } from '@sluice/metadata'
import {
  type BudgetHolder,
  type Certificates,
  connectionBudget,
  detectTls,
  isPublicHost,
  sentBytesOf,
  ResponseMemory,
} from '@sluice/service'
import type { Logger } from 'pino'
import type { BrokerConfig } from '../config.js'
import { drainProducers } from './forwarding/drain-producers.js'
import type { ResponseHolds } from './forwarding/response-holds.js'
import { KafkaAccess } from './kafka-access.js'
import { IDLE_MS, KafkaConnection } from './kafka-connection.js'
import { PendingLogins } from './pending-logins.js'
import { RequestMemory } from './request-memory.js'
import type { RequestRouter } from './request-router.js'

interface Parts {
  readonly config: Pick<BrokerConfig, 'kafka' | 'advertisedHost' | 'credentials'>
  readonly control: AccessControl
  readonly router: RequestRouter
  readonly holds: ResponseHolds
  readonly isCutOff: () => boolean
  /** Returns why the broker cannot serve Kafka clients at the moment, or `undefined` if it can. */
  readonly obstacle: () => string | undefined
  readonly clock: Clock
  readonly logger: Logger
}

export const CONNECTIONS_MAX = 10_000
export const REQUEST_BYTES_MAX = 32 * 1024 * 1024
/** Clients reconnect in a loop, so at most one rejection is logged in this many milliseconds. */
const REPORT_MS = 10_000
const WILDCARDS = new Set(['0.0.0.0', '::'])

export class KafkaServer {
  /** The advertised address of each listener that is open. */
  readonly addresses: KafkaAddress[] = []
  readonly #parts: Parts
  readonly #servers: Server[] = []
  readonly #closing: Promise<unknown>[] = []
  /** Includes closed connections whose requests are still being served. */
  readonly #connections = new Set<KafkaConnection>()
  /** While TLS is optional, the connections that have not sent their first byte. */
  readonly #silent = new Set<Socket>()
  readonly #memory = new RequestMemory(REQUEST_BYTES_MAX)
  readonly #unsent = new ResponseMemory()
  readonly #logins = new PendingLogins()
  #stopWatching: (() => void) | undefined
  #loggedObstacle: string | undefined
  #isDraining = false
  #reportedAtMs = -Infinity

  constructor(parts: Parts) {
    this.#parts = parts
  }

  unsentBytesFor(tenant: string): number {
    return this.#unsent.bytesFor(tenant)
  }

  /** @throws Error if an address is not available */
  async open(): Promise<void> {
    const { config, logger } = this.#parts
    for (const { name, host, port } of config.kafka.listeners) {
      const isGuarded = !config.kafka.isOpen && (await isPublicHost(host))
      const server = createServer({ noDelay: true, keepAlive: true }, (socket) =>
        this.#accept(socket, name, isGuarded),
      )
      this.#servers.push(server)
      await once(server.listen({ host, port }), 'listening').catch((cause: unknown) => {
        throw new Error(
          `Cannot listen for Kafka clients at ${host}:${port} (BROKER_KAFKA_LISTENERS): ${messageOf(cause)}`,
          { cause },
        )
      })
      server.on('error', (err) => logger.warn({ err }, 'could not accept a Kafka client'))
      const bound = {
        name,
        host: WILDCARDS.has(host) ? config.advertisedHost : host,
        port: (server.address() as AddressInfo).port,
      }
      this.addresses.push(config.kafka.advertised.find((one) => one.name === name) ?? bound)
    }
    this.#stopWatching = config.kafka.certificates?.watch(logger)
  }

  /** Rejects new connections, and continues to serve the open ones. */
  stopListening(): void {
    for (const server of this.#servers.splice(0))
      this.#closing.push(new Promise((resolve) => server.close(resolve)))
  }

  /** Disconnects the producers whose batches could be forwarded. Call `stopListening` first. Returns false if there are none. */
  drain(): Promise<boolean> {
    this.#isDraining = true
    return drainProducers({ ...this.#parts, connections: this.#connections }).finally(
      () => (this.#isDraining = false),
    )
  }

  get isDraining(): boolean {
    return this.#isDraining
  }

  async close(): Promise<void> {
    this.#stopWatching?.()
    this.stopListening()
    for (const connection of this.#connections) connection.close('the broker is stopping')
    for (const socket of this.#silent) socket.destroy()
    await Promise.all(this.#closing)
  }

  readonly #onRejected = (client: string, reason: string): void => {
    const { clock, logger } = this.#parts
    if (clock.monotonic() - this.#reportedAtMs < REPORT_MS) return
    this.#reportedAtMs = clock.monotonic()
    logger.warn({ client, reason }, 'rejected a Kafka client')
  }

  #accept(plain: Socket, listener: string, isGuarded: boolean): void {
    const { config, control, logger } = this.#parts
    const obstacle = this.#parts.obstacle() ?? this.#admit(plain)
    if (obstacle !== undefined) {
      if (obstacle !== this.#loggedObstacle)
        logger.info({ reason: obstacle }, 'this broker cannot serve Kafka clients at the moment')
      this.#loggedObstacle = obstacle
      plain.destroy()
      return
    }
    const certificates = config.kafka.certificates ?? config.credentials.tls
    const access = new KafkaAccess(control, isGuarded)
    if (certificates?.takesPlain === true)
      this.#awaitFirstByte(plain, access, (isTls) =>
        this.#serve(plain, isTls ? certificates : undefined, listener, access),
      )
    else this.#serve(plain, certificates, listener, access)
  }

  /** Counts a new connection, or returns why there is no room for it. */
  #admit(socket: Socket): string | undefined {
    const budget = connectionBudget()
    if (this.#connections.size + this.#silent.size - this.#logins.count >= CONNECTIONS_MAX) {
      noteLimitReached({
        name: 'kafka_connections',
        max: CONNECTIONS_MAX,
        remedy:
          'Idle and stalled connections are closed, and if there are none, new ones are rejected. Look for a client that leaks connections.',
      })
      if (!budget.evict((holder) => holder instanceof KafkaConnection || holder instanceof SilentConnection))
        return `it has reached its limit of ${CONNECTIONS_MAX} connections`
    }
    return budget.admit(socket, new SilentConnection(socket))
      ? undefined
      : 'its limit of open files allows no more connections'
  }

  /** Until then, the connection has the same budget and timeouts as one that is being served. */
  #awaitFirstByte(socket: Socket, access: KafkaAccess, next: (isTls: boolean) => void): void {
    const client = socket.remoteAddress ?? ''
    const close = (): void => void socket.destroy()
    const login = {
      tenant: client,
      reject: (reason: string): void => {
        this.#onRejected(client, reason)
        close()
      },
    }
    const release = (): void => {
      socket.setTimeout(0, close).off('close', release)
      this.#silent.delete(socket)
      this.#logins.remove(login)
    }
    this.#silent.add(socket)
    if (!access.wasAdmitted) this.#logins.add(login)
    socket.setTimeout(IDLE_MS, close).on('close', release)
    detectTls(socket, (isTls) => {
      release()
      next(isTls)
    })
  }

  #serve(plain: Socket, certificates: Certificates | undefined, listener: string, access: KafkaAccess): void {
    const socket =
      certificates === undefined
        ? plain
        : new TLSSocket(plain, { isServer: true, secureContext: certificates.context })
    const connection: KafkaConnection = new KafkaConnection(socket, {
      ...this.#parts,
      listener,
      access,
      memory: this.#memory,
      unsent: this.#unsent,
      sentBytes: () => sentBytesOf(plain),
      reset: () => void plain.resetAndDestroy(),
      onFinished: () => void this.#connections.delete(connection),
      logins: this.#logins,
      onRejected: this.#onRejected,
    })
    this.#connections.add(connection)
    connectionBudget().handOver(plain, connection)
  }
}

/** A connection whose first byte has not arrived. */
class SilentConnection implements BudgetHolder {
  readonly state = 'idle'
  readonly transferredBytes = 0
  readonly servedMark = 0
  readonly #socket: Socket

  constructor(socket: Socket) {
    this.#socket = socket
  }

  evict(): void {
    this.#socket.destroy()
  }
}
