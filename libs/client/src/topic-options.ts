import { shown } from './shown.js'
import { SluiceError } from './sluice-error.js'
import { type OptionNames, warnOfUnknownOptions } from './unknown-options.js'

/** What a new topic is like. */
export interface TopicOptions {
  /** 1 to 64. The messages of a key stay in one of them for good, so a topic with keys is made with as many as it will need. */
  readonly partitions?: number | undefined
  /** It gets more partitions by itself as messages accumulate, up to so many. The same number as `partitions` keeps it as it is. */
  readonly partitionsMax?: number | undefined
  /** Copies of each partition, on different brokers. Default 3. */
  readonly replicationFactor?: number | undefined
  /** Messages are deleted this long after they arrived, milliseconds; never, if it is left out. */
  readonly retentionMs?: number | undefined
  /** Each partition keeps at least its newest bytes up to this size. */
  readonly retentionBytes?: number | undefined
  /** `true`: of each key only the newest message is kept, some time after it came. Messages without a key are kept as well. */
  readonly retentionByKey?: boolean | undefined
  /** How long the `dedupKey` of a message counts, in milliseconds. Default 600,000. */
  readonly dedupWindowMs?: number | undefined
  /**
   * `leader`: a message counts as published once the partition's leader has it on its disk. It is lost when that broker dies before
   * another one has it. Default `quorum`.
   */
  readonly acks?: 'quorum' | 'leader' | undefined
}

const FIELDS: Readonly<Record<keyof TopicOptions, string>> = {
  partitions: 'partitions',
  partitionsMax: 'partitions_max',
  replicationFactor: 'replication_factor',
  retentionMs: 'retention_ms',
  retentionBytes: 'retention_bytes',
  retentionByKey: 'retention_by_key',
  dedupWindowMs: 'dedup_window_ms',
  acks: 'acks',
}

const NAMES: OptionNames = {
  method: 'createTopic()',
  known: new Set(Object.keys(FIELDS)),
  hints: {
    numPartitions: 'Use "partitions".',
    replicas: 'Use "replicationFactor".',
    ttl: 'Use "retentionMs".',
    maxAge: 'Use "retentionMs".',
    compact: 'Use "retentionByKey".',
    cleanupPolicy: 'Use "retentionByKey".',
  },
}

/**
 * The options as fields of `POST /topics`, where the cluster checks them.
 * @throws SluiceError INVALID_REQUEST for what would reach the cluster as no value at all
 */
export function topicFieldsOf(options: TopicOptions): Readonly<Record<string, unknown>> {
  const given: unknown = options
  if (typeof given !== 'object' || given === null)
    throw invalid(`createTopic() expects options such as { partitions: 3 }, not ${shown(given)}`)
  warnOfUnknownOptions(options, NAMES)
  const fields: Record<string, unknown> = {}
  for (const [name, field] of Object.entries(FIELDS)) {
    const value = (options as Record<string, unknown>)[name]
    if (Number.isNaN(value) || ['bigint', 'function', 'symbol'].includes(typeof value))
      throw invalid(`${name} cannot be ${shown(value)}`)
    fields[field] = value
  }
  return fields
}

function invalid(message: string): SluiceError {
  return new SluiceError('INVALID_REQUEST', message, { retriable: false, outcome: 'no' })
}
