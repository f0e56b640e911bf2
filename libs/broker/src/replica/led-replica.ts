import type { BrokerError } from '@sluice/domain'
import type { PartitionInfo, TopicRules } from '@sluice/metadata'
import type { DedupKeys, HeldKeys, PartitionState } from '@sluice/partition'
import type { RaftGroup } from '@sluice/raft'
import type { EssentialWrite } from '../disk-budget.js'
import type { AppendLead } from './append-clock.js'
import type { CommittedConsumers } from './committed-consumers.js'
import type { MissingKeys } from './missing-keys.js'
import type { PartitionPages } from './page-cache.js'

/** What a leader and its parts use of their `PartitionReplica`, which documents the members. */
export interface LedReplica {
  readonly info: PartitionInfo
  readonly group: RaftGroup
  readonly rules: TopicRules
  readonly term: number
  readonly appliedIndex: number
  readonly logStart: number
  readonly nextOffset: number
  readonly stableOffset: number
  readonly appendTime: number
  readonly appendLead: AppendLead | undefined
  readonly dedupTime: number
  readonly shortage: string | undefined
  readonly dedupKeys: DedupKeys
  readonly heldKeys: HeldKeys
  readonly committed: Pick<PartitionState, 'lost' | 'recentOutcomes'>
  readonly pages: PartitionPages
  readonly missingKeys: MissingKeys | undefined
  readonly consumers: CommittedConsumers
  compactedIndex: number
  shortageFor(write: EssentialWrite, sizeBytes?: number): string | undefined
  notLeader(): BrokerError
}
