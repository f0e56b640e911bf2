import { invariant, type Random } from '@sluice/foundation'
import type { Configuration, HardState, LogIndex, LogView, NodeId, RaftGroupId } from './types.js'
import type { ConfigurationPool } from './configuration-pool.js'
import { rejectionOf, simpleConfiguration } from './configuration.js'

export interface CoreConfig {
  readonly id: NodeId
  readonly group: RaftGroupId
  /** The Raft group's initial voters, identical on all initial members. Empty on a node that joins later. */
  readonly voters: readonly NodeId[]
  /**
   * The Raft group's initial learners (non-voting members). They receive the log, but do not count towards a quorum.
   */
  readonly learners?: readonly NodeId[]
  /** The timeouts and size limits that all Raft groups of a process share. */
  readonly limits?: CoreLimits
  /** The cache of membership configurations that all Raft groups of a process share. */
  readonly configurations?: ConfigurationPool
  readonly random: Random
  readonly log: LogView
  /** The Raft term, vote and commit index read from storage. Every entry in `log` must be durable too. */
  readonly hardState: HardState
  /** True if this node lost its Raft log or votes from disk. It must recover from its peers before it votes. */
  readonly isRecovering?: boolean
  /**
   * If true, the leader sends a new commit index to its followers with the next append or heartbeat instead of
   * immediately. Default false.
   */
  readonly defersCommits?: boolean
  /** Last Raft log index that the state machine has already applied. Must be in [log.compactedIndex, log.lastIndex]. */
  readonly applied: LogIndex
}

export interface CoreLimits {
  /** Minimum election timeout, in timer ticks. A random delay of up to the same length is added. Default 10. */
  readonly electionTicks: number
  /** The leader's heartbeat interval, in timer ticks. Must be less than `electionTicks`. Default 1. */
  readonly heartbeatTicks: number
  /** Maximum number of unacknowledged append messages from the leader to one peer. Default 64. */
  readonly inflightMessagesMax: number
  /**
   * Maximum size of the unacknowledged log entries sent to one peer. The last append message may exceed the limit.
   * Default 8 MiB.
   */
  readonly inflightBytesMax: number
  /**
   * Maximum size of the log entries in one append message, unless it holds a single larger entry. Up to four times this
   * size is applied to the state machine in one batch. Default 1 MiB.
   */
  readonly appendBytesMax: number
  /**
   * Maximum total size of a leader's uncommitted log entries. A proposal that would exceed it is rejected, unless every
   * entry is committed. Default 64 MiB.
   */
  readonly uncommittedBytesMax: number
  /**
   * Maximum number of linearizable reads that may wait for the leader's confirmation (Raft's ReadIndex). Further reads
   * are rejected. Default 10,000.
   */
  readonly readsMax: number
  /**
   * Number of idle timer ticks after which a Raft leader quiesces: it stops sending heartbeats until there is new
   * activity. Default 0 (never).
   */
  readonly quiesceTicks: number
}

const MIB = 1024 * 1024

/** Validates the given limits and fills in defaults for the missing ones. */
export function limitsOf(given: Partial<CoreLimits>): CoreLimits {
  const limits = {
    electionTicks: given.electionTicks ?? 10,
    heartbeatTicks: given.heartbeatTicks ?? 1,
    inflightMessagesMax: given.inflightMessagesMax ?? 64,
    inflightBytesMax: given.inflightBytesMax ?? 8 * MIB,
    appendBytesMax: given.appendBytesMax ?? MIB,
    uncommittedBytesMax: given.uncommittedBytesMax ?? 64 * MIB,
    readsMax: given.readsMax ?? 10_000,
  }
  for (const limit of Object.values(limits))
    invariant(limit >= 1, 'every Raft limit except quiesceTicks must be at least 1')
  invariant(limits.heartbeatTicks < limits.electionTicks, 'heartbeatTicks must be less than electionTicks')
  return { ...limits, quiesceTicks: given.quiesceTicks ?? 0 }
}

/** Returns the Raft group's initial membership configuration, which is empty on a node that joins later. */
export function initialConfiguration(config: CoreConfig): Configuration {
  const configuration = simpleConfiguration(config.voters, config.learners)
  if (config.voters.length === 0) return configuration
  const rejection = rejectionOf(configuration)
  invariant(rejection === undefined, rejection ?? '')
  return configuration
}
