import { type ByteParts, invariant, type Random } from '@sluice/foundation'
import { RPC, RpcMethod } from '@sluice/contracts'
import { RUNNING_LEVELS, versionSupports } from '@sluice/metadata'
import type { FramePriority, NodeId, RaftHost, RaftTransport, TransportWindow } from '@sluice/raft'
import type { RpcIdentity, RpcLink, RpcLinkOptions } from '@sluice/rpc'
import type { Logger } from 'pino'
import type { BrokerAddress } from './broker-address.js'
import type { BrokerConfig } from './config.js'
import { PeerLink } from './peer-link.js'

interface PeerParts {
  readonly self: number
  /** This broker's address, which it announces on each connection. */
  readonly address?: Omit<BrokerAddress, 'id'>
  /** The brokers whose address is configured, and is therefore never learned. */
  readonly addressesGiven?: ReadonlySet<number>
  readonly identity: RpcIdentity
  readonly random: Random
  readonly logger: Logger
  readonly onRefused?: RpcLinkOptions['onRefused']
}

/** Keeps a link to each other broker, shared by all Raft groups. */
export class BrokerPeers implements RaftTransport {
  readonly #links = new Map<number, { readonly address: BrokerAddress; readonly link: PeerLink }>()
  /** What `update` and `learn` were last told about each peer. */
  readonly #listed = new Map<number, BrokerAddress>()
  readonly #learned = new Map<number, BrokerAddress>()
  readonly #parts: PeerParts
  readonly #fenced = new Set<number>()
  readonly #versions = new Map<number, string>()
  /** The peers whose latest connection is to a version that `mayReplicateWith` rejects. */
  readonly #outdated = new Set<number>()
  #isClosed = false
  #host: Pick<RaftHost, 'peerDown' | 'windowOpened'> | undefined

  constructor(parts: PeerParts) {
    this.#parts = parts
  }

  reportTo(host: Pick<RaftHost, 'peerDown' | 'windowOpened'>): void {
    this.#host = host
  }

