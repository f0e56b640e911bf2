// A change of a topic with `if_missing` applies only the settings that were never set. A value cannot show that, because a
// request can pass the default, so a topic records the keys that requests have passed.
import { type TopicSettings, topicSettings, type TopicSettingsChange } from '@sluice/domain'
import type { TopicInfo } from './entities.js'
import { defaultKeysOf } from './own-retention.js'
import { RETENTION_FIELDS } from './topic-settings.js'

type Key = keyof TopicSettings

/** Adds the keys of a change to a topic's record. Returns the same object if it has no record, or has them all. */
export function withGivenKeys(topic: TopicInfo, change: object): TopicInfo {
  const { givenKeys } = topic
  const added = Object.entries(change)
    .filter(([key, value]) => value !== undefined && givenKeys?.includes(key) === false)
    .map(([key]) => key)
  return added.length === 0 ? topic : { ...topic, givenKeys: [...givenKeys!, ...added].sort() }
}

/** Returns the settings that a change with `if_missing` can set or remove. One that has a value is the cluster's default. */
export function unsetKeysOf(topic: TopicInfo): Key[] {
  return topicSettings()
    .map(({ key }) => key)
    .filter((key) => isDefault(topic, key) || acceptsValue(topic, key))
}

/** Returns the part of a change that overrides no given setting. A null remains only where it removes a cluster's default. */
export function unsetPartOfTopic(topic: TopicInfo, change: TopicSettingsChange): TopicSettingsChange {
  const applies = ([key, value]: [string, unknown]): boolean =>
    isDefault(topic, key as Key) || (value !== null && acceptsValue(topic, key as Key))
  return Object.fromEntries(Object.entries(change).filter(applies))
}

/**
 * Returns whether `if_missing` may give a setting a value. A retention gets none once any retention has been set or removed,
 * because each deletes independently, and a further one would delete what the operator or a group wants to keep.
 */
function acceptsValue(topic: TopicInfo, key: Key): boolean {
  const { givenKeys, ownRetention } = topic
  if (givenKeys === undefined || givenKeys.includes(key)) return false
  if (!isRetention(key)) return true
  return !givenKeys.some(isRetention) && ownRetention === undefined
}

function isDefault(topic: TopicInfo, key: Key): boolean {
  return defaultKeysOf(topic).some((one) => one === key)
}

function isRetention(key: string): boolean {
  return RETENTION_FIELDS.some((field) => field === key)
}
