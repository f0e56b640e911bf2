import type { TopicName } from './ids.js'
import type { LeaseTerms, RetryTerms } from './lease-terms.js'

/**
 * A change to a consumer's lease, retry and dead-letter settings, which is allowed even while the consumer has
 * unacknowledged messages. An absent field keeps its value.
 */
export interface LeaseChange {
  readonly leaseMs?: number | undefined
  readonly deliveriesMax?: number | undefined
  readonly deadLetterTopic?: TopicName | undefined
  readonly retryDelayMs?: number | undefined
  readonly retryBackoff?: RetryTerms['growth'] | undefined
  readonly retryDelayMsMax?: number | undefined
  readonly retryJitter?: boolean | undefined
  readonly windowMs?: number | undefined
  readonly parksDead?: boolean | undefined
  readonly resultRetentionMs?: number | undefined
  // 0 removes a limit.
  readonly rateLimit?: number | undefined
  readonly keyConcurrency?: number | undefined
  readonly keyRateLimit?: number | undefined
}

export function withLeaseChange(terms: LeaseTerms, change: LeaseChange): LeaseTerms {
  const { parksDead = false, rateLimit = 0, keyConcurrency = 0, keyRateLimit = 0, retry, ...rest } = terms
  const limits = {
    rateLimit: change.rateLimit ?? rateLimit,
    keyConcurrency: change.keyConcurrency ?? keyConcurrency,
    keyRateLimit: change.keyRateLimit ?? keyRateLimit,
  }
  return {
    ...rest,
    leaseMs: change.leaseMs ?? terms.leaseMs,
    deliveriesMax: change.deliveriesMax ?? terms.deliveriesMax,
    deadLetterTopic: change.deadLetterTopic ?? terms.deadLetterTopic,
    retry: {
      delayMs: change.retryDelayMs ?? retry.delayMs,
      delayMsMax: change.retryDelayMsMax ?? retry.delayMsMax,
      growth: change.retryBackoff ?? retry.growth,
      jitter: change.retryJitter ?? retry.jitter,
    },
    ...(change.windowMs === undefined ? {} : { windowMs: change.windowMs }),
    ...((change.parksDead ?? parksDead) ? { parksDead: true } : {}),
    ...Object.fromEntries(Object.entries(limits).filter(([, limit]) => limit > 0)),
    ...(change.resultRetentionMs === undefined ? {} : { resultRetentionMs: change.resultRetentionMs }),
  }
}
