import type { RetentionOverride, SharedRetentionKey, TopicInfo } from '../entities/entities.js'

/**
 * Returns the override of a retention for which a group has a period, at feature level 10, which does not record it. A
 * removal there also deletes the record of the topic's own period, and a replacement is shorter than that period.
 */
export function level10OverrideOf(
  { ownRetention, settings }: TopicInfo,
  key: SharedRetentionKey,
): RetentionOverride | undefined {
  const ownMs = ownRetention?.[key]
  if (ownMs === undefined) return settings[key] === undefined ? 'removed' : undefined
  return (settings[key] ?? Infinity) < (ownMs ?? 0) ? 'replaced' : undefined
}
