import type { Server } from 'node:http'
import {
  type AttemptClock,
  confirmationBatch,
  type ConfirmationBatch,
  failedConfirmations,
  type ProcessReport,
  decodeRelayedRequest,
  encodeJson,
  encodeRelayedResponse,
  type RelayedResponse,
  type RelayedRequest,
  RPC,
} from '@sluice/contracts'
import { type RpcConnection, type RpcCredentials, type RpcPeer, RpcServer } from '@sluice/rpc'
import { arrivalsSeen, type ByteParts, delay, endedWithin, messageOf, RequestTable } from '@sluice/foundation'
import { FRAME_LIMITS } from './frame-limits.js'
import { type ClusterView, encodeHealth, type ManagerHealth } from './manager-health.js'
import { RelayMethod } from './relay-method.js'

/** The client of a relayed request. */
export interface RelayedCaller {
  readonly gone: boolean
  onGone(listener: () => void): void
}

/** Returns a response even for a failure. An exception is a bug. */
export type RelayHandler = (
  request: RelayedRequest,
  caller: RelayedCaller,
) => Promise<RelayedResponse<ByteParts>>

export interface RelayServerOptions {
  /** The name of this manager. */
  readonly nodeId: string
  readonly credentials?: RpcCredentials | undefined
  readonly handle: RelayHandler
  /** Called when a consume response did not reach its client. `receipt` identifies the messages to requeue. */
  readonly undelivered: (receipt: Uint8Array) => void
  /** Confirms or renews pending deliveries, and returns the indexes of the receipts that must be retried. */
  readonly confirm?: ((batch: ConfirmationBatch) => Promise<readonly number[]>) | undefined
  /** Called with the number of managers, including this one, among which a load balancer distributes requests. */
  readonly onManagerCount?: (count: number) => void
  readonly onProcessReports?: ((reports: readonly ProcessReport[]) => void) | undefined
  /** Without it, load balancers check this manager only over HTTP. */
  readonly health?: () => ManagerHealth
  /** Passes the highest of the load balancers' attempt clocks on to the others. */
  readonly attemptClock?: AttemptClock | undefined
  /** Lets load balancers discover the other managers. */
  readonly clusterView?: (() => ClusterView) | undefined
  /** Returns how many brokers this manager is connected to. */
  readonly countReachable?: (() => number) | undefined
  /** Called when a peer is rejected because it did not prove that it knows the cluster secret. */
  readonly onUntrusted?: (peer: RpcPeer) => void
}

const CLOSE_MS = 5000
/** How long a close waits for the responses that a load balancer has not received. */
const UNSENT = { waitMs: 1000, pollMs: 10 } as const
const NO_RECEIPT = new Uint8Array(0)
const STOPPING: RelayedResponse = {
  status: 503,
  isProblem: false,
  headers: [],
  receipt: NO_RECEIPT,
  body: encodeJson({
    status: 'failure',
    code: 'SHUTTING_DOWN',
    message: 'this process is stopping',
    retriable: true,
    outcome: 'no',
  }),
}

/**
 * Serves client requests that load balancers relay over multiplexed connections. When such a connection closes, its
 * responses are lost, so its requests are treated as if their clients had disconnected.
 */
export class RelayServer {
  readonly #options: RelayServerOptions
  readonly #rpc: RpcServer
  /**
   * The waiting clients, by connection and then by attempt number, because each load balancer numbers its own attempts.
   */
  readonly #callers = new Map<RpcConnection, RequestTable<OpenCaller>>()
  /** The last report of each load balancer. */
  readonly #clientUnsent = new Map<RpcConnection, number>()
  #clientUnsentBytes = 0
  #inFlight = 0
  /** Resolves when the last request in flight ends while the server is closing. */
  readonly #drained = Promise.withResolvers<undefined>()
  #isClosing = false

