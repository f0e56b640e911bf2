import {
  decodeJson,
  encodeJson,
  type NodeInfoResponse,
  type NodeJoinCall,
  RpcMethod,
  toBrokerError,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import { type FeatureRange, FIRST_FEATURES, toFeatureRange } from '@sluice/metadata'
import { type RpcCredentials, RpcError, RpcLink } from '@sluice/rpc'
import { addressText, type BrokerAddress } from './broker-address.js'
import { unsupported } from './call-failure.js'

/** The identity and state that a broker process reports. */
export interface NodeInfo {
  /** The id of the broker's cluster. Empty while the broker is waiting to join a cluster. */
  readonly clusterId: string
  readonly nodeUuid: string
  readonly brokerId: number | null
  readonly state: 'waiting' | 'serving'
  /**
   * The range of cluster feature levels that the broker supports. A broker that is too old to report a range gets
   * `FIRST_FEATURES`.
   */
  readonly features: FeatureRange
  /** The version of the broker-to-broker protocol that the broker uses; see `CLUSTER_PROTOCOL`. */
  readonly protocol: number
  /** The Sluice version that created the broker's data directory. Empty for versions before 0.3.0. */
  readonly since: string
}

/** An administrative connection to one broker process, whichever cluster it belongs to. */
export class NodeCalls {
  readonly #address: BrokerAddress
  readonly #link: RpcLink
  readonly #timeoutMs: number

  constructor(
    address: BrokerAddress,
    parts: {
      readonly nodeId: string
      readonly credentials: RpcCredentials | undefined
      readonly random: Random
      readonly timeoutMs: number
    },
  ) {
    this.#address = address
    this.#timeoutMs = parts.timeoutMs
    this.#link = new RpcLink({
      host: address.host,
      port: address.port,
      identity: { clusterId: '', nodeId: parts.nodeId, role: 'admin', credentials: parts.credentials },
      random: parts.random,
      limits: { connectTimeoutMs: parts.timeoutMs },
    })
  }

  /**
   * Asks the broker process for its identity and state.
   * @throws BrokerError BROKER_UNREACHABLE without a response; BROKER_REFUSED if the process is not a broker;
   * UNSUPPORTED_VERSION
   */
  async info(): Promise<NodeInfo> {
    const json = await this.#ask(RpcMethod.NODE_INFO, new Uint8Array(0))
    const { clusterId, nodeUuid, brokerId, state, protocol, features, since } = (
      typeof json === 'object' && json !== null ? json : {}
    ) as Partial<Record<keyof NodeInfoResponse, unknown>>
    if (
      typeof clusterId !== 'string' ||
      typeof nodeUuid !== 'string' ||
      nodeUuid === '' ||
      (brokerId !== null && typeof brokerId !== 'number') ||
      (state !== 'waiting' && state !== 'serving') ||
      typeof protocol !== 'number'
    )
      throw new BrokerError(
        'BROKER_REFUSED',
        `the process at ${addressText(this.#address)} is not a Sluice broker`,
        {
          outcome: 'no',
        },
      )
    return {
      clusterId,
      nodeUuid,
      brokerId,
      state,
      protocol,
      since: typeof since === 'string' ? since : '',
      features: toFeatureRange(features) ?? FIRST_FEATURES,
    }
  }

  /** Tells a broker that belongs to no cluster yet to join this one. The request is idempotent. */
  async join(join: NodeJoinCall): Promise<void> {
    await this.#ask(RpcMethod.NODE_JOIN, encodeJson(join))
  }

  close(): Promise<void> {
    return this.#link.close()
  }

  async #ask(method: number, payload: Uint8Array): Promise<unknown> {
    try {
      return decodeJson(await this.#link.request(method, payload, { timeoutMs: this.#timeoutMs }))
    } catch (error) {
      if (!(error instanceof RpcError)) throw error
      if (error.code === 'REMOTE') throw toBrokerError(error.remote)
      if (error.code === 'UNSUPPORTED_VERSION') throw unsupported(error)
      if (error.code === 'REFUSED' || error.code === 'UNTRUSTED')
        throw new BrokerError('BROKER_REFUSED', error.message, {
          component: 'broker',
          outcome: 'no',
          cause: error,
        })
      throw new BrokerError(
        'BROKER_UNREACHABLE',
        `no broker responds at ${addressText(this.#address)}: ${error.message}`,
        { component: 'broker', outcome: error.outcome, cause: error },
      )
    }
  }
}
