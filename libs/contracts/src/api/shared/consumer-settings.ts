import {
  LEASE_ORDERS,
  type LeaseChange,
  type LeaseOrder,
  type LeaseTerms,
  RESULT_RETENTION_MS_DEFAULT,
  type TopicName,
  toTopicName,
  withLeaseChange,
} from '@sluice/domain'
import Type from 'typebox'
import { optional, type ValuesOf } from '../../definition/fields.js'
import { renamed } from '../../definition/renamed-fields.js'
import { Count, Flag, Strict, Text } from '../../definition/response.js'
import { BOOLEAN, choice, integer, NAME, type ValueType } from '../../definition/value-types.js'
import { invalidField, shown } from '../../request-fields.js'

/** An omitted setting keeps the consumer group's value, or gets its default for a new consumer. */
export interface NamedSettings extends LeaseChange {
  /** If unread messages were deleted, `earliest` continues with the oldest remaining one, and `none` fails. */
  readonly autoOffsetReset?: 'earliest' | 'none' | undefined
  readonly order?: LeaseOrder | undefined
}

const HOUR_MS = 3_600_000
const DEFAULTS = { leaseMs: 30_000, deliveriesMax: 5, retryDelayMsMax: HOUR_MS, windowMs: 1000 }

export const LEASE_DURATION = integer({ min: 1000, max: 24 * HOUR_MS })
export const RETRY_DELAY = integer({ min: 0, max: 24 * HOUR_MS })

const RATE_MIN = 0.0001
const RATE_MAX = 1_000_000
export const RATE: ValueType<number> = {
  schema: {
    anyOf: [
      { type: 'number', minimum: 0, maximum: RATE_MAX },
      { type: 'string', pattern: '^[0-9]{1,7}(\\.[0-9]{1,20})?$' },
    ],
  },
  parse(value, field) {
    const rate = typeof value === 'string' && /^[0-9]+(\.[0-9]+)?$/.test(value) ? Number(value) : value
    if (typeof rate === 'number' && (rate === 0 || (rate >= RATE_MIN && rate <= RATE_MAX))) return rate
    throw invalidField(
      field,
      `must be 0 or a number of deliveries per second from ${RATE_MIN} to ${RATE_MAX}, not ${shown(value)}`,
    )
  },
}

/** These fields have no default, because an absent field keeps the group's current value. */
export const consumerSettingFields = {
  auto_offset_reset: optional(
    choice(['earliest', 'none']),
    'What happens when retention deleted messages before the consumer received them. `earliest`, the default, continues with the oldest remaining message. `none` fails with `OFFSET_OUT_OF_RANGE` until the consumer seeks.',
  ),
  lease_ms: optional(
    LEASE_DURATION,
    `With \`ack: each\`: how long a worker has to acknowledge a message before it is redelivered (the visibility timeout), in milliseconds. The default is ${DEFAULTS.leaseMs}.`,
  ),
  ...renamed(
    'max_deliveries',
    optional(
      integer({ min: 1, max: 1000 }),
      `With \`ack: each\`: the number of failed deliveries after which a message moves to the dead-letter topic. The default is ${DEFAULTS.deliveriesMax}.`,
    ),
  ),
  dead_letter_topic: optional(
    NAME,
    'With `ack: each`: the topic that receives dead letters. The default is `<topic>.dead`.',
  ),
  on_dead_letter: optional(
    choice(['skip', 'block']),
    'With `ack: each`: `skip`, the default, continues after a dead letter. `block` needs `order: key` or `order: partition`, and stops the key or partition until the dead letter is redriven or discarded.',
  ),
  retry_delay_ms: optional(
    RETRY_DELAY,
    'With `ack: each`: the delay before a nacked message is redelivered, in milliseconds. The default is 0.',
  ),
  retry_backoff: optional(
    choice(['fixed', 'exponential']),
    'With `ack: each`: `exponential` doubles the retry delay after each delivery. The default is `fixed`.',
  ),
  retry_delay_max_ms: optional(
    RETRY_DELAY,
    `With \`ack: each\`: the upper limit of exponential backoff, in milliseconds. The default is ${DEFAULTS.retryDelayMsMax}.`,
  ),
  retry_jitter: optional(
    BOOLEAN,
    'With `ack: each`: randomises each retry delay between 50% and 100% of its value. The default is `false`.',
  ),
  order: optional(
    choice(LEASE_ORDERS),
    'With `ack: each`: the delivery order. `key`: a message waits until all earlier messages with its key are finished. `partition`: a message waits for all earlier messages of its partition. `time`: all partitions are merged in timestamp order. `fair`: keys take turns, so that the backlog of one key does not delay the others. The default is `any`. The order of a group cannot change.',
  ),
  window_ms: optional(
    integer({ min: 1, max: 60_000 }),
    `With \`order: time\`: how long a message is held back so that messages with earlier timestamps can arrive, in milliseconds. The default is ${DEFAULTS.windowMs}.`,
  ),
  rate_limit: optional(
    RATE,
    'With `ack: each`: the maximum number of deliveries per second to all workers together, including redeliveries. It may be a fraction. 0 removes the limit.',
  ),
  key_concurrency: optional(
    integer({ min: 0, max: 10_000 }),
    'With `order: fair`: the maximum number of messages with the same key that all workers together hold at once. 0 removes the limit.',
  ),
  key_rate_limit: optional(
    RATE,
    'With `order: fair` or `order: key`: like `rate_limit`, for each key. Messages without a key share one limit. 0 removes the limit.',
  ),
  result_retention_ms: optional(
    integer({ min: 1000, max: 30 * 24 * HOUR_MS }),
    `With \`ack: each\`: how long the result, failure or cancellation of a job is kept, in milliseconds. The default is ${RESULT_RETENTION_MS_DEFAULT}.`,
  ),
}