  constructor(options: RelayServerOptions) {
    this.#options = options
    this.#rpc = new RpcServer({
      identity: () => ({
        clusterId: '',
        nodeId: options.nodeId,
        role: 'manager',
        credentials: options.credentials,
      }),
      handlers: {
        request: (method, payload, _peer, { connection }) => this.#request(method, payload, connection),
        message: (method, payload, _peer, connection) => {
          if (method === RelayMethod.CALLER_LEFT)
            this.#callers.get(connection)?.get(doubleOf(payload))?.leave()
          if (method === RelayMethod.CLIENT_UNSENT) this.#noteUnsent(connection, doubleOf(payload))
          if (method === RelayMethod.MANAGER_COUNT) options.onManagerCount?.(countOf(payload))
          if (method === RelayMethod.PROCESS_REPORTS)
            options.onProcessReports?.(RPC.REPORT_PROCESSES.request.decode(payload))
        },
      },
      encodeError: (error) => ({ code: 'INTERNAL', message: messageOf(error) }),
      limits: FRAME_LIMITS,
      ...(options.onUntrusted === undefined ? {} : { onUntrusted: options.onUntrusted }),
    })
  }

  /** The size of the responses that load balancers have not received. */
  get unsentBytes(): number {
    let bytes = 0
    for (const connection of this.#callers.keys()) bytes += connection.unsentBytes
    return bytes
  }

  /** The size of the responses that clients have not received, at the load balancer that has reported the most. */
  get clientUnsentBytes(): number {
    return this.#clientUnsentBytes
  }

  attach(server: Server): void {
    this.#rpc.attach(server)
  }

  /**
   * Finishes the requests in flight and rejects new ones, which another manager can serve. Then closes every
   * connection.
   */
  async close(): Promise<void> {
    this.#isClosing = true
    if (this.#inFlight > 0) await endedWithin([this.#drained.promise], CLOSE_MS)
    // Lets the last responses reach the socket.
    await arrivalsSeen()
    for (let ms = 0; ms < UNSENT.waitMs && this.unsentBytes > 0; ms += UNSENT.pollMs)
      await delay(UNSENT.pollMs)
    await this.#rpc.close()
  }

  #noteUnsent(connection: RpcConnection, bytes: number): void {
    const reports = this.#clientUnsent
    const update = (): void => void (this.#clientUnsentBytes = Math.max(0, ...reports.values()))
    const isNew = !reports.has(connection)
    reports.set(connection, bytes)
    update()
    if (isNew)
      connection.onClose(() => {
        reports.delete(connection)
        update()
      })
  }

  #request(method: number, payload: Uint8Array, connection: RpcConnection): ByteParts | Promise<ByteParts> {
    if (method === RelayMethod.CALL) {
      if (this.#isClosing) return encodeRelayedResponse(STOPPING)
      return this.#respond(decodeRelayedRequest(payload), connection)
    }
    if (method === RelayMethod.HEALTH && this.#options.health !== undefined) {
      const { isReady, hasAccessControl, time } = this.#options.health()
      const cluster = payload[0] === 1 ? this.#options.clusterView?.() : undefined
      const attempt = this.#exchangeAttempt(payload.subarray(2))
      const details = payload[1] === 1 && { reachableCount: this.#options.countReachable?.(), time, attempt }
      return encodeHealth({ isReady: isReady && !this.#isClosing, hasAccessControl, cluster, ...details })
    }
    if (method === RelayMethod.CONFIRM && this.#options.confirm !== undefined)
      return this.#options
        .confirm(confirmationBatch.decode(payload))
        .then((failed) => failedConfirmations.encode(failed))
    if (method !== RelayMethod.UNDELIVERED)
      throw new Error(`this version does not support relay method ${method}`)
    this.#options.undelivered(payload)
    return NO_RECEIPT
  }

  #exchangeAttempt(theirs: Uint8Array): number | undefined {
    if (theirs.length === 0) return undefined
    const { attemptClock } = this.#options
    attemptClock?.observe(doubleOf(theirs))
    return attemptClock?.now()
  }

  async #respond(request: RelayedRequest, connection: RpcConnection): Promise<ByteParts> {
    const callers = this.#callersOf(connection)
    const caller = new OpenCaller(connection.isClosed)
    callers.add(request.attempt, caller)
    this.#inFlight++
    try {
      const response = await this.#options.handle(request, caller)
      if (!caller.gone || response.receipt.length === 0) return encodeRelayedResponse(response)
      this.#options.undelivered(response.receipt)
      return encodeRelayedResponse({ ...response, receipt: NO_RECEIPT, isPending: undefined })
    } finally {
      callers.delete(request.attempt)
      if (--this.#inFlight === 0 && this.#isClosing) this.#drained.resolve(undefined)
    }
  }

  #callersOf(connection: RpcConnection): RequestTable<OpenCaller> {
    const known = this.#callers.get(connection)
    if (known !== undefined) return known
    const callers = new RequestTable<OpenCaller>()
    this.#callers.set(connection, callers)
    connection.onClose(() => {
      this.#callers.delete(connection)
      for (const caller of callers.values()) caller.leave()
    })
    return callers
  }
}

class OpenCaller implements RelayedCaller {
  readonly #listeners: (() => void)[] = []
  #gone: boolean

  constructor(gone: boolean) {
    this.#gone = gone
  }

  get gone(): boolean {
    return this.#gone
  }

  onGone(listener: () => void): void {
    if (this.#gone) listener()
    else this.#listeners.push(listener)
  }

  leave(): void {
    if (this.#gone) return
    this.#gone = true
    for (const listener of this.#listeners) listener()
  }
}

function countOf(payload: Uint8Array): number {
  return new DataView(payload.buffer, payload.byteOffset, payload.byteLength).getUint32(0, true)
}

function doubleOf(payload: Uint8Array): number {
  return new DataView(payload.buffer, payload.byteOffset, payload.byteLength).getFloat64(0, true)
}
