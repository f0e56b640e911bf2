import type { SharedRetentionKey, TopicInfo } from '../entities/entities.js'

/**
 * Returns whether the topic has removed a retention for which a group has a period, or whether that period has replaced the
 * topic's own. Feature level 10 records neither, but a removal also deletes the record of the topic's own period, and a replacement is shorter than that period.
 */
export function level10OverrideOf(
  { ownRetention, settings }: TopicInfo,
  key: SharedRetentionKey,
): 'removed' | 'replaced' | undefined {
  const ownMs = ownRetention?.[key]
  if (ownMs === undefined) return settings[key] === undefined ? 'removed' : undefined
  return (settings[key] ?? Infinity) < (ownMs ?? 0) ? 'replaced' : undefined
}
