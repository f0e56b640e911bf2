import { FEATURE_LEVELS } from './features.js'
import type { TopicName } from './ids.js'
import type { FilterJson, MessageFilter } from './message-filter.js'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

export const LEASE_DEFAULTS = {
  leaseMs: 30_000,
  deliveriesMax: 10,
  firstBackoffMs: 1000,
  retryDelayMsMax: HOUR_MS,
  windowMs: 1000,
}
export const RESULT_RETENTION_MS_DEFAULT = DAY_MS

const LEASE_ORDERS = ['any', 'key', 'partition', 'time', 'fair'] as const
export type LeaseOrder = (typeof LEASE_ORDERS)[number]

/** The value 0 removes a `limit` or a `rate`. The first choice is the default, and a `switch` is true for the second. */
type ValueType =
  | { readonly kind: 'ms' | 'count' | 'limit'; readonly min: number; readonly max: number }
  | { readonly kind: 'choice' | 'switch'; readonly choices: readonly string[] }
  | { readonly kind: 'rate' | 'boolean' | 'topic' | 'filter' }

interface Definition {
  readonly type: ValueType
  readonly level: number
  /** The orders that permit the setting. The default is all of them. */
  readonly orders?: readonly LeaseOrder[]
  /** The setting changes a topic's retention, so a worker cannot set it when it joins. */
  readonly needsAdmin?: true
  /** `null` removes the setting, because 0 is one of its values. */
  readonly isNullable?: true
  /** The key in `LeaseTerms.retry`, if the value is stored there. */
  readonly retryKey?: 'delayMs' | 'growth' | 'delayMsMax' | 'jitter'
  /** The field in the HTTP API and the audit trail. */
  readonly field: string
  /** The descriptions of the field in the API reference. */
  readonly request: string
  readonly response: string
  /** The option of `sluice group alter`, and its help. */
  readonly flag?: readonly [syntax: string, help: string]
}

/**
 * All settings except `autoOffsetReset` need per-message acknowledgement. Brokers replay stored commands, so never
 * rename a key, remove a choice, or raise a `min` of 0.
 */
