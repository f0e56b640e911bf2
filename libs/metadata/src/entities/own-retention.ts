import type { RetentionKey, TopicSettingsChange } from '@sluice/domain'
import type { SharedRetentionKey, TopicInfo } from './entities.js'
import { RETENTION_FIELDS, withSettingsChange } from './topic-settings.js'

// A topic's side of the retentions that it shares with groups: its own periods, and those that are the cluster's defaults.

/** Returns the topic's own period. A value without a record is one, also if an older client has set it for a queue. */
export function ownPeriodMsOf({ ownRetention, settings }: TopicInfo, key: SharedRetentionKey): number | null {
  return ownRetention?.[key] === undefined ? (settings[key] ?? null) : ownRetention[key]
}

/** Sets the period that is in effect, and records the topic's own. Returns the same object if the topic has both. */
export function withEffectivePeriod(
  topic: TopicInfo,
  key: SharedRetentionKey,
  periodMs: number | null,
): TopicInfo {
  if (topic.ownRetention?.[key] !== undefined && (topic.settings[key] ?? null) === periodMs) return topic
  const ownRetention = { ...topic.ownRetention, [key]: ownPeriodMsOf(topic, key) }
  return { ...withSettingsChange(topic, { [key]: periodMs }), ownRetention }
}

export function isReplacedByGroup(
  { replacedRetentionKeys = [] }: TopicInfo,
  key: SharedRetentionKey,
): boolean {
  return replacedRetentionKeys.includes(key)
}

/** Records whether a lone group's period applies instead of the topic's own. Returns the same object if nothing changes. */
export function withReplacement(topic: TopicInfo, key: SharedRetentionKey, isReplaced: boolean): TopicInfo {
  if (isReplacedByGroup(topic, key) === isReplaced) return topic
  const { replacedRetentionKeys: known = [], ...rest } = topic
  const replacedRetentionKeys = isReplaced ? [...known, key] : known.filter((one) => one !== key)
  return replacedRetentionKeys.length === 0 ? rest : { ...rest, replacedRetentionKeys }
}

/**
 * Records the retention settings of a request as the topic's own. Returns the same object if the request has none.
 * @param changed the topic with the request's values in its `settings`
 */
export function withOwnRetention(
  before: TopicInfo,
  changed: TopicInfo,
  change: TopicSettingsChange,
): TopicInfo {
  const isUnchanged = (key: string): boolean => change[key as RetentionKey] === undefined
  if (RETENTION_FIELDS.every(isUnchanged)) return changed
  const { defaultRetentionKeys: _, ownRetention = {}, ...topic } = changed
  const defaults = defaultKeysOf(before).filter(isUnchanged)
  const own = Object.entries(ownRetention).filter(([key]) => isUnchanged(key))
  return {
    ...topic,
    ...(defaults.length > 0 && { defaultRetentionKeys: defaults }),
    ...(own.length > 0 && { ownRetention: Object.fromEntries(own) }),
  }
}

/** Returns the same object if the topic has no retention from the cluster. */
export function withoutDefaultRetention(topic: TopicInfo): TopicInfo {
  const { hasDefaultRetention, defaultRetentionKeys, ...rest } = topic
  if (hasDefaultRetention === undefined && defaultRetentionKeys === undefined) return topic
  const removed = Object.fromEntries(defaultKeysOf(topic).map((key) => [key, null]))
  const own = Object.entries(topic.ownRetention ?? {}).map(
    ([key, ms]) => [key, key in removed ? null : ms] as const,
  )
  return withSettingsChange(
    { ...rest, ...(own.length > 0 && { ownRetention: Object.fromEntries(own) }) },
    removed,
  )
}

/** Returns null if there is no period. */
export function longestOf(periodsMs: readonly (number | null | undefined)[]): number | null {
  return periodsMs.reduce<number>((most, periodMs) => Math.max(most, periodMs ?? 0), 0) || null
}

/** Returns the retention settings that still have the value of the cluster's default. */
export function defaultKeysOf(topic: TopicInfo): readonly RetentionKey[] {
  if (topic.hasDefaultRetention !== true) return topic.defaultRetentionKeys ?? []
  return RETENTION_FIELDS.filter((key) => topic.settings[key] !== undefined) as RetentionKey[]
}
