import { ErrorCode } from '@sluice/kafka-protocol'
import {
  tombstoneRetentionMsOf,
  type TopicChange,
  type TopicInfo,
  type TopicSettings,
} from '@sluice/metadata'
import type { KafkaConfig } from '../../kafka-config.js'
import { KafkaError } from '../kafka-errors.js'

/** One entry of a configuration, as responses report it. */
export interface ConfigEntry {
  readonly name: string
  readonly value: string
  readonly readOnly: boolean
  readonly isDefault: boolean
  readonly configSource: number
  readonly configType: number
}

/** Kafka's numbers for where a value comes from. */
export const ConfigSource = { TOPIC: 1, STATIC_BROKER: 4, DEFAULT: 5 } as const

/** Kafka's number for each type of value, and the form of such a value. */
const TYPES = {
  boolean: [1, /^(true|false)$/i],
  string: [2, /^[\w.-]{1,100}$/],
  long: [5, /^-?\d{1,19}$/],
  double: [6, /^\d{0,19}\.?\d{1,19}$/],
  list: [7, /^[\w:*, ]{0,1000}$/],
} as const

/** Kafka's default of `max.message.bytes` is 1 MiB plus this prefix of a batch, and must be accepted. */
const BATCH_PREFIX_BYTES = 12
const FOREVER = '9223372036854775807'
const TOMBSTONE_RETENTION = 'delete.retention.ms'
const ACKED_RETENTION = 'sluice.retention.acked.ms'

/**
 * Kafka's topic configuration, with types and defaults. Entries that `changeOf` does not map to a setting have no effect.
 * They are stored and reported, because tools such as Kafka Connect set them and read them back.
 */
const ENTRIES: ReadonlyMap<string, readonly [type: keyof typeof TYPES, fallback: string]> = new Map([
  ['cleanup.policy', ['list', 'delete']],
  ['compression.type', ['string', 'uncompressed']],
  [TOMBSTONE_RETENTION, ['long', '']],
  ['file.delete.delay.ms', ['long', '60000']],
  ['flush.messages', ['long', '1']],
  ['flush.ms', ['long', '0']],
  ['follower.replication.throttled.replicas', ['list', '']],
  ['index.interval.bytes', ['long', '4096']],
  ['leader.replication.throttled.replicas', ['list', '']],
  ['max.compaction.lag.ms', ['long', FOREVER]],
  ['max.message.bytes', ['long', '']],
  ['message.downconversion.enable', ['boolean', 'false']],
  ['message.format.version', ['string', '3.0-IV1']],
  ['message.timestamp.after.max.ms', ['long', FOREVER]],
  ['message.timestamp.before.max.ms', ['long', FOREVER]],
  ['message.timestamp.difference.max.ms', ['long', FOREVER]],
  ['message.timestamp.type', ['string', 'CreateTime']],
  ['min.cleanable.dirty.ratio', ['double', '0.5']],
  ['min.compaction.lag.ms', ['long', '0']],
  ['min.insync.replicas', ['long', '']],
  ['preallocate', ['boolean', 'false']],
  ['retention.bytes', ['long', '-1']],
  ['retention.ms', ['long', '-1']],
  ['segment.bytes', ['long', '1073741824']],
  ['segment.index.bytes', ['long', '10485760']],
  ['segment.jitter.ms', ['long', '0']],
  ['segment.ms', ['long', '604800000']],
  ['unclean.leader.election.enable', ['boolean', 'false']],
])

const LIMITS = {
  'retention.ms': 'retentionMs',
  'retention.bytes': 'retentionBytes',
  'max.message.bytes': 'messageBytesMax',
} as const satisfies Record<string, keyof TopicSettings>

type Limits = Pick<KafkaConfig, 'messageBytesMax'>

/** Returns the entries that are set for a topic, whether over Kafka's protocol or over HTTP. */
export function overridesOf({ settings, kafkaSettings }: TopicInfo): Map<string, string> {
  const overrides = new Map(Object.entries(kafkaSettings ?? {}))
  for (const [name, field] of Object.entries(LIMITS)) {
    const limit = settings[field]
    if (limit !== undefined) overrides.set(name, String(limit))
  }
  const { tombstoneRetentionMs } = settings
  if (tombstoneRetentionMs === undefined) overrides.delete(TOMBSTONE_RETENTION)
  else if (tombstoneRetentionMs !== toTombstoneRetention(overrides.get(TOMBSTONE_RETENTION) ?? null))
    overrides.set(TOMBSTONE_RETENTION, String(tombstoneRetentionMs))
  const isCompacted = settings.retentionByKey === true
  if (isCompacted !== (overrides.get('cleanup.policy')?.includes('compact') === true))
    overrides.set('cleanup.policy', isCompacted ? 'compact' : 'delete')
  return overrides
}

/** Returns all entries of a topic's configuration. */
export function configsOf(topic: TopicInfo, { messageBytesMax }: Limits): readonly ConfigEntry[] {
  const overrides = overridesOf(topic)
  const defaults: Readonly<Record<string, number>> = {
    [TOMBSTONE_RETENTION]: tombstoneRetentionMsOf({}),
    'max.message.bytes': messageBytesMax,
    'min.insync.replicas': Math.floor(topic.replicationFactor / 2) + 1,
  }
  const entries = Array.from(ENTRIES, ([name, [type, fallback]]) => ({
    name,
    value: overrides.get(name) ?? String(defaults[name] ?? fallback),
    readOnly: false,
    isDefault: !overrides.has(name),
    configSource: overrides.has(name) ? ConfigSource.TOPIC : ConfigSource.DEFAULT,
    configType: TYPES[type][0],
  }))
  const { retentionAckedMs } = topic.settings
  if (retentionAckedMs === undefined) return entries
  return [
    ...entries,
    {
      name: ACKED_RETENTION,
      value: String(retentionAckedMs),
      readOnly: true,
      isDefault: false,
      configSource: ConfigSource.TOPIC,
      configType: TYPES.long[0],
    },
  ]
}

