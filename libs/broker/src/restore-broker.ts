import { createHash } from 'node:crypto'
import { BrokerError, hadFeature, METADATA_GROUP } from '@sluice/domain'
import { BUILD_VERSION, Closers, systemClock } from '@sluice/foundation'
import {
  FEATURES,
  isClosing,
  jsonPieces,
  type MetadataSnapshot,
  restoredCluster,
  supports,
} from '@sluice/metadata'
import type { StoredBatch } from '@sluice/partition'
import type { OpenStores, Stores } from '@sluice/persistence'
import type { RaftGroupId, Wal } from '@sluice/raft'
import { Metrics } from '@sluice/service'
import { pino } from 'pino'
import { stageBackupOutcomes } from './backup/backup-outcomes.js'
import {
  type BackupContents,
  restoredBatches,
  restoredState,
  withDroppedSpans,
  withLateCancellations,
  withoutLostKeys,
  withoutOrphanedSources,
} from './backup/restored-partition.js'
import { type BrokerConfig, readBrokerConfig } from './config.js'
import { IdentityFile } from './joining/identity-file.js'
import type { NodeIdentity } from './joining/node-identity.js'
import { firstMetadataVoters } from './metadata/load-metadata.js'
import { allOf } from './metadata/metadata-snapshot.js'
import { firstConfiguration, groupUuid } from './placement/replica-set.js'
import { openStorage } from './storage.js'

/** The Raft term of the snapshot with which the metadata of a restored cluster begins. */
const FIRST_TERM = 1
/**
 * More elections than a partition has between a backup and its restore. Terms are Kafka's leader epochs, and a running
 * client ignores a leader whose epoch is lower than one that it has seen.
 */
const SKIPPED_TERMS = 100_000
/** The database's slices are checked after this many chunks of record batches, so that none grows far beyond its size. */
const CHUNKS_PER_CHECK = 8

/**
 * Fills the empty data directory and database of one bootstrap member of a new cluster with its share of a backup. The
 * broker must not be running. An interrupted restore can be repeated, and the broker does not start until it is complete.
 * @param env the broker's settings
 * @returns the broker's id and its number of replicas
 * @throws BrokerError BROKER_REFUSED, UNSUPPORTED_VERSION, CORRUPT_BATCH; ConfigError; DatabaseError
 */
export async function restoreBroker(
  env: NodeJS.ProcessEnv,
  backup: BackupContents,
  openStores?: OpenStores,
): Promise<{ readonly brokerId: number; readonly replicaCount: number }> {
  const config = readBrokerConfig(env)
  const { clusterId, brokerId, bootstrap: brokers } = config
  checkSettings(config, backup.metadata)
  const metadata = restoredCluster(backup.metadata, {
    backupId: backup.id,
    at: backup.at,
    clusterId,
    brokers,
  })
  const hash = createHash('sha256')
  for (const piece of jsonPieces(metadata)) hash.update(piece)
  const digest = hash.digest('hex')
  const logger = pino({ level: 'silent' })
  const identity = await IdentityFile.open(config, logger)
  checkUnused(identity.current, digest, config)
  const closers = new Closers()
  const failed = Promise.withResolvers<never>()
  failed.promise.catch(() => undefined)
  try {
    const { stores, log } = await openStorage({
      clock: systemClock,
      config,
      identity: identity.current,
      metrics: new Metrics({ component: 'broker', logger }),
      closers,
      logger,
      freeElsewhere: () => Promise.resolve([]),
      onFatal: (error) => failed.reject(error),
      openStores,
    })
    await identity.update({ restore: { digest, isComplete: false } })
    await stores.metadata.flush({
      appliedIndex: metadata.version,
      appliedTerm: FIRST_TERM,
      snapshot: metadata,
      changes: allOf(metadata),
      whole: true,
    })
    const replicaCount = await restoreReplicas(stores, { ...backup, metadata }, brokerId)
    await Promise.race([beginMetadataLog(log.wal, metadata), failed.promise])
    const { featureLevel } = metadata.settings
    await identity.update({
      restore: { digest, isComplete: true },
      restoredAt: systemClock.now(),
      featureLevel,
    })
    return { brokerId, replicaCount }
  } finally {
    await closers.closeAll()
  }
}

