import {
  RETENTION_SETTINGS,
  type RetentionChange,
  type TopicSetting,
  topicSettings,
  type TopicSettingsChange,
} from '@sluice/domain'
import { type Fields, optional, resettable, type ValuesOf } from '../../definition/fields.js'
import { currentNameOf, withCurrentName } from '../../definition/renamed-fields.js'
import { BOOLEAN, choice, integer } from '../../definition/value-types.js'
import { invalidField } from '../../request-fields.js'

/** A change to a topic. An absent property stays as it is, and `null` restores the cluster default. */
export interface TopicChangeRequest {
  readonly growth?:
    | { readonly by: 'off' }
    | { readonly by: 'messages' | 'bytes' | 'rate'; readonly limit: number }
    | null
  readonly growthMax?: number
  readonly settings?: TopicSettingsChange
}

export const PARTITION_COUNT = integer({ min: 1, max: 1000 })
export const REPLICATION_FACTOR = integer({ min: 1, max: 9 })
const LIMIT = integer({ min: 1, max: Number.MAX_SAFE_INTEGER })

const SETTINGS = topicSettings(['messageBytesMax', 'dedupWindowMs'])

export const retentionFields = fieldsOf(RETENTION_SETTINGS)

/** The request fields for the topic settings that can be set at creation and changed later. */
export const topicSettingFields = {
  growth: optional(
    choice(['off', 'messages', 'bytes', 'rate', 'default']),
    'When a partition is added automatically. `messages` or `bytes`: when the partitions hold more than `growth_limit` on average. `rate`: when each receives more than `growth_limit` msg/s. `off`: never. `default`: as the cluster is configured, but never with `retention_bytes`, `retention_messages` or `retention_acked_ms`. Unless it is set, it is `off` in a topic that is compacted or was given `partitions`, and otherwise `default`.',
  ),
  growth_limit: optional(
    LIMIT,
    'The threshold per partition for `growth`, in messages, bytes or msg/s. Required if `growth` is `messages`, `bytes` or `rate`, and rejected otherwise.',
  ),
  partitions_max: optional(PARTITION_COUNT, 'The number of partitions at which automatic growth stops.'),
  ...fieldsOf(SETTINGS),
}

type Values = ValuesOf<typeof topicSettingFields>

/** @throws BrokerError INVALID_REQUEST */
export function topicChangeOf(values: Values): TopicChangeRequest {
  const settings = changeOf(SETTINGS, values)
  return withoutUndefined<TopicChangeRequest>({
    growth: growthOf(values),
    growthMax: values.partitions_max,
    settings: Object.keys(settings).length === 0 ? undefined : settings,
  })
}

export function retentionChangeOf(values: ValuesOf<typeof retentionFields>): RetentionChange {
  return changeOf(RETENTION_SETTINGS, values)
}

function fieldsOf(settings: readonly TopicSetting[]): Fields {
  const fields = settings.map(({ type, field, request }) => {
    const valueType = typeof type !== 'string' ? choice(type) : type === 'switch' ? BOOLEAN : LIMIT
    return withCurrentName(field, resettable<unknown>(valueType, request))
  })
  return Object.fromEntries(fields)
}

function changeOf(settings: readonly TopicSetting[], values: ValuesOf<Fields>): TopicSettingsChange {
  const change: Record<string, unknown> = {}
  for (const { key, field } of settings) {
    const value = values[currentNameOf(field)]
    if (value !== undefined) change[key] = value === false ? null : value
  }
  return change
}

function growthOf({ growth: by, growth_limit: limit }: Values): TopicChangeRequest['growth'] {
  if (by === 'messages' || by === 'bytes' || by === 'rate') {
    if (limit === undefined) throw invalidField('growth_limit', `is required when growth is ${by}`)
    return { by, limit }
  }
  if (limit !== undefined)
    throw invalidField('growth_limit', 'is only valid when growth is messages, bytes or rate')
  if (by === undefined) return undefined
  return by === 'off' ? { by } : null
}

function withoutUndefined<T extends object>(values: { readonly [Key in keyof T]: T[Key] | undefined }): T {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as T
}
