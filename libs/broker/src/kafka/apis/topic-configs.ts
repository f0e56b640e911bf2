import {
  MESSAGE_BYTES_CEILING,
  TOPIC_SETTINGS,
  topicSettings,
  type TopicSettings,
  type TopicSettingsChange,
} from '@sluice/domain'
import { ErrorCode } from '@sluice/kafka-protocol'
import { hasRetention, replicaCountOf, type TopicChange, type TopicInfo } from '@sluice/metadata'
import { KafkaError } from '../kafka-errors.js'
import { ACKED_RETENTION, TOPIC_CONFIGS } from './config-table.js'
import { LONG_MAX, TypeCode } from './config-types.js'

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

/** Kafka's default of `max.message.bytes` is 1 MiB plus this prefix of a batch, and must be accepted. */
const BATCH_PREFIX_BYTES = 12
/** The longest string that the metadata stores. */
const VALUE_LENGTH_MAX = 1000
const TOMBSTONE_RETENTION = TOPIC_SETTINGS.tombstoneRetentionMs.kafka
const IN_SYNC = 'min.insync.replicas'

/** The entries whose number is the value of a topic setting. The two exceptions have rules of their own. */
const LIMITS = new Map(
  topicSettings().flatMap(({ kafka, ...setting }) =>
    kafka === undefined || kafka === ACKED_RETENTION || kafka === TOMBSTONE_RETENTION
      ? []
      : [[kafka, setting] as const],
  ),
)

/** A null value restores the default. */
type Entries = ReadonlyMap<string, string | null>

/** The entries with a constant default, which all topics in a response share. */
const DEFAULT_ENTRIES = new Map(
  Array.from(TOPIC_CONFIGS, ([name, [, fallback]]) => [
    name,
    fallback === undefined ? undefined : entryOf(name, fallback, ConfigSource.DEFAULT),
  ]),
)

export function majorityOf(replicaCount: number): number {
  return Math.floor(replicaCount / 2) + 1
}

/** Returns the entries that are set for a topic, whether over Kafka's protocol or over HTTP. */
export function overridesOf({ settings, kafkaSettings }: TopicInfo): Map<string, string> {
  const overrides = new Map(Object.entries(kafkaSettings ?? {}))
  const storedPolicy = overrides.get('cleanup.policy') ?? 'delete'
  const policy = policyOf(settings, storedPolicy)
  if (policy !== storedPolicy) overrides.set('cleanup.policy', policy)
  for (const [name, { key }] of LIMITS) {
    const limit = settings[key]
    if (limit !== undefined) overrides.set(name, String(limit))
    // A limit that the stored policy suspended does not resume after a change over HTTP.
    else if (policy.includes('delete') && isLimit(Number(overrides.get(name)))) overrides.delete(name)
  }
  const { tombstoneRetentionMs } = settings
  if (tombstoneRetentionMs === undefined) overrides.delete(TOMBSTONE_RETENTION)
  else if (tombstoneRetentionMs !== toTombstoneRetention(overrides.get(TOMBSTONE_RETENTION) ?? null))
    overrides.set(TOMBSTONE_RETENTION, String(tombstoneRetentionMs))
  return overrides
}

/** Returns the cleanup policy that applies, which differs from the stored one after a change over HTTP. */
function policyOf(settings: TopicSettings, stored: string): string {
  const isCompacted = settings.retentionByKey === true
  const deletes = hasRetention(settings) || settings.retentionAckedMs !== undefined
  if (isCompacted === stored.includes('compact') && (!deletes || stored.includes('delete'))) return stored
  if (!isCompacted) return 'delete'
  return deletes ? 'compact,delete' : 'compact'
}

/** @param messageBytesMax the cluster's default */
export function configsOf(topic: TopicInfo, messageBytesMax: number): readonly ConfigEntry[] {
  const { settings } = topic
  const values = new Map<string, string>()
  for (const [name, value] of overridesOf(topic)) {
    const [type, fallback, treatment] = TOPIC_CONFIGS.get(name) ?? []
    // A stored value may be outside its range, and then has no effect.
    const valid = treatment === 'fixed' ? fallback : type?.parse(value)
    if (valid !== undefined) values.set(name, valid)
  }
  if (settings.retentionAckedMs !== undefined) values.set(ACKED_RETENTION, String(settings.retentionAckedMs))
  // A stored maximum lag may also be below the minimum.
  const lagMin = values.get('min.compaction.lag.ms') ?? '0'
  if (BigInt(lagMin) > BigInt(values.get('max.compaction.lag.ms') ?? LONG_MAX))
    values.set('max.compaction.lag.ms', lagMin)
  const replicaCount = replicaCountOf(topic)
  const effective = new Map([
    ['max.message.bytes', settings.messageBytesMax ?? messageBytesMax],
    [IN_SYNC, Math.min(Number(values.get(IN_SYNC) ?? majorityOf(replicaCount)), replicaCount)],
  ])
  const entries: ConfigEntry[] = []
  for (const [name, fallback] of DEFAULT_ENTRIES) {
    const value = effective.get(name) ?? values.get(name)
    if (value !== undefined)
      entries.push(entryOf(name, String(value), values.has(name) ? ConfigSource.TOPIC : ConfigSource.DEFAULT))
    else if (fallback !== undefined) entries.push(fallback)
  }
  return entries
}

function entryOf(name: string, value: string, configSource: number): ConfigEntry {
  return {
    name,
    value,
    readOnly: name === ACKED_RETENTION,
    isDefault: configSource === ConfigSource.DEFAULT,
    configSource,
    configType: TOPIC_CONFIGS.get(name)![0].code,
  }
}