/**
 * Converts configuration entries to a change of an existing topic. A client that asks for unlimited retention or for
 * compaction alone expects consumed messages to stay, so both remove `retention_acked_ms`.
 * @throws KafkaError INVALID_CONFIG
 */
export function alterationOf(
  topic: TopicInfo,
  entries: ReadonlyMap<string, string | null>,
  limits: Limits,
): TopicChange {
  const change = changeOf(entries, limits, overridesOf(topic))
  const isUnlimited = typeof entries.get('retention.ms') === 'string' && change.settings?.retentionMs === null
  const isOnlyCompacted = entries.get('cleanup.policy')?.includes('delete') === false
  return topic.settings.retentionAckedMs !== undefined && (isUnlimited || isOnlyCompacted)
    ? { ...change, settings: { ...change.settings, retentionAckedMs: null } }
    : change
}

export function isList(name: string): boolean {
  return ENTRIES.get(name)?.[0] === 'list'
}

/**
 * Converts configuration entries to a change of a topic. A null value restores the default.
 * @param kept the entries that the topic has and keeps
 * @throws KafkaError INVALID_CONFIG
 */
export function changeOf(
  entries: ReadonlyMap<string, string | null>,
  limits: Limits,
  kept: ReadonlyMap<string, string> = new Map(),
): TopicChange {
  const settings: {
    -readonly [Field in keyof NonNullable<TopicChange['settings']>]: NonNullable<
      TopicChange['settings']
    >[Field]
  } = {}
  const kafkaSettings: Record<string, string | null> = {}
  const given = new Map(Array.from(entries, ([name, value]) => [name, checked(name, value, limits)]))
  const valueOf = (name: string): string | null =>
    given.has(name) ? given.get(name)! : (kept.get(name) ?? null)
  const policy = valueOf('cleanup.policy') ?? 'delete'
  for (const [name, value] of given) if (name !== 'max.message.bytes') kafkaSettings[name] = value
  if (given.has('cleanup.policy')) settings.retentionByKey = policy.includes('compact') ? true : null
  if (given.has(TOMBSTONE_RETENTION))
    settings.tombstoneRetentionMs = toTombstoneRetention(valueOf(TOMBSTONE_RETENTION))
  for (const [name, field] of Object.entries(LIMITS)) {
    const isRetention = name.startsWith('retention.')
    if (!given.has(name) && !(isRetention && kept.has(name) && given.has('cleanup.policy'))) continue
    const limit = Number(valueOf(name) ?? -1)
    // As in Kafka, a topic that is only compacted ignores its retention limits.
    const applies = limit >= 0 && Number.isSafeInteger(limit) && (!isRetention || policy.includes('delete'))
    settings[field] = applies ? Math.max(limit, 1) : null
    if (isRetention) kafkaSettings[name] = applies ? null : valueOf(name)
  }
  return { settings, kafkaSettings }
}

/** Kafka's range is wider than that of the setting. The nearest value applies, and the given one is reported. */
function toTombstoneRetention(value: string | null): number | null {
  return value === null ? null : Math.min(Math.max(Number(value), 1), Number.MAX_SAFE_INTEGER)
}

function checked(name: string, given: string | null, { messageBytesMax }: Limits): string | null {
  if (name === ACKED_RETENTION)
    throw invalid(`${name} is read-only. Change the topic's retention_acked_ms over HTTP.`)
  const [type] = ENTRIES.get(name) ?? []
  if (type === undefined) throw invalid(`Unknown topic config name: ${name.slice(0, 100)}`)
  if (given === null) return null
  const value = given.trim()
  if (!TYPES[type][1].test(value)) throw invalid(`${name} must be a ${type}, not ${value.slice(0, 100)}.`)
  if (
    name === 'cleanup.policy' &&
    !value.split(',').every((policy) => /^(compact|delete)$/.test(policy.trim()))
  )
    throw invalid(`cleanup.policy must be compact, delete or both, not ${value.slice(0, 100)}.`)
  if (name === TOMBSTONE_RETENTION && Number(value) < 0)
    throw invalid(`${name} must be at least 0, not ${value}.`)
  if (name === 'message.timestamp.type' && value !== 'CreateTime')
    throw invalid('message.timestamp.type must be CreateTime.')
  if (
    name === 'max.message.bytes' &&
    (Number(value) < 1 || Number(value) > messageBytesMax + BATCH_PREFIX_BYTES)
  )
    throw invalid(
      `max.message.bytes must be from 1 to ${messageBytesMax}, the cluster's limit (SLUICE_MESSAGE_BYTES_MAX).`,
    )
  return name === 'max.message.bytes' ? String(Math.min(Number(value), messageBytesMax)) : value
}

function invalid(message: string): KafkaError {
  return new KafkaError(ErrorCode.INVALID_CONFIG, message)
}
