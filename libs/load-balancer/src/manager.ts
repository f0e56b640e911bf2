import type { SecureContext } from 'node:tls'
import { buildConnector, type Dispatcher, Pool } from 'undici'
import { delay, entropy, messageOf, TurnoverMap } from '@sluice/foundation'
import { type HttpMethod, ManagerHeader, type RelayedCall, toBrokerError } from '@sluice/contracts'
import { RelayLink, type RelayLinkOptions } from '@sluice/relay'
import { OPENNESS, type Openness } from '@sluice/service'
import type { ManagerAddress } from './address.js'
import type { Attempt } from './attempt.js'
import { requestUpgrade, type UpgradeAnswer } from './upgrade.js'

type ClusterTls = NonNullable<RelayLinkOptions['credentials']>['tls']

/** What an attempt puts on the wire. */
export interface UpstreamRequest {
  readonly method: HttpMethod
  /** Path and query. */
  readonly path: string
  /** Names and values in turn. Asked only of calls that go over HTTP. */
  readonly headers: () => readonly string[]
  /** Not changed while the call lives, since it may be sent again. */
  readonly body: Buffer | null
  /** The same call for a manager that takes relayed ones. `undefined`: it always goes over HTTP. */
  readonly relayed: RelayedRequest | undefined
}

export interface RelayedRequest {
  readonly call: Omit<RelayedCall, 'tryNumber' | 'isRetry'>
  /** It is large, or its answer may be. */
  readonly isBulk: boolean
}

export interface ManagerLimits {
  /** Connections to one manager; calls beyond them wait for one, within their time-out. */
  readonly connectionsMax: number
  readonly connectTimeoutMs: number
  /** Time between two health checks of a manager, milliseconds. */
  readonly healthIntervalMs: number
  /** How long a health check may take, milliseconds. */
  readonly healthTimeoutMs: number
}

/** An answer that goes on. */
export type StreamedAnswer = Pick<Dispatcher.ResponseData, 'statusCode' | 'headers' | 'body'>

/** Told when a manager that it waits for does not react any more. */
export interface Waiting {
  /** No other that waits has it. */
  readonly number: number
  stalled(reason: string): void
}

export type ManagerChange = { readonly up: true } | { readonly up: false; readonly reason: string }

const READY = { method: 'GET', path: '/health/ready' } as const

/** A slow check may be a stall of this machine; two in a row are a manager that does not answer. */
const slowChecksMax = 2
/** How many health checks come in quick succession while a manager has never been ready. */
const STARTING_CHECKS_MAX = 200
/** A manager that did not begin a stream by then is given up. Milliseconds. */
const STREAM_BEGINS_MS = 15_000
/** Far longer than a manager lets a stream be silent. Milliseconds. */
const STREAM_SILENT_MS = 60_000
/** The write manager itself takes up to two seconds to say no. Milliseconds. */
const PUBLISH_CHECK_MS = 4000
/**
 * Calls have so much longer to connect with TLS. A burst of them opens many connections, whose handshakes the manager does
 * one after the other. Health checks find a manager that is gone as soon as without TLS. Milliseconds.
 */
const HANDSHAKE_MS = 4000

/**
 * One manager: its connections, and whether it is believed to serve. Belief comes from a health check
 * (GET /health/ready) twice a second and, at once, from connections that fail.
 */
export class Manager {
  readonly address: ManagerAddress
  /** `http://host:port`, or `https:` where processes use TLS between each other. */
  readonly #origin: string
  readonly #limits: ManagerLimits
  readonly #tls: ClusterTls
  readonly #pool: Pool
  /** For questions of the load balancer's own. */
  readonly #questions: Pool
  /** Of streams, which keep their connections. */
  readonly #streams: Pool
  /** For large calls, which hold up no others here. */
  readonly #bulk: RelayLink
  readonly #single: RelayLink
  readonly #onChange: (manager: Manager, change: ManagerChange) => void
  readonly #closing = new AbortController()
  #wake = new AbortController()
  #watching: Promise<void> | undefined
  #managerCount: () => number = () => 1
  #up = false
  #reason = 'not checked yet'
  #slowChecks = 0
  #hasAccessControl: boolean | undefined
  readonly #waiting = new TurnoverMap<number, Waiting>()