export function namedSettingsOf(values: ValuesOf<typeof consumerSettingFields>): NamedSettings {
  return {
    autoOffsetReset: values.auto_offset_reset,
    leaseMs: values.lease_ms,
    deliveriesMax: values.max_deliveries,
    deadLetterTopic: values.dead_letter_topic,
    parksDead: values.on_dead_letter === undefined ? undefined : values.on_dead_letter === 'block',
    retryDelayMs: values.retry_delay_ms,
    retryBackoff: values.retry_backoff,
    retryDelayMsMax: values.retry_delay_max_ms,
    retryJitter: values.retry_jitter,
    order: values.order,
    windowMs: values.window_ms,
    rateLimit: values.rate_limit,
    keyConcurrency: values.key_concurrency,
    keyRateLimit: values.key_rate_limit,
    resultRetentionMs: values.result_retention_ms,
  }
}

export const keyLimitFields = {
  key_concurrency: Type.Optional(
    Count('Maximum number of leased messages for each key. Absent if there is no limit.'),
  ),
  key_rate_limit: Type.Optional(
    Type.Number({ description: 'Maximum deliveries per second for each key. Absent if there is no limit.' }),
  ),
}

export const EffectiveSettings = Strict(
  {
    auto_offset_reset: Text('`earliest` or `none`.'),
    lease_ms: Type.Optional(Count('Duration of a lease, in milliseconds.')),
    deliveries_max: Type.Optional(Count('The delivery limit, which requests set with `max_deliveries`.')),
    dead_letter_topic: Type.Optional(Text('The topic that receives dead letters.')),
    on_dead_letter: Type.Optional(Text('`skip` or `block`.')),
    retry_delay_ms: Type.Optional(Count('Delay before a nacked message is redelivered, in milliseconds.')),
    retry_backoff: Type.Optional(Text('`fixed` or `exponential`.')),
    retry_delay_max_ms: Type.Optional(Count('Upper limit of exponential backoff, in milliseconds.')),
    retry_jitter: Type.Optional(Flag('Whether retry delays are randomised.')),
    order: Type.Optional(Text('`any`, `key`, `partition`, `time` or `fair`.')),
    window_ms: Type.Optional(Count('With `order: time`: the reordering window, in milliseconds.')),
    rate_limit: Type.Optional(
      Type.Number({ description: 'Maximum deliveries per second. Absent if there is no limit.' }),
    ),
    ...keyLimitFields,
    result_retention_ms: Type.Optional(
      Count(
        'How long the outcome of a job is kept, in milliseconds. Absent if it is the default of one day.',
      ),
    ),
  },
  {
    description:
      'The effective settings of the consumer. Without `ack: each` there is only `auto_offset_reset`.',
  },
)

/** The request field of each consumer setting that is only valid with `"ack": "each"`. */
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
  rateLimit: 'rate_limit',
  keyConcurrency: 'key_concurrency',
  keyRateLimit: 'key_rate_limit',
  resultRetentionMs: 'result_retention_ms',
} as const satisfies Record<Exclude<keyof NamedSettings, 'autoOffsetReset'>, string>

/**
 * Fills in the defaults for a new consumer.
 * @throws BrokerError INVALID_REQUEST
 */
export function newLeaseTerms(topic: TopicName, settings: NamedSettings): LeaseTerms {
  const { order = 'any' } = settings
  checkSettings(settings, { topic, leases: { order } })
  const defaults: LeaseTerms = {
    leaseMs: DEFAULTS.leaseMs,
    deliveriesMax: DEFAULTS.deliveriesMax,
    deadLetterTopic: settings.deadLetterTopic ?? toTopicName(`${topic}.dead`, 'dead_letter_topic'),
    retry: { delayMs: 0, growth: 'fixed', delayMsMax: DEFAULTS.retryDelayMsMax, jitter: false },
    order,
    ...(order === 'time' ? { windowMs: DEFAULTS.windowMs } : {}),
  }
  return withLeaseChange(defaults, settings)
}

/** Checks that the settings are valid for the consumer's acknowledgement mode and order. @throws BrokerError INVALID_REQUEST */
export function checkSettings(
  settings: NamedSettings,
  { topic, leases }: { readonly topic: TopicName; readonly leases?: Partial<LeaseTerms> },
): void {
  if (leases === undefined) {
    const named = Object.entries(LEASE_FIELDS).find(
      ([name]) => settings[name as keyof NamedSettings] !== undefined,
    )
    if (named !== undefined) throw invalidField(named[1], 'needs "ack": "each"')
    return
  }
  const { order } = leases
  if (settings.windowMs !== undefined && order !== 'time')
    throw invalidField('window_ms', 'needs "order": "time"')
  if (settings.parksDead === true && order !== 'key' && order !== 'partition')
    throw invalidField('on_dead_letter', 'can be "block" only with "order": "key" or "partition"')
  if ((settings.keyConcurrency ?? 0) > 0 && order !== 'fair')
    throw invalidField('key_concurrency', 'needs "order": "fair"')
  if ((settings.keyRateLimit ?? 0) > 0 && order !== 'fair' && order !== 'key')
    throw invalidField('key_rate_limit', 'needs "order": "fair" or "key"')
  // Version 0.3.0 accepted this, so the members of such a group can still join.
  if (settings.deadLetterTopic === topic && leases.deadLetterTopic !== topic)
    throw invalidField(
      'dead_letter_topic',
      `cannot be ${topic} itself, because dead letters would be redelivered forever. Name another topic.`,
    )
}
