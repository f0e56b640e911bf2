import { statfsSync } from 'node:fs'
import { type AccessSettings, readAccessSettings } from '@sluice/access'
import type { ClusterSettings } from '@sluice/metadata'
import {
  type Compression,
  COMPRESSIONS,
  CRASH_SAFETY_SETTINGS,
  type CrashSafetySetting,
} from '@sluice/persistence'
import { checkRootCertificate } from '@sluice/postgres'
import {
  type PublicAccess,
  checkLogLevel,
  type Credentials,
  EnvReader,
  readPublicAccess,
  readCredentials,
  readTimeSettings,
  type TimeSettings,
  readV8Tuning,
} from '@sluice/service'
import type { BrokerAddress } from './broker-address.js'
import { type KafkaConfig, readKafkaConfig } from './kafka-config.js'
import { type ClusterLimits, readClusterLimits } from './cluster-limits.js'

export interface BrokerConfig {
  readonly host: string
  /** Port for both HTTP and RPC connections. 0 picks a free port. */
  readonly port: number
  readonly advertisedHost: string
  /** Directory for node.json and the write-ahead log. */
  readonly dataDirectory: string
  readonly databaseUrl: string
  /** A directory on the disk that holds the database, if that disk is to be monitored too. */
  readonly databaseDirectory: string | undefined
  readonly databasePoolMax: number
  /** PostgreSQL durability settings that are allowed to be off, although a crash can then lose messages. */
  readonly databaseMayBeOff: readonly CrashSafetySetting[]
  readonly compression: Compression
  /** How long a closed slice stays uncompressed, if new batches are stored uncompressed. */
  readonly compressAfterMs: number
  /** The share of one core that background compression may use, or 0 for none. */
  readonly compressionCpuPercent: number
  /** Set with `brokerId` and `bootstrap` on bootstrap members. Any other broker waits to be added to a cluster. */
  readonly clusterId: string
  readonly brokerId: number
  readonly bootstrap: readonly BrokerAddress[]
  /** Addresses of other brokers, which override those stored in the data directory. */
  readonly peers: readonly BrokerAddress[]
  /** Addresses at which to look for brokers that have moved. */
  readonly seeds: readonly Omit<BrokerAddress, 'id'>[]
  /** Larger segments mean fewer files; smaller ones free space sooner. */
  readonly segmentBytes: number
  /** Above this size, the WAL is truncated even if an offline replica needs the entries, and must then use a snapshot. */
  readonly logBytesMax: number
  /** The cache of Raft entries for followers. All partitions share this cache and the next two. */
  readonly logCacheBytesMax: number
  /** The cache of recent batches for consumers. */
  readonly recentBytesMax: number
  /** The cache of older batches for lagging consumers. */
  readonly readCacheBytesMax: number
  /** Unflushed batches beyond this size are kept only in the WAL. */
  readonly heldBytesMax: number
  /** Memory for the recent and unflushed outcomes of jobs. */
  readonly jobOutcomeBytesMax: number
  readonly jobResultDiskBytesMax: number
  /** Above this backlog, produce requests fail with OVERLOADED. */
  readonly unflushedBytesMax: number
  /** Rate limit for copying from other brokers' databases, shared by all partitions. */
  readonly copyBytesPerSecond: number
  /** The maximum number of delayed messages and schedules that wait in one topic. */
  readonly scheduledMessagesMax: number
  readonly clusterLimits: ClusterLimits
  readonly retentionCheckMs: number
  /** The age at which small batches are joined, or 0 for never. */
  readonly joinBatchesAfterMs: number
  /**
   * The shortest time for which `retention_acked_ms` keeps a finished message. Replicas reload idempotency keys from
   * stored batches, and an automatically acknowledged delivery can still be requeued.
   */
  readonly retentionAckedMsMin: number
  /** How long aborted messages stay readable with `read_uncommitted`. */
  readonly abortedRetentionMs: number
  /** Only the initial value for a new cluster. `PATCH /settings` changes it afterwards. */
  readonly deadAfterMs: ClusterSettings['deadAfterMs']
  /** How long a closed, fully consumed partition is kept, so that clients can retry after a lost response. */
  readonly closedPartitionGraceMs: number
  readonly replicaCheckMs: number
  /** A shorter interval finds corruption sooner but reads more data. */
  readonly replicaScrubMs: number
  /** How long a Raft group must be leaderless, and a broker unreachable, before an operator may force a recovery. */
  readonly recoveryQuietMs: number
  readonly replicationFactor: number
  /** Replicas of a partition are placed on different racks where possible. Empty if the broker has no rack. */
  readonly rack: string
  readonly time: TimeSettings
  readonly credentials: Credentials
  readonly access: PublicAccess
  /** Access key settings, used to authorise Kafka clients, and `/metrics` requests when the cluster has a secret. */
  readonly keys: AccessSettings
  readonly kafka: KafkaConfig
}

const MIB = 1024 * 1024

/** @throws Error if the free space of its disk cannot be read */
function onReadableDisk(directory: string): string {
  statfsSync(directory)
  return directory
}