  constructor(
    address: ManagerAddress,
    limits: ManagerLimits,
    onChange: (manager: Manager, change: ManagerChange) => void,
    trust: Pick<RelayLinkOptions, 'credentials' | 'onUntrusted'>,
  ) {
    this.address = address
    this.#limits = limits
    this.#onChange = onChange
    const { hostname, port } = new URL(address.origin)
    const connect = (): RelayLink =>
      new RelayLink({
        host: hostname.replace(/^\[|\]$/g, ''),
        port: Number(port === '' ? 80 : port),
        nodeId: 'load-balancer',
        random: entropy(),
        ...trust,
      })
    this.#bulk = connect()
    this.#single = connect()
    this.#tls = trust.credentials?.tls
    const secure = secureConnector(this.#tls, limits.connectTimeoutMs + HANDSHAKE_MS)
    this.#origin = secure === undefined ? address.origin : address.origin.replace(/^http:/, 'https:')
    this.#questions = new Pool(this.#origin, { ...secureConnector(this.#tls, limits.connectTimeoutMs) })
    this.#pool = new Pool(this.#origin, {
      connections: limits.connectionsMax,
      pipelining: 1,
      connectTimeout: limits.connectTimeoutMs,
      ...secure,
      keepAliveTimeout: 30_000,
      // A call has one deadline, which its owner keeps; the client's own, coarser ones are off.
      headersTimeout: 0,
      bodyTimeout: 0,
    })
    this.#streams = new Pool(this.#origin, {
      connectTimeout: limits.connectTimeoutMs,
      ...secure,
      headersTimeout: STREAM_BEGINS_MS,
      bodyTimeout: STREAM_SILENT_MS,
    })
  }

  /** Asks for a WebSocket. @throws Error when it does not answer */
  upgrade(
    path: string,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<UpgradeAnswer> {
    return requestUpgrade(new URL(path, this.address.origin), headers, signal, secureContextOf(this.#tls))
  }

  /** @throws Error when it does not answer */
  stream(path: string, headers: string[], signal: AbortSignal): Promise<StreamedAnswer> {
    return this.#streams.request({ method: 'GET', path, headers, signal })
  }

  get up(): boolean {
    return this.#up
  }

  /** What the manager reported when it was last ready; `undefined` if it has never been ready. */
  get hasAccessControl(): boolean | undefined {
    return this.#hasAccessControl
  }

  /** Why it is not up; the empty string when it is. */
  get reason(): string {
    return this.#up ? '' : this.#reason
  }

  /** @param waiting told should the manager stall, until `settled` is called for it */
  awaited(waiting: Waiting): void {
    this.#waiting.set(waiting.number, waiting)
  }

  dispatch({ method, path, body }: UpstreamRequest, headers: string[], attempt: Attempt): void {
    this.#pool.dispatch({ method, path, body, headers, reset: false }, attempt)
  }

  /** The connection for a relayed call; `undefined` while there is none, as with version 0.2.0. */
  relay({ isBulk }: Pick<RelayedRequest, 'isBulk'>): RelayLink | undefined {
    const link = isBulk ? this.#bulk : this.#single
    return link.connected ? link : undefined
  }

  settled(waiting: Waiting): void {
    this.#waiting.delete(waiting.number)
  }

  /** A call found the manager gone: skipped from now on, and checked at once. */
  suspect(reason: string): void {
    this.#set({ up: false, reason })
    this.#wake.abort()
  }

  /** Asks a write manager whether messages can be published; resolves with the reason when they cannot. */
  async publishes(): Promise<true | string> {
    const signal = AbortSignal.timeout(PUBLISH_CHECK_MS)
    try {
      const { statusCode, body } = await this.#questions.request({
        ...READY,
        headers: { [ManagerHeader.PUBLISH_CHECK]: '1' },
        signal,
      })
      await body.dump({ limit: 65_536 })
      return statusCode === 200 || 'no partition accepts messages'
    } catch (error) {
      return `the write manager does not respond (${messageOf(error)})`
    }
  }

  /**
   * What the manager answers at a path of its own.
   * @param authorization of the client that wants to know
   * @throws BrokerError when it refuses the client; Error when it does not answer, or with a failure
   */
  async ask(
    path: string,
    authorization: string | undefined,
    timeoutMs = this.#limits.healthTimeoutMs,
  ): Promise<unknown> {
    const signal = AbortSignal.timeout(timeoutMs)
    const { statusCode, body } = await this.#questions.request({
      method: 'GET',
      path,
      headers: authorization === undefined ? {} : { authorization },
      signal,
    })
    const answer = await body.json()
    if (statusCode === 401 || statusCode === 403) throw toBrokerError(answer)
    if (statusCode !== 200) throw new Error(`HTTP error ${statusCode}`)
    return answer
  }

  /** Whether clients of the cluster need keys. @throws Error when it does not answer */
  async openness(): Promise<Openness> {
    const signal = AbortSignal.timeout(this.#limits.healthTimeoutMs)
    const { statusCode, body } = await this.#questions.request({ method: 'GET', path: '/access', signal })
    const { openness } = (await body.json()) as { readonly openness?: unknown }
    // A manager of such a version itself.
    if (statusCode === 404) return 'older'
    const known = OPENNESS.find((one) => one === openness)
    if (known === undefined) throw new Error(`HTTP error ${statusCode}`)
    return known
  }

  /**
   * Begins the health checks; the first takes place at once.
   * @param managerCount how many managers are given the same calls in turn, which each of them is told
   */
  watch(managerCount: () => number): void {
    this.#managerCount = managerCount
    this.#watching ??= this.#watch()
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.#wake.abort()
    await this.#watching
    await Promise.all([
      this.#bulk.close(),
      this.#single.close(),
      this.#questions.destroy(),
      this.#pool.destroy(),
      this.#streams.destroy(),
    ])
  }

  async #watch(): Promise<void> {
    for (let checks = 1; !this.#closing.signal.aborted; checks++) {
      this.#wake = new AbortController()
      await this.#check()
      // A suspicion that came up during the check wants a check of its own, a moment later. So does a manager that is
      // starting along with this process.
      const isStarting = this.#hasAccessControl === undefined && checks < STARTING_CHECKS_MAX
      const pauseMs =
        this.#wake.signal.aborted || isStarting
          ? Math.min(50, this.#limits.healthIntervalMs)
          : this.#limits.healthIntervalMs
      // Closing aborts both.
      const pause = this.#wake.signal.aborted ? this.#closing.signal : this.#wake.signal
      await delay(pauseMs, pause).catch(() => undefined)
    }
  }

  async #check(): Promise<void> {
    // Not AbortSignal.any(): every signal made from one that lives as long as the process stays in its memory.
    const check = new AbortController()
    const abort = (): void => check.abort()
    const timer = setTimeout(abort, this.#limits.healthTimeoutMs)
    this.#closing.signal.addEventListener('abort', abort, { once: true })
    try {
      const { statusCode, headers, body } = await this.#questions.request({ ...READY, signal: check.signal })
      await body.dump({ limit: 65_536 })
      this.#slowChecks = 0
      if (statusCode === 200) {
        this.#hasAccessControl = headers[ManagerHeader.ACCESS_CONTROL] === 'on'
        this.#set({ up: true })
        this.#single.tellManagerCount(this.#managerCount())
      } else this.#set({ up: false, reason: `is not ready (HTTP error ${statusCode})` })
    } catch (error) {
      if (this.#closing.signal.aborted) return
      const isLate = check.signal.aborted
      this.#slowChecks = isLate ? this.#slowChecks + 1 : slowChecksMax
      if (this.#slowChecks < slowChecksMax && this.#up) return
      const reason = isLate
        ? `did not respond to its health check within ${this.#limits.healthTimeoutMs} ms (timeout)`
        : `cannot be reached (connection error: ${messageOf(error)})`
      this.#set({ up: false, reason })
      if (isLate) for (const waiting of [...this.#waiting.values()]) waiting.stalled(reason)
    } finally {
      clearTimeout(timer)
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

/** With the certificate as it is when a connection is made. `undefined`: no TLS. */
function secureConnector(
  tls: ClusterTls,
  timeout: number,
): { readonly connect: buildConnector.connector } | undefined {
  if (tls?.isMutual !== true) return undefined
  return {
    connect: (options, done) => buildConnector({ secureContext: tls.context, timeout })(options, done),
  }
}
