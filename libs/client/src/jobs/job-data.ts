import { inspect } from 'node:util'
import type { Message } from '../consume/message.js'
import type { MessageFields } from '../consume/handler/received-message.js'
import { parseExactJson } from '../exact-json.js'
import { SluiceError } from '../sluice-error.js'
import type { Validated } from '../standard-schema.js'

/** The value, key and headers of a job, as its handler receives them. */
export type JobData = Pick<
  Message,
  'key' | 'dedupKey' | 'headers' | 'isTombstone' | 'text' | 'bytes' | 'json'
>

/** The data of a job in a typed topic. */
export interface TypedJobData<Value> extends JobData {
  /** The value, parsed as JSON and then validated and transformed by the topic's schema. */
  readonly value: Value
}

/** A job's data in a response of the API. */
export type DataFields = Pick<
  MessageFields,
  'message' | 'message_base64' | 'tombstone' | 'key' | 'key_base64' | 'dedup_key' | 'headers'
>

class StoredData implements JobData {
  declare readonly key?: string | Uint8Array
  declare readonly dedupKey?: string
  readonly headers: Readonly<Record<string, string>>
  readonly isTombstone: boolean
  readonly #value: string | Uint8Array
  readonly #jobId: string

  constructor(fields: DataFields, jobId: string) {
    const { message, message_base64: base64 = '', key, key_base64: binaryKey, dedup_key: dedupKey } = fields
    if (binaryKey !== undefined) this.key = Buffer.from(binaryKey, 'base64')
    else if (key !== undefined) this.key = key
    if (dedupKey !== undefined) this.dedupKey = dedupKey
    this.headers = fields.headers ?? {}
    this.isTombstone = fields.tombstone === true
    this.#value = message ?? (base64 === '' ? '' : Buffer.from(base64, 'base64'))
    this.#jobId = jobId
  }

  get text(): string {
    if (typeof this.#value === 'string') return this.#value
    throw unreadable(this.#jobId, 'is not UTF-8 text; read its bytes instead')
  }

  get bytes(): Uint8Array {
    return Buffer.from(this.#value)
  }

  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- see Message
  json<Value = unknown>(): Value {
    const { text } = this
    try {
      return parseExactJson(text) as Value
    } catch (error) {
      throw unreadable(this.#jobId, 'is not JSON', error)
    }
  }

  [inspect.custom](_depth: number, options: object): string {
    const name = typeof this.#value === 'string' ? 'text' : 'bytes'
    return `JobData ${inspect(Object.fromEntries([...Object.entries(this), [name, this.#value]]), options)}`
  }
}

/** @throws SluiceError INVALID_MESSAGE if the value does not match the schema */
export function jobDataOf(
  fields: DataFields,
  jobId: string,
  decode: ((data: JobData) => Validated<unknown>) | undefined,
): JobData {
  const data = new StoredData(fields, jobId)
  const decoded = decode?.(data)
  if (decoded === undefined) return data
  if ('value' in decoded) return Object.assign(data, { value: decoded.value })
  throw unreadable(jobId, `does not match the topic's schema: ${decoded.problem}`)
}

function unreadable(jobId: string, reason: string, cause?: unknown): SluiceError {
  const message = `the value of job ${jobId} ${reason}`
  return new SluiceError('INVALID_MESSAGE', message, { retriable: false, outcome: 'no', cause })
}
