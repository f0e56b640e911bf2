import { nextSharedTick, phaseOf } from '@sluice/foundation'
import { DuplicateBudget, RecentBudget } from '@sluice/partition'
import { Histogram, LATENCY_BOUNDS } from '@sluice/service'
import type { MemberParts } from '../member-parts.js'
import { DedupKeyPolicy, type DedupKeyPolicyParts, type KeyEvictor } from './dedup-key-policy.js'
import { EarlyResponses } from './early-responses.js'
import { LeaderCounts } from './leader-counts.js'
import { OutcomeMemory } from './outcome-memory.js'
import { PartitionFlusher } from './partition-flusher.js'
import { PageCache } from './page-cache.js'
import type { PartitionReplica } from './partition-replica.js'
import type { ReplicaLimits } from './replica-limits.js'

/** Limit on the bytes that are acknowledged with `acks: leader` but not yet committed. */
const EARLY_RESPONSES_BYTES_MAX = 32 * 1024 * 1024
/** Heap overhead of one cached batch, including garbage collector headroom. It dominates the cost of small batches. */
const BATCH_OVERHEAD_BYTES = 1536

interface Needs extends Pick<
  MemberParts,
  'brokerId' | 'config' | 'stores' | 'featureLevel' | 'diskShortage' | 'clock' | 'logger'
> {
  readonly dedupWindowMsOf: DedupKeyPolicyParts['windowMsOf']
  readonly metadata: DedupKeyPolicyParts['metadata']
  readonly keyEvictor: () => KeyEvictor
  readonly rulesOf: ReplicaLimits['rulesOf']
}

export interface Partitions {
  /** The open replicas by Raft group id. Only `ReplicaSet` adds and removes entries. */
  readonly replicas: Map<number, PartitionReplica>
  readonly limits: ReplicaLimits
  readonly flusher: PartitionFlusher
  readonly flushSeconds: Histogram
}

export function openPartitions(needs: Needs): Partitions {
  const { config, stores, featureLevel, diskShortage, clock, logger } = needs
  const flushSeconds = new Histogram(LATENCY_BOUNDS)
  const replicas = new Map<number, PartitionReplica>()
  return {
    replicas,
    limits: {
      unflushedBytesMax: config.unflushedBytesMax,
      recent: new RecentBudget({
        bytesMax: config.recentBytesMax,
        heldBytesMax: config.heldBytesMax,
        batchOverheadBytes: BATCH_OVERHEAD_BYTES,
      }),
      duplicates: new DuplicateBudget(),
      dedupKeyPolicy: new DedupKeyPolicy({
        warn: (message) => logger.warn(message),
        windowMsOf: needs.dedupWindowMsOf,
        metadata: needs.metadata,
        evictor: needs.keyEvictor,
        replicas: () => replicas.values(),
      }),
      pages: new PageCache({ bytesMax: config.readCacheBytesMax }),
      outcomes: new OutcomeMemory({ store: stores.outcomes, bytesMax: config.jobOutcomeBytesMax }),
      earlyResponses: new EarlyResponses({ bytesMax: EARLY_RESPONSES_BYTES_MAX }),
      counts: new LeaderCounts(),
      rulesOf: needs.rulesOf,
      clock,
      featureLevel,
      diskShortage,
    },
    flusher: new PartitionFlusher({
      store: {
        flush: async (deltas, load) => {
          const startedMs = clock.monotonic()
          await stores.partitions.flush(deltas, load)
          flushSeconds.observe((clock.monotonic() - startedMs) / 1000)
        },
      },
      nextTick: nextSharedTick,
      phase: phaseOf(needs.brokerId),
      clock,
      logger,
    }),
    flushSeconds,
  }
}
