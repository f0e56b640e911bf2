import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { SluiceError } from '../sluice-error.js'
import { backOffMs } from './back-off.js'
import { readCaFile } from './ca-file.js'
import { parseProxy } from './connector.js'
import { Endpoint } from './endpoint.js'
import { findReady } from './find-ready.js'
import { IdlePolls } from './idle-polls.js'
import { intendedWaitOf } from './intended-wait.js'
import { KeyCache, type KeyFunction } from './key-cache.js'
import { SilentConnectionError } from './probe.js'
import { type Attempt, jsonBody, type Reply, type RequestBody } from './request.js'
import { RequestPacer } from './request-pacer.js'
import { inDoubt } from './response.js'
import { type StartupOptions, StartupWait } from './startup-wait.js'
import { TopicPurposes } from './topic-purposes.js'
import type { ClusterAddress } from './cluster-address.js'

export interface RequestOptions {
  /** The monotonic time after which the request is no longer retried, in milliseconds. */
  readonly deadline: number
  /** How long the cluster may wait for messages before it responds (long polling), in milliseconds. */
  readonly waitMs?: number
  readonly signal?: AbortSignal | undefined
  /**
   * Lets the request wait while many others of its kind are in flight. Publishing and consuming never do. A request that
   * waits on purpose, such as a long poll, must not be paced, because it would hold up the others.
   */
  readonly isPaced?: boolean
  /** Pass one to be able to retry a POST request later. Default: a new key. */
  readonly idempotencyKey?: string
  /** True if a request with the same `idempotencyKey` has been sent before. */
  readonly isRetry?: boolean
  /** Called with the error of every failed attempt, including attempts that are retried. */
  readonly onFailure?: (error: SluiceError) => void
}

type Request = Omit<Attempt, 'isRetry' | 'timeoutMs' | 'signal'>

/** Exceeds the load balancer's default timeout of 15 s, so that the client receives the load balancer's error first. */
const RESPONSE_TIMEOUT_MS = 30_000
/** How long a request waits at one of several addresses, once all of them have been silent. */
const BUSY_WAIT_MS = 15_000
const CONNECT_MS = 5000
export const DEFAULT_TIMEOUT_MS = 60_000
/** Each request in flight occupies a connection, and many systems allow a process only 1024 open files. */
const PACED = { laneMax: 64, sharedMax: 128, totalMax: 512 }
/** Error codes after which the client fails over to the next address. */
const FAILOVER_CODES = new Set([
  'UNREACHABLE',
  'NOT_SLUICE',
  'SHUTTING_DOWN',
  'MANAGER_UNAVAILABLE',
  'OVERLOADED',
])

/**
 * Error codes of a machine that may be cut off from the others. The cause may also be a single partition, so only the
 * failed request moves to the next address, and the others follow once it succeeds there.
 */
const DETOUR_CODES = new Set(['NO_QUORUM', 'TIMEOUT', 'NOT_READY'])

export class ClusterRequests {
  readonly startup: StartupWait
  readonly purposes = new TopicPurposes()
  readonly idlePolls = new IdlePolls()
  readonly #endpoints: readonly Endpoint[]
  readonly #onRetry: ((error: SluiceError) => void) | undefined
  readonly #keys: KeyCache | undefined
  readonly #pacer: RequestPacer
  #current = 0
  #wasReached = false

  /**
   * @param addresses at least one; they are tried in order
   * @throws Error when the CA file cannot be read or has no usable certificate; TypeError for an invalid proxy
   */
  constructor(
    addresses: readonly ClusterAddress[],
    {
      key,
      onRetry,
      caFile,
      proxy,
      transport,
      timeoutMs,
      startupTimeoutMs,
    }: StartupOptions & {
      /** Only a function is used here. A fixed key is part of each address. */
      readonly key?: string | KeyFunction | undefined
      readonly proxy?: string | URL | undefined
      readonly caFile?: string | undefined
      readonly transport?: 'auto' | 'http' | undefined
    },
  ) {
    this.startup = new StartupWait({ timeoutMs, startupTimeoutMs, onRetry })
    this.#onRetry = onRetry
    this.#pacer = new RequestPacer(PACED, timeoutMs ?? DEFAULT_TIMEOUT_MS)
    this.#keys = typeof key === 'function' ? new KeyCache(key) : undefined
    const ca = caFile === undefined ? {} : { ca: readCaFile(caFile) }
    const connect = { timeout: CONNECT_MS, ...ca, proxy: parseProxy(proxy) }
    const parts = { connect, mayConnect: transport !== 'http' }
    this.#endpoints = addresses.map((address) => new Endpoint(address, parts))
  }