  get connected(): readonly BrokerAddress[] {
    return [...this.#links.values()].flatMap(({ address, link }) => (link.main.connected ? [address] : []))
  }

  get disconnected(): readonly BrokerAddress[] {
    return [...this.#links.values()].flatMap(({ address, link }) => (link.main.connected ? [] : [address]))
  }

  /** The version of each connected peer. */
  get versions(): ReadonlyMap<number, string> {
    return new Map([...this.#versions].filter(([id]) => this.link(id)?.connected === true))
  }

  /** Includes addresses that were not used, because a connection to the previous one still seemed to work. */
  get learned(): readonly BrokerAddress[] {
    return [...this.#learned.values()]
  }

  /** Reconnects to any peer whose listed address has changed. An unchanged one may be older than a learned one. */
  update(addresses: Iterable<BrokerAddress>): void {
    for (const address of addresses) {
      if (!isSame(this.#listed.get(address.id), address)) this.#connect(address)
      this.#listed.set(address.id, address)
    }
  }

  /**
   * Connects to a broker that has announced itself or was found, unless it is connected. That broker may have moved, or
   * joined while this one was down, and this one may need it in order to learn that from the metadata.
   */
  learn(address: BrokerAddress): void {
    if (this.#isClosed || this.#parts.addressesGiven?.has(address.id) === true) return
    this.#learned.set(address.id, address)
    if (this.link(address.id)?.connected !== true) this.#connect(address)
  }

  /** Permanently disconnects from a broker that has been removed from the cluster. */
  fence(brokerId: number): void {
    if (this.#fenced.has(brokerId)) return
    this.#fenced.add(brokerId)
    void this.#links.get(brokerId)?.link.close()
    this.#links.delete(brokerId)
    this.#learned.delete(brokerId)
    this.#versions.delete(brokerId)
    this.#outdated.delete(brokerId)
  }

  /** The frame waits for `flush`. */
  send(peer: NodeId, frame: ByteParts, priority: FramePriority): boolean {
    const link = this.#raftLink(peer)
    if (link === undefined) return false
    return priority === 'urgent' ? link.sendUrgent(frame) : link.main.enqueue(RpcMethod.RAFT, frame)
  }

  windowOf(peer: NodeId): TransportWindow | undefined {
    return this.#links.get(peer)?.link.main.window
  }

  /** Needs no `flush`, because snapshots are sent outside the Raft host's rounds. */
  sendSnapshotFrame(peer: NodeId, frame: Uint8Array): boolean {
    return this.#raftLink(peer)?.main.send(RpcMethod.RAFT, frame) ?? false
  }

  sendParts(peer: NodeId, parts: readonly Uint8Array[], priority: FramePriority): boolean {
    return this.send(peer, parts, priority)
  }

  /** Sends the buffered frames. The Raft host calls it after each round. */
  flush(): void {
    for (const { link } of this.#links.values()) link.main.flush()
  }

  link(peer: number): RpcLink | undefined {
    return this.#links.get(peer)?.link.main
  }

  /** For small requests that decide whether a peer is alive, or measure its clock. */
  urgentLink(peer: number): RpcLink | undefined {
    return this.#links.get(peer)?.link.urgent
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(Array.from(this.#links.values(), ({ link }) => link.close()))
    this.#links.clear()
  }

  #raftLink(peer: NodeId): PeerLink | undefined {
    return this.#outdated.has(peer) ? undefined : this.#links.get(peer)?.link
  }

  #connect(address: BrokerAddress): void {
    const known = this.#links.get(address.id)
    if (address.id === this.#parts.self || this.#fenced.has(address.id) || isSame(known?.address, address))
      return
    void known?.link.close()
    this.#links.set(address.id, { address, link: this.#open(address) })
  }

  #open(address: BrokerAddress): PeerLink {
    const { identity, random, logger, onRefused, address: own } = this.#parts
    invariant(identity.role === 'broker', 'peer connections use the broker role')
    return new PeerLink({
      host: address.host,
      port: address.port,
      identity,
      random,
      expectNode: nodeName(address.id),
      ...(onRefused === undefined ? {} : { onRefused }),
      onUp: ({ build }) => {
        this.#versions.set(address.id, build)
        if (mayReplicateWith(build)) this.#outdated.delete(address.id)
        else this.#outdated.add(address.id)
        logger.info({ peer: address.id }, 'connected to a broker')
        if (own !== undefined)
          this.link(address.id)?.send(RpcMethod.PEER_ADDRESS, RPC.PEER_ADDRESS.request.encode(own))
      },
      onUnsupported: (err) =>
        logger.error({ peer: address.id, err }, 'a peer broker runs an incompatible version'),
      onUntrusted: (err) =>
        logger.error({ peer: address.id, err }, 'this broker and a peer do not trust each other'),
      onDown: (error) => {
        logger.debug({ peer: address.id, err: error }, 'connection to a broker is down')
        this.#host?.peerDown(address.id as NodeId)
      },
      onRoom: () => this.#host?.windowOpened(),
    })
  }
}

/**
 * Returns true if this broker exchanges Raft frames with one of this version. A version that supports none of the running
 * levels could misread the entries that follow a raise, which does not wait for it.
 */
export function mayReplicateWith(version: string): boolean {
  return versionSupports(version, RUNNING_LEVELS.min)
}

function isSame(known: BrokerAddress | undefined, { host, port }: BrokerAddress): boolean {
  return known?.host === host && known.port === port
}

export function brokerIdentity({
  clusterId,
  brokerId,
  config,
}: {
  readonly clusterId: string
  readonly brokerId: number
  readonly config: Pick<BrokerConfig, 'credentials'>
}): RpcIdentity {
  return { clusterId, nodeId: nodeName(brokerId), role: 'broker', credentials: config.credentials }
}

export function nodeName(brokerId: number): string {
  return `broker-${brokerId}`
}

/** Returns `undefined` if the handshake's node name is not a broker's. */
export function brokerIdOf(nodeId: string): number | undefined {
  const match = /^broker-([1-9][0-9]{0,9})$/.exec(nodeId)
  return match === null ? undefined : Number(match[1])
}
