// A request with `if_missing` applies only the settings that were never set. A value cannot show that, because a request
// can pass the default, so topics and groups record the keys that requests have passed.
import { type TopicSettings, topicSettings, type TopicSettingsChange } from '@sluice/domain'
import type { ConsumerChange } from './consumer-settings.js'
import type { ConsumerInfo, TopicInfo } from './entities.js'
import { defaultKeysOf } from './own-retention.js'
import { RETENTION_FIELDS } from './topic-settings.js'

/** Adds the keys of a change to the record of a topic or a group. Returns the same object if it has no record, or has them all. */
export function withGivenKeys<Owner extends TopicInfo | ConsumerInfo>(owner: Owner, change: object): Owner {
  const added = ungivenKeysOf(owner, change)
  return added.length === 0 ? owner : { ...owner, givenKeys: [...owner.givenKeys!, ...added].sort() }
}

/** Returns the keys of a change that no request has passed before. Without a record, every key counts as passed. */
export function ungivenKeysOf({ givenKeys }: TopicInfo | ConsumerInfo, change: object): string[] {
  return Object.entries(change)
    .filter(([key, value]) => value !== undefined && givenKeys?.includes(key) === false)
    .map(([key]) => key)
}

/** Returns the settings that were never set. One that has a value took it from the cluster's default retention. */
export function unsetKeysOf(topic: TopicInfo): (keyof TopicSettings)[] {
  const isUnset = (key: keyof TopicSettings): boolean =>
    isRetention(key)
      ? defaultKeysOf(topic).some((one) => one === key) || acceptsRetention(topic)
      : topic.givenKeys?.includes(key) === false
  return topicSettings()
    .map(({ key }) => key)
    .filter(isUnset)
}

/** Returns the part of a change that overrides no given setting. A null remains only where it removes a cluster's default. */
export function unsetPartOfTopic(topic: TopicInfo, change: TopicSettingsChange): TopicSettingsChange {
  const unset: readonly string[] = unsetKeysOf(topic)
  const applies = ([key, value]: [string, unknown]): boolean =>
    unset.includes(key) &&
    (value === null ? key in topic.settings : !isRetention(key) || acceptsRetention(topic))
  return Object.fromEntries(Object.entries(change).filter(applies))
}

/**
 * Returns the part of a change that overrides no given setting in an existing group. It leaves out the dead-letter topic and
 * its period, which other groups can share.
 */
export function unsetPartOfGroup(
  group: ConsumerInfo,
  topic: TopicInfo,
  change: ConsumerChange,
): ConsumerChange {
  const applies = (key: string): boolean =>
    key === 'retentionAckedMs' ? hasNoOwnRetention(topic) : !key.startsWith('deadLetter')
  const keys = ungivenKeysOf(group, change).filter(applies)
  return Object.fromEntries(Object.entries(change).filter(([key]) => keys.includes(key)))
}

/** Each limit deletes independently, so a further one would delete what the topic's own limit or a group's period keeps. */
function acceptsRetention(topic: TopicInfo): boolean {
  return hasNoOwnRetention(topic) && topic.ownRetention === undefined
}

function hasNoOwnRetention({ hasDefaultRetention, givenKeys }: TopicInfo): boolean {
  return hasDefaultRetention === true || givenKeys?.some(isRetention) === false
}

function isRetention(key: string): boolean {
  return RETENTION_FIELDS.some((field) => field === key)
}
