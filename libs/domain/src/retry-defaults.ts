import { hadFeature } from './features.js'
import {
  type GroupSetting,
  type GroupSettingFields,
  type GroupSettingsChange,
  LEASE_DEFAULTS,
  LEASE_SETTINGS,
  type GROUP_SETTINGS,
} from './group-settings.js'
import type { LeaseTerms, RetryTerms } from './lease-terms.js'

const KEYS = ['deliveriesMax', 'retryDelayMs', 'retryBackoff', 'retryDelayMsMax', 'retryJitter'] as const
type Key = (typeof KEYS)[number]

/** The settings for which a cluster can have defaults. */
export const RETRY_SETTINGS: readonly GroupSetting[] = LEASE_SETTINGS.filter(({ key }) =>
  KEYS.includes(key as Key),
)

export type RetryDefaults = Pick<GroupSettingsChange, Key>
/** `null` removes a default. */
export type RetryDefaultsChange = { readonly [K in Key]?: Exclude<RetryDefaults[K], undefined> | null }
export type RetryDefaultFields = Partial<Pick<GroupSettingFields, (typeof GROUP_SETTINGS)[Key]['field']>>

export function toRetryFields(defaults: RetryDefaults): RetryDefaultFields {
  const fields = RETRY_SETTINGS.map(({ key, field }) => [field, defaults[key as Key]] as const)
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined))
}

/** The retries of a new consumer that sets none, in a cluster without defaults of its own. */
export function builtInRetriesAt(featureLevel: number): Pick<LeaseTerms, 'deliveriesMax' | 'retry'> {
  const { deliveriesMax, firstBackoffMs: delayMs, retryDelayMsMax: delayMsMax } = LEASE_DEFAULTS
  return hadFeature(featureLevel, 'givenGroupSettings')
    ? { deliveriesMax, retry: { delayMs, delayMsMax, growth: 'exponential', jitter: true } }
    : { deliveriesMax: 5, retry: { delayMs: 0, delayMsMax, growth: 'fixed', jitter: false } }
}

/**
 * Completes a change, so that no default defeats it: a delay inherits no part of a default backoff, and a maximum also
 * limits a default delay. Brokers replay stored commands with this function, so its results must not change.
 * @param givenKeys the settings that earlier requests have passed; without a record, all count as passed
 */
export function withImpliedRetry(
  change: GroupSettingsChange,
  current: RetryTerms,
  givenKeys: readonly string[] | undefined,
): GroupSettingsChange {
  const isUnset = (key: Key): boolean => change[key] === undefined && givenKeys?.includes(key) === false
  if (change.retryDelayMs !== undefined)
    return {
      ...change,
      ...(isUnset('retryBackoff') && { retryBackoff: 'fixed' }),
      ...(isUnset('retryDelayMsMax') && { retryDelayMsMax: LEASE_DEFAULTS.retryDelayMsMax }),
      ...(isUnset('retryJitter') && { retryJitter: false }),
    }
  if (isUnset('retryDelayMs') && (change.retryDelayMsMax ?? Infinity) < current.delayMs)
    return { ...change, retryDelayMs: change.retryDelayMsMax }
  return withFirstDelay(change, current)
}

/** Adds a first delay to a change that asks for exponential backoff, which would otherwise double a delay of 0. */
export function withFirstDelay(change: GroupSettingsChange, current: RetryTerms): GroupSettingsChange {
  if (change.retryBackoff !== 'exponential' || change.retryDelayMs !== undefined || current.delayMs > 0)
    return change
  const delayMsMax = change.retryDelayMsMax ?? current.delayMsMax
  return { ...change, retryDelayMs: Math.min(LEASE_DEFAULTS.firstBackoffMs, delayMsMax) }
}