export function readCompression(reader: EnvReader): Compression {
  return reader.choice('BROKER_COMPRESSION', COMPRESSIONS, 'auto')
}

export function readBrokerConfig(env: NodeJS.ProcessEnv): BrokerConfig {
  const reader = new EnvReader(env)
  const host = reader.string('BROKER_HOST', { fallback: '127.0.0.1' })
  const config: BrokerConfig = {
    host,
    port: reader.integer('BROKER_PORT', { min: 0, max: 65_535, fallback: 7001 }),
    advertisedHost: reader.string('BROKER_ADVERTISED_HOST', { fallback: host }),
    dataDirectory: reader.path('BROKER_DATA_DIR'),
    databaseUrl: reader.parse('BROKER_DATABASE_URL', (url) => {
      checkRootCertificate(url)
      return url
    }),
    databaseDirectory: reader.parse('BROKER_DATABASE_DIR', onReadableDisk, '') || undefined,
    databasePoolMax: reader.integer('BROKER_DATABASE_POOL_MAX', { min: 2, max: 100, fallback: 6 }),
    databaseMayBeOff: reader.parse('BROKER_DATABASE_MAY_BE_OFF', parseCrashSafetySettings, []),
    compression: readCompression(reader),
    ...readBackgroundCompression(reader),
    clusterId: reader.string('SLUICE_CLUSTER_ID', { fallback: '' }),
    brokerId: reader.integer('BROKER_ID', { min: 0, max: 2 ** 31, fallback: 0 }),
    bootstrap: reader.parse('SLUICE_BOOTSTRAP_BROKERS', parseBrokers, []),
    peers: reader.parse('BROKER_PEERS', parseBrokers, []),
    seeds: reader.addresses('SLUICE_BROKERS', []),
    segmentBytes: reader.integer('BROKER_LOG_SEGMENT_BYTES', {
      min: MIB,
      max: 1024 * MIB,
      fallback: 64 * MIB,
    }),
    logBytesMax: reader.integer('BROKER_LOG_BYTES', {
      min: MIB,
      max: 1024 * 1024 * MIB,
      fallback: 2048 * MIB,
    }),
    logCacheBytesMax: reader.integer('BROKER_LOG_CACHE_BYTES', {
      min: MIB,
      max: 64 * 1024 * MIB,
      fallback: 32 * MIB,
    }),
    recentBytesMax: reader.integer('BROKER_RECENT_BYTES', {
      min: 0,
      max: 64 * 1024 * MIB,
      fallback: 32 * MIB,
    }),
    readCacheBytesMax: reader.integer('BROKER_READ_CACHE_BYTES', {
      min: 0,
      max: 64 * 1024 * MIB,
      fallback: 32 * MIB,
    }),
    jobOutcomeBytesMax: reader.integer('BROKER_JOB_OUTCOME_BYTES', {
      min: MIB,
      max: 1024 * MIB,
      fallback: 48 * MIB,
    }),
    jobResultDiskBytesMax: reader.integer('BROKER_JOB_RESULT_DISK_BYTES', {
      min: MIB,
      max: 1024 * 1024 * MIB,
      fallback: 16 * 1024 * MIB,
    }),
    heldBytesMax: reader.integer('BROKER_UNMATERIALISED_MEMORY_BYTES', {
      min: 0,
      max: 64 * 1024 * MIB,
      fallback: 32 * MIB,
    }),
    unflushedBytesMax: reader.integer('BROKER_UNMATERIALISED_BYTES', {
      min: MIB,
      max: 64 * 1024 * MIB,
      fallback: 256 * MIB,
    }),
    copyBytesPerSecond: reader.integer('BROKER_COPY_BYTES_PER_SECOND', {
      min: 64 * 1024,
      max: 64 * 1024 * MIB,
      fallback: 32 * MIB,
    }),
    clusterLimits: readClusterLimits(reader),
    scheduledMessagesMax: reader.integer('BROKER_SCHEDULED_MESSAGES_MAX', {
      min: 1,
      max: 1_000_000_000,
      fallback: 20_000_000,
    }),
    retentionCheckMs: reader.integer('BROKER_RETENTION_CHECK_MS', {
      min: 100,
      max: 3_600_000,
      fallback: 10_000,
    }),
    joinBatchesAfterMs: readJoinAge(reader),
    retentionAckedMsMin: reader.integer('BROKER_RETENTION_ACKED_MS_MIN', {
      min: 0,
      max: 86_400_000,
      fallback: 600_000,
    }),
    abortedRetentionMs: reader.integer('BROKER_ABORTED_RETENTION_MS', {
      min: 0,
      max: 604_800_000,
      fallback: 600_000,
    }),
    deadAfterMs: readThresholds(reader),
    closedPartitionGraceMs: reader.integer('SLUICE_CLOSED_PARTITION_GRACE_MS', {
      min: 0,
      max: 86_400_000,
      // Matches the time for which a partition remembers idempotency keys.
      fallback: 600_000,
    }),
    ...readReplicaChecks(reader),
    recoveryQuietMs: reader.integer('BROKER_RECOVERY_QUIET_MS', {
      min: 1000,
      max: 3_600_000,
      fallback: 10_000,
    }),
    replicationFactor: reader.integer('SLUICE_REPLICATION_FACTOR', { min: 1, max: 9, fallback: 3 }),
    rack: reader.string('BROKER_RACK', { fallback: '' }),
    time: readTimeSettings(reader),
    credentials: readCredentials(reader),
    access: readPublicAccess(reader),
    keys: readAccessSettings(reader),
    kafka: readKafkaConfig(reader),
  }
  const given = [config.clusterId !== '', config.brokerId !== 0, config.bootstrap.length > 0]
  if (given.some(Boolean) && !given.every(Boolean))
    reader.reject('SLUICE_CLUSTER_ID, BROKER_ID and SLUICE_BOOTSTRAP_BROKERS must be set together')
  if (config.brokerId !== 0 && !config.bootstrap.some((broker) => broker.id === config.brokerId))
    reader.reject(`BROKER_ID ${config.brokerId} is not in SLUICE_BOOTSTRAP_BROKERS`)
  const isReplaced = reader.parse('BROKER_REPLACED_IDS', parseBrokerIds, []).includes(config.brokerId)
  checkLogLevel(reader)
  readV8Tuning(reader)
  reader.finish()
  return isReplaced ? { ...config, clusterId: '', brokerId: 0, bootstrap: [] } : config
}

