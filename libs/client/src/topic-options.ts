import { shown } from './shown.js'
import { SluiceError } from './sluice-error.js'
import { type OptionNames, rejectUnknownOptions } from './unknown-options.js'

/**
 * The settings of a new topic. Without any retention option, the topic gets the cluster's default retention, which is
 * unlimited unless an operator has set one. Pass `retentionMs: null` to keep every message regardless.
 */
export interface TopicOptions {
  /**
   * The number of partitions, 1 to 64. Keys are hashed only to these initial partitions, so create a topic with keyed
   * messages with as many as it will need. The topic then grows only if it sets `growth`.
   */
  readonly partitions?: number | undefined
  /** The maximum number of partitions that automatic growth may reach. */
  readonly partitionsMax?: number | undefined
  /**
   * When the topic automatically gets another partition. `messages` or `bytes`: when its partitions hold more than
   * `growthLimit` on average. `rate`: when each receives more than `growthLimit` messages per second. `off`: never.
   * `default`: the cluster's rule, which counts messages, and skips topics with `retentionBytes`, `retentionMessages` or
   * `retentionAckedMs`. Default: `off` if the topic is compacted or was given `partitions`, and otherwise `default`.
   */
  readonly growth?: 'default' | 'off' | 'messages' | 'bytes' | 'rate' | undefined
  /** The threshold per partition for `growth`. Required with `messages`, `bytes` and `rate`, and invalid otherwise. */
  readonly growthLimit?: number | undefined
  /** The number of replicas of each partition, on different brokers. Default 3. */
  readonly replicationFactor?: number | undefined
  /** Messages are deleted this long after they arrived, in milliseconds. */
  readonly retentionMs?: number | undefined
  /**
   * Each partition keeps at least this many bytes of its newest messages, and deletes older ones.
   */
  readonly retentionBytes?: number | undefined
  /** Each partition keeps at least this many of its newest messages, and deletes older ones. */
  readonly retentionMessages?: number | undefined
  /**
   * Messages are deleted this long after every consumer has finished them, in milliseconds, but by default no sooner than
   * ten minutes after. Use it for a work queue: it keeps unfinished jobs, and those that have a dead letter.
   */
  readonly retentionAckedMs?: number | undefined
  /**
   * Enables compaction: older messages with the same key are eventually deleted. The newest message of each key is kept, and
   * so are messages without a key. Default `false`.
   */
  readonly compacted?: boolean | undefined
  /** How long a compacted topic keeps a message with a null value, in milliseconds. Default: one day. */
  readonly tombstoneRetentionMs?: number | undefined
  /** The maximum size of a message with its key and headers, in bytes, up to 10 MiB. Default: the cluster's limit. */
  readonly messageBytesMax?: number | undefined
  /** How long the topic remembers the `dedupKey` of a message, in milliseconds. Default 600,000. */
  readonly dedupWindowMs?: number | undefined
  /**
   * The default `acks` for publishes to this topic. With `leader`, a message is acknowledged once the partition's
   * leader has it on disk, and is lost if the leader fails before replicating it. Default `quorum`.
   */
  readonly acks?: 'quorum' | 'leader' | undefined
}

type ResettableOption =
  | 'retentionMs'
  | 'retentionBytes'
  | 'retentionMessages'
  | 'retentionAckedMs'
  | 'tombstoneRetentionMs'
  | 'messageBytesMax'
  | 'dedupWindowMs'
  | 'acks'

/**
 * A change to a topic, with the settings of `TopicOptions`. An omitted setting keeps its value. `null` removes a
 * retention limit, and restores the default of `tombstoneRetentionMs`, `messageBytesMax`, `dedupWindowMs` or `acks`.
 */
export type TopicChange = {
  readonly [Name in keyof TopicOptions]: TopicOptions[Name] | (Name extends ResettableOption ? null : never)
}

/** The options of `alterTopic()` that are not settings of the topic. */
export interface AlterTopicOptions {
  /**
   * Allows a change that moves the keys of Kafka producers, or that can revive old values in a compacted topic. Default
   * `false`.
   */
  readonly force?: boolean | undefined
}

const FIELDS: Readonly<Record<keyof TopicOptions, string>> = {
  partitions: 'partitions',
  partitionsMax: 'partitions_max',
  growth: 'growth',
  growthLimit: 'growth_limit',
  replicationFactor: 'replication_factor',
  retentionMs: 'retention_ms',
  retentionBytes: 'retention_bytes',
  retentionMessages: 'retention_messages',
  retentionAckedMs: 'retention_acked_ms',
  compacted: 'compacted',
  tombstoneRetentionMs: 'tombstone_retention_ms',
  messageBytesMax: 'message_bytes_max',
  dedupWindowMs: 'dedup_window_ms',
  acks: 'acks',
}

const NAMES: Omit<OptionNames, 'method' | 'known'> = {
  toError: invalid,
  hints: {
    numPartitions: 'Use "partitions".',
    replicas: 'Use "replicationFactor".',
    removeOnComplete: 'Use "retentionAckedMs".',
    retentionByKey: 'Use "compacted".',
    compact: 'Use "compacted".',
    cleanupPolicy: 'Use "compacted".',
  },
}

/**
 * Converts the options to the fields of `POST /topics` or `PATCH /topics/{topic}`. The cluster checks their ranges.
 * @throws SluiceError INVALID_REQUEST for a value that JSON would drop
 */
export function topicFieldsOf(
  options: TopicChange,
  method: string,
  names: Readonly<Record<string, string>> = FIELDS,
): Readonly<Record<string, unknown>> {
  const given: unknown = options
  if (typeof given !== 'object' || given === null)
    throw invalid(`${method} expects options such as { partitions: 3 }, not ${shown(given)}`)
  rejectUnknownOptions(options, { ...NAMES, known: new Set(Object.keys(names)), method })
  const fields: Record<string, unknown> = {}
  for (const [name, field] of Object.entries(names)) {
    const value = (options as Record<string, unknown>)[name]
    if (Number.isNaN(value) || ['bigint', 'function', 'symbol'].includes(typeof value))
      throw invalid(`${name} cannot be ${shown(value)}`)
    if (value !== undefined) fields[field] = value
  }
  return fields
}

export function alterationFieldsOf(
  change: TopicChange & AlterTopicOptions,
): Readonly<Record<string, unknown>> {
  return topicFieldsOf(change, 'alterTopic()', { ...FIELDS, force: 'force' })
}

function invalid(message: string): SluiceError {
  return new SluiceError('INVALID_REQUEST', message, { retriable: false, outcome: 'no' })
}
