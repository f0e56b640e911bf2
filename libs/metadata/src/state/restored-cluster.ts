import type { PartitionInfo } from '../entities/entities.js'
import { bootstrap } from './broker-commands.js'
import { placeReplicas } from './placement.js'
import { beginRecovery, endRecovery } from './recovery-commands.js'
import { type MetadataSnapshot, restored, snapshotOf } from './snapshot.js'
import type { ClusterTables } from './tables.js'
import type { StoredPartition } from '../stored/stored-topic.js'

const FIRST_VERSION = 1

export interface Restoration {
  readonly backupId: string
  /** When the backup began, in milliseconds since the epoch. */
  readonly at: number
  readonly clusterId: string
  readonly brokers: readonly { readonly id: number; readonly host: string; readonly port: number }[]
}

/**
 * Returns the metadata of a new cluster that has the topics, clients and access keys of a backup. The result depends
 * only on the arguments, so every broker of the new cluster computes the same one.
 * @throws BrokerError UNSUPPORTED_VERSION if a newer version wrote the backup
 */
export function restoredCluster(backup: MetadataSnapshot, restoration: Restoration): MetadataSnapshot {
  const { backupId, at, clusterId, brokers } = restoration
  const { tables } = restored({
    ...backup,
    clusterId: '',
    originId: backup.originId ?? backup.clusterId,
    nextIds: { ...backup.nextIds, broker: 1 },
    brokers: [],
    topics: [],
    healthChecks: backup.healthChecks.filter(({ type }) => type !== 'broker'),
    plans: { nextId: backup.plans.nextId },
    recoveries: [],
  })
  const seats = brokers.map(({ id, host, port }) => ({ id, host, port, uuid: '' }))
  bootstrap(tables, { kind: 'bootstrap', at, clusterId, brokers: seats, settings: tables.settings })
  for (const topic of backup.topics) {
    const partitions = topic.partitions.map((one) => place(tables, one, topic.replicationFactor))
    tables.topics.set(topic.name, { ...topic, partitions })
  }
  recordRestore(tables, `restore-${backupId}`, at)
  return snapshotOf(FIRST_VERSION, tables)
}

function place(tables: ClusterTables, partition: StoredPartition, replicationFactor: number): PartitionInfo {
  const { groupId, topic, number, name, erased, erasedRuns, createdAt } = partition
  const replicas = placeReplicas(tables.placeable(), replicationFactor)
  const placement = { replicas, bootstrapMembers: replicas, moveId: 0, departing: [], departed: [] }
  const placed = {
    groupId,
    topic,
    number,
    name,
    ...placement,
    ...(erased && { erased }),
    ...(erasedRuns && { erasedRuns }),
    createdAt,
  }
  tables.countPartition(placed)
  return placed
}

/** Adds the restore to the audit trail, and skips the ids that the old cluster may have assigned after the backup. */
function recordRestore(tables: ClusterTables, planId: string, at: number): void {
  const { broker } = tables.nextIds
  beginRecovery(tables, {
    kind: 'begin-recovery',
    at,
    planId,
    operator: 'sluice restore',
    lost: [],
    skipsIds: true,
    summary: 'restored from a backup that began at the time of this event: later changes are lost',
  })
  endRecovery(tables, { kind: 'end-recovery', at, planId, summary: 'the restored cluster is ready' })
  // The old brokers have another cluster id, so their ids can be assigned again.
  tables.nextIds.broker = broker
}