  /** True if requests currently use a WebSocket connection, over which they arrive in the order of sending. */
  get isConnected(): boolean {
    return this.#endpoints[this.#current]!.isConnected
  }

  /**
   * Sends a POST request with an idempotency key, so that it takes effect only once even if it is retried.
   * @param path the URL path, without a leading slash
   * @throws SluiceError the last failure, with outcome `unknown` if any attempt may have taken effect; or the abort
   * reason of `signal`
   */
  post(path: string, fields: object, options: RequestOptions): Promise<Reply> {
    return this.postBody(path, jsonBody(fields), options)
  }

  /** Like `post`, for a body that contains message values. */
  postBody(path: string, body: RequestBody, options: RequestOptions): Promise<Reply> {
    const { idempotencyKey = newKey() } = options
    return this.#send({ method: 'POST', path, body, idempotencyKey }, options)
  }

  /** Like `post`, for the PUT, PATCH and DELETE requests that are safe to retry. */
  send(
    method: 'PUT' | 'PATCH' | 'DELETE',
    path: string,
    fields: object | undefined,
    options: RequestOptions,
  ): Promise<Reply> {
    return this.#send({ method, path, body: fields && jsonBody(fields), idempotencyKey: newKey() }, options)
  }

  /**
   * Sends any API request. Except for GET, a request that may have taken effect is not retried. One that asks the
   * cluster to wait is never paced.
   * @throws SluiceError
   */
  request(
    method: Attempt['method'],
    path: string,
    body: object | undefined,
    options: RequestOptions,
  ): Promise<Reply> {
    const request = {
      method,
      path: path.replace(/^\//, ''),
      body: body && jsonBody(body),
      idempotencyKey: undefined,
    }
    const { waitMs, waits } = intendedWaitOf(path, body)
    return this.#send(request, waits ? { ...options, waitMs, isPaced: false } : options, method === 'GET')
  }

  /** Returns whether any address passes its readiness check. Later requests go to that address. */
  async isReady(): Promise<boolean> {
    const current = this.#current
    const index = await findReady(this.#endpoints, current)
    if (index === undefined) return false
    // Another request may have failed over in the meantime.
    if (this.#current === current) this.#current = index
    this.#wasReached = true
    return true
  }

  /** Closes the WebSocket connections once their requests have ended. */
  close(): void {
    for (const endpoint of this.#endpoints) endpoint.close()
  }

  #send(request: Request, options: RequestOptions, mayRepeat = true): Promise<Reply> {
    const startedAt = performance.now()
    if (options.isPaced !== true) return this.#repeat(request, options, mayRepeat, startedAt)
    const paced = { lane: laneOf(request), startedAt, deadline: options.deadline, signal: options.signal }
    return new Promise((resolve, reject) => {
      const sendInSlot = (deadline: number): Promise<unknown> =>
        new Promise((freeSlot, fail) => {
          const onFailure = (error: SluiceError): void => {
            options.onFailure?.(error)
            // The request now waits for brokers to join, which the others may not need.
            if (error.code === 'NOT_ENOUGH_BROKERS') freeSlot(undefined)
          }
          const sent = this.#repeat(request, { ...options, deadline, onFailure }, mayRepeat, startedAt)
          sent.then(freeSlot, fail)
          resolve(sent)
        })
      this.#pacer.run(paced, sendInSlot).catch(reject)
    })
  }

  async #repeat(
    { method, path, body, idempotencyKey }: Request,
    { deadline, waitMs = 0, signal, onFailure, isRetry: wasSent = false }: RequestOptions,
    mayRepeat: boolean,
    startedAt: number,
  ): Promise<Reply> {
    let isInDoubt = false
    let unusableCount = 0
    let silentCount = 0
    let detour: number | undefined
    for (let failures = 1; ; failures++) {
      const index = detour ?? this.#current
      try {
        const timeoutMs = RESPONSE_TIMEOUT_MS + waitMs
        const isRetry = wasSent || failures > 1
        const busyUntil = this.#busyUntil(deadline, silentCount)
        const request = { method, path, body, idempotencyKey, isRetry, timeoutMs, busyUntil, signal }
        const endpoint = this.#endpoints[index]!
        const keys = this.#keys
        const response = await (keys === undefined
          ? endpoint.send(request)
          : sendWithKey(endpoint, request, keys))
        this.#wasReached = this.startup.hasSucceeded = true
        if (detour !== undefined) this.#current = detour
        return response
      } catch (error) {
        if (!(error instanceof SluiceError)) throw error
        onFailure?.(error)
        isInDoubt ||= error.outcome === 'unknown'
        this.#wasReached ||= error.code !== 'UNREACHABLE' && error.code !== 'KEY_UNAVAILABLE'
        if (error.code === 'UNREACHABLE' && error.outcome === 'unknown') silentCount++
        // An address with an untrusted certificate is useless, but another address may work.
        const isUnusable = error.code === 'UNREACHABLE' && !error.retriable
        unusableCount = isUnusable ? unusableCount + 1 : 0
        const mayRetry = error.retriable || (isUnusable && unusableCount < this.#endpoints.length)
        const pauseMs = error.retryAfterMs + backOffMs(failures)
        const lastTryAt = this.#wasReached
          ? deadline
          : Math.min(deadline, startedAt + this.startup.firstContactMs)
        const isOver = performance.now() + pauseMs > lastTryAt
        // This address accepts new connections, whereas the idle ones to the next address may have been dropped too.
        const mayReconnect = failures === 1 && error.cause instanceof SilentConnectionError
        // Fail over even if this request is not retried, so that the next one does not go to the same address.
        const isLast = !mayRetry || isOver || (isInDoubt && !mayRepeat)
        const mayBeCutOff = DETOUR_CODES.has(error.code)
        const failsOver = FAILOVER_CODES.has(error.code) && !mayReconnect
        const next = (index + 1) % this.#endpoints.length
        if ((failsOver || (mayBeCutOff && isLast)) && this.#current === index) this.#current = next
        if (mayBeCutOff || (failsOver && detour !== undefined)) detour = next
        if (isLast) throw isInDoubt ? inDoubt(error) : error
        this.#onRetry?.(error)
        await delay(pauseMs, undefined, signal === undefined ? {} : { signal })
      }
    }
  }

  /** Leaving a silent address helps only if another one responds. Once all have been silent, the cluster is probably busy. */
  #busyUntil(deadline: number, silentCount: number): number {
    const { length } = this.#endpoints
    if (length === 1) return deadline
    return silentCount < length ? 0 : Math.min(deadline, performance.now() + BUSY_WAIT_MS)
  }
}

/** Names the operation and its topic. Of a job's id, only the part before the first colon counts, such as its partition. */
function laneOf({ method, path }: Request): string {
  return `${method} ${path.replace(/\?.*|(?::|%3A)[^/?]*/g, '')}`
}

/**
 * Sends a request with the result of the key function. If the cluster rejects that key, and the function then returns
 * another one, the request is sent once more.
 */
async function sendWithKey(endpoint: Endpoint, request: Attempt, keys: KeyCache): Promise<Reply> {
  const key = await keys.get(request.signal)
  endpoint.useKey(key)
  try {
    return await endpoint.send(request)
  } catch (error) {
    if (!(error instanceof SluiceError) || error.code !== 'UNAUTHENTICATED') throw error
    keys.discard(key)
    // The caller decides whether a request that may have taken effect is safe to retry.
    if (error.outcome === 'unknown')
      throw new SluiceError(error.code, error.message, { retriable: true, outcome: 'unknown', cause: error })
    const renewed = await keys.get(request.signal)
    if (renewed === key) throw error
    endpoint.useKey(renewed)
    return endpoint.send({ ...request, isRetry: true })
  }
}

export function newKey(): string {
  // Unlike `randomBytes`, this draws from a buffer, which makes it several times faster.
  return randomUUID().replaceAll('-', '')
}
