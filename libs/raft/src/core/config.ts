import { invariant, type Random } from '@sluice/foundation'
import type { Configuration, HardState, LogIndex, LogView, NodeId, RaftGroupId } from './types.js'
import type { ConfigurationPool } from './configuration-pool.js'
import { rejectionOf, simpleConfiguration } from './configuration.js'

export interface CoreConfig {
  readonly id: NodeId
  readonly group: RaftGroupId
  /** The group's initial voters, identical on all initial members. Empty on a node that joins later. */
  readonly voters: readonly NodeId[]
  /** The group's initial learners. They receive the log, but do not count towards a quorum. */
  readonly learners?: readonly NodeId[]
  /** Limits that all Raft groups of a process share. */
  readonly limits?: CoreLimits
  /** Configuration cache that all Raft groups of a process share. */
  readonly configurations?: ConfigurationPool
  readonly random: Random
  readonly log: LogView
  /** The term, vote and commit index read from storage. Every entry in `log` must be durable. */
  readonly hardState: HardState
  /** True if this node lost durable state. It must recover from its peers before it votes. */
  readonly isRecovering?: boolean
  /** Sends the commit index with the next append or heartbeat instead of immediately. Default false. */
  readonly defersCommits?: boolean
  /** Last index that the state machine has already applied. Must be in [log.compactedIndex, log.lastIndex]. */
  readonly applied: LogIndex
}

export interface CoreLimits {
  /** Minimum election timeout, in ticks. A random delay of up to the same length is added. Default 10. */
  readonly electionTicks: number
  /** Heartbeat interval, in ticks. Must be less than `electionTicks`. Default 1. */
  readonly heartbeatTicks: number
  /** Maximum number of in-flight appends per peer. Default 64. */
  readonly inflightMessagesMax: number
  /** Maximum in-flight bytes per peer. The last append may exceed the limit. Default 8 MiB. */
  readonly inflightBytesMax: number
  /**
   * Maximum size of one append, unless it holds a single larger entry. Up to four times this size is applied in one
   * batch. Default 1 MiB.
   */
  readonly appendBytesMax: number
  /**
   * Maximum size of uncommitted entries. A proposal that would exceed it is rejected, unless every entry is committed.
   * Default 64 MiB.
   */
  readonly uncommittedBytesMax: number
  /** Maximum number of reads waiting for a read index. Further reads are rejected. Default 10,000. */
  readonly readsMax: number
  /**
   * Idle ticks after which a leader quiesces: it stops sending heartbeats until there is new activity. Default 0
   * (never).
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
  for (const limit of Object.values(limits)) invariant(limit >= 1, 'every limit must be at least 1')
  invariant(limits.heartbeatTicks < limits.electionTicks, 'heartbeatTicks must be less than electionTicks')
  return { ...limits, quiesceTicks: given.quiesceTicks ?? 0 }
}

/** Returns the group's initial configuration, which is empty on a node that joins later. */
export function initialConfiguration(config: CoreConfig): Configuration {
  const configuration = simpleConfiguration(config.voters, config.learners)
  if (config.voters.length === 0) return configuration
  const rejection = rejectionOf(configuration)
  invariant(rejection === undefined, rejection ?? '')
  return configuration
}
