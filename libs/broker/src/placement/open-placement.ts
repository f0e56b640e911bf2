import { toError } from '@sluice/foundation'
import type {
  MetadataCommand,
  MetadataResult,
  MetadataState,
  MoveReport,
  PartitionInfo,
} from '@sluice/metadata'
import type { RaftGroupId, RaftHost } from '@sluice/raft'
import type { Copying } from '../copying/open-copying.js'
import type { MemberParts } from '../member-parts.js'
import { loadWithKeys } from '../repair/key-gaps.js'
import { partitionLoader } from '../repair/partition-loads.js'
import type { Partitions } from '../replica/open-partitions.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { sendReports } from './move-reports.js'
import { PartitionCloser } from './partition-closer.js'
import { ReplicaMover } from './replica-mover.js'
import { ReplicaRemoval } from './replica-removal.js'
import { ReplicaSet, type ReplicaSetParts } from './replica-set.js'

interface Needs extends Pick<
  MemberParts,
  'brokerId' | 'clusterId' | 'config' | 'stores' | 'wal' | 'clock' | 'logger' | 'onFatal'
> {
  readonly host: RaftHost
  readonly partitions: Partitions
  readonly copying: Pick<Copying, 'snapshots' | 'recovery' | 'logRecovery' | 'repair' | 'states'>
  readonly metadata: {
    readonly state: MetadataState
    refresh(): Promise<void>
    propose(command: MetadataCommand): Promise<MetadataResult>
  }
  readonly rollbacks: NonNullable<ReplicaSetParts['rollbacks']>
  readonly isMetadataReplayed: () => boolean
  readonly failedOffsets: (partition: PartitionInfo) => Promise<readonly number[]>
  readonly removeReceived: (groupId: number) => Promise<void>
  /** The id of the move in which each replica was dropped, by Raft group id. */
  readonly dropped: Map<number, number>
}

export interface Placement {
  readonly replicas: ReplicaSet
  readonly removal: ReplicaRemoval
  readonly mover: ReplicaMover
  readonly closer: PartitionCloser
  /** Reopens, in the background, a replica whose state no longer matches the database. */
  readonly reopen: (replica: PartitionReplica) => void
  /** Reports to the metadata which moved replicas have been deleted. */
  readonly reportDropped: () => Promise<void>
}

export function openPlacement(needs: Needs): Placement {
  const { brokerId, config, clock, logger, partitions, metadata, onFatal } = needs
  const removal = openRemoval(needs)
  const replicas = openReplicaSet(needs, removal)
  const reopen = (replica: PartitionReplica): void => {
    replicas.reopen(replica).catch((error: unknown) => onFatal(toError(error)))
  }
  partitions.flusher.onStale(reopen)
  needs.copying.repair.onStale((groupId) => {
    const replica = replicas.get(groupId)
    if (replica !== undefined) reopen(replica)
  })
  needs.copying.repair.onSkipped((groupId) => {
    const replica = replicas.get(groupId)
    if (replica !== undefined) replica.missingKeys = undefined
  })
  needs.copying.repair.onReadable((groupId) => {
    if (needs.copying.states.unloadable.has(groupId))
      replicas
        .whileClosed(groupId, () => Promise.resolve())
        .catch((error: unknown) => onFatal(toError(error)))
  })
  const propose = async (command: MetadataCommand): Promise<void> => {
    const result = await metadata.propose(command)
    // A rejection means that the metadata has changed. The next round uses the new state.
    if ('error' in result)
      logger.debug({ command, rejection: result.error }, 'the metadata rejected a command')
  }
  const report = (reports: readonly MoveReport[]): Promise<void> => sendReports(reports, propose)
  const mover = new ReplicaMover({ brokerId, replicas, report, clock, logger })
  const closer = new PartitionCloser({
    refresh: () => metadata.refresh(),
    failedOffsets: needs.failedOffsets,
    state: () => metadata.state,
    replica: (groupId) => partitions.replicas.get(groupId),
    propose,
    clock,
    graceMs: config.closedPartitionGraceMs,
    logger,
  })
  const reportDropped = (): Promise<void> => {
    const at = clock.now()
    return report(
      Array.from(replicas.unconfirmed, (groupId) => ({ kind: 'replica-dropped', at, groupId, brokerId })),
    )
  }
  return { replicas, removal, mover, closer, reopen, reportDropped }
}

function openRemoval({
  host,
  partitions,
  stores,
  wal,
  copying,
  removeReceived,
  dropped,
  logger,
}: Needs): ReplicaRemoval {
  return new ReplicaRemoval({
    host,
    owner: partitions.flusher,
    store: stores.removals,
    dropped,
    logged: () => wal.groups(),
    removeReceived(groupId) {
      if (copying.states.unloadable.delete(groupId)) copying.repair.findings.forget(`${groupId}`)
      return removeReceived(groupId)
    },
    logger,
  })
}

function openReplicaSet(needs: Needs, removal: ReplicaRemoval): ReplicaSet {
  const { brokerId, clusterId, stores, wal, logger, host, partitions, copying } = needs
  const { limits, flusher } = partitions
  const load = partitionLoader(
    async (groupIds) => {
      // A replica that returns to this broker starts empty, so its leftover batches are deleted first.
      await stores.leftovers.deleteOf(groupIds)
      return loadWithKeys((some) => stores.partitions.loadAll(some), copying.repair, groupIds)
    },
    copying.repair,
    copying.states,
    (groupId, until) => {
      replicas.whileClosed(groupId, () => until).catch((error: unknown) => needs.onFatal(toError(error)))
    },
  )
  const replicas: ReplicaSet = new ReplicaSet({
    brokerId,
    clusterId,
    host,
    replicas: partitions.replicas,
    store: {
      load,
      drop: (groupId, moveId) => stores.partitions.drop(groupId, moveId),
    },
    limits,
    owner: flusher,
    snapshots: copying.snapshots,
    recovery: copying.recovery,
    logRecovery: copying.logRecovery,
    removal,
    removeReceived: needs.removeReceived,
    logDurable: () => new Promise((resolve) => wal.append([], resolve)),
    dropped: needs.dropped,
    rollbacks: needs.rollbacks,
    mayOpen: (groupId) => wal.group(groupId as RaftGroupId) !== undefined || needs.isMetadataReplayed(),
    logger,
  })
  return replicas
}
