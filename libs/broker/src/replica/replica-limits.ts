import type { Clock } from '@sluice/foundation'
import type { TopicRules } from '@sluice/metadata'
import type { DuplicateBudget, RecentBudget } from '@sluice/partition'
import type { EssentialWrite } from '../disk-budget.js'
import type { DedupKeyPolicy } from './dedup-key-policy.js'
import type { EarlyResponses } from './early-responses.js'
import type { LeaderCounts } from './leader-counts.js'
import type { OutcomeMemory } from './outcome-memory.js'
import type { PageCache } from './page-cache.js'

/** The limits, caches and counters that all partition replicas of a broker share. */
export interface ReplicaLimits {
  readonly unflushedBytesMax: number
  readonly recent: RecentBudget
  readonly duplicates: DuplicateBudget
  readonly dedupKeyPolicy: DedupKeyPolicy
  readonly pages: PageCache
  readonly outcomes: OutcomeMemory
  readonly earlyResponses: EarlyResponses
  readonly counts: LeaderCounts
  readonly rulesOf: (topic: string) => TopicRules
  readonly clock: Clock
  /** The highest feature level whose formats this broker may write. It never decreases. */
  readonly featureLevel: () => number
  readonly diskShortage: (write?: EssentialWrite, sizeBytes?: number) => string | undefined
}
