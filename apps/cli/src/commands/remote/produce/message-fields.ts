import { JOB_OPTION_NAMES, toTimestamp } from '@sluice/contracts'
import type { JobOptionFields } from '@sluice/domain'
import { memberSources } from '@sluice/foundation'
import { retryAdvice } from '../../../retry-advice.js'
import { checkedJobFields } from '../job-option-flags.js'
import { numberKey } from './number-key.js'

interface DelayFields {
  readonly delay_ms?: number | undefined
  readonly deliver_at?: number | undefined
  readonly schedule_id?: string | undefined
}

interface ExpiryFields {
  readonly expires_in_ms?: number | undefined
  readonly expires_at?: number | undefined
}

interface DedupFields {
  readonly dedup_until?: 'finished' | 'removed'
  readonly dedup_group?: string | undefined
}

/** A message in the format of a produce request. */
export interface MessageFields extends DelayFields, DedupFields, ExpiryFields, JobOptionFields {
  readonly message?: string
  readonly message_base64?: string
  readonly tombstone?: true
  readonly key?: string
  readonly key_base64?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly timestamp?: number
  readonly dedup_key?: string
}

export interface LineFormat {
  readonly key?: string | undefined
  /** Allowed only if the input is a single message. */
  readonly dedupKey?: string | undefined
  readonly dedup?: DedupFields | undefined
  readonly delay?: DelayFields | undefined
  /** It replaces the deadline of a JSON line. */
  readonly expiry?: ExpiryFields | undefined
  /** A JSON line can override each of them. */
  readonly options?: JobOptionFields | undefined
  /** If set, each line is a key, this separator and a value. */
  readonly keySeparator?: string | undefined
  readonly headers: Readonly<Record<string, string>>
  /** Whether each line is a JSON object with a value and an optional key and headers. */
  readonly isJson: boolean
  /** If either is set, each line is a JSON object that is published whole, and these members give its key and time. */
  readonly keyField?: string | undefined
  readonly timeField?: string | undefined
  /** Whether those two name CSV columns, which match whatever their case and surrounding spaces. */
  readonly isCsv?: boolean
}

/** Fields that `sluice consume --json` writes and that are ignored when publishing. */
const PLACE_FIELDS = new Set(['partition', 'offset'])

/** The timestamp of a message that a Kafka producer sent without one. */
const NO_TIMESTAMP = -1

/** March 1973. A smaller number in a time field is probably in seconds, or a date such as 20260228. */
const TIME_FIELD_MS_MIN = 1e11
const LISTED_FIELDS_MAX = 20

/** Whether the format gives lines a structure. Otherwise every line is a valid message. */
export function parsesLines({ isJson, keySeparator, keyField, timeField }: LineFormat): boolean {
  return isJson || (keySeparator ?? keyField ?? timeField) !== undefined
}

/** Throws if the line is invalid. */
export function messageOfLine(text: string, format: LineFormat): MessageFields {
  const fields = format.isJson
    ? messageOfJson(text, format)
    : (format.keyField ?? format.timeField) === undefined
      ? messageOfText(text, format)
      : messageOfRecord(text, format)
  const { dedupKey, dedup, delay, expiry } = format
  if ((dedupKey ?? dedup ?? delay ?? expiry) === undefined) return fields
  return { ...(dedupKey !== undefined && { dedup_key: dedupKey }), ...fields, ...dedup, ...delay, ...expiry }
}

function messageOfText(text: string, { key, keySeparator, headers, options }: LineFormat): MessageFields {
  const common = Object.keys(headers).length === 0 ? options : { headers, ...options }
  if (keySeparator === undefined) return { message: text, ...(key === undefined ? {} : { key }), ...common }
  const at = text.indexOf(keySeparator)
  if (at === -1) throw new Error(`the key separator ${JSON.stringify(keySeparator)} is missing`)
  return { message: text.slice(at + keySeparator.length), key: text.slice(0, at), ...common }
}

function messageOfRecord(text: string, format: LineFormat): MessageFields {
  const { keyField, timeField } = format
  if (!text.trimStart().startsWith('{'))
    throw new Error(
      '--key-field and --time-field need a JSON object: a line, a row of --csv or an element of --json-array',
    )
  const record = parseJson(text) as Readonly<Record<string, unknown>>
  return {
    ...messageOfText(text, format),
    ...(keyField !== undefined && keyOf(keyField, memberOf(record, keyField, format), text)),
    ...(timeField !== undefined && { timestamp: timeOf(timeField, memberOf(record, timeField, format)) }),
  }
}

function memberOf(record: Readonly<Record<string, unknown>>, name: string, { isCsv }: LineFormat): unknown {
  if (Object.hasOwn(record, name)) return record[name]
  const plain = (text: string): string => text.trim().toLowerCase()
  const columns = isCsv === true ? Object.keys(record).filter((column) => plain(column) === plain(name)) : []
  if (columns.length === 1) return record[columns[0]!]
  if (columns.length > 1)
    throw new Error(
      `the field ${JSON.stringify(name)} matches the columns ${JSON.stringify(columns)}; name one exactly`,
    )
  const names = Object.keys(record).slice(0, LISTED_FIELDS_MAX)
  throw new Error(`the field ${JSON.stringify(name)} is missing; found ${JSON.stringify(names)}`)
}

