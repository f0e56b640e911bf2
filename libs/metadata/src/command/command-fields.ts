import {
  BrokerError,
  type FilterJson,
  FIXED_SETTINGS,
  GROUP_SETTINGS,
  toFilterJson,
  type GroupSetting,
  LEASE_SETTINGS,
  type LeaseTerms,
  RETRY_SETTINGS,
  type RetryDefaultsChange,
  toBrokerId,
  toTopicName,
} from '@sluice/domain'
import type { ExpirySettings } from '../entities/client-expiry.js'
import type { ConsumerChange } from '../entities/consumer-settings.js'
import type { ClusterSettings, ConsumerStart } from '../entities/entities.js'
import { type FeatureRange, toFeatureRange } from '../entities/feature-level.js'
import { parseTopicGrowth } from '../entities/topic-growth.js'
import { parseSettingsChange } from '../entities/topic-settings.js'
import {
  array,
  invalid,
  isTrue,
  listOf,
  named,
  natural,
  nullable,
  object,
  oneOf,
  optional,
  type Parsed,
  positive,
  type Reader,
  record,
  text,
  trueOrAbsent,
  withDefault,
} from './readers.js'

export const topic: Reader<string> = named('topic_name', toTopicName)
export const brokerId: Reader<number> = toBrokerId
export const brokerAddress = { host: text, port, uuid: withDefault(text, '') }
export const offsetReset = oneOf(GROUP_SETTINGS.autoOffsetReset.type.choices)

/** An absent field is unchanged, and null resets it to the cluster's default. */
export const topicChange = {
  growth: optional(nullable(parseTopicGrowth)),
  growthMax: optional(nullable(positive)),
  settings: optional(parseSettingsChange),
  fixedPartitions: trueOrAbsent,
  trimmed: trueOrAbsent,
  kafkaSettings: optional(kafkaSettings),
}
export type TopicChange = Parsed<typeof topicChange>

export const mark = object({
  type: oneOf(['producer', 'consumer', 'broker']),
  id: positive,
  status: oneOf(['alive', 'dead']),
  reason: text,
})
export type Mark = ReturnType<typeof mark>

/** The move is skipped if the partition's replicas are no longer `from`. */
export const moveOrder = object({
  groupId: positive,
  from: listOf(brokerId),
  to: listOf(brokerId),
  bytes: natural,
})
export type MoveOrder = ReturnType<typeof moveOrder>

export const recoveredPartition = object({
  groupId: positive,
  /** Exceeds every move id that the partition's Raft group may have seen. */
  moveId: positive,
  /** The surviving replicas, with the preferred leader first. */
  replicas: distinctBrokers,
  /** Describes the data that may have been lost, for the audit trail. */
  loss: text,
})

export const filter: Reader<FilterJson> = (value, field) => toFilterJson(JSON.parse(text(value, field)))

const requiredTerms = {
  leaseMs: positive,
  deliveriesMax: positive,
  deadLetterTopic: named('topic_name', toTopicName),
  retry: object({
    delayMs: natural,
    delayMsMax: natural,
    growth: oneOf(GROUP_SETTINGS.retryBackoff.type.choices),
    jitter: isTrue,
  }),
}
const optionalTerms = LEASE_SETTINGS.filter(
  ({ key, retryKey }) => retryKey === undefined && !(key in requiredTerms),
)

export const leaseTerms: Reader<LeaseTerms> = object({
  ...requiredTerms,
  ...settingReaders(optionalTerms, { switch: trueOrAbsent, limit: positive }),
})

export const consumerChange: Reader<ConsumerChange> = object({
  autoOffsetReset: optional(offsetReset),
  ...settingReaders(
    LEASE_SETTINGS.filter(({ key }) => !FIXED_SETTINGS.some((fixed) => fixed === key)),
    { switch: isTrue, limit: natural },
    (reader, { isNullable }) => (isNullable === true ? nullable(reader) : reader),
  ),
})

export const retryDefaultsChange: Reader<RetryDefaultsChange> = object({
  ...settingReaders(RETRY_SETTINGS, { switch: isTrue, limit: natural }, nullable),
})

/** The readers ignore the API's ranges, except for 0, so that stored commands stay valid when a range changes. */
function settingReaders(
  settings: readonly GroupSetting[],
  removable: Record<'switch' | 'limit', Reader<unknown>>,
  wrap: (reader: Reader<unknown>, setting: GroupSetting) => Reader<unknown> = (reader) => reader,
): object {
  const readerOf = ({ type }: GroupSetting): Reader<unknown> => {
    if (type.kind === 'switch' || type.kind === 'limit') return removable[type.kind]
    if ('min' in type) return type.min > 0 ? positive : natural
    return 'choices' in type
      ? oneOf(type.choices)
      : { rate, boolean: isTrue, topic: toTopicName, filter }[type.kind]
  }
  return Object.fromEntries(
    settings.map((setting) => [setting.key, optional(wrap(readerOf(setting), setting))]),
  )
}

export const clusterSettings: Reader<ClusterSettings> = object({
  replicationFactor: positive,
  deadAfterMs: toThresholds,
  partitionsPerTopicMax: positive,
  // The first version had no feature levels.
  featureLevel: withDefault(positive, 1),
})

const expiry = named('expireAfterMs', optional(nullable(positive)))
export const expirySettings: Reader<ExpirySettings> = object({
  ephemeral: expiry,
  producer: expiry,
  consumer: expiry,
})

const perActor = <T>(value: T) => ({ broker: value, producer: value, consumer: value })
const threshold = named('deadAfterMs', positive)
export const someThresholds = object(perActor(optional(threshold)))

/** A single number applies to brokers, producers and consumers. */
export function toThresholds(value: unknown): ClusterSettings['deadAfterMs'] {
  return object(perActor(threshold))(typeof value === 'number' ? perActor(value) : value, 'deadAfterMs')
}

/** An actor's last activity, in milliseconds since the epoch. */
export type Seen = readonly [id: number, at: number]

export function seen(value: unknown, field: string): Seen {
  const pair = array(value, field)
  return [positive(pair[0], field), natural(pair[1], field)]
}

export function consumerStart(value: unknown, field: string): ConsumerStart {
  if (value === 'earliest' || value === 'latest' || value === 'kafka' || value === 'group') return value
  return { time: natural(record(value, field)['time'], field) }
}

export function featureRange(value: unknown, field: string): FeatureRange {
  const range = toFeatureRange(value)
  if (range === undefined) throw invalid(field, 'a range of feature levels')
  return range
}

function port(value: unknown, field: string): number {
  const number = natural(value, field)
  if (number < 1 || number > 65_535) throw invalid(field, 'between 1 and 65535')
  return number
}

function distinctBrokers(value: unknown, field: string): readonly number[] {
  const ids = listOf(brokerId)(value, field)
  if (ids.length === 0 || new Set(ids).size !== ids.length)
    throw invalid(field, 'a non-empty list of distinct brokers')
  return ids
}

function kafkaSettings(value: unknown, field: string): Readonly<Record<string, string | null>> {
  const entries = Object.entries(record(value, field))
  return Object.fromEntries(entries.map(([name, entry]) => [name, nullable(text)(entry, name)]))
}

function rate(value: unknown, field: string): number {
  if (typeof value === 'number' && value >= 0) return value
  throw new BrokerError('INVALID_REQUEST', `${field} must be a number of at least 0`, { field })
}
