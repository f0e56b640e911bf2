import { parseExactJson } from '../../exact-json.js'
import { jsonOf } from '../../publish/value-json.js'
import { isCode } from '../../sluice-error.js'
import { type StandardSchema, validate } from '../../standard-schema.js'
import { UNMATCHED } from '../handler/batch-results.js'
import { failureOf } from '../handler/failure.js'

/**
 * An encoded result or progress value. It has either `json`, which is empty for `undefined`, or a `problem`, which says
 * why the value cannot be stored.
 */
export type JobValue =
  | { readonly json: string; readonly bytes: number; readonly problem?: undefined }
  | { readonly json?: undefined; readonly bytes: number; readonly problem: string }

/** The hidden option in which a typed topic passes its result schema to a consumer. */
export const RESULT_SCHEMA = Symbol('result schema')

/** An empty result, which makes the cluster store the outcome of a job that has no result. */
export const NO_RESULT: JobValue = { json: '', bytes: 0 }

const RESULT_BYTES_MAX = 64 * 1024
const PROGRESS_BYTES_MAX = 1024
/** The most bytes of values in one request, which is half of a read manager's limit. */
const REQUEST_BYTES_MAX = 512 * 1024
/** The bytes that a value adds to a request beyond its own size, because its ack id appears twice. */
const ACK_ID_BYTES = 100

/**
 * Encodes a handler's result, or the reason why it cannot be stored. It never throws, because a failed attempt would
 * repeat work that has succeeded.
 */
export function encodeResult(value: unknown, schema: StandardSchema | undefined): JobValue {
  if (value === UNMATCHED)
    return unstorable(
      'a batch handler must return an array with one result per message, and must not reorder its messages',
    )
  return encode(value, RESULT_BYTES_MAX, schema)
}

export function encodeProgress(value: unknown): JobValue {
  return value === undefined ? unstorable('it is undefined') : encode(value, PROGRESS_BYTES_MAX, undefined)
}

export function unstorable(problem: string): JobValue {
  return { problem: problem.toWellFormed(), bytes: Buffer.byteLength(problem) }
}

/** Returns a JSON object of the values by ack id, without serialising them again. */
export function jsonByAckId<Item extends { readonly ackId: string | undefined }>(
  items: readonly Item[],
  jsonOfItem: (item: Item) => string | undefined,
): string {
  const entries: string[] = []
  for (const item of items) {
    const json = jsonOfItem(item) ?? ''
    if (json !== '') entries.push(`"${item.ackId}":${json}`)
  }
  return `{${entries.join()}}`
}

interface Sender<Item> {
  readonly bytesOf: (item: Item) => number
  readonly send: (items: readonly Item[]) => Promise<void>
  readonly onRejected: (item: Item, problem: string) => Promise<void> | void
  readonly onError: (error: unknown, items: readonly Item[]) => Promise<void> | void
}

/**
 * Sends values in as many requests as their size requires. The cluster or a proxy can have stricter limits, so a rejected
 * request is halved until the value that causes the rejection is alone.
 */
export async function sendValues<Item>(items: readonly Item[], sender: Sender<Item>): Promise<void> {
  const bytes = items.reduce((sum, item) => sum + ACK_ID_BYTES + sender.bytesOf(item), 0)
  try {
    if (bytes <= REQUEST_BYTES_MAX) {
      await sender.send(items)
      return
    }
  } catch (error) {
    if (!isRejection(error)) return sender.onError(error, items)
    if (items.length === 1) return sender.onRejected(items[0]!, failureOf(error).error)
  }
  const half = Math.ceil(items.length / 2)
  await sendValues(items.slice(0, half), sender)
  await sendValues(items.slice(half), sender)
}

function isRejection(error: unknown): boolean {
  return ['INVALID_REQUEST', 'MALFORMED_JSON', 'PAYLOAD_TOO_LARGE'].some((code) => isCode(error, code))
}

function encode(value: unknown, bytesMax: number, schema: StandardSchema | undefined): JobValue {
  try {
    const json = value === undefined ? '' : jsonOf(value)
    const bytes = Buffer.byteLength(json)
    if (bytes > bytesMax) return unstorable(`its JSON has ${bytes} bytes, but the limit is ${bytesMax}`)
    // The schema checks the value as parsed from its JSON, because that is what the caller of `result()` validates.
    const checked = schema && validate(schema, json === '' ? undefined : parseExactJson(json))
    if (checked === undefined || 'value' in checked) return { json, bytes }
    return unstorable(failureOf(`it does not match the result schema: ${checked.problem}`).error)
  } catch (error) {
    return unstorable(failureOf(error).error)
  }
}
