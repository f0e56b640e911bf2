import {
  builtInRetriesAt,
  GROUP_SETTINGS,
  type GroupSetting,
  type GroupSettingFields,
  groupSettings,
  type GroupSettingsChange,
  isInEffect,
  LEASE_DEFAULTS,
  LEASE_SETTINGS,
  type LeaseTerms,
  RETRY_SETTINGS,
  type RetryDefaultFields,
  type RetryDefaults,
  type RetryDefaultsChange,
  type TopicName,
  toTopicName,
  withImpliedRetry,
  withLeaseChange,
} from '@sluice/domain'
import Type from 'typebox'
import { type Fields, optional, resettable, type ValuesOf } from '../../definition/fields.js'
import { currentNameOf, withCurrentName } from '../../definition/renamed-fields.js'
import { Count, Flag, Strict, Text } from '../../definition/response.js'
import { BOOLEAN, choice, converted, integer, NAME, type ValueType } from '../../definition/value-types.js'
import { invalidField, shown } from '../../request-fields.js'
import { FILTER } from './message-filter.js'

const SETTINGS = groupSettings()

export const LEASE_DURATION = integer(GROUP_SETTINGS.leaseMs.type)
export const RETRY_DELAY = integer(GROUP_SETTINGS.retryDelayMs.type)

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
export const groupSettingFields = fieldsOf(SETTINGS)
/** The settings that a consumer can specify when it registers. */
export const consumerSettingFields = fieldsOf(SETTINGS.filter(({ needsAdmin }) => needsAdmin !== true))

function fieldsOf(settings: readonly GroupSetting[]): Fields {
  return Object.fromEntries(
    settings.map((setting) =>
      withCurrentName(
        setting.field,
        (setting.isNullable === true ? resettable : optional)(valueTypeOf(setting), setting.request),
      ),
    ),
  )
}

export function settingsChangeOf(values: ValuesOf<Fields>): GroupSettingsChange {
  return Object.fromEntries(SETTINGS.map(({ key, field }) => [key, values[currentNameOf(field)]]))
}

export const retryDefaultFields: Fields = Object.fromEntries(
  RETRY_SETTINGS.map((setting) =>
    withCurrentName(
      setting.field,
      resettable(valueTypeOf(setting), `${setting.request} \`null\` restores it.`),
    ),
  ),
)

/** Returns undefined if the request has no field. */
export function retryDefaultsChangeOf(values: ValuesOf<Fields> = {}): RetryDefaultsChange | undefined {
  const given = Object.entries(settingsChangeOf(values)).filter(([, value]) => value !== undefined)
  return given.length === 0 ? undefined : Object.fromEntries(given)
}

export function valueTypeOf({ type }: Pick<GroupSetting, 'type'>): ValueType<unknown> {
  if ('min' in type) return integer(type)
  if (!('choices' in type)) return { rate: RATE, boolean: BOOLEAN, topic: NAME, filter: FILTER }[type.kind]
  return converted(choice(type.choices), (name) => (type.kind === 'switch' ? name === type.choices[1] : name))
}

export function schemaOf({
  type,
  response: description,
}: Pick<GroupSetting, 'type' | 'response'>): Type.TSchema {
  if ('min' in type) return type.min < 0 ? Type.Integer({ description }) : Count(description)
  if (type.kind === 'filter') return Type.Unsafe({ ...FILTER.schema, description })
  if (type.kind === 'rate') return Type.Number({ description })
  return type.kind === 'boolean' ? Flag(description) : Text(description)
}

export const settingDetails = Object.fromEntries(
  SETTINGS.map((setting) => [setting.field, Type.Optional(schemaOf(setting))]),
) as { [Name in keyof GroupSettingFields]: Type.TOptional<Type.TUnsafe<GroupSettingFields[Name]>> }

export const retryDefaultDetails = Object.fromEntries(
  RETRY_SETTINGS.map((setting) => [setting.field, Type.Optional(schemaOf(setting))]),
) as Pick<typeof settingDetails, keyof RetryDefaultFields>

export const EffectiveSettings = Strict(
  { ...settingDetails, auto_offset_reset: Text(GROUP_SETTINGS.autoOffsetReset.response) },
  {
    description:
      'The effective settings of the consumer. Without `ack: each` there is only `auto_offset_reset`.',
  },
)

/**
 * Fills in the defaults for a new consumer.
 * @throws BrokerError INVALID_REQUEST
 */
export function newLeaseTerms(
  topic: TopicName,
  settings: GroupSettingsChange,
  {
    featureLevel,
    defaultRetry = {},
  }: { readonly featureLevel: number; readonly defaultRetry?: RetryDefaults },
): LeaseTerms {
  const { order = 'any' } = settings
  checkSettings(settings, { topic, leases: { order } })
  const { deliveriesMax, retry } = builtInRetriesAt(featureLevel)
  const defaults: LeaseTerms = {
    leaseMs: LEASE_DEFAULTS.leaseMs,
    deliveriesMax,
    deadLetterTopic: settings.deadLetterTopic ?? toTopicName(`${topic}.dead`, 'dead_letter_topic'),
    retry,
    order,
    ...(order === 'time' ? { windowMs: LEASE_DEFAULTS.windowMs } : {}),
  }
  return [defaultRetry, settings].reduce<LeaseTerms>(
    (terms, change) => withLeaseChange(terms, withImpliedRetry(change, terms.retry, [])),
    defaults,
  )
}

/** Checks that the settings are valid for the consumer's acknowledgement mode and order. @throws BrokerError INVALID_REQUEST */
export function checkSettings(
  settings: GroupSettingsChange,
  { topic, leases }: { readonly topic: TopicName; readonly leases?: Partial<LeaseTerms> },
): void {
  if (leases === undefined) {
    const named = SETTINGS.find(({ key }) => key !== 'autoOffsetReset' && settings[key] !== undefined)
    if (named !== undefined) throw invalidField(named.field, 'needs "ack": "each"')
    return
  }
  for (const setting of LEASE_SETTINGS) {
    const { key, field, type, orders } = setting
    if (orders?.includes(leases.order ?? 'any') !== false || !isInEffect(setting, settings[key])) continue
    const rule = type.kind === 'switch' ? `can be "${type.choices[1]}" only with` : 'needs'
    throw invalidField(field, `${rule} "order": ${orders.map(shown).join(' or ')}`)
  }
  // Version 0.3.0 accepted this, so the members of such a group can still join.
  if (settings.deadLetterTopic === topic && leases.deadLetterTopic !== topic)
    throw invalidField(
      'dead_letter_topic',
      `cannot be ${topic} itself, because dead letters would be redelivered forever. Name another topic.`,
    )
}
