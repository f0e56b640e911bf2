import type { SecureContext } from 'node:tls'
import { buildConnector, type Dispatcher, Pool } from 'undici'
import {
  arrivalsSeen,
  delay,
  endedWithin,
  messageOf,
  noteLimitReached,
  sharedInterval,
  systemClock,
  systemRandom,
  TurnoverList,
} from '@sluice/foundation'
import { type HttpMethod, ManagerHeader, type RelayedRequest, toBrokerError } from '@sluice/contracts'
import { type ClusterView, type ManagerHealth, RelayLink, type RelayLinkOptions } from '@sluice/relay'
import { managerPass, OPENNESS, type Openness } from '@sluice/service'
import type { ManagerAddress } from './address.js'
import type { HttpAttempt } from './attempt.js'
import { requestUpgrade, type UpgradeResponse } from './upgrade.js'
import { countedConnector } from './outgoing-connection.js'
import type { UpstreamFailure } from './upstream-failure.js'

type ClusterTls = NonNullable<RelayLinkOptions['credentials']>['tls']

/**
 * Each kind has its own limit and its own HTTP connections. Long polls for messages (`polling`) and for jobs (`watching`)
 * therefore cannot block the requests that would end their wait, and the health verdict is readable at every other limit.
 */
export type RequestKind = 'common' | 'polling' | 'watching' | 'verdict' | 'other'

/** A request to forward to a manager, in at least one of two forms. */
export interface UpstreamRequest {
  /** `undefined` for a binary body, which managers accept only when it is relayed. */
  readonly http: HttpRequest | undefined
  /** `undefined` if the request must be sent over HTTP. */
  readonly relayed: RelayableRequest | undefined
}

export interface HttpRequest {
  readonly method: HttpMethod
  /** Includes the query string. */
  readonly path: string
  /** Returns alternating header names and values. Called only if the request is sent over HTTP. */
  readonly headers: () => readonly string[]
  /** Must not be modified while the request is in flight, because a retry sends it again. */
  readonly body: Buffer | null
}

export interface RelayableRequest {
  readonly request: Omit<RelayedRequest, 'attempt' | 'isRetry'>
  /** True if the request is large or its response may be large. */
  readonly isBulk: boolean
  /** True if the client may have sent the request before. */
  readonly isRetry: boolean
}

export interface ManagerLimits {
  /** Per manager and `RequestKind`. Further requests wait for a free connection until they time out. */
  readonly connectionsMax: number
  readonly connectTimeoutMs: number
  readonly healthIntervalMs: number
  readonly healthTimeoutMs: number
}

interface ManagerOptions extends Pick<RelayLinkOptions, 'attemptClock' | 'credentials' | 'onUntrusted'> {
  /** Set for a discovered manager, which is up only while it proves that it belongs to this cluster. */
  readonly clusterId?: string | undefined
  /** Called after each successful health check over the relay connection. */
  readonly onCluster?: ((cluster: ClusterView) => void) | undefined
  /** Called after each of those checks too, once `reachableCount` is current, with the manager's cluster time. */
  readonly onReport?: ((time: number | undefined) => void) | undefined
}

export type StreamedResponse = Pick<Dispatcher.ResponseData, 'statusCode' | 'headers' | 'body'>

/** An in-flight request that is notified if its manager becomes unresponsive. */
export interface Waiting {
  /** Higher for a request that arrived later. */
  readonly number: number
  stalled(reason: string): void
}

export type ManagerChange = { readonly up: true } | { readonly up: false; readonly reason: string }

const READY = { method: 'GET', path: '/health/ready' } as const

/**
 * A manager is marked down after this many health check timeouts without any response in between. A single timeout may
 * be a stall of the local machine.
 */
const slowChecksMax = 2
/** Pause before a health check that was requested during the previous one. */
const RECHECK_MS = 50
/** How long to wait for the response headers of a stream from a manager. */
const STREAM_BEGINS_MS = 15_000
/** Idle timeout, far longer than the interval between the manager's keep-alive comments. */
const STREAM_SILENT_MS = 60_000
/** The write manager itself takes up to two seconds to report that it cannot publish. */
const PUBLISH_CHECK_MS = 4000
/**
 * Extra connect timeout for forwarded requests over TLS. A burst of requests opens many connections, and the manager
 * performs their handshakes sequentially. Health checks get no extra time, so they detect a dead manager as quickly as
 * without TLS.
 */