/**
 * Converts configuration entries to a change of an existing topic. A client that asks for unlimited retention or for
 * compaction alone expects consumed messages to stay, so both remove `retention_acked_ms`, unless the entries repeat it.
 * @throws KafkaError INVALID_CONFIG
 */
export function alterationOf(topic: TopicInfo, entries: Entries): TopicChange {
  const change = changeOf(entries, overridesOf(topic))
  const settings = { ...change.settings }
  const { retentionAckedMs, retentionMessages } = topic.settings
  const isUnlimited = typeof entries.get('retention.ms') === 'string' && settings.retentionMs === null
  const neverDeletes = entries.get('cleanup.policy')?.includes('delete') === false
  if (entries.has(ACKED_RETENTION)) {
    if (settings.retentionAckedMs !== retentionAckedMs)
      throw invalid(`${ACKED_RETENTION} is read-only. Change the topic's retention_acked_ms over HTTP.`)
  } else if (retentionAckedMs !== undefined && (isUnlimited || neverDeletes)) settings.retentionAckedMs = null
  if (retentionMessages !== undefined && neverDeletes) settings.retentionMessages = null
  return { ...change, settings }
}

export function isList(name: string): boolean {
  return TOPIC_CONFIGS.get(name)?.[0].code === TypeCode.LIST
}

/** @throws KafkaError INVALID_CONFIG */
export function checkLength(name: string, value: string): void {
  if (value.length > VALUE_LENGTH_MAX)
    throw invalid(`${name} can have at most ${VALUE_LENGTH_MAX} characters, not ${value.length}.`)
}

/**
 * Converts configuration entries to a change of a topic.
 * @param kept the entries that the topic has and keeps
 * @throws KafkaError INVALID_CONFIG
 */
export function changeOf(entries: Entries, kept: ReadonlyMap<string, string> = new Map()): TopicChange {
  const settings: { -readonly [Key in keyof TopicSettingsChange]: TopicSettingsChange[Key] } = {}
  const kafkaSettings: Record<string, string | null> = {}
  const given = new Map(Array.from(entries, ([name, value]) => [name, checked(name, value)]))
  const valueOf = (name: string): string | null =>
    given.has(name) ? given.get(name)! : (kept.get(name) ?? null)
  const policy = valueOf('cleanup.policy') ?? 'delete'
  if (given.has('min.compaction.lag.ms') || given.has('max.compaction.lag.ms')) checkLags(valueOf)
  for (const [name, value] of given) {
    if (name === ACKED_RETENTION) settings.retentionAckedMs = value === null ? null : Number(value)
    else if (isStored(name)) kafkaSettings[name] = value
  }
  // This keeps a new topic from inheriting the cluster's default retention.
  if (policy === '') settings.retentionMs = null
  if (given.has('cleanup.policy')) settings.retentionByKey = policy.includes('compact') ? true : null
  if (given.has(TOMBSTONE_RETENTION))
    settings.tombstoneRetentionMs = toTombstoneRetention(valueOf(TOMBSTONE_RETENTION))
  for (const [name, { key, isRetention }] of LIMITS) {
    if (!given.has(name) && !(isRetention && kept.has(name) && given.has('cleanup.policy'))) continue
    const limit = Number(valueOf(name) ?? -1)
    // As in Kafka, a topic that is only compacted ignores its retention limits.
    const applies = isLimit(limit) && (!isRetention || policy.includes('delete'))
    Object.assign(settings, { [key]: applies ? Math.max(limit, 1) : null })
    if (isRetention) kafkaSettings[name] = applies ? null : valueOf(name)
  }
  return { settings, kafkaSettings }
}

function isLimit(value: number): boolean {
  return value >= 0 && Number.isSafeInteger(value)
}

function isStored(name: string): boolean {
  const limit = LIMITS.get(name)
  return limit === undefined || limit.isRetention === true
}

function checkLags(valueOf: (name: string) => string | null): void {
  const min = BigInt(valueOf('min.compaction.lag.ms') ?? 0)
  const max = BigInt(valueOf('max.compaction.lag.ms') ?? LONG_MAX)
  if (max > 0n && min > max)
    throw invalid(`min.compaction.lag.ms (${min}) must not exceed max.compaction.lag.ms (${max}).`)
}

/** Kafka's range is wider than that of the setting. The nearest value applies, and the given one is reported. */
function toTombstoneRetention(value: string | null): number | null {
  return value === null ? null : Math.min(Math.max(Number(value), 1), Number.MAX_SAFE_INTEGER)
}

function checked(name: string, given: string | null): string | null {
  const [type] = TOPIC_CONFIGS.get(name) ?? []
  if (type === undefined) throw invalid(`Unknown topic config name: ${name.slice(0, 100)}`)
  if (given === null) return null
  checkLength(name, given)
  const value = type.parse(given.trim())
  if (value === undefined) throw invalid(`${name} must be ${type.expected}; it is "${given.slice(0, 100)}".`)
  return name === 'max.message.bytes' ? String(checkedSize(Number(value))) : value
}

function checkedSize(bytes: number): number {
  if (bytes > MESSAGE_BYTES_CEILING + BATCH_PREFIX_BYTES)
    throw invalid(`max.message.bytes must be at most ${MESSAGE_BYTES_CEILING}, not ${bytes}.`)
  return Math.min(bytes, MESSAGE_BYTES_CEILING)
}

function invalid(message: string): KafkaError {
  return new KafkaError(ErrorCode.INVALID_CONFIG, message)
}
