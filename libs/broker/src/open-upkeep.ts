import { RESULT_RETENTION_MS_DEFAULT, type TopicSettings } from '@sluice/domain'
import { expiryAgeMs } from '@sluice/foundation'
import {
  hasRetention,
  inheritedLimitsOf,
  isHolder,
  type MetadataState,
  settingsForTrimming,
} from '@sluice/metadata'
import { retentionStart } from '@sluice/persistence'
import type { RaftGroupId } from '@sluice/raft'
import { OutcomeRetention } from './jobs/outcome-retention.js'
import type { StoredFailures } from './dead-letters/stored-failures.js'
import type { MemberParts } from './member-parts.js'
import type { ReplicaRemoval } from './placement/replica-removal.js'
import { GroupSweep } from './replica/group-sweep.js'
import type { Partitions } from './replica/open-partitions.js'
import type { PartitionReplica } from './replica/partition-replica.js'
import { DatabaseWatch, type DatabaseWatchParts } from './health/database-watch.js'
import { DepartedConsumers } from './retention/departed-consumers.js'
import { ReplicasBySetting } from './metadata/replicas-by-setting.js'
import { AbortRemoval } from './retention/abort-removal.js'
import type { BackgroundCompression } from './retention/background-compression.js'
import { BatchJoining } from './retention/batch-joining.js'
import { openSliceUpkeep } from './retention/open-slice-upkeep.js'
import { Retention } from './retention/retention.js'
import type { SpaceReclamation } from './retention/space-reclamation.js'
import { RecentRefresh } from './metadata/recent-refresh.js'
import { expireKeys } from './retention/key-expiry.js'
import { expireTickets } from './jobs/ticket-retention.js'
import { TopicCompaction } from './retention/topic-compaction.js'

const DATABASE_TIMEOUT_MS = 5000
/** Until flushes have added this much, the newest slice is measured only after each check of the database. */
const SIZE_STEP_BYTES = 512 * 1024

interface Needs extends Pick<
  MemberParts,
  'brokerId' | 'config' | 'stores' | 'wal' | 'diskShortage' | 'latencyMeters' | 'clock' | 'random' | 'logger'
> {
  readonly partitions: Pick<Partitions, 'replicas' | 'flusher' | 'flushSeconds'>
  readonly metadata: {
    readonly source: { readonly state: MetadataState; refresh(): Promise<void> }
    readonly flusher: DatabaseWatchParts['metadata']
  }
  readonly removal: Pick<ReplicaRemoval, 'add' | 'finishedCount'>
  readonly reopen: (replica: PartitionReplica) => void
  readonly liveFailuresFrom: StoredFailures['liveFrom']
  readonly claimedFrom: StoredFailures['claimedFrom']
}

export interface Upkeep {
  readonly databaseWatch: DatabaseWatch
  /** Changes when the partitions in the database change. */
  readonly storedVersion: () => string
  readonly retention: Retention
  readonly compaction: TopicCompaction
  readonly batchJoining: BatchJoining
  readonly abortRemoval: AbortRemoval
  readonly reclamation: SpaceReclamation
  readonly compression: BackgroundCompression
  readonly departedConsumers: DepartedConsumers
  readonly outcomeRetention: OutcomeRetention
  readonly expireKeys: () => Promise<void>
  readonly expireTickets: (signal: AbortSignal) => Promise<void>
}