const HANDSHAKE_MS = 4000

/** The connections to one manager, and its health, which is checked periodically and whenever a connection fails. */
export class Manager {
  readonly address: ManagerAddress
  readonly #origin: string
  readonly #limits: ManagerLimits
  readonly #tls: ClusterTls
  /** The header that proves the cluster secret, for every HTTP request. */
  readonly #pass: Readonly<Record<string, string>>
  readonly #pools: Readonly<Record<RequestKind, Pool>>
  /** For the load balancer's own requests, such as health checks. */
  readonly #ownRequests: Pool
  /** Each stream occupies a connection until it ends. */
  readonly #streams: Pool
  /** Carries large requests and responses, so that they do not delay small ones. */
  readonly #bulk: RelayLink
  readonly #single: RelayLink
  readonly #onChange: (manager: Manager, change: ManagerChange) => void
  readonly #clusterId: string | undefined
  readonly #onCluster: ManagerOptions['onCluster']
  readonly #onReport: ManagerOptions['onReport']
  readonly #closing = new AbortController()
  #stopChecks: (() => void) | undefined
  #checking: Promise<void> | undefined
  #needsRecheck = false
  #managerCount: () => number = () => 1
  #up = false
  #reason = 'not checked yet'
  #slowChecks = 0
  /** The monotonic time of the manager's latest response to anything. */
  #respondedMs = -Infinity
  #hasAccessControl: boolean | undefined
  #reachableCount: number | undefined
  #isBypassed = false
  readonly #waiting = new TurnoverList<Waiting>()

  constructor(
    address: ManagerAddress,
    limits: ManagerLimits,
    onChange: (manager: Manager, change: ManagerChange) => void,
    { clusterId, onCluster, onReport, attemptClock, ...trust }: ManagerOptions,
  ) {
    this.address = address
    this.#limits = limits
    this.#onChange = onChange
    this.#clusterId = clusterId
    this.#onCluster = onCluster
    this.#onReport = onReport
    const { hostname, port } = new URL(address.origin)
    const connect = (own?: Pick<RelayLinkOptions, 'attemptClock'>): RelayLink =>
      new RelayLink({
        host: hostname.replace(/^\[|\]$/g, ''),
        port: Number(port === '' ? 80 : port),
        nodeId: 'load-balancer',
        random: systemRandom(),
        ...trust,
        ...own,
      })
    this.#bulk = connect()
    this.#single = connect({ attemptClock })
    this.#tls = trust.credentials?.tls
    this.#pass = trust.credentials ? { [ManagerHeader.PASS]: managerPass(trust.credentials.secrets) } : {}
    const secure = secureConnector(this.#tls, limits.connectTimeoutMs + HANDSHAKE_MS)
    this.#origin = secure === undefined ? address.origin : address.origin.replace(/^http:/, 'https:')
    this.#ownRequests = new Pool(this.#origin, { ...secureConnector(this.#tls, limits.connectTimeoutMs) })
    const connector = secure?.connect ?? buildConnector({ timeout: limits.connectTimeoutMs })
    const forwarding = {
      connections: limits.connectionsMax,
      pipelining: 1,
      ...secure,
      connect: countedConnector(connector, { isLasting: false }),
      keepAliveTimeout: 30_000,
      // `ForwardedRequest` enforces one deadline for the whole request, so the HTTP client's coarser timeouts are disabled.
      headersTimeout: 0,
      bodyTimeout: 0,
    }
    const pool = (): Pool => new Pool(this.#origin, forwarding)
    this.#pools = { common: pool(), polling: pool(), watching: pool(), verdict: pool(), other: pool() }
    this.#streams = new Pool(this.#origin, {
      ...secure,
      connect: countedConnector(connector, { isLasting: true }),
      headersTimeout: STREAM_BEGINS_MS,
      bodyTimeout: STREAM_SILENT_MS,
    })
  }

