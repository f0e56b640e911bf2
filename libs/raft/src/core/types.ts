import type { Brand } from '@sluice/foundation'

/** Id of a Raft node: a positive integer below 2^32. A process uses the same id in all its Raft groups. */
export type NodeId = Brand<number, 'NodeId'>
/** Id of a Raft group: a positive integer below 2^32 that is never reused in a cluster. */
export type RaftGroupId = Brand<number, 'RaftGroupId'>
/** Position in a Raft log, starting at 1. Index 0 is the position before the first entry. */
export type LogIndex = number
/** A Raft election term, starting at 1. It is 0 before the first election. */
export type Term = number

export const EntryKind = { COMMAND: 0, NOOP: 1, CONFIGURATION: 2 } as const
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind]

/** A Raft log entry. `data` must not be modified after the entry is proposed or received. */
export interface Entry {
  readonly index: LogIndex
  readonly term: Term
  readonly kind: EntryKind
  readonly data: Uint8Array
}

/**
 * The state that a node persists besides its log (Raft paper, figure 2). `vote` is 0 if no vote was cast. `commit` is
 * only a hint, and may be behind the real commit index.
 */
export interface HardState {
  readonly term: Term
  readonly vote: NodeId | 0
  readonly commit: LogIndex
}

export const Role = { FOLLOWER: 0, PRE_CANDIDATE: 1, CANDIDATE: 2, LEADER: 3, LEARNER: 4 } as const
export type Role = (typeof Role)[keyof typeof Role]

export const MessageKind = {
  PRE_VOTE: 1,
  PRE_VOTE_RESPONSE: 2,
  VOTE: 3,
  VOTE_RESPONSE: 4,
  APPEND: 5,
  APPEND_RESPONSE: 6,
  HEARTBEAT: 7,
  HEARTBEAT_RESPONSE: 8,
  TIMEOUT_NOW: 9,
  READ_INDEX: 10,
  READ_INDEX_RESPONSE: 11,
  RECOVERY: 12,
  RECOVERY_RESPONSE: 13,
} as const
export type MessageKind = (typeof MessageKind)[keyof typeof MessageKind]

/**
 * A message between the nodes of one Raft group. All kinds share one flat shape, so that the code that
 * handles them stays monomorphic. Unused fields are 0 or false.
 *
 * | kind | index | logTerm | commit | reject | hint | hintTerm | context | count |
 * | --- | --- | --- | --- | --- | --- | --- | --- | --- |
 * | PRE_VOTE, VOTE | last log index | last log term | 0 | | 1: leadership transfer | | | |
 * | …_RESPONSE | | | | rejected | | | | |
 * | APPEND | previous index | previous term | leader's commit | | | | | number of entries |
 * | APPEND_RESPONSE | last index verified, or the rejected previous index | | | rejected | index to try next | term at that index | | |
 * | HEARTBEAT | committed index that all members have | term at `commit`, or 0 | min(match, commit) | | 1: quiesce | | read round | |
 * | HEARTBEAT_RESPONSE | | | | | | | read round, echoed | |
 * | TIMEOUT_NOW | | | | | | | | |
 * | READ_INDEX | | | | | | | request id | |
 * | READ_INDEX_RESPONSE | read index | | | rejected | | | request id | |
 * | RECOVERY | last log index | | | | | | recovery id | |
 * | RECOVERY_RESPONSE | configuration index | | rejoin index | | 1: the rejoin index is set | | recovery id, echoed | 1: the configuration, as an entry |
 *
 * The core only specifies the index range of an APPEND and the index of a configuration. The host attaches the
 * data when it sends the message.
 */
export interface RaftMessage {
  readonly kind: MessageKind
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  readonly index: LogIndex
  readonly logTerm: Term
  readonly commit: LogIndex
  readonly reject: boolean
  readonly hint: number
  readonly hintTerm: Term
  readonly context: number
  readonly count: number
}

/**
 * The membership of a group (Raft paper §6). It is a joint configuration while `votersOutgoing` is not empty: elections
 * and commitment then need separate majorities of `voters` and `votersOutgoing`. A server uses the latest configuration
 * in its log, whether or not it is committed.
 */
export interface Configuration {
  readonly voters: readonly NodeId[]
  /** The old voters (C_old) while a membership change uses joint consensus. Otherwise empty. */
  readonly votersOutgoing: readonly NodeId[]
  /** The group's non-voting members. During joint consensus, a learner may also be one of the old voters. */
  readonly learners: readonly NodeId[]
  /** The learners that the leader promotes to voters once they have caught up. */
  readonly promotable: readonly NodeId[]
  /** Opaque application data that is stored with the membership, such as the members' addresses. */
  readonly context: Uint8Array
}

/**
 * Metadata of a snapshot: the index and term of the last log entry that it includes, and the configuration at that
 * entry.
 */
export interface SnapshotMeta {
  readonly index: LogIndex
  readonly term: Term
  /** The encoded configuration at the snapshot's last log index. */
  readonly configuration: Uint8Array
}

/** The synchronous, in-memory view of the stored log that the core reads. */
export interface LogView {
  /** The truncation point: the last index that was removed from the start of the log, or 0 if nothing was truncated. */
  readonly compactedIndex: LogIndex
  /** Index of the last log entry, including entries that are not durable yet. */
  readonly lastIndex: LogIndex
  /** Returns the term of a log entry in [compactedIndex, lastIndex], or `undefined` outside that range. */
  term(index: LogIndex): Term | undefined
  /** Returns the data size in bytes of a log entry in (compactedIndex, lastIndex]. */
  sizeBytes(index: LogIndex): number
  /**
   * The encoded configuration at the log's truncation point (`compactedIndex`), or `undefined` if that is still the
   * initial configuration.
   */
  readonly baseConfiguration: Uint8Array | undefined
  /** Returns the configuration entries that are still in the log, in order. */
  configurationEntries(): readonly Entry[]
}

/** The I/O that the core asks of its caller, which processes the fields in order. */
export interface RaftOutput {
  /** Passed to `RaftCore.persisted` once the write is durable. 0 if there is nothing to store. */
  readonly persistId: number
  readonly hardState: HardState | undefined
  /**
   * If set, the stored log is emptied and restarts after this snapshot. The state machine restores the snapshot before
   * the write is made durable, and the caller then calls `appliedTo` with the snapshot's index.
   */
  readonly snapshot: SnapshotMeta | undefined
  /** If set, the stored log entries from this index on are discarded before `entries` are appended. */
  readonly truncateFrom: LogIndex | undefined
  readonly entries: readonly Entry[]
  readonly sendNow: readonly RaftMessage[]
  /** Messages that may be sent only after this output's log write and all earlier writes are durable. */
  readonly sendAfterPersist: readonly RaftMessage[]
  /** The entries [applyFrom, applyTo] are committed and locally durable. The range is empty if applyTo < applyFrom. */
  readonly applyFrom: LogIndex
  readonly applyTo: LogIndex
  /** Peers that need truncated entries. Each is listed once, and again after `snapshotFailed`. */
  readonly snapshotTo: readonly NodeId[]
  /** Confirmed linearizable reads. Each can be served once the log is applied up to its `index`. */
  readonly reads: readonly { readonly token: number; readonly index: LogIndex }[]
  /** The tokens of rejected reads. */
  readonly readsRefused: readonly number[]
  /** True if this node's role, term or leader changed since the previous output. */
  readonly stateChanged: boolean
}
