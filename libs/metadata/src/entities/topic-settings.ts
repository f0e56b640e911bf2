import { BrokerError, DURABILITIES } from '@sluice/domain'
import type { RetentionSettings, TopicInfo, TopicSettings } from './entities.js'

const RETENTION_LIMITS = ['retentionMs', 'retentionBytes', 'retentionMessages'] as const
export const RETENTION_FIELDS = [...RETENTION_LIMITS, 'retentionAckedMs'] as const
const LIMITS = [...RETENTION_FIELDS, 'messageBytesMax', 'dedupWindowMs', 'tombstoneRetentionMs'] as const
const FIELDS = [...LIMITS, 'retentionByKey', 'acks'] as const
const DEDUP_WINDOW_MS = 10 * 60_000
const TOMBSTONE_RETENTION_MS = 24 * 60 * 60_000

/** Validates topic settings from the Raft log or from another process. @throws BrokerError INVALID_REQUEST */
function parseTopicSettings(value: unknown): TopicSettings {
  if (value === undefined) return {}
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw invalid('settings', 'an object')
  const parsed: { -readonly [K in keyof TopicSettings]: TopicSettings[K] } = {}
  const given = value as Record<string, unknown>
  for (const field of LIMITS) {
    const limit = given[field]
    if (limit === undefined) continue
    if (typeof limit !== 'number' || !Number.isSafeInteger(limit) || limit < 1)
      throw invalid(field, 'a positive integer')
    parsed[field] = limit
  }
  const { acks, retentionByKey } = given
  if (retentionByKey !== undefined && retentionByKey !== true) throw invalid('retentionByKey', 'true or null')
  if (retentionByKey === true) parsed.retentionByKey = true
  if (acks === undefined) return parsed
  const durability = DURABILITIES.find((one) => one === acks)
  if (durability === undefined) throw invalid('acks', `one of ${DURABILITIES.join(', ')}`)
  return { ...parsed, acks: durability }
}

/** A change to topic settings. An absent field is unchanged, and null removes the limit or restores the default. */
export type TopicSettingsChange = { readonly [K in keyof TopicSettings]?: TopicSettings[K] | null }

/** Validates a change to a topic's settings. @throws BrokerError INVALID_REQUEST */
export function parseSettingsChange(value: unknown): TopicSettingsChange {
  const given = (value ?? {}) as Record<string, unknown>
  const change: { -readonly [K in keyof TopicSettingsChange]: TopicSettingsChange[K] } = {
    ...parseTopicSettings(withoutNulls(given)),
  }
  for (const field of FIELDS) if (given[field] === null) change[field] = null
  return change
}

export type RetentionChange = Pick<TopicSettingsChange, keyof RetentionSettings>

/** Validates a change to the cluster's default retention. @throws BrokerError INVALID_REQUEST */
export function parseRetentionChange(value: unknown): RetentionChange {
  const change = parseSettingsChange(value)
  return Object.fromEntries(
    RETENTION_FIELDS.filter((field) => field in change).map((field) => [field, change[field]]),
  )
}

/** Returns a copy of the topic with a change to its settings applied. */
export function withSettingsChange(topic: TopicInfo, change: TopicSettingsChange): TopicInfo {
  const merged = { ...topic.settings, ...change }
  return withSettings(topic, parseTopicSettings(withoutNulls<unknown>(merged)))
}

export function withoutNulls<Value>(settings: Readonly<Record<string, Value | null>>): Record<string, Value> {
  return Object.fromEntries(
    Object.entries(settings).filter((entry): entry is [string, Value] => entry[1] !== null),
  )
}

/** Returns true if the topic has a limit on age, size or count, which deletes unfinished messages too. */
export function hasRetention(settings: TopicSettings): boolean {
  return RETENTION_LIMITS.some((field) => settings[field] !== undefined)
}

export function dedupWindowMsOf(settings: TopicSettings): number {
  return settings.dedupWindowMs ?? DEDUP_WINDOW_MS
}

export function tombstoneRetentionMsOf(settings: TopicSettings): number {
  return settings.tombstoneRetentionMs ?? TOMBSTONE_RETENTION_MS
}

/**
 * Returns a copy of the topic with new settings. Its `trimmed` flag, which says that retention may have deleted
 * messages, stays true once retention has been enabled.
 */
function withSettings(topic: TopicInfo, settings: TopicSettings): TopicInfo {
  const trimmed = topic.trimmed || RETENTION_FIELDS.some((field) => settings[field] !== undefined)
  return { ...topic, settings, trimmed }
}

function invalid(field: string, expected: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `${field} of a topic must be ${expected}`, { field })
}
