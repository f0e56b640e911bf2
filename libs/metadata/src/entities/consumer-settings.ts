import {
  FIXED_SETTINGS,
  givenKeysOf,
  type GroupSettingKey,
  groupSettings,
  type GroupSettingsChange,
  leaseSettingOf,
  withFirstDelay,
  withImpliedRetry,
  withLeaseChange,
} from '@sluice/domain'
import type { ConsumerInfo } from './entities.js'

export type ConsumerChange = Omit<GroupSettingsChange, (typeof FIXED_SETTINGS)[number]>

const SETTINGS = groupSettings().filter(({ key }) => key !== 'autoOffsetReset')

/** The settings that `givenKeys` of a consumer can list. */
export const CHANGEABLE_SETTINGS = groupSettings().filter(
  ({ key }) => !FIXED_SETTINGS.some((fixed) => fixed === key),
)

type ConsumerSettings = Pick<ConsumerInfo, 'autoOffsetReset' | 'leases'>

/** Applies a change, and records its settings as given. */
export function withConsumerChange(consumer: ConsumerInfo, change: ConsumerChange): ConsumerInfo {
  const { leases, givenKeys } = consumer
  const changed = { ...consumer, autoOffsetReset: change.autoOffsetReset ?? consumer.autoOffsetReset }
  if (leases === undefined) return changed
  if (givenKeys === undefined) return { ...changed, leases: withLeaseChange(leases, change) }
  return {
    ...changed,
    leases: withLeaseChange(leases, withImpliedRetry(change, leases.retry, givenKeys)),
    givenKeys: [...givenKeys, ...newKeysOf(consumer, change)].sort(),
  }
}

/** Adds the first delay of a backoff for a consumer without a record. `withConsumerChange` completes any other change. */
export function completedChange({ leases, givenKeys }: ConsumerInfo, change: ConsumerChange): ConsumerChange {
  return leases === undefined || givenKeys !== undefined ? change : withFirstDelay(change, leases.retry)
}

/** Returns the keys of a change that no request has passed for the consumer. */
export function newKeysOf({ givenKeys }: ConsumerInfo, change: ConsumerChange): GroupSettingKey[] {
  return givenKeysOf(change).filter((key) => givenKeys?.includes(key) === false)
}

/** Returns a consumer's settings under their API names, which the audit trail also uses. */
export function settingsOf({
  autoOffsetReset,
  leases,
}: ConsumerSettings): Record<string, string | number | boolean> {
  const fields: Record<string, string | number | boolean> = { auto_offset_reset: autoOffsetReset }
  if (leases === undefined) return fields
  for (const setting of SETTINGS) {
    const { type, field } = setting
    const value = leaseSettingOf(leases, setting)
    if ('choices' in type && typeof value !== 'string') fields[field] = type.choices[value === true ? 1 : 0]!
    else if (value !== undefined) fields[field] = value
  }
  return fields
}

export function changedSettings(
  consumer: ConsumerInfo,
  change: ConsumerChange,
): readonly { readonly field: string; readonly from: string; readonly to: string }[] {
  const before = settingsOf(consumer)
  const after = settingsOf(withConsumerChange(consumer, change))
  return Object.keys({ ...before, ...after })
    .filter((field) => before[field] !== after[field])
    .map((field) => ({ field, from: String(before[field] ?? 'none'), to: String(after[field] ?? 'none') }))
}
