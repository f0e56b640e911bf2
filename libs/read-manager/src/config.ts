import { type ManagerConfig, type ManagerKind, readManagerConfig } from '@sluice/broker-client'
import { checkLogLevel, EnvReader, readV8Tuning } from '@sluice/service'

export const READ_MANAGER: ManagerKind = {
  component: 'read-manager',
  settings: { host: 'READ_MANAGER_HOST', port: 'READ_MANAGER_PORT', id: 'READ_MANAGER_ID' },
  defaultPort: 7201,
}

export interface ReadManagerConfig extends ManagerConfig {
  /** In addition to the request's `wait_ms`. */
  readonly consumeTimeoutMs: number
  /** How long an unresponsive partition may delay the messages of the others. */
  readonly partitionTimeoutMs: number
  /** Approximate. */
  readonly responseBytesMax: number
  /** Makes it a problem if the cluster cannot survive the loss of one machine. */
  readonly expectsFaultTolerance: boolean
}

const KIB = 1024
const MIB = 1024 * KIB

export function readReadManagerConfig(env: NodeJS.ProcessEnv): ReadManagerConfig {
  const reader = new EnvReader(env)
  const config: ReadManagerConfig = {
    ...readManagerConfig(reader, READ_MANAGER),
    consumeTimeoutMs: reader.integer('SLUICE_CONSUME_TIMEOUT_MS', {
      min: 100,
      max: 120_000,
      fallback: 10_000,
    }),
    partitionTimeoutMs: reader.integer('SLUICE_PARTITION_TIMEOUT_MS', {
      min: 10,
      max: 60_000,
      fallback: 1000,
    }),
    responseBytesMax: reader.integer('SLUICE_RESPONSE_BYTES_MAX', {
      min: KIB,
      max: 12 * MIB,
      fallback: 8 * MIB,
    }),
    expectsFaultTolerance:
      reader.choice('READ_MANAGER_EXPECT_FAULT_TOLERANCE', ['false', 'true'], 'false') === 'true',
  }
  checkLogLevel(reader)
  readV8Tuning(reader)
  reader.finish()
  return config
}
