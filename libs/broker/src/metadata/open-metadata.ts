import { BrokerLinks, MetadataFollower } from '@sluice/broker-client'
import type { BrokerStatus } from '@sluice/contracts'
import { METADATA_GROUP } from '@sluice/domain'
import { Closers } from '@sluice/foundation'
import type { NodeId, RaftGroupId, RaftHost } from '@sluice/raft'
import { brokerIdentity, type BrokerPeers } from '../broker-peers.js'
import type { LogRecovery } from '../copying/log-recovery.js'
import { AbandonedJoins } from './abandoned-joins.js'
import type { MemberParts } from '../member-parts.js'
import { groupUuid } from '../placement/replica-set.js'
import { ActivityGatherer } from './activity-gatherer.js'
import { ClusterBalancer } from './cluster-balancer.js'
import { FirstRefresh } from './first-refresh.js'
import { gatherSizes } from './gather-sizes.js'
import type { LoadedMetadata } from './load-metadata.js'
import { MetadataFlusher } from './metadata-flusher.js'
import type { MetadataReplica } from './metadata-replica.js'
import { FollowingSource, type MetadataSource, VotingSource } from './metadata-source.js'
import { peerStatus } from './peer-status.js'

const STATUS_TIMEOUT_MS = 500

interface Needs extends Pick<
  MemberParts,
  'config' | 'clusterId' | 'brokerId' | 'brokers' | 'address' | 'stores' | 'clock' | 'random' | 'logger'
> {
  readonly loaded: LoadedMetadata
  readonly peers: BrokerPeers
  readonly status: () => Promise<BrokerStatus>
  readonly isLagging: () => boolean
}

export interface Metadata {
  readonly replica: MetadataReplica
  readonly source: MetadataSource
  readonly firstRefresh: FirstRefresh
  /** Closes the connections that a broker opens only to follow the cluster metadata. */
  readonly closeSource: () => Promise<void>
  readonly activity: ActivityGatherer
  readonly balancer: ClusterBalancer
  readonly joins: AbandonedJoins
  readonly flusher: MetadataFlusher
  /** Returns the free disk space of each other broker in bytes, or `undefined` for a broker that does not respond. */
  readonly freeElsewhere: () => Promise<readonly (number | undefined)[]>
}

export function openMetadata(needs: Needs): Metadata {
  const { loaded, peers, brokerId, stores, clock, logger, status, isLagging } = needs
  const { replica } = loaded
  const activity = new ActivityGatherer(clock)
  const direct = new VotingSource({ replica, peers, activity, brokerId, clock, isLagging })
  const { source, close } =
    loaded.firstVoters.length > 0 ? { source: direct, close: noClosing } : followMetadata(needs, direct)
  const flusher = new MetadataFlusher({
    replica,
    store: stores.metadata,
    clock,
    logger,
  })
  const joins = new AbandonedJoins({ ...needs, metadata: replica })
  const otherBrokers = (): readonly number[] =>
    source.state.brokers().flatMap(({ id }) => ((id as number) === brokerId ? [] : [id]))
  return {
    replica,
    source,
    firstRefresh: new FirstRefresh(source),
    closeSource: close,
    activity,
    balancer: new ClusterBalancer({
      clock,
      sizes: () => gatherSizes({ own: status, others: otherBrokers(), peers }),
      joiners: () => joins.joiners,
      logger,
    }),
    joins,
    flusher,
    freeElsewhere: () =>
      Promise.all(
        otherBrokers().map((id) =>
          peerStatus(peers, id, STATUS_TIMEOUT_MS).then(
            ({ disk }) => disk.freeBytes,
            () => undefined,
          ),
        ),
      ),
  }
}

/** In a new cluster, the first voter starts an election immediately. */
export function openMetadataGroup({
  host,
  loaded: { replica, snapshot, firstVoters },
  logRecovery,
  clusterId,
  brokerId,
}: Pick<Needs, 'loaded' | 'clusterId' | 'brokerId'> & {
  readonly host: RaftHost
  readonly logRecovery: LogRecovery
}): void {
  const group = host.openGroup({
    id: METADATA_GROUP as number as RaftGroupId,
    uuid: groupUuid(clusterId, METADATA_GROUP),
    name: 'metadata',
    voters: firstVoters as readonly NodeId[],
    applied: replica.appliedIndex,
    ...(snapshot === undefined ? {} : { snapshot }),
    // Persists the commit index, so that a partition's log never exists without the committed command that created it.
    keepsCommit: true,
    isRecovering: logRecovery.concerns(METADATA_GROUP),
    machine: replica,
  })
  replica.attach(group)
  if (group.isSoleVoter || (group.log.lastIndex === 0 && firstVoters[0] === brokerId)) group.campaign()
}

/** Follows the metadata on separate connections, for a broker that was not an initial voter. */
function followMetadata(
  needs: Needs,
  direct: MetadataSource,
): {
  readonly source: MetadataSource
  readonly close: () => Promise<void>
} {
  const { brokerId, brokers, address, clock, random, logger } = needs
  const { replica } = needs.loaded
  const links = new BrokerLinks({ identity: brokerIdentity(needs), random, logger })
  const others = brokers.filter((broker) => broker.id !== brokerId)
  // This broker is the last seed: it may become the metadata leader, and be the only broker left.
  const seeds = [...others, { id: brokerId, ...address }]
  const follower = new MetadataFollower({ seeds, links, clock, random, logger })
  follower.start()
  const closers = new Closers()
  closers.add('metadata connections', () => links.close())
  closers.add('metadata follower', () => follower.close())
  return {
    source: new FollowingSource({ follower, replica, direct, brokerId, clock }),
    close: () => closers.closeAll(),
  }
}

function noClosing(): Promise<void> {
  return Promise.resolve()
}
