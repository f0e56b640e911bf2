import {
  callRpc,
  type NodeInfoResponse,
  type NodeJoinCall,
  RPC,
  type Rpc,
  toBrokerError,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import { type FeatureRange, FIRST_FEATURES, toFeatureRange } from '@sluice/metadata'
import { type RpcCredentials, RpcError, RpcLink } from '@sluice/rpc'
import { addressText, type BrokerAddress } from './broker-address.js'
import { unsupported } from './call-failure.js'

type NodeInfo = NodeInfoResponse & { readonly features: FeatureRange; readonly since: string }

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

  /** @throws BrokerError BROKER_UNREACHABLE, UNSUPPORTED_VERSION, or BROKER_REFUSED if the process is not a broker */
  async info(): Promise<NodeInfo> {
    const info = await this.#ask(RPC.NODE_INFO, undefined)
    return { ...info, since: info.since ?? '', features: toFeatureRange(info.features) ?? FIRST_FEATURES }
  }

  async join(join: NodeJoinCall): Promise<void> {
    await this.#ask(RPC.NODE_JOIN, join)
  }

  close(): Promise<void> {
    return this.#link.close()
  }

  async #ask<Request, Response>(rpc: Rpc<Request, Response>, request: Request): Promise<Response> {
    try {
      return await callRpc(this.#link, rpc, request, { timeoutMs: this.#timeoutMs })
    } catch (error) {
      if (error instanceof BrokerError && error.code === 'BAD_UPSTREAM_ANSWER')
        throw new BrokerError(
          'BROKER_REFUSED',
          `the process at ${addressText(this.#address)} is not a Sluice broker`,
          { outcome: 'no', cause: error },
        )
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
