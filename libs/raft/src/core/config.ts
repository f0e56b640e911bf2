import { invariant, type Random } from '@sluice/foundation'
import type { Configuration, HardState, LogIndex, LogView, NodeId, RaftGroupId } from './types.js'
import type { ConfigurationPool } from './configuration-pool.js'
import { rejectionOf, simpleConfiguration } from './configuration.js'

export interface CoreConfig {
  readonly id: NodeId
  readonly group: RaftGroupId
  /** Identical on all initial members. Empty on a node that joins later. */
  readonly voters: readonly NodeId[]
  readonly learners?: readonly NodeId[]
  /** Shared by all groups of a process. */
  readonly limits?: CoreLimits
  /** Shared by all groups of a process. */
  readonly configurations?: ConfigurationPool
  readonly random: Random
  readonly log: LogView
  /** As read from storage. Every entry in `log` must be durable too. */
  readonly hardState: HardState
  /** True if this node lost its log or votes. It must recover from its peers before it votes. */
  readonly isRecovering?: boolean
  /** See `GroupSettings.defersCommits`. */
  readonly defersCommits?: boolean
  /** See `GroupSettings.appliesInBulk`. */
  readonly appliesInBulk?: boolean
  /** See `RaftHostOptions.isReluctant`. */
  readonly isReluctant?: (() => boolean) | undefined
  /** Returns for how many election timeouts to wait for a peer: more than 1 while its messages may be delayed. */
  readonly timeoutsFor?: ((peer: NodeId) => number) | undefined
  /** Must be in [log.compactedIndex, log.lastIndex]. */
  readonly applied: LogIndex
}

export interface CoreLimits {
  /** Minimum election timeout. A random delay of up to the same length is added. Default 10. */
  readonly electionTicks: number
  /** Must be less than `electionTicks`. Default 1. */
  readonly heartbeatTicks: number
  /** Unacknowledged appends per peer. Default 64. */
  readonly inflightMessagesMax: number
  /** Unacknowledged bytes per peer. The last append may exceed the limit. Default 8 MiB. */
  readonly inflightBytesMax: number
  /**
   * An append may exceed this size only if it has a single entry. Up to four times this size is applied in one batch.
   * Default 1 MiB.
   */
  readonly appendBytesMax: number
  /** A proposal that would exceed it is rejected, unless every entry is committed. Default 64 MiB. */
  readonly uncommittedBytesMax: number
  /** Pending linearizable reads. Further reads are rejected. Default 10,000. */
  readonly readsMax: number
  /** Idle ticks after which a leader stops sending heartbeats until there is new activity. Default 0 (never). */
  readonly quiesceTicks: number
}

const MIB = 1024 * 1024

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

export function initialConfiguration(config: CoreConfig): Configuration {
  const configuration = simpleConfiguration(config.voters, config.learners)
  if (config.voters.length === 0) return configuration
  const rejection = rejectionOf(configuration)
  invariant(rejection === undefined, rejection ?? '')
  return configuration
}
