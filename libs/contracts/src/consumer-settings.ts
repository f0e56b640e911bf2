import {
  BrokerError,
  LEASE_ORDERS,
  type LeaseChange,
  type LeaseOrder,
  type LeaseTerms,
  type TopicName,
  toTopicName,
  withLeaseChange,
} from '@sluice/domain'
import {
  BACKOFF_MS_MAX,
  DEAD_LETTER_POLICIES,
  DELIVERIES_MAX,
  LEASE_MS,
  RETRY_BACKOFFS,
  RETRY_DELAY_MS_MAX,
  WINDOW_MS,
} from './lease-terms.js'
import type { RequestFields } from './request-fields.js'

/** The settings that a request names. The others come from the group, or are the defaults for a new consumer. */
export interface NamedSettings extends LeaseChange {
  /** When messages were deleted before they were read, `earliest` continues after them, and `none` is an error. */
  readonly autoOffsetReset?: 'earliest' | 'none' | undefined
  readonly order?: LeaseOrder | undefined
}

/** The fields that need `"ack": "each"`. */
const LEASE_FIELDS = {
  leaseMs: 'lease_ms',
  deliveriesMax: 'deliveries_max',
  deadLetterTopic: 'dead_letter_topic',
  parksDead: 'on_dead_letter',
  retryDelayMs: 'retry_delay_ms',
  retryBackoff: 'retry_backoff',
  retryDelayMsMax: 'retry_delay_max_ms',
  retryJitter: 'retry_jitter',
  order: 'order',
  windowMs: 'window_ms',
} as const satisfies Record<Exclude<keyof NamedSettings, 'autoOffsetReset'>, string>

export const SETTINGS_FIELDS = ['auto_offset_reset', 'max_deliveries', ...Object.values(LEASE_FIELDS)]

export function parseSettings(fields: RequestFields): NamedSettings {
  const deadLetterTopic = fields.value('dead_letter_topic')
  const policy = fields.optionalChoice('on_dead_letter', DEAD_LETTER_POLICIES)
  return {
    autoOffsetReset: fields.optionalChoice('auto_offset_reset', ['earliest', 'none']),
    leaseMs: fields.integer('lease_ms', LEASE_MS),
    deliveriesMax: fields.renamed('max_deliveries', 'deliveries_max', (field) =>
      fields.integer(field, { min: 1, max: DELIVERIES_MAX.max }),
    ),
    deadLetterTopic:
      deadLetterTopic === undefined ? undefined : toTopicName(deadLetterTopic, 'dead_letter_topic'),
    parksDead: policy === undefined ? undefined : policy === 'block',
    retryDelayMs: fields.integer('retry_delay_ms', { min: 0, max: RETRY_DELAY_MS_MAX }),
    retryBackoff: fields.optionalChoice('retry_backoff', RETRY_BACKOFFS),
    retryDelayMsMax: fields.integer('retry_delay_max_ms', { min: 0, max: RETRY_DELAY_MS_MAX }),
    retryJitter: fields.value('retry_jitter') === undefined ? undefined : fields.boolean('retry_jitter'),
    order: fields.optionalChoice('order', LEASE_ORDERS),
    windowMs: fields.integer('window_ms', WINDOW_MS),
  }
}

/** The lease terms of a new consumer that acknowledges each message. @throws BrokerError INVALID_REQUEST */
export function newLeaseTerms(topic: TopicName, settings: NamedSettings): LeaseTerms {
  const { order = 'any' } = settings
  checkSettings(settings, { topic, leases: { order } })
  const defaults: LeaseTerms = {
    leaseMs: LEASE_MS.default,
    deliveriesMax: DELIVERIES_MAX.default,
    deadLetterTopic: settings.deadLetterTopic ?? toTopicName(`${topic}.dead`, 'dead_letter_topic'),
    retry: { delayMs: 0, growth: 'fixed', delayMsMax: BACKOFF_MS_MAX, jitter: false },
    order,
    ...(order === 'time' ? { windowMs: WINDOW_MS.default } : {}),
  }
  return withLeaseChange(defaults, settings)
}

/** Checks that the settings fit the consumer that is to have them. @throws BrokerError INVALID_REQUEST */
export function checkSettings(
  settings: NamedSettings,
  { topic, leases }: { readonly topic: TopicName; readonly leases?: Partial<LeaseTerms> },
): void {
  if (leases === undefined) {
    const named = Object.entries(LEASE_FIELDS).find(
      ([name]) => settings[name as keyof NamedSettings] !== undefined,
    )
    if (named !== undefined) throw invalid(named[1], 'needs "ack": "each"')
    return
  }
  const { order } = leases
  if (settings.windowMs !== undefined && order !== 'time') throw invalid('window_ms', 'needs "order": "time"')
  if (settings.parksDead === true && order !== 'key' && order !== 'partition')
    throw invalid('on_dead_letter', 'can be "block" only with "order": "key" or "partition"')
  // Version 0.3.0 accepted this, so the members of such a group can still join.
  if (settings.deadLetterTopic === topic && leases.deadLetterTopic !== topic)
    throw invalid(
      'dead_letter_topic',
      `cannot be ${topic} itself, because dead letters would be redelivered forever. Name another topic.`,
    )
}

function invalid(field: string, problem: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `${field} ${problem}`, { field })
}
