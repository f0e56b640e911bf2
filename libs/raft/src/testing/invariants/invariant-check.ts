import type { PeerProgress } from '../../core/progress.js'
import type {
  Configuration,
  Entry,
  HardState,
  LogIndex,
  NodeId,
  RaftMessage,
  Role,
  SnapshotMeta,
  Term,
} from '../../core/types.js'
import type { MemoryLog } from '../../storage/memory-log.js'
import type { Call } from '../call.js'
import type { SmallLimits } from '../conditions.js'

/** One group's state that survives a crash of a node. */
export interface ObservedDisk {
  readonly log: MemoryLog
  readonly hardState: HardState
}

/** A group's replica on one node, as the invariants see it. */
export interface ObservedReplica {
  readonly node: NodeId
  /** Identifies this opening of the group on the node. */
  readonly opening: number
  readonly role: Role
  readonly term: Term
  readonly leader: NodeId | 0
  readonly commit: LogIndex
  readonly applied: LogIndex
  readonly isQuiesced: boolean
  /** The active configuration, committed or not. */
  readonly configuration: Configuration
  /** The state that was passed to storage, durable or not. */
  readonly hardState: HardState
  readonly log: MemoryLog
  /** The lowest index of `log` that changed since the last `settled` call, or Infinity. */
  readonly changedFrom: number
  readonly disk: ObservedDisk
  /** Hash of all applied entries, in order. */
  readonly stateHash: number
  /** Number of pending reads. */
  readonly waitingCount: number
  /** Returns this node's ticks since the last frame from the peer, or since the node started. */
  silentTicks(peer: NodeId): number
  progress(peer: NodeId): PeerProgress | undefined
}

/** One incarnation of a group, across all its nodes. */
export interface ObservedGroup {
  /** A number that is embedded in all its commands and configurations. */
  readonly tag: number
  /** The initial configuration. */
  readonly initial: Configuration
  readonly limits: SmallLimits
  /** True if logs are retained for the slowest member. */
  readonly keepsLogs: boolean
  readonly electionTicks: number
  /** Returns the durable state on a node's disk. A destroyed node keeps its last state. */
  disk(node: NodeId): ObservedDisk | undefined
  /** Returns the durable state that a node's disk lost, until the node has recovered. */
  lostDisk(node: NodeId): ObservedDisk | undefined
  /** Returns true if a node's disk has ever lost durable state. */
  hasLost(node: NodeId): boolean
  /** Returns the running replicas. */
  replicas(): Iterable<ObservedReplica>
}

/** An invariant of a group. It keeps the history that it needs, and throws `InvariantBroken` on a violation. */
export interface InvariantCheck {
  /** Called when a replica is opened from its durable state. */
  opened?(replica: ObservedReplica): void
  /** Called after every event that changed the replica. The log may not reflect the change yet. */
  stepped?(replica: ObservedReplica): void
  /** Called after every event that leaves no pending output, so the log matches the core's state. */
  settled?(replica: ObservedReplica): void
  /** Called after each tick of the replica's host. */
  ticked?(replica: ObservedReplica): void
  /** Called when a node sends a message. */
  sent?(replica: ObservedReplica, message: RaftMessage, entries: readonly Entry[]): void
  /** Called when an entry is applied. `stateHash` already includes it. */
  applied?(replica: ObservedReplica, entry: Entry): void
  /** Called when the replica takes or restores a snapshot. */
  snapshot?(
    replica: ObservedReplica,
    meta: SnapshotMeta,
    about: { readonly stateHash: number; readonly isRestored: boolean },
  ): void
  invoked?(call: Call): void
  responded?(call: Call): void
  /** Called when all faults are healed and all members agree. */
  converged?(members: readonly ObservedReplica[]): void
}

export class InvariantBroken extends Error {
  override readonly name = 'InvariantBroken'
}

/** @throws InvariantBroken unless the condition holds */
export function holds(condition: boolean, law: string, found: () => string): asserts condition {
  if (!condition) throw new InvariantBroken(`${law}: ${found()}`)
}