function keyOf(field: string, value: unknown, line: string): MessageFields {
  if (value === null) return {}
  if (typeof value === 'object')
    throw new Error(`the key field ${JSON.stringify(field)} must not be an object or an array`)
  if (typeof value === 'string') return { key: value }
  const source = memberSources(line).get(field)!
  return { key: typeof value === 'number' ? numberKey(source) : source }
}

function timeOf(field: string, value: unknown): number {
  const name = `the time field ${JSON.stringify(field)}`
  const ms = toTimestamp(value, name)
  if (ms === Number(value) && ms < TIME_FIELD_MS_MIN)
    throw new Error(
      `${name} is ${ms}, which is too small for milliseconds since the epoch; convert it to milliseconds or ISO 8601`,
    )
  return ms
}

function messageOfJson(
  text: string,
  { key: commonKey, headers: common, options }: LineFormat,
): MessageFields {
  const fields = parseObject(text)
  if ('header_list' in fields)
    throw new Error(
      'only a Kafka client can publish the headers in header_list. Remove the field to publish those in headers instead',
    )
  const unknown = Object.keys(fields).find((name) => !JSON_FIELDS.has(name) && !PLACE_FIELDS.has(name))
  if (unknown !== undefined)
    throw new Error(
      `unknown field ${JSON.stringify(unknown)}; the fields are ${[...JSON_FIELDS].join(', ')}. ` +
        (retryAdvice(unknown) ?? 'To publish each line as it is, leave out --json'),
    )
  const { key = commonKey, key_base64: keyBytes, timestamp } = fields
  const value = valueOf(fields, text)
  const dedupKey = fields['dedup_key'] ?? undefined
  const expiresAt = fields['expires_at'] ?? undefined
  const headers = { ...common, ...headersOf(fields['headers']) }
  return {
    ...value,
    ...(Object.keys(fields).some((name) => JOB_OPTION_NAMES.has(name))
      ? checkedJobFields(fields, options)
      : options),
    ...(keyBytes === undefined
      ? key === undefined || key === null
        ? {}
        : { key: textOf('key', key) }
      : { key_base64: bytesOf('key_base64', keyBytes) }),
    ...(Object.keys(headers).length === 0 ? {} : { headers }),
    ...(dedupKey === undefined ? {} : { dedup_key: textOf('dedup_key', dedupKey) }),
    ...(expiresAt === undefined ? {} : { expires_at: toTimestamp(expiresAt, 'expires_at') }),
    ...(timestamp === undefined || timestamp === null || timestamp === NO_TIMESTAMP
      ? {}
      : { timestamp: toTimestamp(timestamp, 'timestamp') }),
  }
}

function valueOf(fields: Readonly<Record<string, unknown>>, line: string): MessageFields {
  const { value, value_base64: valueBytes } = fields
  const tombstone = fields['tombstone'] ?? false
  if (typeof tombstone !== 'boolean') throw new Error('tombstone must be true or false')
  if (tombstone) {
    if ((value ?? '') === '' && valueBytes === undefined) return { message: '', tombstone }
    throw new Error('the value of a tombstone must be absent, null or empty')
  }
  if ((value === undefined) === (valueBytes === undefined))
    throw new Error('a message needs exactly one of value and value_base64')
  return valueBytes === undefined
    ? { message: typeof value === 'string' ? value : memberSources(line).get('value')! }
    : { message_base64: bytesOf('value_base64', valueBytes) }
}

const JSON_FIELDS = new Set([
  'value',
  'value_base64',
  'key',
  'key_base64',
  'headers',
  'timestamp',
  'dedup_key',
  'tombstone',
  'expires_at',
  ...JOB_OPTION_NAMES,
])
const JSON_LINES = '--json reads JSON Lines: one object such as {"value":…} per line'

function parseObject(text: string): Readonly<Record<string, unknown>> {
  const line = text.trim()
  if (line.startsWith('['))
    throw new Error(
      `this begins a JSON array, but ${JSON_LINES}. To publish the elements of an array as values, use --json-array without --json`,
    )
  if (line === '{')
    throw new Error(`this begins an object that spans several lines, but ${JSON_LINES}. jq -c converts it`)
  const value = parseJson(text)
  if (typeof value === 'object' && value !== null) return value as Readonly<Record<string, unknown>>
  throw new Error('expected a JSON object such as {"value":"…","key":"…"}')
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new Error(`invalid JSON: ${(error as Error).message}`, { cause: error })
  }
}

function headersOf(value: unknown): Readonly<Record<string, string>> {
  if (value === undefined || value === null) return {}
  const isObject = typeof value === 'object' && !Array.isArray(value)
  if (isObject && Object.values(value).every((text) => typeof text === 'string'))
    return value as Readonly<Record<string, string>>
  throw new Error('headers must be an object with string values')
}

function textOf(field: string, value: unknown): string {
  if (typeof value === 'string') return value
  throw new Error(`${field} must be a string`)
}

function bytesOf(field: string, value: unknown): string {
  const text = textOf(field, value)
  if (text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text)) return text
  throw new Error(`${field} is not base64`)
}
