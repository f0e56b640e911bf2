import { type LeaseChange, withLeaseChange } from '@sluice/domain'
import type { AutoOffsetReset, ConsumerInfo } from './entities.js'

/** An absent field is unchanged. Lease settings need per-message acknowledgement. */
export interface ConsumerChange extends LeaseChange {
  readonly autoOffsetReset?: AutoOffsetReset | undefined
}

type ConsumerSettings = Pick<ConsumerInfo, 'autoOffsetReset' | 'leases'>

export function withConsumerChange(consumer: ConsumerInfo, change: ConsumerChange): ConsumerInfo {
  return {
    ...consumer,
    autoOffsetReset: change.autoOffsetReset ?? consumer.autoOffsetReset,
    ...(consumer.leases === undefined ? {} : { leases: withLeaseChange(consumer.leases, change) }),
  }
}

/** Returns a consumer's settings under their API names, which the audit trail also uses. */
export function settingsOf({
  autoOffsetReset,
  leases,
}: ConsumerSettings): Record<string, string | number | boolean> {
  if (leases === undefined) return { auto_offset_reset: autoOffsetReset }
  return {
    auto_offset_reset: autoOffsetReset,
    lease_ms: leases.leaseMs,
    deliveries_max: leases.deliveriesMax,
    dead_letter_topic: leases.deadLetterTopic,
    on_dead_letter: leases.parksDead === true ? 'block' : 'skip',
    retry_delay_ms: leases.retry.delayMs,
    retry_backoff: leases.retry.growth,
    retry_delay_max_ms: leases.retry.delayMsMax,
    retry_jitter: leases.retry.jitter,
    order: leases.order ?? 'any',
    ...(leases.windowMs === undefined ? {} : { window_ms: leases.windowMs }),
    ...(leases.rateLimit === undefined ? {} : { rate_limit: leases.rateLimit }),
    ...(leases.keyConcurrency === undefined ? {} : { key_concurrency: leases.keyConcurrency }),
    ...(leases.keyRateLimit === undefined ? {} : { key_rate_limit: leases.keyRateLimit }),
    ...(leases.resultRetentionMs === undefined ? {} : { result_retention_ms: leases.resultRetentionMs }),
  }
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
