import {
  type AttemptClock,
  confirmationBatch,
  type ConfirmationBatch,
  failedConfirmations,
  type ProcessReport,
  decodeRelayedResponse,
  encodeRelayedRequest,
  type RelayedResponse,
  type RelayedRequest,
  RPC,
} from '@sluice/contracts'
import type { Random } from '@sluice/foundation'
import { type RpcCredentials, RpcError, RpcLink } from '@sluice/rpc'
import { FRAME_LIMITS } from './frame-limits.js'
import { decodeHealth, type ManagerHealth } from './manager-health.js'
import { RelayMethod } from './relay-method.js'

export interface RelayLinkOptions {
  readonly host: string
  readonly port: number
  /** The name of this load balancer. */
  readonly nodeId: string
  readonly random: Random
  readonly credentials?: RpcCredentials | undefined
  /** Exchanged with the manager's in every health check, and as soon as the link connects. */
  readonly attemptClock?: AttemptClock | undefined
  /** Called once for a series of connections that fail for lack of a shared cluster secret. */
  readonly onUntrusted?: (error: RpcError) => void
}

const UNDELIVERED_TIMEOUT_MS = 5000
const CONFIRM_TIMEOUT_MS = 3000
const EXCHANGE_TIMEOUT_MS = 5000

/**
 * A load balancer's multiplexed connection to one manager, over which it forwards client requests. It reconnects
 * automatically until it is closed.
 */
export class RelayLink {
  readonly #link: RpcLink
  readonly #attemptClock: AttemptClock | undefined

  constructor({ host, port, nodeId, random, credentials, attemptClock, onUntrusted }: RelayLinkOptions) {
    this.#attemptClock = attemptClock
    this.#link = new RpcLink({
      host,
      port,
      identity: { clusterId: '', nodeId, role: 'load-balancer', credentials },
      random,
      ...(onUntrusted === undefined ? {} : { onUntrusted }),
      ...(attemptClock && { onUp: () => void this.health(EXCHANGE_TIMEOUT_MS) }),
      limits: FRAME_LIMITS,
    })
  }

  /** Always false for a manager whose version accepts requests only over HTTP. */
  get connected(): boolean {
    return this.#link.connected
  }

  /** @throws RpcError if the manager did not respond. Its outcome says whether the request may have taken effect. */
  async call(request: RelayedRequest, timeoutMs: number): Promise<RelayedResponse> {
    return decodeRelayedResponse(
      await this.#link.request(RelayMethod.CALL, encodeRelayedRequest(request), { timeoutMs }),
    )
  }

  /** Tells the manager that the client of a request in flight has disconnected. */
  callerLeft(attempt: number): void {
    this.#link.send(RelayMethod.CALLER_LEFT, encodeDouble(attempt))
  }

  /** Returns `unknown` if the connection fails, or the manager's version has no such check. */
  async health(
    timeoutMs: number,
    { withCluster = false } = {},
  ): Promise<ManagerHealth | 'timeout' | 'unknown'> {
    try {
      // The second byte asks for `reachableCount` and `time`, which older load balancers cannot decode.
      const flags = Uint8Array.of(Number(withCluster), 1)
      const payload =
        this.#attemptClock === undefined ? flags : [flags, encodeDouble(this.#attemptClock.now())]
      const health = decodeHealth(await this.#link.request(RelayMethod.HEALTH, payload, { timeoutMs }))
      if (health.attempt !== undefined) this.#attemptClock?.observe(health.attempt)
      return health
    } catch (error) {
      return error instanceof RpcError && error.code === 'TIMEOUT' ? 'timeout' : 'unknown'
    }
  }

  /** Lets the manager enforce its share of each rate limit. */
  tellManagerCount(count: number): void {
    const payload = new Uint8Array(4)
    new DataView(payload.buffer).setUint32(0, count, true)
    this.#link.send(RelayMethod.MANAGER_COUNT, payload)
  }

  /** Lets a read manager shrink or delay its responses while this load balancer's clients are reading slowly. */
  tellUnsent(bytes: number): void {
    this.#link.send(RelayMethod.CLIENT_UNSENT, encodeDouble(bytes))
  }

  tellReports(reports: readonly ProcessReport[]): void {
    this.#link.send(RelayMethod.PROCESS_REPORTS, RPC.REPORT_PROCESSES.request.encode(reports))
  }

  /**
   * Reports a consume response that did not reach its client, so that its messages are requeued.
   * @throws RpcError
   */
  async undelivered(receipt: Uint8Array): Promise<void> {
    await this.#link.request(RelayMethod.UNDELIVERED, receipt, { timeoutMs: UNDELIVERED_TIMEOUT_MS })
  }

  /**
   * Confirms or renews pending deliveries, and returns the indexes of the receipts that must be retried.
   * @throws RpcError
   */
  async confirm(batch: ConfirmationBatch): Promise<readonly number[]> {
    const payload = confirmationBatch.encode(batch)
    return failedConfirmations.decode(
      await this.#link.request(RelayMethod.CONFIRM, payload, { timeoutMs: CONFIRM_TIMEOUT_MS }),
    )
  }

  close(): Promise<void> {
    return this.#link.close()
  }
}

function encodeDouble(value: number): Uint8Array {
  const bytes = new Uint8Array(8)
  new DataView(bytes.buffer).setFloat64(0, value, true)
  return bytes
}
