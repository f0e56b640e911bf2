import {
  RETENTION_SETTINGS,
  type RetentionChange,
  type TopicSetting,
  type TopicSettings,
  topicSettings,
  type TopicSettingsChange,
} from '@sluice/domain'
import type { TopicInfo } from './entities.js'
import { invalid } from './topic-growth.js'

export const RETENTION_FIELDS = RETENTION_SETTINGS.map(({ key }) => key)
/** The audit trail quotes a change as JSON, so every version must use this order. */
const SETTINGS = topicSettings(['messageBytesMax', 'dedupWindowMs', 'tombstoneRetentionMs'])
const DEDUP_WINDOW_MS = 10 * 60_000
const TOMBSTONE_RETENTION_MS = 24 * 60 * 60_000

function parseTopicSettings(values: Readonly<Record<string, unknown>>): TopicSettings {
  const present = SETTINGS.filter(({ key }) => values[key] !== undefined && values[key] !== null)
  for (const setting of present) checkValue(setting, values[setting.key])
  return Object.fromEntries(present.map(({ key }) => [key, values[key]]))
}

function checkValue({ key, type }: TopicSetting, value: unknown): void {
  if (typeof type !== 'string') {
    if (!type.some((choice) => choice === value)) throw invalid(key, `one of ${type.join(', ')}`)
  } else if (type === 'switch') {
    if (value !== true) throw invalid(key, 'true or null')
  } else if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 1)
    throw invalid(key, 'a positive integer')
}

/** @throws BrokerError INVALID_REQUEST */
export function parseSettingsChange(value: unknown): TopicSettingsChange {
  const values = (value ?? {}) as Record<string, unknown>
  const reset = SETTINGS.filter(({ key }) => values[key] === null)
  return { ...parseTopicSettings(values), ...Object.fromEntries(reset.map(({ key }) => [key, null])) }
}

/** @throws BrokerError INVALID_REQUEST */
export function parseRetentionChange(value: unknown): RetentionChange {
  const change = parseSettingsChange(value)
  return Object.fromEntries(
    RETENTION_FIELDS.filter((field) => field in change).map((field) => [field, change[field]]),
  )
}

export function withSettingsChange(topic: TopicInfo, change: TopicSettingsChange): TopicInfo {
  const settings = parseTopicSettings({ ...topic.settings, ...change })
  const trimmed = topic.trimmed || RETENTION_FIELDS.some((field) => settings[field] !== undefined)
  return { ...topic, settings, trimmed }
}

export function withoutNulls<Value>(settings: Readonly<Record<string, Value | null>>): Record<string, Value> {
  return Object.fromEntries(
    Object.entries(settings).filter((entry): entry is [string, Value] => entry[1] !== null),
  )
}

/** Returns true if the topic has a limit on age, size or count, which deletes unread messages too. */
export function hasRetention(settings: TopicSettings): boolean {
  return RETENTION_FIELDS.some((field) => field !== 'retentionAckedMs' && settings[field] !== undefined)
}

/** The retention that a dead-letter topic has from its groups. It applies only to dead letters. */
export function groupLetterRetentionMsOf({ settings, ownRetention }: TopicInfo): number | undefined {
  return ownRetention?.retentionMs === undefined ? undefined : settings.retentionMs
}

/** Returns the dead-letter topics that a topic's consumers may have left. Below feature level 6, the default one left no record. */
export function earlierLetterTopicsOf({ name, formerDeadLetterTopics = [] }: TopicInfo): readonly string[] {
  return [`${name}.dead`, ...formerDeadLetterTopics]
}

/** Returns the settings for deleting messages of any kind. Groups can only extend the topic's own `retentionMs`. */
export function settingsForTrimming({ settings, ownRetention }: TopicInfo): TopicSettings {
  const ownMs = ownRetention?.retentionMs
  if (ownMs === undefined || settings.retentionMs === undefined) return settings
  const { retentionMs, ...others } = settings
  return ownMs === null ? others : { ...others, retentionMs: Math.max(ownMs, retentionMs) }
}

export function dedupWindowMsOf(settings: TopicSettings): number {
  return settings.dedupWindowMs ?? DEDUP_WINDOW_MS
}

export function tombstoneRetentionMsOf(settings: TopicSettings): number {
  return settings.tombstoneRetentionMs ?? TOMBSTONE_RETENTION_MS
}
