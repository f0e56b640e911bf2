import {
  type GroupSetting,
  type GroupSettingsChange,
  isInEffect,
  isRemovable,
  LEASE_SETTINGS,
  type LeaseSettings,
} from './group-settings.js'
import type { TopicName } from './ids.js'

/** The stored settings of a consumer with per-message acknowledgement. `GROUP_SETTINGS` describes them. */
export interface LeaseTerms extends LeaseSettings {
  readonly leaseMs: number
  readonly deliveriesMax: number
  readonly deadLetterTopic: TopicName
  readonly retry: RetryTerms
}

/** Limits that apply to each key, across all workers. */
export type KeyLimits = Pick<LeaseTerms, 'keyConcurrency' | 'keyRateLimit'>

export function leaseSettingOf(
  terms: LeaseTerms,
  { key, retryKey }: GroupSetting,
): string | number | boolean | undefined {
  return retryKey === undefined ? terms[key as keyof LeaseSettings] : terms.retry[retryKey]
}

export function withLeaseChange(terms: LeaseTerms, change: GroupSettingsChange): LeaseTerms {
  const removable = LEASE_SETTINGS.filter(isRemovable).map(({ key }): string => key)
  const kept = Object.entries(terms).filter(
    ([key]) => key !== 'retry' && !removable.includes(key) && change[key as keyof LeaseSettings] !== null,
  )
  const retry: Record<string, unknown> = { ...terms.retry }
  const changed: Record<string, unknown> = { ...Object.fromEntries(kept), retry }
  for (const setting of LEASE_SETTINGS) {
    if (change[setting.key] === null) continue
    const value = change[setting.key] ?? leaseSettingOf(terms, setting)
    if (setting.retryKey !== undefined) retry[setting.retryKey] = value
    else if (isInEffect(setting, value)) changed[setting.key] = value
  }
  return changed as unknown as LeaseTerms
}

/**
 * Returns true if this is the final attempt of a message that has failed before. Such a message is delivered alone, so
 * that a message that crashes its worker cannot use up the final attempt of another message.
 * @param deliveries the delivery count, including this delivery
 */
export function isLastDelivery(deliveries: number, deliveriesMax: number): boolean {
  return deliveries > 1 && deliveries === deliveriesMax
}

/** In these orders, separate retry delays would only stall or reorder a batch. */
export function isSequential({ order }: Pick<LeaseTerms, 'order'>): boolean {
  return order === 'partition' || order === 'time'
}

/** The backoff before a nacked message is redelivered, unless the nack specifies its own delay. */
export interface RetryTerms {
  readonly delayMs: number
  /** With `exponential`, the delay doubles after each delivery. */
  readonly growth: 'fixed' | 'exponential'
  readonly delayMsMax: number
  /** Randomises each delay to between 50% and 100% of its value. */
  readonly jitter: boolean
}

export function retryDelayMs(
  { delayMs, growth, delayMsMax, jitter }: RetryTerms,
  deliveries: number,
  random: { next(): number },
): number {
  const grown = growth === 'fixed' ? delayMs : delayMs * 2 ** Math.min(Math.max(deliveries - 1, 0), 40)
  const whole = Math.min(grown, Math.max(delayMsMax, delayMs))
  return Math.round(jitter ? whole * (0.5 + random.next() / 2) : whole)
}
