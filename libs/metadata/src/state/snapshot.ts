import { BrokerError } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import { toThresholds } from '../command/command-fields.js'
import type { AccessKey } from '../entities/access-key.js'
import type { AuditSnapshot } from '../entities/audit-trail.js'
import type {
  BrokerInfo,
  ClusterSettings,
  ConsumerInfo,
  HealthCheck,
  ProducerInfo,
  RecoveryInfo,
} from '../entities/entities.js'
import type { PlansSnapshot } from './plan-record.js'
import { ClusterTables } from './tables.js'
import { fromStoredTopic, type StoredTopic, toStoredTopic } from '../stored/stored-topic.js'

/** Adding an optional field does not require a new version. */
const SNAPSHOT_FORMAT = 1

export interface MetadataSnapshot {
  readonly format?: number
  readonly version: number
  readonly clusterId: string
  /** Present only in a cluster that was restored from an online backup. See `MetadataState.originId`. */
  readonly originId?: string
  readonly settings: ClusterSettings
  readonly nextIds: {
    readonly broker: number
    readonly producer: number
    readonly consumer: number
    readonly group: number
  }
  readonly brokers: readonly BrokerInfo[]
  readonly topics: readonly StoredTopic[]
  readonly producers: readonly ProducerInfo[]
  readonly consumers: readonly ConsumerInfo[]
  readonly healthChecks: readonly HealthCheck[]
  readonly plans: PlansSnapshot
  readonly audit: AuditSnapshot
  readonly recoveries?: readonly RecoveryInfo[]
  readonly accessKeys?: readonly AccessKey[]
}

/** A snapshot that is cheap to take, because the rows of its clients are created only while they are iterated. */
export interface LazySnapshot extends Omit<MetadataSnapshot, 'producers' | 'consumers' | 'healthChecks'> {
  readonly producers: Iterable<ProducerInfo>
  readonly consumers: Iterable<ConsumerInfo>
  readonly healthChecks: Iterable<HealthCheck>
}

export function snapshotOf(version: number, tables: ClusterTables): MetadataSnapshot {
  const lazy = lazySnapshotOf(version, tables)
  const { producers, consumers, healthChecks } = lazy
  return { ...lazy, producers: [...producers], consumers: [...consumers], healthChecks: [...healthChecks] }
}

export function lazySnapshotOf(version: number, tables: ClusterTables): LazySnapshot {
  return {
    format: SNAPSHOT_FORMAT,
    version,
    clusterId: tables.clusterId,
    ...(tables.originId === undefined ? {} : { originId: tables.originId }),
    settings: tables.settings,
    nextIds: { ...tables.nextIds },
    brokers: [...tables.brokers.values()],
    topics: Array.from(tables.topics.values(), toStoredTopic),
    producers: tables.producers.snapshot(),
    consumers: tables.consumers.snapshot(),
    healthChecks: tables.health.snapshot(),
    plans: tables.plans.toJSON(),
    audit: tables.audit.toJSON(),
    ...(tables.recoveries.size === 0 ? {} : { recoveries: [...tables.recoveries.values()] }),
    ...(tables.accessKeys.size === 0 ? {} : { accessKeys: [...tables.accessKeys.values()] }),
  }
}

/** @throws BrokerError UNSUPPORTED_VERSION if a newer version wrote the snapshot */
export function restored(
  value: unknown,
  tables = new ClusterTables(),
): { readonly version: number; readonly tables: ClusterTables } {
  const snapshot = value as MetadataSnapshot
  invariant(
    typeof value === 'object' && value !== null && 'version' in value && 'topics' in value,
    'a metadata snapshot has a version and topics',
  )
  const format = snapshot.format ?? SNAPSHOT_FORMAT
  if (format !== SNAPSHOT_FORMAT)
    throw new BrokerError(
      'UNSUPPORTED_VERSION',
      `the metadata snapshot has format ${format}, but this version reads only format ${SNAPSHOT_FORMAT}`,
    )
  tables.clusterId = snapshot.clusterId
  tables.originId = snapshot.originId
  tables.settings = {
    ...snapshot.settings,
    // The first version had no feature levels.
    featureLevel: (snapshot.settings as Partial<ClusterSettings>).featureLevel ?? 1,
    deadAfterMs: toThresholds(snapshot.settings.deadAfterMs),
  }
  tables.nextIds = { ...snapshot.nextIds }
  tables.plans.load(snapshot.plans)
  for (const broker of snapshot.brokers) {
    // Absent in snapshots of the first version.
    const { rack = '', state: its = 'active' } = broker as Partial<BrokerInfo>
    tables.putBroker({ ...broker, rack, state: its })
  }
  for (const stored of snapshot.topics) {
    const topic = fromStoredTopic(stored)
    tables.topics.set(topic.name, topic)
    if (topic.closing.length > 0) tables.closing.add(topic.name)
    for (const partition of topic.partitions) tables.countPartition(partition)
  }
  for (const producer of snapshot.producers) tables.producers.put(producer)
  for (const consumer of snapshot.consumers) tables.consumers.put(consumer)
  for (const check of snapshot.healthChecks) tables.health.put(check)
  // Absent in snapshots of the first version.
  const { audit } = snapshot as Partial<MetadataSnapshot>
  if (audit !== undefined) tables.audit.load(audit)
  for (const recovery of snapshot.recoveries ?? []) tables.putRecovery(recovery)
  for (const key of snapshot.accessKeys ?? []) tables.accessKeys.set(key.id, key)
  return { version: snapshot.version, tables }
}
