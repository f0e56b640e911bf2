import { type NodeId, type RaftGroupId, RaftHost, type SnapshotExchange } from '@sluice/raft'
import { sharedInterval, systemClock } from '@sluice/foundation'
import type { BrokerPeers } from '../broker-peers.js'
import type { MemberParts } from '../member-parts.js'
import type { Partitions } from '../replica/open-partitions.js'
import type { LogRecovery } from './log-recovery.js'
import type { PartitionCatchUp } from './partition-catch-up.js'
import { snapshotExchange } from './partition-snapshot-exchange.js'
import { SnapshotArrivals } from './snapshot-arrivals.js'

interface Needs extends Pick<
  MemberParts,
  'brokerId' | 'nodeUuid' | 'starts' | 'wal' | 'marks' | 'snapshots' | 'random' | 'logger' | 'onFatal'
> {
  readonly peers: BrokerPeers
  readonly partitions: Pick<Partitions, 'replicas'>
  readonly catchUp: PartitionCatchUp
  readonly isStallShared: () => boolean
  readonly logRecovery: Pick<LogRecovery, 'rolledBack' | 'isStale'>
  readonly fitness: { readonly isImpaired: boolean }
}

export interface OpenedRaftHost {
  readonly host: RaftHost
  readonly exchange: SnapshotExchange
  readonly arrivals: SnapshotArrivals
  readonly removeReceived: (groupId: number) => Promise<void>
}

/** Creates the Raft host and the snapshot exchange together, because each calls the other. */
export function openRaftHost(needs: Needs): OpenedRaftHost {
  const { brokerId, starts, wal, snapshots, random, logger, onFatal, peers, partitions, catchUp } = needs
  const exchange = snapshotExchange({
    snapshots,
    peers,
    host: () => host,
    arrived: (groupId, from, source) => arrivals.arrived(groupId, from, source),
    random,
    logger,
    onFatal,
  })
  const host = new RaftHost({
    nodeId: brokerId as NodeId,
    epoch: starts,
    store: wal,
    transport: peers,
    random,
    scheduler: {
      soon: (run) => void systemClock.setImmediate(run),
      every: sharedInterval,
      monotonic: () => systemClock.monotonic(),
    },
    snapshots: exchange,
    isReluctant: () => needs.fitness.isImpaired,
    isStallShared: needs.isStallShared,
    rollbacks: {
      uuid: Buffer.from(needs.nodeUuid, 'hex'),
      position: () => wal.durableLsn,
      marks: needs.marks,
      onDetected: (rollback) => needs.logRecovery.rolledBack(rollback),
      isStale: (groupId) => needs.logRecovery.isStale(groupId),
    },
    onFatal,
    onSnapshotFailed: (groupId, peer, err) =>
      logger.warn({ err, groupId, peer }, 'could not create a snapshot; retrying'),
  })
  peers.reportTo(host)
  const arrivals = new SnapshotArrivals({
    brokerId,
    replica: (groupId) => partitions.replicas.get(groupId),
    catchUp,
    deliver: (groupId, source) => host.snapshotReceived(groupId as RaftGroupId, source),
    logger,
  })
  return {
    host,
    exchange,
    arrivals,
    removeReceived: async (groupId) => {
      await arrivals.cancel(groupId)
      await snapshots.removeGroup(groupId as RaftGroupId)
    },
  }
}
