import { callRpc, RPC } from '@sluice/contracts'
import { backoffMs } from '@sluice/foundation'
import { RpcLink } from '@sluice/rpc'
import type { BrokerAddress } from '../broker-address.js'
import { brokerIdentity, brokerIdOf, type BrokerPeers } from '../broker-peers.js'
import type { MemberParts } from '../member-parts.js'
import type { MetadataReplica } from '../metadata/metadata-replica.js'

const TIMEOUT_MS = 2000
const SEARCH_BACKOFF = { firstMs: 500, maxMs: 4000 }
/** When a broker without a metadata leader first says whom it cannot reach, and how often it repeats that. */
const ADVICE_MS = { first: 10_000, next: 60_000 }

type HostPort = Omit<BrokerAddress, 'id'>

export interface PeerSearchParts extends Pick<
  MemberParts,
  | 'clusterId'
  | 'brokerId'
  | 'brokers'
  | 'address'
  | 'addressesGiven'
  | 'config'
  | 'clock'
  | 'random'
  | 'logger'
> {
  readonly peers: BrokerPeers
  readonly metadata: Pick<MetadataReplica, 'state' | 'leader'>
}

const textOf = ({ host, port }: HostPort): string => `${host}:${port}`

/**
 * Finds the brokers that are not at their last known addresses. The metadata cannot tell, because a new address is
 * committed only once a majority is connected. This broker tries its seeds, every address of the cluster, and the
 * addresses that the brokers there are connected to. It adopts an address only after a handshake has shown who is there.
 */
export class PeerSearch {
  readonly #parts: PeerSearchParts
  #missingIds = ''
  #searchCount = 0
  #searchAt = 0
  #adviceAt: number | undefined

  constructor(parts: PeerSearchParts) {
    this.#parts = parts
  }

  async round(signal: AbortSignal): Promise<void> {
    const { peers, metadata, brokerId, addressesGiven, clock } = this.#parts
    const { state } = metadata
    const isLoaded = state.broker(brokerId) !== undefined
    const missing = peers.disconnected.filter(({ id }) => !isLoaded || state.broker(id) !== undefined)
    this.#advise(missing)
    const missingIds = missing.flatMap(({ id }) => (addressesGiven.has(id) ? [] : [id])).join()
    if (missingIds !== this.#missingIds) this.#searchCount = this.#searchAt = 0
    this.#missingIds = missingIds
    if (missingIds === '' || clock.monotonic() < this.#searchAt) return
    await this.#search(signal)
    this.#searchAt = clock.monotonic() + backoffMs(this.#searchCount++, SEARCH_BACKOFF)
  }

  async #search(signal: AbortSignal): Promise<void> {
    const { peers, metadata, config, brokers, address } = this.#parts
    const { connected, disconnected, learned } = peers
    const tried = new Set([address, ...connected].map(textOf))
    const probe = async (candidate: HostPort): Promise<void> => {
      if (tried.has(textOf(candidate))) return
      tried.add(textOf(candidate))
      const link = this.#connect(candidate)
      await follow(link).finally(() => link.close())
    }
    const follow = async (link: RpcLink): Promise<void> => {
      const options = { timeoutMs: TIMEOUT_MS, signal }
      const response = await callRpc(link, RPC.CONNECTED_PEERS, undefined, options).catch(() => undefined)
      const wanted = response?.peers.filter(({ id }) => peers.link(id)?.connected === false) ?? []
      await Promise.all(wanted.map(probe))
    }
    const candidates = [...config.seeds, ...learned, ...disconnected, ...brokers, ...metadata.state.brokers()]
    await Promise.all([...connected.map(({ id }) => follow(peers.link(id)!)), ...candidates.map(probe)])
  }

  #connect({ host, port }: HostPort): RpcLink {
    const { peers, random } = this.#parts
    return new RpcLink({
      host,
      port,
      identity: brokerIdentity(this.#parts),
      random,
      onUp: ({ nodeId }) => {
        const id = brokerIdOf(nodeId)
        if (id !== undefined) peers.learn({ id, host, port })
      },
    })
  }

  #advise(missing: readonly BrokerAddress[]): void {
    const { metadata, clock, logger } = this.#parts
    if (missing.length === 0 || metadata.leader !== 0) {
      this.#adviceAt = undefined
      return
    }
    this.#adviceAt ??= clock.monotonic() + ADVICE_MS.first
    if (clock.monotonic() < this.#adviceAt) return
    this.#adviceAt = clock.monotonic() + ADVICE_MS.next
    logger.warn(
      { unreachable: missing.map((peer) => `${peer.id}=${textOf(peer)}`).join() },
      'waiting for brokers that are not at their last known addresses; if those have changed, restart this machine with --join and the new address of another one, or update SLUICE_BROKERS and SLUICE_BOOTSTRAP_BROKERS of separate processes',
    )
  }
}
