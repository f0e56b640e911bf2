import { type ManagerConfig, type ManagerKind, readManagerConfig } from '@sluice/broker-client'
import { checkLogLevel, EnvReader, readV8Tuning } from '@sluice/service'

export const WRITE_MANAGER: ManagerKind = {
  component: 'write-manager',
  settings: { host: 'WRITE_MANAGER_HOST', port: 'WRITE_MANAGER_PORT', id: 'WRITE_MANAGER_ID' },
  defaultPort: 7101,
}

export interface WriteManagerConfig extends ManagerConfig {
  /** Includes the key and the headers. */
  readonly messageBytesMax: number
  /** Must fit a batch of messages, or the largest message in base64. */
  readonly bodyBytesMax: number
  readonly partitionMessagesMax: number
  readonly topicPartitionsMax: number
  /** A longer timeout outlasts slower leader elections. */
  readonly produceTimeoutMs: number
  readonly batchBytesMax: number
  readonly batchRecordsMax: number
  /** Requests beyond this limit, or the whole process's `queueBytesMax`, are rejected with OVERLOADED. */
  readonly partitionQueueBytesMax: number
  readonly queueBytesMax: number
}

const MIB = 1024 * 1024

export function readWriteManagerConfig(env: NodeJS.ProcessEnv): WriteManagerConfig {
  const reader = new EnvReader(env)
  const messageBytesMax = reader.integer('SLUICE_MESSAGE_BYTES_MAX', { min: 1, max: 8 * MIB, fallback: MIB })
  const config: WriteManagerConfig = {
    ...readManagerConfig(reader, WRITE_MANAGER),
    messageBytesMax,
    bodyBytesMax: reader.integer('SLUICE_BODY_BYTES_MAX', {
      min: 1024,
      max: 64 * MIB,
      // One byte takes up to six bytes in JSON (\u0000).
      fallback: Math.max(16 * MIB, messageBytesMax * 6 + 64 * 1024),
    }),
    partitionMessagesMax: reader.integer('SLUICE_PARTITION_MESSAGES_MAX', {
      min: 1,
      max: Number.MAX_SAFE_INTEGER,
      fallback: 100_000,
    }),
    topicPartitionsMax: reader.integer('SLUICE_TOPIC_PARTITIONS_MAX', { min: 1, max: 1000, fallback: 64 }),
    produceTimeoutMs: reader.integer('SLUICE_PRODUCE_TIMEOUT_MS', {
      min: 100,
      max: 120_000,
      fallback: 10_000,
    }),
    batchBytesMax: reader.integer('SLUICE_BATCH_BYTES_MAX', { min: 1024, max: 8 * MIB, fallback: MIB }),
    batchRecordsMax: reader.integer('SLUICE_BATCH_RECORDS_MAX', { min: 1, max: 100_000, fallback: 10_000 }),
    partitionQueueBytesMax: reader.integer('SLUICE_PARTITION_QUEUE_BYTES_MAX', {
      min: MIB,
      max: 1024 * MIB,
      fallback: 32 * MIB,
    }),
    queueBytesMax: reader.integer('SLUICE_QUEUE_BYTES_MAX', {
      min: MIB,
      max: 4096 * MIB,
      fallback: 128 * MIB,
    }),
  }
  checkLogLevel(reader)
  readV8Tuning(reader)
  reader.finish()
  return config
}
