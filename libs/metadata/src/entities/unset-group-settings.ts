// `if_missing` gives an existing group the settings that no request has passed for it, so the start order decides none.
import { type GroupSettingKey, RESULT_RETENTION_MS_DEFAULT, type TopicName } from '@sluice/domain'
import { CHANGEABLE_SETTINGS, type ConsumerChange, newKeysOf } from './consumer-settings.js'
import type { ConsumerInfo, TopicInfo } from './entities.js'
import { GROUP_KEYS, SHARED_KEYS } from './group-periods.js'
import { defaultKeysOf, ownPeriodMsOf } from './own-retention.js'

interface Topics {
  topic(name: string): TopicInfo | undefined
}

/** Returns the API names of the settings that no request has passed, or `undefined` if the group has no record. */
export function unsetFieldsOf({ givenKeys }: ConsumerInfo): string[] | undefined {
  return (
    givenKeys && CHANGEABLE_SETTINGS.filter(({ key }) => !givenKeys.includes(key)).map(({ field }) => field)
  )
}

/**
 * Returns the part of a change that overrides nothing that a request has set, for the group or for its topics.
 * @param keys if given, the part has only these settings
 */
export function unsetPartOfGroup(
  state: Topics,
  group: ConsumerInfo,
  change: ConsumerChange,
  keys?: readonly string[],
): ConsumerChange {
  const unset = new Set(newKeysOf(group, change).filter((key) => keys?.includes(key) !== false))
  if (unset.size === 0) return {}
  const letterTopic = unset.has('deadLetterTopic') ? change.deadLetterTopic! : group.leases!.deadLetterTopic
  for (const key of SHARED_KEYS) {
    const topic = state.topic(key === 'retentionMs' ? letterTopic : group.topic)
    if (topic !== undefined && overrules(topic, key, change[GROUP_KEYS[key]] ?? 0))
      unset.delete(GROUP_KEYS[key])
  }
  // A delay that was given without a growth or a jitter is a fixed one.
  if (group.givenKeys!.includes('retryDelayMs'))
    for (const key of ['retryBackoff', 'retryJitter'] as const) unset.delete(key)
  return Object.fromEntries(Object.entries(change).filter(([key]) => unset.has(key as GroupSettingKey)))
}

/** Returns true if a request has removed the topic's period, or has set one that is at least as long. The longer one applies. */
function overrules(topic: TopicInfo, key: (typeof SHARED_KEYS)[number], periodMs: number): boolean {
  const ownMs = defaultKeysOf(topic).includes(key) ? null : ownPeriodMsOf(topic, key)
  return ownMs === null ? topic.givenKeys?.includes(key) === true : ownMs >= periodMs
}

/** Returns the periods of a change that are shorter than those in effect, each with the topic whose data it would delete. */
export function shortenedPeriodsOf(
  state: Topics,
  { topic, leases }: ConsumerInfo,
  change: ConsumerChange,
): readonly { readonly key: GroupSettingKey; readonly topic: TopicName }[] {
  const letterTopic = change.deadLetterTopic ?? leases!.deadLetterTopic
  const periods = [
    ['retentionAckedMs', topic, state.topic(topic)?.settings.retentionAckedMs],
    ['resultRetentionMs', topic, leases!.resultRetentionMs ?? RESULT_RETENTION_MS_DEFAULT],
    ['deadLetterRetentionMs', letterTopic, state.topic(letterTopic)?.settings.retentionMs],
    ['expiredRetentionMs', leases!.deadLetterTopic, leases!.expiredRetentionMs],
  ] as const
  return periods
    .filter(([key, , periodMs = Infinity]) => (change[key] ?? Infinity) < periodMs)
    .map(([key, name]) => ({ key, topic: name }))
}