function checkSettings({ clusterId }: BrokerConfig, backup: MetadataSnapshot): void {
  if (clusterId === '')
    throw rejection(
      'a backup is restored into the bootstrap members of a new cluster: set SLUICE_CLUSTER_ID, BROKER_ID and SLUICE_BOOTSTRAP_BROKERS',
    )
  if (clusterId === backup.clusterId || clusterId === backup.originId)
    throw rejection(
      `SLUICE_CLUSTER_ID ${clusterId} belongs to the cluster that was backed up: choose a new id, so that its brokers cannot join the restored cluster`,
    )
  const { featureLevel } = backup.settings
  if (!supports(FEATURES, featureLevel))
    throw new BrokerError(
      'UNSUPPORTED_VERSION',
      `the backup has feature level ${featureLevel}, but version ${BUILD_VERSION} supports levels ${FEATURES.min} to ${FEATURES.max}: upgrade to restore it`,
      { component: 'broker', outcome: 'no' },
    )
}

function checkUnused(
  { isPlaced, restore }: NodeIdentity,
  digest: string,
  { dataDirectory }: BrokerConfig,
): void {
  if (isPlaced)
    throw rejection(
      `${dataDirectory} belongs to a broker that has data: use an empty data directory and an empty database`,
    )
  if (restore !== undefined && restore.digest !== digest)
    throw rejection(
      `${dataDirectory} was restored from another backup or with other settings: use an empty data directory and an empty database`,
    )
}

async function restoreReplicas(stores: Stores, backup: BackupContents, brokerId: number): Promise<number> {
  const slices = stores.postgres?.openSlices()
  let chunkCount = 0
  async function* inSlices(
    chunks: AsyncIterable<readonly StoredBatch[]>,
  ): AsyncIterable<readonly StoredBatch[]> {
    for await (const chunk of chunks) {
      if (++chunkCount % CHUNKS_PER_CHECK === 0) await slices?.openNext()
      yield chunk
    }
  }
  const skippedTerms = hadFeature(backup.metadata.settings.featureLevel, 'restoredTerms') ? SKIPPED_TERMS : 0
  const groupIds = new Set(
    backup.metadata.topics.flatMap(({ partitions }) => partitions.map(({ groupId }) => groupId)),
  )
  const consumerIds = new Set<number>(backup.metadata.consumers.map(({ id }) => id))
  let replicaCount = 0
  for (const topic of backup.metadata.topics)
    for (const { groupId, number, name, replicas } of topic.partitions) {
      if (!(replicas as readonly number[]).includes(brokerId)) continue
      const partition = await backup.partition(groupId)
      let saved = await withLateCancellations(
        await restoredState(partition, isClosing(topic, number)),
        partition,
        {
          open: () => backup.partition(groupId),
          hasConsumer: (id) => consumerIds.has(id),
        },
      )
      saved = withoutOrphanedSources(saved, groupIds)
      if (hadFeature(backup.metadata.settings.featureLevel, 'jobOptions'))
        saved = await withDroppedSpans(saved, partition, () => backup.partition(groupId))
      if (partition.lost !== undefined)
        saved = await withoutLostKeys(saved, topic.name, await backup.partition(groupId))
      const { state, outcomes } = await stageBackupOutcomes(
        stores.outcomes,
        { groupId, state: { ...saved, appliedTerm: saved.appliedTerm + skippedTerms } },
        partition.outcomes,
      )
      await stores.snapshots.restore(
        { groupId, topic: topic.name, number, state, configuration: firstConfiguration(replicas) },
        { keepTo: undefined, batches: inSlices(restoredBatches(name, partition.batches, state)), outcomes },
      )
      replicaCount++
    }
  return replicaCount
}

/**
 * Begins the metadata's Raft log with a snapshot, so that a broker that is added later receives the restored metadata
 * too. The partitions' logs begin with the state in the database when the broker opens them.
 */
function beginMetadataLog(wal: Wal, { clusterId, version: index, brokers }: MetadataSnapshot): Promise<void> {
  const group = METADATA_GROUP as number as RaftGroupId
  const log = wal.group(group) ?? wal.createGroup(group, groupUuid(clusterId, METADATA_GROUP), 'metadata')
  if (log.compactedIndex === index) return Promise.resolve()
  const snapshot = {
    index,
    term: FIRST_TERM,
    configuration: firstConfiguration(firstMetadataVoters(brokers)),
  }
  return new Promise((resolve) => {
    wal.append([{ group, hardState: { term: FIRST_TERM, vote: 0, commit: index }, snapshot }], resolve)
  })
}

function rejection(text: string): BrokerError {
  return new BrokerError('BROKER_REFUSED', `${text}; nothing was restored`, {
    component: 'broker',
    outcome: 'no',
  })
}
