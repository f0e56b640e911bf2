import { METADATA_GROUP } from '@sluice/domain'
import { MetadataState } from '@sluice/metadata'
import { isDamage, isFailedRead, isMalformed, type MetadataDelta } from '@sluice/persistence'
import type { RaftGroupId, SnapshotMeta } from '@sluice/raft'
import { brokerIdentity, BrokerPeers } from '../broker-peers.js'
import type { MemberParts } from '../member-parts.js'
import { METADATA_VOTERS_MAX } from './metadata-members.js'
import { type MetadataStart, startOfMetadata } from './metadata-recovery.js'
import { MetadataReplica } from './metadata-replica.js'
import { allOf } from './metadata-snapshot.js'

export interface LoadedMetadata {
  readonly replica: MetadataReplica
  /** Set only if the metadata was copied from another broker. The Raft log continues from here. */
  readonly snapshot: SnapshotMeta | undefined
  /** Empty if this broker was not one of them. */
  readonly firstVoters: readonly number[]
}

/** Loads the metadata from the database, or from another broker if the database has lost it. */
export async function loadMetadata(parts: MemberParts): Promise<LoadedMetadata> {
  const { stores, brokerId, bootstrapMembers } = parts
  const firstVoters = firstMetadataVoters(bootstrapMembers)
  const { stored, snapshot } = await findStart(parts)
  const replica = new MetadataReplica(
    stored,
    ({ index, term, state }) =>
      stores.metadata.flush({
        appliedIndex: index,
        appliedTerm: term,
        snapshot: state,
        changes: allOf(state),
        whole: true,
      }),
    parts.config.clusterLimits,
  )
  return { replica, snapshot, firstVoters: firstVoters.includes(brokerId) ? firstVoters : [] }
}

export function firstMetadataVoters(bootstrapMembers: readonly { readonly id: number }[]): readonly number[] {
  return bootstrapMembers
    .map((broker) => broker.id)
    .sort((a, b) => a - b)
    .slice(0, METADATA_VOTERS_MAX)
}

async function findStart(parts: MemberParts): Promise<MetadataStart> {
  const { brokerId, brokers, stores, wal, random, logger } = parts
  const peers = new BrokerPeers({ self: brokerId, identity: brokerIdentity(parts), random, logger })
  try {
    peers.update(brokers)
    const log = wal.group(METADATA_GROUP as number as RaftGroupId)
    const isLogLost = parts.lostLog.lost !== undefined
    const flush = (delta: MetadataDelta): Promise<boolean> =>
      stores.damage.repairAtStartup(() => stores.metadata.flush(delta))
    let failure: unknown
    const stored = await stores.metadata.load().catch(async (err: unknown) => {
      failure = err
      // Without a log, as after a restore from a backup, the database has the only copy.
      if (!(isDamage(err) || isMalformed(err)) || (log === undefined && !isLogLost)) throw err
      logger.error({ err }, 'the metadata in the database is damaged; replacing it')
      // A complete log rebuilds the metadata. Otherwise, the damaged copy stays until another broker's has arrived.
      if (log?.compactedIndex === 0)
        await flush({
          appliedIndex: 0,
          appliedTerm: 0,
          changes: allOf(new MetadataState().snapshot()),
          whole: true,
        })
      return undefined
    })
    return await startOfMetadata({
      stored,
      reread: isFailedRead(failure) ? () => stores.metadata.load() : undefined,
      log,
      isLogLost,
      links: brokers.flatMap(({ id }) => peers.link(id) ?? []),
      flush,
      logger: logger.child({ part: 'recovery' }),
      signal: parts.signal,
    })
  } finally {
    await peers.close()
  }
}