function readBackgroundCompression(
  reader: EnvReader,
): Pick<BrokerConfig, 'compressAfterMs' | 'compressionCpuPercent'> {
  return {
    compressAfterMs: reader.integer('BROKER_COMPRESS_AFTER_MS', {
      min: 1000,
      max: 315_360_000_000,
      fallback: 3_600_000,
    }),
    compressionCpuPercent: reader.integer('BROKER_COMPRESSION_CPU_PERCENT', {
      min: 0,
      max: 100,
      fallback: 10,
    }),
  }
}

function readJoinAge(reader: EnvReader): number {
  const name = 'BROKER_JOIN_BATCHES_AFTER_MS'
  const ms = reader.integer(name, { min: 0, max: 315_360_000_000, fallback: 259_200_000 })
  if (ms > 0 && ms < 600_000)
    reader.reject(
      `${name} is ${ms}, but batches must keep their idempotency keys for ten minutes: use at least 600000, or 0 to turn joining off`,
    )
  return ms
}

function readThresholds(reader: EnvReader): ClusterSettings['deadAfterMs'] {
  const bounds = { min: 1000, max: 86_400_000 }
  const fallback = reader.integer('SLUICE_DEAD_AFTER_MS', { ...bounds, fallback: 300_000 })
  return {
    broker: reader.integer('SLUICE_BROKER_DEAD_AFTER_MS', { ...bounds, fallback }),
    producer: reader.integer('SLUICE_PRODUCER_DEAD_AFTER_MS', { ...bounds, fallback }),
    consumer: reader.integer('SLUICE_CONSUMER_DEAD_AFTER_MS', { ...bounds, fallback }),
  }
}

function readReplicaChecks(reader: EnvReader): Pick<BrokerConfig, 'replicaCheckMs' | 'replicaScrubMs'> {
  const replicaCheckMs = reader.integer('BROKER_REPLICA_CHECK_MS', {
    min: 10,
    max: 3_600_000,
    fallback: 5000,
  })
  const bounds = { min: 10, max: 86_400_000, fallback: 12 * replicaCheckMs }
  return { replicaCheckMs, replicaScrubMs: reader.integer('BROKER_REPLICA_SCRUB_MS', bounds) }
}

/** Parses a comma-separated list such as `fsync,full_page_writes`. */
function parseCrashSafetySettings(text: string): readonly CrashSafetySetting[] {
  return text.split(',').map((part) => {
    const found = CRASH_SAFETY_SETTINGS.find((name) => name === part.trim())
    if (found === undefined) throw new Error(`"${part}" is not one of ${CRASH_SAFETY_SETTINGS.join(', ')}`)
    return found
  })
}

function parseBrokerIds(text: string): readonly number[] {
  return text.split(',').map((part) => {
    if (!/^[1-9][0-9]{0,9}$/.test(part.trim())) throw new Error(`"${part}" is not a broker id`)
    return Number(part)
  })
}

/** Parses a list such as `1=127.0.0.1:7001,2=127.0.0.1:7002`. */
function parseBrokers(text: string): readonly BrokerAddress[] {
  const brokers = text.split(',').map((part) => {
    const match = /^([1-9][0-9]*)=(.+):([0-9]{1,5})$/.exec(part.trim())
    if (match === null) throw new Error(`"${part}" is not id=host:port`)
    return { id: Number(match[1]), host: match[2]!, port: Number(match[3]) }
  })
  if (new Set(brokers.map((broker) => broker.id)).size !== brokers.length)
    throw new Error('a broker id is listed twice')
  return brokers
}