  /** @throws Error if the manager does not respond */
  upgrade(
    path: string,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<UpgradeResponse> {
    const url = new URL(path, this.address.origin)
    return requestUpgrade(url, { ...headers, ...this.#pass }, signal, secureContextOf(this.#tls))
  }

  /** @throws Error if the manager does not respond */
  stream(path: string, headers: string[], signal: AbortSignal): Promise<StreamedResponse> {
    return this.#streams.request({ method: 'GET', path, headers: this.#withPass(headers), signal })
  }

  get up(): boolean {
    return this.#up
  }

  /** As of the last successful health check; `undefined` if the manager has never been ready. */
  get hasAccessControl(): boolean | undefined {
    return this.#hasAccessControl
  }

  /** How many brokers the manager is connected to, or `undefined` if it has not reported that. */
  get reachableCount(): number | undefined {
    return this.#reachableCount
  }

  /** A bypassed manager receives a request only if no other manager can take it. */
  get isBypassed(): boolean {
    return this.#isBypassed
  }

  /** Also fails over the requests in flight. Returns false if the manager was already bypassed. */
  bypass(reason: string): boolean {
    if (this.#isBypassed) return false
    this.#isBypassed = true
    this.#failOver(reason)
    return true
  }

  /** Returns false if the manager was not bypassed. */
  restore(): boolean {
    const wasBypassed = this.#isBypassed
    this.#isBypassed = false
    return wasBypassed
  }

  /** Why the manager is down; empty if it is up. */
  get reason(): string {
    return this.#up ? '' : this.#reason
  }

  /** Registers an in-flight request, which is notified if the manager stalls before the returned function is called. */
  awaited(waiting: Waiting): () => void {
    return this.#waiting.add(waiting)
  }

  dispatch(
    { method, path, body }: HttpRequest,
    headers: string[],
    attempt: HttpAttempt,
    kind: RequestKind,
  ): void {
    const pool = this.#pools[kind]
    const hasRoom = pool.dispatch(
      { method, path, body, headers: this.#withPass(headers), reset: false },
      attempt,
    )
    if (hasRoom || pool.stats.size <= this.#limits.connectionsMax) return
    noteLimitReached({
      name: 'manager_connections',
      max: this.#limits.connectionsMax,
      remedy:
        'Further requests of the same kind wait for a connection. Add a manager, or raise LOAD_BALANCER_CONNECTIONS_MAX.',
      onlyDelays: true,
    })
  }

  /** Returns `undefined` if the link is not connected. */
  relay({ isBulk }: Pick<RelayableRequest, 'isBulk'>): RelayLink | undefined {
    const link = isBulk ? this.#bulk : this.#single
    return link.connected ? link : undefined
  }

  /** Any response shows that the manager is alive, even if its health checks wait behind other requests. */
  noteResponse(): void {
    this.#slowChecks = 0
    this.#respondedMs = systemClock.monotonic()
  }

  /** Marks the manager down, and triggers an immediate health check, unless it is only too busy to accept a connection. */
  suspect({ reason, mayBeCongestion }: Pick<UpstreamFailure, 'reason' | 'mayBeCongestion'>): void {
    const silentMs = systemClock.monotonic() - this.#respondedMs
    if (mayBeCongestion === true && silentMs < this.#limits.connectTimeoutMs) return
    this.#set({ up: false, reason })
    this.checkIfDown()
  }

  checkIfDown(): void {
    if (this.#up || this.#stopChecks === undefined) return
    this.#needsRecheck = true
    this.#startCheck()
  }

  /** Resolves with true, or with the reason why this write manager cannot publish. */
  async publishes(): Promise<true | string> {
    const signal = systemClock.timeoutSignal(PUBLISH_CHECK_MS)
    try {
      const { statusCode, body } = await this.#ownRequests.request({
        ...READY,
        headers: { ...this.#pass, [ManagerHeader.PUBLISH_CHECK]: '1' },
        signal,
      })
      await body.dump({ limit: 65_536 })
      return statusCode === 200 || 'no partition accepts messages'
    } catch (error) {
      return `the write manager does not respond (${messageOf(error)})`
    }
  }

  /**
   * Gets JSON from the manager, on behalf of the client that sent `authorization`.
   * @throws BrokerError for 401 and 403; Error for any other failure
   */
  async ask(
    path: string,
    authorization: string | undefined,
    timeoutMs = this.#limits.healthTimeoutMs,
  ): Promise<unknown> {
    const signal = systemClock.timeoutSignal(timeoutMs)
    const { statusCode, body } = await this.#ownRequests.request({
      method: 'GET',
      path,
      headers: authorization === undefined ? this.#pass : { ...this.#pass, authorization },
      signal,
    })
    const response = await body.json()
    if (statusCode === 401 || statusCode === 403) throw toBrokerError(response)
    if (statusCode !== 200) throw new Error(`HTTP error ${statusCode}`)
    return response
  }

  /**
   * Asks the manager whether the cluster requires access keys.
   * @throws Error if the manager does not return a valid response
   */
  async openness(): Promise<Openness> {
    const signal = systemClock.timeoutSignal(this.#limits.healthTimeoutMs)
    const { statusCode, body } = await this.#ownRequests.request({
      method: 'GET',
      path: '/access',
      headers: this.#pass,
      signal,
    })
    const { openness } = (await body.json()) as { readonly openness?: unknown }
    const known = OPENNESS.find((one) => one === openness)
    if (known === undefined) throw new Error(`HTTP error ${statusCode}`)
    return known
  }

  /**
   * Starts the health checks, the first one immediately.
   * @param managerCount how many managers share the requests; sent to the manager with each check
   */
  watch(managerCount: () => number): void {
    this.#managerCount = managerCount
    this.#stopChecks ??= sharedInterval(this.#limits.healthIntervalMs, () => this.#startCheck())
    this.#startCheck()
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.#stopChecks?.()
    await Promise.all([
      this.#checking,
      this.#bulk.close(),
      this.#single.close(),
      this.#ownRequests.destroy(),
      ...Object.values(this.#pools).map((pool) => pool.destroy()),
      this.#streams.destroy(),
    ])
  }

  #withPass(headers: readonly string[]): string[] {
    return headers.concat(...Object.entries(this.#pass))
  }

  #startCheck(): void {
    if (this.#checking !== undefined || this.#closing.signal.aborted) return
    this.#needsRecheck = false
    const check = this.#clusterId === undefined ? this.#checkListed() : this.#checkDiscovered()
    this.#checking = check.then(async () => {
      if (this.#needsRecheck) await delay(Math.min(RECHECK_MS, this.#limits.healthIntervalMs))
      this.#checking = undefined
      if (this.#needsRecheck) this.#startCheck()
    })
  }

  /** The relay connection is much cheaper, but only confirms that the manager is still up. HTTP decides every change. */
  async #checkListed(): Promise<void> {
    if (!this.#up || !this.#single.connected) return this.#checkOverHttp()
    this.#single.tellManagerCount(this.#managerCount())
    const asking = this.#askHealth({ withCluster: this.#onCluster !== undefined })
    // A new HTTP connection can wait behind hundreds of others, so the relay connection may show first that it is alive.
    if (this.#slowChecks > 0) return this.#checkOverHttp()
    const health = await asking
    if (this.#closing.signal.aborted) return
    if (health === 'timeout') this.#slowChecks++
    else if (health !== 'unknown' && health.isReady) this.#reported(health)
    else await this.#checkOverHttp()
  }

  /** Never uses HTTP, which would accept any server that has taken over the address of a lost machine. */
  async #checkDiscovered(): Promise<void> {
    const health = await this.#askHealth({ withCluster: true })
    if (this.#closing.signal.aborted) return
    if (health === 'timeout') return this.#timedOut()
    this.#slowChecks = 0
    if (health === 'unknown') this.#set({ up: false, reason: 'cannot be reached or authenticated' })
    else if (health.cluster === undefined || health.cluster.id !== this.#clusterId)
      this.#set({ up: false, reason: 'belongs to another cluster' })
    else if (health.isReady) this.#reported(health)
    else this.#set({ up: false, reason: 'is not ready' })
  }

  /** A response that comes too late for this check still counts as a sign of life during the next one. */
  async #askHealth(options: { readonly withCluster: boolean }): ReturnType<RelayLink['health']> {
    const { healthTimeoutMs, healthIntervalMs } = this.#limits
    const timeoutMs = slowChecksMax * (healthTimeoutMs + healthIntervalMs)
    const asked = this.#single.health(timeoutMs, options).then((health) => {
      if (typeof health === 'object') this.noteResponse()
      return health
    })
    await endedWithin([asked], healthTimeoutMs)
    const silence = this.#single.connected ? 'timeout' : 'unknown'
    return Promise.race([asked, Promise.resolve<typeof silence>(silence)])
  }

  #reported({ hasAccessControl, reachableCount, cluster, time }: ManagerHealth): void {
    this.#hasAccessControl = hasAccessControl
    this.#reachableCount = reachableCount
    if (this.#clusterId !== undefined) this.#set({ up: true })
    if (cluster !== undefined) this.#onCluster?.(cluster)
    this.#onReport?.(time)
  }

  async #timedOut(): Promise<void> {
    // After a stall of this process, timers fire before the responses that have arrived are read.
    await arrivalsSeen()
    if (this.#closing.signal.aborted) return
    if (++this.#slowChecks < slowChecksMax && this.#up) return
    const reason = `did not respond to its health check within ${this.#limits.healthTimeoutMs} ms (timeout)`
    this.#set({ up: false, reason })
    this.#failOver(reason)
  }

  #failOver(reason: string): void {
    for (const waiting of [...this.#waiting].sort((a, b) => a.number - b.number)) waiting.stalled(reason)
  }

  async #checkOverHttp(): Promise<void> {
    // Avoids AbortSignal.any(), which leaks memory: a long-lived signal retains every signal derived from it.
    const check = new AbortController()
    const abort = (): void => check.abort()
    const timer = systemClock.setTimeout(abort, this.#limits.healthTimeoutMs)
    this.#closing.signal.addEventListener('abort', abort, { once: true })
    try {
      const { statusCode, headers, body } = await this.#ownRequests.request({
        ...READY,
        headers: this.#pass,
        signal: check.signal,
      })
      await body.dump({ limit: 65_536 })
      this.noteResponse()
      if (statusCode === 200) {
        this.#hasAccessControl = headers[ManagerHeader.ACCESS_CONTROL] === 'on'
        this.#set({ up: true })
        this.#single.tellManagerCount(this.#managerCount())
      } else this.#set({ up: false, reason: `is not ready (HTTP error ${statusCode})` })
    } catch (error) {
      if (this.#closing.signal.aborted) return
      if (check.signal.aborted) {
        await this.#timedOut()
        return
      }
      this.#slowChecks = slowChecksMax
      this.#set({ up: false, reason: `cannot be reached (connection error: ${messageOf(error)})` })
    } finally {
      systemClock.clearTimeout(timer)
      this.#closing.signal.removeEventListener('abort', abort)
    }
  }

  #set(change: ManagerChange): void {
    const before = this.#up
    this.#up = change.up
    if (!change.up) this.#reason = change.reason
    if (before !== change.up) this.#onChange(this, change)
  }
}

function secureContextOf(tls: ClusterTls): SecureContext | undefined {
  return tls?.isMutual === true ? tls.context : undefined
}

/** Uses the current certificate for each new connection. Returns `undefined` without mutual TLS. */
function secureConnector(
  tls: ClusterTls,
  timeout: number,
): { readonly allowH2: false; readonly connect: buildConnector.connector } | undefined {
  if (tls?.isMutual !== true) return undefined
  return {
    // Managers speak only HTTP/1.1. A pool that may use HTTP/2 would hold its requests until a first connection is open.
    allowH2: false,
    connect: (options, done) =>
      buildConnector({ secureContext: tls.context, timeout, allowH2: false })(options, done),
  }
}
