// A change of a topic with `if_missing` applies only the settings that were never set. A value cannot show that, because a
// request can pass the default, so a topic records the keys that requests have passed.
import { type TopicSettings, topicSettings, type TopicSettingsChange } from '@sluice/domain'
import type { TopicInfo } from './entities.js'
import { defaultKeysOf } from './own-retention.js'
import type { TopicGrowth } from './topic-growth.js'
import { unsetLayoutOf } from './topic-layout.js'
import { RETENTION_FIELDS, settingsForTrimming, tombstoneRetentionMsOf } from './topic-settings.js'

type Key = keyof TopicSettings

/** What a request to create a topic has passed. */
export interface TopicRequest {
  readonly partitions?: number
  readonly replicationFactor?: number
  readonly growth?: TopicGrowth | null
  readonly growthMax?: number | null
  readonly settings?: TopicSettingsChange
}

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

/** Returns the part of a request to create a topic that overrides nothing that a request has set in the existing one. */
export function unsetPartOf(topic: TopicInfo, request: TopicRequest): TopicRequest {
  const { partitions, replicationFactor, growth, growthMax, settings = {} } = request
  const layout = unsetLayoutOf(topic)
  // An operator who adds a partition gives no count, but has changed it.
  const isCountUnset = layout.includes('partitions') && topic.hasAddedPartition !== true
  // Growth would undo the choice of the request that compacted the topic.
  const mayGrow = topic.settings.retentionByKey !== true || settings.retentionByKey === true
  const unset = Object.entries(settings).filter(
    ([key]) => isDefault(topic, key as Key) || wasNeverGiven(topic, key),
  )
  return {
    ...(partitions !== undefined && isCountUnset && { partitions }),
    ...(replicationFactor !== undefined && layout.includes('replicationFactor') && { replicationFactor }),
    ...(growth !== undefined && layout.includes('growth') && mayGrow && { growth }),
    ...(growthMax !== undefined && topic.growthMax === undefined && { growthMax }),
    ...(unset.length > 0 && { settings: Object.fromEntries(unset) }),
  }
}

export function isEmptyRequest(request: TopicRequest): boolean {
  return Object.keys(request).length === 0
}

/** Returns true if stored messages limit how the change applies: it shortens a retention, or gives a value to an inherited one. */
export function dependsOnMessages(topic: TopicInfo, change: TopicSettingsChange): boolean {
  return (
    shortensRetention(topic, change) || defaultKeysOf(topic).some((key) => typeof change[key] === 'number')
  )
}

/** Returns true if the change would make the topic delete a message that it now keeps, or delete it sooner. */
export function shortensRetention(topic: TopicInfo, change: TopicSettingsChange): boolean {
  const now = settingsForTrimming(topic)
  const isCompacted = now.retentionByKey === true
  return (
    RETENTION_FIELDS.some((key) => Number(change[key] ?? Infinity) < Number(now[key] ?? Infinity)) ||
    (change.retentionByKey === true && !isCompacted) ||
    (isCompacted && (change.tombstoneRetentionMs ?? Infinity) < tombstoneRetentionMsOf(now))
  )
}

/**
 * Returns whether `if_missing` may give a setting a value. A retention gets none once any retention has been set or removed,
 * because each deletes independently, and a further one would delete what the operator or a group wants to keep.
 */
function acceptsValue(topic: TopicInfo, key: Key): boolean {
  return wasNeverGiven(topic, key) && (!isRetention(key) || topic.ownRetention === undefined)
}

/** A request that sets or removes one retention has decided on all of them. */
function wasNeverGiven({ givenKeys }: TopicInfo, key: string): boolean {
  if (givenKeys === undefined) return false
  return isRetention(key) ? !givenKeys.some(isRetention) : !givenKeys.includes(key)
}

function isDefault(topic: TopicInfo, key: Key): boolean {
  return defaultKeysOf(topic).some((one) => one === key)
}

function isRetention(key: string): boolean {
  return RETENTION_FIELDS.some((field) => field === key)
}
