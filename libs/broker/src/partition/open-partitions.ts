import { DuplicateBudget, RecentBudget } from '@sluice/partition'
import { PartitionStore } from '@sluice/persistence'
import { Histogram, LATENCY_BOUNDS } from '@sluice/service'
import type { MemberParts } from '../member-parts.js'
import { ConsumerFetches } from './consumer-fetches.js'
import { DedupKeyPolicy, type DedupKeyPolicyParts } from './dedup-key-policy.js'
import { EarlyAnswers } from './early-answers.js'
import { LeaderCounts } from './leader-counts.js'
import { PartitionFlusher } from './partition-flusher.js'
import { PageCache } from './page-cache.js'
import { PartitionReader } from './partition-reader.js'
import type { PartitionReplica, ReplicaLimits } from './partition-replica.js'

/** Of batches that were answered when their leader had them, until a majority has them. */
const EARLY_ANSWERS_BYTES_MAX = 32 * 1024 * 1024
/** The objects of a batch in memory, with the room that the heap keeps free for them. Small batches are mostly this. */
const BATCH_OVERHEAD_BYTES = 1536

interface Needs extends Pick<
  MemberParts,
  'config' | 'database' | 'batches' | 'featureLevel' | 'diskShortage' | 'clock' | 'logger'
> {
  readonly wasDeregistered: (consumerId: number) => boolean
  readonly dedupWindowMsOf: DedupKeyPolicyParts['windowMsOf']
}

/** What all replicas of this broker share, and how consumers read them. */
export interface Partitions {
  /** The replicas that are open, by group. Only the replica set adds and removes any. */
  readonly replicas: Map<number, PartitionReplica>
  readonly limits: ReplicaLimits
  readonly store: PartitionStore
  readonly flusher: PartitionFlusher
  /** How long its transactions take. */
  readonly flushSeconds: Histogram
  readonly fetches: ConsumerFetches
}

export function openPartitions(needs: Needs): Partitions {
  const { config, database, batches, featureLevel, diskShortage, clock, logger } = needs
  const store = new PartitionStore()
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
        windowMsOf: needs.dedupWindowMsOf,
        replicas: () => replicas.values(),
      }),
      pages: new PageCache({ bytesMax: config.readCacheBytesMax }),
      earlyAnswers: new EarlyAnswers({ bytesMax: EARLY_ANSWERS_BYTES_MAX }),
      counts: new LeaderCounts(),
      clock,
      featureLevel,
      diskShortage,
    },
    store,
    flusher: new PartitionFlusher({
      store: {
        flush: async (deltas, load) => {
          const startedMs = clock.monotonic()
          await store.flush(database, deltas, load)
          flushSeconds.observe((clock.monotonic() - startedMs) / 1000)
        },
      },
      clock,
      logger,
    }),
    flushSeconds,
    fetches: new ConsumerFetches(
      new PartitionReader({
        readBatches: (groupId, offset, bytesMax) => batches.read(groupId, offset, bytesMax),
        offsetAtTime: (groupId, ms) => store.offsetAtTime(database, groupId, ms, clock.now()),
      }),
      needs.wasDeregistered,
    ),
  }
}