export const GROUP_SETTINGS = {
  autoOffsetReset: {
    type: { kind: 'choice', choices: ['earliest', 'none'] },
    level: 1,
    field: 'auto_offset_reset',
    request:
      'What happens when retention deleted messages before the consumer received them. `earliest`, the default, continues with the oldest remaining message. `none` fails with `OFFSET_OUT_OF_RANGE` until the consumer seeks.',
    response: '`earliest` or `none`.',
    flag: [
      '--auto-offset-reset <policy>',
      'if unconsumed messages have been deleted, continue at the earliest offset, or fail',
    ],
  },
  leaseMs: {
    type: { kind: 'ms', min: 1000, max: DAY_MS },
    level: FEATURE_LEVELS.leasedConsumers,
    field: 'lease_ms',
    request: `With \`ack: each\`: how long a worker has to acknowledge a message before it is redelivered (the visibility timeout), in milliseconds. The default is ${LEASE_DEFAULTS.leaseMs}.`,
    response: 'Duration of a lease, in milliseconds.',
    flag: [
      '--lease <time>',
      'lease duration (visibility timeout): time until an unacknowledged message is redelivered, such as 90s',
    ],
  },
  deliveriesMax: {
    type: { kind: 'count', min: 1, max: 1000 },
    level: FEATURE_LEVELS.leasedConsumers,
    field: 'deliveries_max',
    request: `With \`ack: each\`: the number of failed deliveries after which a message moves to the dead-letter topic. The default is ${LEASE_DEFAULTS.deliveriesMax}.`,
    response: 'The delivery limit, which requests set with `max_deliveries`.',
    flag: ['--max-deliveries <number>', 'delivery attempts before a message is dead-lettered'],
  },
  deadLetterTopic: {
    type: { kind: 'topic' },
    level: FEATURE_LEVELS.leasedConsumers,
    field: 'dead_letter_topic',
    request: 'With `ack: each`: the topic that receives dead letters. The default is `<topic>.dead`.',
    response: 'The topic that receives dead letters.',
    flag: ['--dead-letter-topic <name>', 'topic that receives dead-lettered messages'],
  },
  parksDead: {
    type: { kind: 'switch', choices: ['skip', 'block'] },
    level: FEATURE_LEVELS.deliveryStates,
    orders: ['key', 'partition'],
    field: 'on_dead_letter',
    request:
      'With `ack: each`: `skip`, the default, continues after a dead letter. `block` needs `order: key` or `order: partition`, and stops the key or partition until the dead letter is redriven or discarded.',
    response: '`skip` or `block`.',
    flag: [
      '--on-dead-letter <policy>',
      'whether a dead-lettered message is skipped, or blocks its key or partition',
    ],
  },
  retryDelayMs: {
    type: { kind: 'ms', min: 0, max: DAY_MS },
    level: FEATURE_LEVELS.leasedConsumers,
    retryKey: 'delayMs',
    field: 'retry_delay_ms',
    request: `With \`ack: each\`: the delay before a nacked message is redelivered, in milliseconds. It is fixed, unless \`retry_backoff\` or \`retry_jitter\` has been set. The default is an exponential backoff from ${LEASE_DEFAULTS.firstBackoffMs} ms, with jitter.`,
    response: 'Delay before a nacked message is redelivered, in milliseconds.',
    flag: ['--retry-delay <time>', 'delay before a nacked message is redelivered, such as 5s'],
  },
  retryBackoff: {
    type: { kind: 'choice', choices: ['fixed', 'exponential'] },
    level: FEATURE_LEVELS.leasedConsumers,
    retryKey: 'growth',
    field: 'retry_backoff',
    request: `With \`ack: each\`: \`exponential\` doubles the retry delay after each delivery. If neither the request nor the group has a delay, it sets one of ${LEASE_DEFAULTS.firstBackoffMs} ms. The default is \`exponential\`, or \`fixed\` if \`retry_delay_ms\` has been set.`,
    response: '`fixed` or `exponential`.',
    flag: ['--retry-backoff <growth>', 'whether the retry delay is fixed or doubles with each attempt'],
  },
  retryDelayMsMax: {
    type: { kind: 'ms', min: 0, max: DAY_MS },
    level: FEATURE_LEVELS.leasedConsumers,
    retryKey: 'delayMsMax',
    field: 'retry_delay_max_ms',
    request: `With \`ack: each\`: the upper limit of exponential backoff, in milliseconds. The default is ${LEASE_DEFAULTS.retryDelayMsMax}.`,
    response: 'Upper limit of exponential backoff, in milliseconds.',
    flag: ['--retry-delay-max <time>', 'maximum retry delay with exponential backoff, such as 1h'],
  },
  retryJitter: {
    type: { kind: 'boolean' },
    level: FEATURE_LEVELS.leasedConsumers,
    retryKey: 'jitter',
    field: 'retry_jitter',
    request:
      'With `ack: each`: randomises each retry delay between 50% and 100% of its value. The default is `true`, or `false` if `retry_delay_ms` has been set.',
    response: 'Whether retry delays are randomised.',
    flag: ['--retry-jitter <state>', 'shorten each retry delay by a random amount of up to half'],
  },
  order: {
    type: { kind: 'choice', choices: LEASE_ORDERS },
    level: FEATURE_LEVELS.leasedConsumers,
    field: 'order',
    request:
      'With `ack: each`: the delivery order. `key`: a message waits until all earlier messages with its key are finished. `partition`: a message waits for all earlier messages of its partition. `time`: all partitions are merged in timestamp order. `fair`: keys take turns, so that the backlog of one key does not delay the others. The default is `any`. The order of a group cannot change.',
    response: '`any`, `key`, `partition`, `time` or `fair`.',
  },
  windowMs: {
    type: { kind: 'ms', min: 1, max: 60_000 },
    level: FEATURE_LEVELS.leasedConsumers,
    orders: ['time'],
    field: 'window_ms',
    request: `With \`order: time\`: how long a message is held back so that messages with earlier timestamps can arrive, in milliseconds. The default is ${LEASE_DEFAULTS.windowMs}.`,
    response: 'With `order: time`: the reordering window, in milliseconds.',
    flag: ['--window <time>', 'reordering window of a group that consumes in timestamp order, such as 2s'],
  },
  rateLimit: {
    type: { kind: 'rate' },
    level: FEATURE_LEVELS.rateLimits,
    field: 'rate_limit',
    request:
      'With `ack: each`: the maximum number of deliveries per second to all workers together, including redeliveries. It may be a fraction. 0 removes the limit.',
    response: 'Maximum deliveries per second. Absent if there is no limit.',
    flag: ['--rate-limit <number>', 'maximum deliveries per second to all workers together'],
  },
  keyConcurrency: {
    type: { kind: 'limit', min: 0, max: 10_000 },
    level: FEATURE_LEVELS.fairOrder,
    orders: ['fair'],
    field: 'key_concurrency',
    request:
      'With `order: fair`: the maximum number of messages with the same key that all workers together hold at once. 0 removes the limit.',
    response: 'Maximum number of leased messages for each key. Absent if there is no limit.',
    flag: [
      '--key-concurrency <number>',
      'in fair order, maximum messages of one key that are handled at once',
    ],
  },
  keyRateLimit: {
    type: { kind: 'rate' },
    level: FEATURE_LEVELS.fairOrder,
    orders: ['fair', 'key'],
    field: 'key_rate_limit',
    request:
      'With `order: fair` or `order: key`: like `rate_limit`, for each key. Messages without a key share one limit. 0 removes the limit.',
    response: 'Maximum deliveries per second for each key. Absent if there is no limit.',
    flag: ['--key-rate-limit <number>', 'in fair or key order, maximum deliveries per second for each key'],
  },
  resultRetentionMs: {
    type: { kind: 'ms', min: 1000, max: 30 * DAY_MS },
    level: FEATURE_LEVELS.resultRetention,
    field: 'result_retention_ms',
    request: `With \`ack: each\`: how long the result of a job is kept, in milliseconds. The default is ${RESULT_RETENTION_MS_DEFAULT}. It does not limit a failure whose dead letter exists, or a cancellation whose message exists.`,
    response:
      'How long the result of a job is kept, in milliseconds. Absent if it is the default of one day.',
    flag: ['--result-retention <time>', 'how long the result of a job is kept, such as 7d'],
  },
  filter: {
    type: { kind: 'filter' },
    level: FEATURE_LEVELS.filters,
    field: 'filter',
    request:
      'With `ack: each`: the consumer receives only the messages whose `headers` and `key` match. Each field is a string, `{"prefix": string}`, a list of those, or `{"not": ...}` around any of these. The filter of a group cannot change.',
    response: 'The filter on headers and the key, in sorted form. Absent if there is none.',
  },
  expiredRetentionMs: {
    type: { kind: 'ms', min: 1000, max: 3650 * DAY_MS },
    level: FEATURE_LEVELS.expiredRetention,
    field: 'expired_retention_ms',
    request:
      'With `ack: each`: how long the dead letter of an expired job is kept, in milliseconds. Brokers keep it for at least `BROKER_RETENTION_ACKED_MS_MIN` (ten minutes). Other dead letters are not affected. The default is no limit.',
    response:
      'How long the dead letter of an expired job is kept, in milliseconds. Absent if there is no limit.',
    flag: ['--expired-retention <time>', 'how long the dead letter of an expired job is kept, such as 1d'],
  },
  retentionAckedMs: {
    type: { kind: 'ms', min: 1, max: Number.MAX_SAFE_INTEGER },
    level: FEATURE_LEVELS.groupRetention,
    needsAdmin: true,
    field: 'retention_acked_ms',
    request:
      "With `ack: each`: how long the topic keeps a message after every consumer has finished it, in milliseconds. The longest period of any group, or of the topic itself, applies. It removes a retention that the topic took from the cluster's default, and needs the scope `admin` for the topic.",
    response: 'How long the group needs a finished message, in milliseconds. Absent if it has set no period.',
    flag: ['--retention-acked <time>', 'how long the group needs a finished message, such as 1h'],
  },
  deadLetterRetentionMs: {
    type: { kind: 'ms', min: 1, max: Number.MAX_SAFE_INTEGER },
    level: FEATURE_LEVELS.groupRetention,
    needsAdmin: true,
    field: 'dead_letter_retention_ms',
    request:
      "With `ack: each`: how long the group's failed jobs and their dead letters are kept, in milliseconds. It deletes no dead letter of another group, and needs the scope `admin` for the dead-letter topic.",
    response: "How long the group's dead letters are kept, in milliseconds. Absent if it has set no period.",
    flag: ['--dead-letter-retention <time>', "how long the group's dead letters are kept, such as 7d"],
  },
  stallsMax: {
    type: { kind: 'count', min: 0, max: 100 },
    level: FEATURE_LEVELS.stallLimits,
    isNullable: true,
    field: 'max_stalls',
    request:
      "With `ack: each`: how often a job's lease may expire without using an attempt, for example because its worker crashed. One more expiry fails the job. By default, every expired lease uses an attempt, and `null` restores that.",
    response:
      "How often a job's lease may expire without using an attempt. Absent if every expired lease uses one.",
    flag: ['--max-stalls <number>', 'expired leases of a job that use no attempt; one more fails the job'],
  },
} as const satisfies Record<string, Definition>