export function openUpkeep(needs: Needs): Upkeep {
  const { stores, clock, logger, partitions } = needs
  const databaseWatch = openDatabaseWatch(needs)
  const flushCount = (): number => partitions.flushSeconds.counts.reduce((sum, count) => sum + count, 0)
  // The checksum misses a partition that is first flushed and then removed between two checks of the database.
  const storedVersion = (): string =>
    `${flushCount()} ${needs.removal.finishedCount} ${databaseWatch.appliedChecksum}`
  const settingsOf = (topic: string): TopicSettings =>
    needs.metadata.source.state.topic(topic)?.settings ?? {}
  const refresh = (): Promise<void> => needs.metadata.source.refresh()
  const recentRefresh = new RecentRefresh(refresh, clock)
  const { reclamation, compression } = openSliceUpkeep({
    ...needs,
    storedVersion,
    sizeVersion: () =>
      `${Math.floor(partitions.flusher.flushedBytes / SIZE_STEP_BYTES)} ${databaseWatch.appliedChecksum}`,
    settingsOf,
    isGone: (groupId) => isGone(needs, groupId),
  })
  const retained = new ReplicasBySetting(partitions.replicas, hasRetention)
  const compacted = new ReplicasBySetting(
    partitions.replicas,
    ({ retentionByKey }) => retentionByKey === true,
  )
  // Every round includes the replicas that have retention. The others take turns to record arrival marks, in case
  // retention is enabled later.
  const retentionSweep = new GroupSweep({
    groups: () => partitions.replicas.values(),
    awakeGroups: () => retained.of(needs.metadata.source.state),
  })
  const retention = new Retention({
    replicas: () => retentionSweep.nextRound(),
    settingsOf: (name) => {
      const topic = needs.metadata.source.state.topic(name)
      return topic === undefined ? {} : settingsForTrimming(topic)
    },
    inheritedLimitsOf: (topic) => inheritedLimitsOf(needs.metadata.source.state, topic),
    refresh,
    startOf: (groupId, limits) => retentionStart(stores.batches, groupId, limits),
    tidy: () => reclamation.tidy(),
    clock,
    logger: logger.child({ part: 'retention' }),
  })
  return {
    databaseWatch,
    storedVersion,
    retention,
    compaction: new TopicCompaction({
      replicas: () => compacted.of(needs.metadata.source.state),
      settingsOf,
      refresh,
      clock,
      readBatches: (groupId, offset, bytesMax) => stores.batches.read(groupId, offset, bytesMax),
      logger: logger.child({ part: 'compaction' }),
    }),
    batchJoining: new BatchJoining({
      replicas: () => partitions.replicas.values(),
      settingsOf,
      afterMs: needs.config.joinBatchesAfterMs,
      stores,
      clock,
      logger: logger.child({ part: 'batch-joining' }),
    }),
    abortRemoval: new AbortRemoval({
      readBatches: (groupId, offset, bytesMax) => stores.batches.read(groupId, offset, bytesMax),
      retentionMs: needs.config.abortedRetentionMs,
      clock,
      logger: logger.child({ part: 'abort-removal' }),
    }),
    reclamation,
    compression,
    departedConsumers: new DepartedConsumers({ metadata: () => needs.metadata.source.state }),
    outcomeRetention: new OutcomeRetention({
      memoryBytesMax: needs.config.jobOutcomeBytesMax,
      diskBytesMax: needs.config.jobResultDiskBytesMax,
      isDiskFull: () => needs.diskShortage() !== undefined,
      now: () => clock.now(),
      logger: logger.child({ part: 'outcome-retention' }),
      isOpen: (replica) => partitions.replicas.get(replica.info.groupId) === replica,
      liveFailuresFrom: needs.liveFailuresFrom,
      claimedFrom: needs.claimedFrom,
      isMetadataRecent: () => recentRefresh.check(),
      predecessorsOf(consumerId) {
        const consumer = needs.metadata.source.state.consumer(consumerId)
        return consumer && (consumer.predecessors ?? []).map(({ id }) => id)
      },
      retentionMsOf(consumerId) {
        const terms = needs.metadata.source.state.consumer(consumerId)?.leases
        return terms && expiryAgeMs(clock, terms.resultRetentionMs ?? RESULT_RETENTION_MS_DEFAULT)
      },
    }),
    expireKeys: () => expireKeys(partitions.replicas, needs.metadata.source),
    async expireTickets(signal) {
      const { source } = needs.metadata
      await expireTickets({ tickets: stores.tickets, replicas: partitions.replicas, source, clock }, signal)
    },
  }
}

/** The metadata may predate a move to this broker, but the replica then has a Raft log. */
function isGone({ metadata, brokerId, wal }: Needs, groupId: number): boolean {
  const { state } = metadata.source
  const info = state.partitionByGroup(groupId)
  if (info === undefined) return state.wasRemoved(groupId)
  return !isHolder(info, brokerId) && wal.group(groupId as RaftGroupId) === undefined
}

function openDatabaseWatch({
  config,
  stores,
  latencyMeters,
  partitions,
  metadata,
  removal,
  reopen,
  logger,
}: Needs): DatabaseWatch {
  const { replicas } = partitions
  return new DatabaseWatch({
    replicas: () => replicas.values(),
    probe: () => latencyMeters.database.measure(() => stores.probe()),
    appliedIndexes: () => stores.partitions.appliedIndexes(),
    checkStateRows: (groupIds) => stores.partitions.checkStateRows(groupIds),
    mayBeOff: config.databaseMayBeOff,
    repairSchema: () => stores.repairSchema(),
    lost: reopen,
    removeIfDeleted(raftGroupId) {
      if (!replicas.has(raftGroupId) && metadata.source.state.wasRemoved(raftGroupId))
        removal.add(raftGroupId, undefined)
    },
    metadata: metadata.flusher,
    timeoutMs: DATABASE_TIMEOUT_MS,
    logger: logger.child({ part: 'database-watch' }),
  })
}
