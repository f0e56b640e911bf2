import { JOB_PROGRESS_BYTES_MAX, JOB_RESULT_BYTES_MAX } from '@sluice/domain'
import { hasFragileNumbers, memberSources, RawJson, withShortestStrings } from '@sluice/foundation'
import type { DeliveredMessage } from '../ack-id.js'
import { STRING, type ValueType } from '../definition/value-types.js'
import { invalidField, type RequestFields, shown } from '../request-fields.js'
import { CONSUMED_MESSAGES_MAX } from './consume-request.js'

interface AckedResult {
  readonly isError: boolean
  /** JSON, an empty string for no value, or else why the result is not stored. */
  readonly text: string
}

export type AckedResults = ReadonlyMap<DeliveredMessage, AckedResult>

const ERROR_LENGTH_MAX = 200
/** Above a read manager's limit for a request, so a longer one is not an ack or an extension. */
const REQUEST_LENGTH_MAX = 2 ** 21
const NO_VALUE: AckedResult = { isError: false, text: '' }

export const BY_ACK_ID: ValueType<Readonly<Record<string, unknown>>> = {
  schema: { type: 'object', maxProperties: CONSUMED_MESSAGES_MAX },
  parse(value, field) {
    if (typeof value !== 'object' || value === null || Array.isArray(value))
      throw invalidField(field, `must be an object whose keys are ack ids, not ${shown(value)}`)
    return value as Record<string, unknown>
  },
}

/**
 * Replaces the results and progress values of a parsed request with their source text, where parsing has changed a number.
 * @param text the JSON from which `body` was parsed
 */
export function keepJobValueDigits(body: unknown, text: string): void {
  const { results, progress } = (body ?? {}) as Record<string, unknown>
  const [field, values] = (results ?? undefined) === undefined ? ['progress', progress] : ['results', results]
  if (typeof values !== 'object' || values === null || Array.isArray(values)) return
  if (text.length > REQUEST_LENGTH_MAX || !hasFragileNumbers(text)) return
  for (const [ackId, source] of memberSources(memberSources(text).get(field)!))
    if (hasFragileNumbers(source)) Reflect.set(values, ackId, new RawJson(withShortestStrings(source)))
}

/**
 * Returns a result for every message of an ack, if it has `results` or `result_errors`. An oversized result becomes an
 * error, because rejecting the ack would repeat the work.
 * @throws BrokerError INVALID_REQUEST
 */
export function parseResults(
  fields: RequestFields,
  messages: readonly DeliveredMessage[],
): AckedResults | undefined {
  if ((fields.value('results') ?? fields.value('result_errors')) === undefined) return undefined
  const values = valuesOf(fields, 'results', messages)
  const errors = valuesOf(fields, 'result_errors', messages)
  return new Map(messages.map((message, i) => [message, resultOf(values[i], errors[i])]))
}

/**
 * Returns the JSON of each progress value in an extension.
 * @throws BrokerError INVALID_REQUEST
 */
export function parseProgress(
  fields: RequestFields,
  messages: readonly DeliveredMessage[],
): ReadonlyMap<DeliveredMessage, string> {
  const progress = new Map<DeliveredMessage, string>()
  for (const [i, value] of valuesOf(fields, 'progress', messages).entries()) {
    if (value === undefined) continue
    const text = jsonOf(value)
    const bytes = Buffer.byteLength(text)
    if (bytes > JOB_PROGRESS_BYTES_MAX)
      throw invalidField(
        'progress',
        `has a value of ${bytes} bytes, but the limit is ${JOB_PROGRESS_BYTES_MAX}`,
      )
    progress.set(messages[i]!, text)
  }
  return progress
}

function jsonOf(value: unknown): string {
  return value instanceof RawJson ? value.text : JSON.stringify(value)
}

function resultOf(value: unknown, error: unknown): AckedResult {
  if (error !== undefined) {
    if (value !== undefined) throw invalidField('result_errors', 'names a message that also has a result')
    return {
      isError: true,
      text: STRING.parse(error, 'result_errors').slice(0, ERROR_LENGTH_MAX).toWellFormed(),
    }
  }
  if (value === undefined) return NO_VALUE
  const text = jsonOf(value)
  const bytes = Buffer.byteLength(text)
  if (bytes <= JOB_RESULT_BYTES_MAX) return { isError: false, text }
  return { isError: true, text: `its JSON has ${bytes} bytes, but the limit is ${JOB_RESULT_BYTES_MAX}` }
}

/** Returns a field's values in the order of `messages`, which were parsed from `ack_ids`. */
function valuesOf(
  fields: RequestFields,
  field: string,
  messages: readonly DeliveredMessage[],
): readonly unknown[] {
  const given = fields.value(field)
  if (given === undefined) return []
  const values = BY_ACK_ID.parse(given, field)
  const ackIds = fields.value('ack_ids') as readonly string[]
  if (messages.length < ackIds.length)
    throw invalidField('ack_ids', `must not repeat an id in a request with ${field}`)
  const known = new Set(ackIds)
  for (const ackId in values)
    if (!known.has(ackId)) throw invalidField(field, `has the key ${shown(ackId)}, which is not in ack_ids`)
  return ackIds.map((ackId) => values[ackId])
}
