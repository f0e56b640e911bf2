// The periods that a request to create a queue with `if_missing` gives to a group (ADR 92).
import type { ConsumerInfo, GroupPeriods, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import { GROUP_KEYS, SHARED_KEYS } from '../../entities/group-periods.js'
import { defaultKeysOf } from '../../entities/own-retention.js'

/** Returns those of `periods` that no request has set or removed, either for the group or for the topic in which they delete. */
export function unsetPeriodsOf(
  topicOf: (name: string) => TopicInfo | undefined,
  { topic, leases, askedRetention }: ConsumerInfo,
  periods: GroupPeriods,
): GroupPeriods {
  const isUnset = (key: SharedRetentionKey): boolean => {
    const name = GROUP_KEYS[key]
    if (periods[name] === undefined || leases?.[name] !== undefined || askedRetention?.[name] !== undefined)
      return false
    const affected = topicOf(key === 'retentionAckedMs' ? topic : leases!.deadLetterTopic)
    return affected === undefined || affected.givenKeys?.includes(key) === false
  }
  return Object.fromEntries(
    SHARED_KEYS.filter(isUnset).map((key) => [GROUP_KEYS[key], periods[GROUP_KEYS[key]]]),
  )
}

/** Returns true if a group's period would make a topic delete sooner. A period that is set stays, because the longest applies. */
export function periodShortens(topic: TopicInfo, key: SharedRetentionKey, periodMs: number): boolean {
  const currentMs = topic.settings[key]
  return currentMs === undefined || (periodMs < currentMs && defaultKeysOf(topic).includes(key))
}
