import {
  decodeRelayedResponse,
  encodeRelayedCall,
  type RelayedResponse,
  type RelayedCall,
} from '@sluice/contracts'
import type { Random } from '@sluice/foundation'
import { type RpcCredentials, type RpcError, RpcLink } from '@sluice/rpc'
import { FRAME_LIMITS } from './frame-limits.js'
import { RelayMethod } from './relay-method.js'

export interface RelayLinkOptions {
  readonly host: string
  readonly port: number
  /** The name of this load balancer. */
  readonly nodeId: string
  readonly random: Random
  /** The credentials with which this load balancer and the managers authenticate each other. */
  readonly credentials?: RpcCredentials | undefined
  /** Called when the manager and this load balancer share no cluster secret. It is called once until that changes. */
  readonly onUntrusted?: (error: RpcError) => void
}

const UNDELIVERED_TIMEOUT_MS = 5000

/** A load balancer's connection to one manager. It reconnects automatically until it is closed. */
export class RelayLink {
  readonly #link: RpcLink

  constructor({ host, port, nodeId, random, credentials, onUntrusted }: RelayLinkOptions) {
    this.#link = new RpcLink({
      host,
      port,
      identity: { clusterId: '', nodeId, role: 'load-balancer', credentials },
      random,
      ...(onUntrusted === undefined ? {} : { onUntrusted }),
      limits: FRAME_LIMITS,
    })
  }

  /** Always false for a manager whose version accepts requests only over HTTP. */
  get connected(): boolean {
    return this.#link.connected
  }

  /** @throws RpcError if the manager did not respond. Its outcome says whether the request may have taken effect. */
  async call(call: RelayedCall, timeoutMs: number): Promise<RelayedResponse> {
    return decodeRelayedResponse(
      await this.#link.request(RelayMethod.CALL, encodeRelayedCall(call), { timeoutMs }),
    )
  }

  /** Tells the manager that the client of a request in flight has disconnected. */
  callerLeft(tryNumber: number): void {
    const payload = new Uint8Array(8)
    new DataView(payload.buffer).setFloat64(0, tryNumber, true)
    this.#link.send(RelayMethod.CALLER_LEFT, payload)
  }

  /** Tells the manager among how many managers this load balancer distributes the same kind of requests. */
  tellManagerCount(count: number): void {
    const payload = new Uint8Array(4)
    new DataView(payload.buffer).setUint32(0, count, true)
    this.#link.send(RelayMethod.MANAGER_COUNT, payload)
  }

  /** Reports that the response with this receipt did not reach the client. @throws RpcError if the report failed */
  async undelivered(receipt: Uint8Array): Promise<void> {
    await this.#link.request(RelayMethod.UNDELIVERED, receipt, { timeoutMs: UNDELIVERED_TIMEOUT_MS })
  }

  close(): Promise<void> {
    return this.#link.close()
  }
}
