import { BrokerError, LEASE_ORDERS, type LeaseTerms, toTopicName } from '@sluice/domain'
import type { ConsumerChange } from '../entities/consumer-settings.js'
import { natural, oneOf, optional, positive, record } from './command-fields.js'

/** Validates a consumer's lease settings. @throws BrokerError INVALID_REQUEST */
export function parseLeaseTerms(value: unknown): LeaseTerms {
  const fields = record(value, 'leases')
  const retry = record(fields['retry'], 'retry')
  return {
    leaseMs: positive(fields['leaseMs'], 'leaseMs'),
    deliveriesMax: positive(fields['deliveriesMax'], 'deliveriesMax'),
    deadLetterTopic: toTopicName(fields['deadLetterTopic']),
    retry: {
      delayMs: natural(retry['delayMs'], 'delayMs'),
      delayMsMax: natural(retry['delayMsMax'], 'delayMsMax'),
      growth: oneOf(retry['growth'], 'growth', ['fixed', 'exponential']),
      jitter: retry['jitter'] === true,
    },
    ...(fields['order'] === undefined ? {} : { order: oneOf(fields['order'], 'order', LEASE_ORDERS) }),
    ...(fields['windowMs'] === undefined ? {} : { windowMs: positive(fields['windowMs'], 'windowMs') }),
    ...(fields['parksDead'] === true ? { parksDead: true } : {}),
    ...optional(fields, 'rateLimit', rate),
  }
}

/** Validates a change to a consumer's settings. @throws BrokerError INVALID_REQUEST */
export function parseConsumerChange(value: unknown): ConsumerChange {
  const fields = record(value, 'change')
  return {
    ...optional(fields, 'autoOffsetReset', (given, field) => oneOf(given, field, ['earliest', 'none'])),
    ...optional(fields, 'leaseMs', positive),
    ...optional(fields, 'deliveriesMax', positive),
    ...optional(fields, 'deadLetterTopic', toTopicName),
    ...optional(fields, 'retryDelayMs', natural),
    ...optional(fields, 'retryBackoff', (given, field) => oneOf(given, field, ['fixed', 'exponential'])),
    ...optional(fields, 'retryDelayMsMax', natural),
    ...optional(fields, 'retryJitter', (given) => given === true),
    ...optional(fields, 'windowMs', positive),
    ...optional(fields, 'parksDead', (given) => given === true),
    ...optional(fields, 'rateLimit', rate),
  }
}

function rate(value: unknown, field: string): number {
  if (typeof value === 'number' && value >= 0) return value
  throw new BrokerError('INVALID_REQUEST', `${field} must be a number of at least 0`, { field })
}
