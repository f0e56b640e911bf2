import type { NodeId, RaftGroupId } from '../core/types.js'
import type { SnapshotSource } from '../host/state-machine.js'
import type { SnapshotSender } from './snapshot-sender.js'

export interface Outgoing {
  readonly peer: NodeId
  readonly sender: SnapshotSender
  readonly source: SnapshotSource
}

/** The outgoing snapshot transfers, at most one per group and peer. */
export class OutgoingTransfers {
  readonly #byGroup = new Map<RaftGroupId, Map<NodeId, Outgoing>>()
  #count = 0
  #turn = 0

  get count(): number {
    return this.#count
  }

  get(group: RaftGroupId, peer: NodeId): Outgoing | undefined {
    return this.#byGroup.get(group)?.get(peer)
  }

  of(group: RaftGroupId): readonly Outgoing[] {
    return [...(this.#byGroup.get(group)?.values() ?? [])]
  }

  /** The order rotates with each call, so that the transfers share the bandwidth fairly. */
  all(): readonly Outgoing[] {
    // Every tick calls this, and nearly always without a transfer.
    if (this.#byGroup.size === 0) return []
    const all = [...this.#byGroup.values()].flatMap((peers) => [...peers.values()])
    const start = all.length === 0 ? 0 : this.#turn++ % all.length
    return [...all.slice(start), ...all.slice(0, start)]
  }

  add(outgoing: Outgoing): void {
    const { group } = outgoing.sender
    const peers = this.#byGroup.get(group) ?? new Map<NodeId, Outgoing>()
    this.#byGroup.set(group, peers)
    peers.set(outgoing.peer, outgoing)
    this.#count++
  }

  remove(outgoing: Outgoing): void {
    const { group } = outgoing.sender
    const peers = this.#byGroup.get(group)
    if (peers?.get(outgoing.peer) !== outgoing) return
    peers.delete(outgoing.peer)
    this.#count--
    if (peers.size === 0) this.#byGroup.delete(group)
  }
}
