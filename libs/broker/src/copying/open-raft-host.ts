import { type NodeId, type RaftGroupId, RaftHost, type SnapshotExchange } from '@sluice/raft'
import type { BrokerPeers } from '../broker-peers.js'
import type { MemberParts } from '../member-parts.js'
import type { Partitions } from '../partition/open-partitions.js'
import type { PartitionCatchUp } from './partition-catch-up.js'
import { snapshotExchange } from './partition-snapshot-exchange.js'
import { SnapshotArrivals } from './snapshot-arrivals.js'

interface Needs extends Pick<
  MemberParts,
  'brokerId' | 'starts' | 'wal' | 'snapshots' | 'random' | 'logger' | 'onFatal'
> {
  readonly peers: BrokerPeers
  readonly partitions: Pick<Partitions, 'replicas'>
  readonly catchUp: PartitionCatchUp
}

/** The Raft groups of this process, and the snapshots that they send each other. */
export interface OpenedRaftHost {
  readonly host: RaftHost
  readonly exchange: SnapshotExchange
  /** Snapshots that have arrived and are not whole yet. */
  readonly arrivals: SnapshotArrivals
  /** Removes what has arrived of a group's snapshots. */
  readonly removeReceived: (groupId: number) => Promise<void>
}

/** The host sends snapshots by the exchange, which hands those that arrive back to the host: each refers to the other. */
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
    snapshots: exchange,
    onFatal,
    onSnapshotFailed: (groupId, peer, err) =>
      logger.warn({ err, groupId, peer }, 'a snapshot cannot be made; it is tried again'),
  })
  peers.onDown((peer) => host.peerDown(peer))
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
