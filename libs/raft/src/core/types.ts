import type { Brand } from '@sluice/foundation'

/** Id of a group member: a positive integer below 2^32. A process uses the same id in all its groups. */
export type NodeId = Brand<number, 'NodeId'>
/** Id of a Raft group: a positive integer below 2^32 that is never reused in a cluster. */
export type RaftGroupId = Brand<number, 'RaftGroupId'>
/** Position in the log, starting at 1. Index 0 is the position before the first entry. */
export type LogIndex = number
/** Election term, starting at 1. It is 0 before the first election. */
export type Term = number

export const EntryKind = { COMMAND: 0, NOOP: 1, CONFIGURATION: 2 } as const
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind]

/** A log entry. `data` must not be modified after the entry is proposed or received. */
export interface Entry {
  readonly index: LogIndex
  readonly term: Term
  readonly kind: EntryKind
  readonly data: Uint8Array
}

/**
 * Persistent state besides the log (Raft paper, figure 2). `vote` is 0 if no vote was cast. `commit` is only a hint.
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
 * | HEARTBEAT | committed index that all members have | | min(match, commit) | | 1: quiesce | | read round | |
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
 * The membership of a Raft group (Raft paper §6). It is a joint configuration while `votersOutgoing` is not empty:
 * elections and commitment then need separate majorities of `voters` and `votersOutgoing`. A server uses the latest
 * configuration in its log, whether or not it is committed.
 */
export interface Configuration {
  readonly voters: readonly NodeId[]
  /** The old voters (C_old) during a joint configuration. */
  readonly votersOutgoing: readonly NodeId[]
  /** Non-voting members. In a joint configuration, a learner may also be an outgoing voter. */
  readonly learners: readonly NodeId[]
  /** Learners that the leader promotes to voters once they have caught up. */
  readonly promotable: readonly NodeId[]
  /** Opaque application data, such as the members' addresses. */
  readonly context: Uint8Array
}

/** Metadata of a snapshot: its last included entry, and the configuration that the log needs to continue from there. */
export interface SnapshotMeta {
  readonly index: LogIndex
  readonly term: Term
  /** The encoded configuration at `index`. */
  readonly configuration: Uint8Array
}

/** The core's synchronous, in-memory view of the log. The storage implements it. */
export interface LogView {
  /** The truncation point: the last index of the truncated log prefix, or 0 if nothing was truncated. */
  readonly compactedIndex: LogIndex
  /** Index of the last entry, including entries that are not durable yet. */
  readonly lastIndex: LogIndex
  /** Returns the term of an entry in [compactedIndex, lastIndex], or `undefined` outside that range. */
  term(index: LogIndex): Term | undefined
  /** Returns the data size in bytes of an entry in (compactedIndex, lastIndex]. */
  sizeBytes(index: LogIndex): number
  /** The encoded configuration at `compactedIndex`, or `undefined` if that is still the initial configuration. */
  readonly baseConfiguration: Uint8Array | undefined
  /** The CONFIGURATION entries in (compactedIndex, lastIndex], in order. */
  configurationEntries(): readonly Entry[]
}

/** The work that the core asks of its host. The host processes the fields in order. */
export interface RaftOutput {
  /** Id of this write, which the host passes to `persisted` once it is durable. 0 if there is nothing to store. */
  readonly persistId: number
  readonly hardState: HardState | undefined
  /**
   * If set, the stored log is emptied and restarts after this snapshot. The state machine restores the snapshot before
   * the write is made durable, and the host then calls `appliedTo` with the snapshot's index.
   */
  readonly snapshot: SnapshotMeta | undefined
  /** If set, stored entries from this index on are discarded before `entries` are appended. */
  readonly truncateFrom: LogIndex | undefined
  readonly entries: readonly Entry[]
  /** Messages that can be sent immediately. */
  readonly sendNow: readonly RaftMessage[]
  /** Messages that may be sent only after this write and all earlier writes are durable. */
  readonly sendAfterPersist: readonly RaftMessage[]
  /**
   * The entries [applyFrom, applyTo] are committed, locally durable and ready to apply. Empty if applyTo < applyFrom.
   */
  readonly applyFrom: LogIndex
  readonly applyTo: LogIndex
  /**
   * Peers that need a snapshot because their next entries were truncated. Each is listed once, and again after
   * `snapshotFailed`.
   */
  readonly snapshotTo: readonly NodeId[]
  /** Reads that can be served once `index` is applied. */
  readonly reads: readonly { readonly token: number; readonly index: LogIndex }[]
  /** Tokens of rejected reads, for example after a change of leader. */
  readonly readsRefused: readonly number[]
  /** True when role, term or leader changed since the last output. */
  readonly stateChanged: boolean
}