type Table = typeof GROUP_SETTINGS
type Key = keyof Table
type RetryKey = { [K in Key]: Table[K] extends { retryKey: string } ? K : never }[Key]
type Values<Type> = Record<'ms' | 'count' | 'limit' | 'rate', number> &
  Record<'switch' | 'boolean', boolean> & {
    topic: TopicName
    filter: FilterJson
    choice: Type extends { choices: readonly (infer Choice)[] } ? Choice : never
  }
type ValueOf<K extends Key> = Values<Table[K]['type']>[Table[K]['type']['kind']]

export type GroupSettingKey = Key
export type GroupSetting = Definition & { readonly key: Key }

/** An absent setting keeps the group's value, or gets its default in a new group. */
export type GroupSettingsChange = {
  readonly [K in Key]?: ValueOf<K> | (Table[K] extends { isNullable: true } ? null : never) | undefined
}
export type LeaseSettings = { readonly [K in Exclude<Key, 'autoOffsetReset' | RetryKey>]?: ValueOf<K> }
export type GroupSettingFields = {
  readonly [K in Key as Table[K]['field']]: Table[K]['type'] extends { choices: unknown } | { kind: 'topic' }
    ? string
    : K extends 'filter'
      ? MessageFilter
      : ValueOf<K>
}

/** Lists the settings in the table's order, except that those in `moved` come before `next`, or else last. */
export function groupSettings(moved: readonly Key[] = [], next?: Key): readonly GroupSetting[] {
  const keys = (Object.keys(GROUP_SETTINGS) as Key[]).filter((key) => !moved.includes(key))
  keys.splice(next === undefined ? keys.length : keys.indexOf(next), 0, ...moved)
  return keys.map((key) => ({ ...GROUP_SETTINGS[key], key }))
}

/** The settings that need per-message acknowledgement, in the order of their keys in stored commands. */
export const LEASE_SETTINGS = groupSettings(['parksDead'], 'rateLimit').filter(
  ({ key }) => key !== 'autoOffsetReset',
)

/** The settings that only a new consumer can choose. */
export const FIXED_SETTINGS = ['order', 'filter'] as const satisfies readonly Key[]

/** Returns the sorted keys of the settings that a request passes and that can change later. */
export function givenKeysOf(change: GroupSettingsChange): Key[] {
  return (Object.keys(GROUP_SETTINGS) as Key[])
    .filter((key) => change[key] !== undefined && !FIXED_SETTINGS.some((fixed) => fixed === key))
    .sort()
}

/** Returns whether 0 or `false` removes the setting, instead of being stored. */
export function isRemovable({ type: { kind } }: GroupSetting): boolean {
  return kind === 'limit' || kind === 'rate' || kind === 'switch'
}

export function isInEffect(setting: GroupSetting, value: unknown): boolean {
  return isRemovable(setting) ? Boolean(value) : value !== undefined
}
