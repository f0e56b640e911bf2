import type { Entry, NodeId, Role, SnapshotMeta, Term } from '../core/types.js'

/** The replicated state machine of a group. It receives each entry once, in log order, on one thread. */
export interface StateMachine {
  /**
   * Applies committed, locally durable entries of all kinds. It must not throw: a failed command is a result like any
   * other. It may keep references to the entries' data.
   */
  apply(entries: readonly Entry[]): void
  /**
   * Called when the role, term or leader changes. Proposals from an earlier term may still be committed or discarded.
   */
  stateChanged(state: GroupState): void
  /**
   * Opens the latest snapshot, for a member whose next entries were truncated. It must create one if no snapshot
   * reaches the start of the log. A group without this method must keep its log for the slowest member.
   */
  openSnapshot?(): Promise<SnapshotSource>
  /**
   * Replaces the state with a snapshot, and closes the source. A durable state machine must have persisted the new
   * state before the promise resolves. No entries are applied in the meantime.
   */
  restore?(source: SnapshotSource): Promise<void>
}

export interface GroupState {
  readonly role: Role
  readonly term: Term
  /** The current leader, or 0 if it is unknown. */
  readonly leader: NodeId | 0
}

/** A complete, immutable snapshot, such as a file. */
export interface SnapshotSource {
  readonly meta: SnapshotMeta
  readonly sizeBytes: number
  /** Reads up to `lengthMax` bytes at `offset`. Returns at least one byte, except at the end. */
  read(offset: number, lengthMax: number): Promise<Uint8Array>
  close(): Promise<void>
}

/** Transfers snapshots between processes on behalf of the host. */
export interface SnapshotCarrier {
  /** Sends `source` to the peer, or updates the transfer in progress. The carrier closes the source. */
  offer(transfer: SnapshotTransfer, source: SnapshotSource): void
  /** Processes a frame from a peer's carrier. */
  receive(from: NodeId, frame: Uint8Array): void
  /** Advances the carrier's timers by one host tick. */
  tick(): void
  peerDown(peer: NodeId): void
  /** Cancels the transfers of a group that was closed on this node. */
  cancel(group: number): void
  close(): Promise<void>
}

export interface SnapshotTransfer {
  readonly group: number
  readonly uuid: Uint8Array
  readonly peer: NodeId
  readonly term: Term
}
