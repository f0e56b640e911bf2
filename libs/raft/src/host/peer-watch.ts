import type { NodeId } from '../core/types.js'

/** A peer's arriving bytes replace its messages for at most this many election timeouts: they may be for other groups. */
const RECEIVING_TIMEOUTS = 8
/**
 * A process that has missed `ticksMin` ticks may share an overloaded machine with its peers. It waits for `timeouts`
 * election timeouts, during `factor` times the length of its stall, and at most during `ticksMax`.
 */
const STALL = { ticksMin: 2, timeouts: 2, factor: 8, ticksMax: 50 } as const

interface PeerState {
  silentTicks: number
  /** For how many more ticks a frame counts as arriving. */
  receivingTicks: number
  isDown: boolean
}

/** Failure detector: a peer is down after too many ticks without a frame from it. */
export class PeerWatch {
  readonly #peers = new Map<NodeId, PeerState>()
  readonly #silentTicksMax: number
  readonly #receivingTicks: number
  readonly #onDown: (peer: NodeId) => void
  readonly #onUp: (peer: NodeId) => void
  /** For how many more ticks this process counts as having stalled. */
  #stalledTicks = 0

  constructor(parts: {
    readonly silentTicksMax: number
    readonly receivingTicks: number
    readonly onDown: (peer: NodeId) => void
    readonly onUp: (peer: NodeId) => void
  }) {
    this.#silentTicksMax = parts.silentTicksMax
    this.#receivingTicks = parts.receivingTicks
    this.#onDown = parts.onDown
    this.#onUp = parts.onUp
  }

  peers(): IterableIterator<NodeId> {
    return this.#peers.keys()
  }

  downPeers(): NodeId[] {
    const down: NodeId[] = []
    for (const [id, { isDown }] of this.#peers) if (isDown) down.push(id)
    return down
  }

  isUp(id: NodeId): boolean {
    return this.#peers.get(id)?.isDown === false
  }

  /** @param skippedTicks see `heard` */
  add(peers: Iterable<NodeId>, skippedTicks = 0): void {
    for (const peer of peers)
      if (!this.#peers.has(peer))
        this.#peers.set(peer, { silentTicks: 0 - skippedTicks, receivingTicks: 0, isDown: false })
  }

  retain(peers: ReadonlySet<NodeId>): void {
    for (const peer of this.#peers.keys()) if (!peers.has(peer)) this.#peers.delete(peer)
  }

  /** Returns true if all peers are up, and none can time out within this many ticks. */
  staysUpFor(ticks: number): boolean {
    for (const { isDown, silentTicks } of this.#peers.values())
      if (isDown || silentTicks + ticks >= this.#silentTicksMax) return false
    return true
  }

  /**
   * Returns false if the peer is not known to share a group with this node.
   * @param skippedTicks the ticks that have already passed, but are yet to be counted
   */
  heard(from: NodeId, skippedTicks = 0): boolean {
    const peer = this.#peers.get(from)
    if (peer === undefined) return false
    peer.silentTicks = 0 - skippedTicks
    if (!peer.isDown) return true
    peer.isDown = false
    this.#onUp(from)
    return true
  }

  /** Part of a frame keeps a peer up, but does not bring it back: the frame may be from a process that has exited. */
  receiving(from: NodeId, skippedTicks = 0): void {
    const peer = this.#peers.get(from)
    if (peer === undefined || peer.isDown) return
    peer.silentTicks = 0 - skippedTicks
    peer.receivingTicks = this.#receivingTicks
  }

  /** Reports ticks that passed while this process was not running. */
  missed(ticks: number): void {
    if (ticks < STALL.ticksMin) return
    this.#stalledTicks = Math.min(this.#stalledTicks + STALL.factor * ticks, STALL.ticksMax)
  }

  /** Returns for how many election timeouts a group should wait for a message from this peer. */
  timeoutsFor(id: NodeId): number {
    const peer = this.#peers.get(id)
    if (peer?.isDown !== false) return 1
    return peer.receivingTicks > 0 ? RECEIVING_TIMEOUTS : this.#timeouts
  }

  lost(id: NodeId): void {
    const peer = this.#peers.get(id)
    if (peer === undefined || peer.isDown) return
    peer.isDown = true
    this.#onDown(id)
  }

  tick(): void {
    for (const [id, peer] of this.#peers) {
      if (peer.receivingTicks > 0) peer.receivingTicks--
      if (++peer.silentTicks >= this.#timeouts * this.#silentTicksMax) this.lost(id)
    }
    if (this.#stalledTicks > 0) this.#stalledTicks--
  }

  get #timeouts(): number {
    return this.#stalledTicks > 0 ? STALL.timeouts : 1
  }
}
