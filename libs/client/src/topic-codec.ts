import { parseExactJson } from './exact-json.js'
import type { JobData } from './jobs/job-data.js'
import type { PublishOptions } from './publish/publish-options.js'
import { TOMBSTONE } from './publish/outgoing-message.js'
import { jsonOf } from './publish/value-json.js'
import { invalidMessage } from './sluice-error.js'
import { type StandardSchema, validate, type Validated } from './standard-schema.js'
import { standardSchema } from './value-checks.js'

export interface TopicCodec<Input, Output> {
  /** @throws SluiceError INVALID_MESSAGE */
  readonly encode: (value: Input, key: PublishOptions['key']) => string | typeof TOMBSTONE
  readonly decode: (message: JobData) => Validated<Output>
}

const ENABLE_TOMBSTONES = 'pass { tombstones: true } to sluice.topic()'

/**
 * Returns a codec for JSON values that match a schema. It validates a value, but encodes the original rather than the
 * schema's transformed output, because consumers run the schema again when they decode.
 */
export function schemaCodec<Input, Output>(
  topic: string,
  schema: StandardSchema<Input, Output>,
): TopicCodec<Input, Output> {
  standardSchema(schema, `The schema of topic ${topic}`)
  return {
    encode(value) {
      const result = validate(schema, value)
      if ('problem' in result) {
        const advice = value === null ? `. To publish null as a tombstone, ${ENABLE_TOMBSTONES}.` : ''
        throw invalidMessage(
          `the value does not match the schema of topic ${topic}: ${result.problem}${advice}`,
        )
      }
      const json = jsonOf(value)
      const readBack = validate(schema, parseExactJson(json))
      if ('value' in readBack) return json
      throw invalidMessage(
        `consumers of topic ${topic} could not read the value, because its JSON does not match the schema: ${readBack.problem}. ` +
          'Use a schema that accepts the JSON form, such as z.coerce.date() for a Date.',
      )
    },
    decode(message) {
      let value: unknown
      try {
        value = message.json()
      } catch {
        return {
          problem: isTombstone(message)
            ? `the value is empty. To receive such a tombstone as null, ${ENABLE_TOMBSTONES}.`
            : 'the value is not JSON',
        }
      }
      return validate(schema, value)
    },
  }
}

/** Extends a codec so that the value `null` stands for a tombstone. An empty value with a key is read as one too. */
export function withTombstones<Input, Output>(
  topic: string,
  codec: TopicCodec<Input, Output>,
): TopicCodec<Input | null, Output | null> {
  return {
    encode(value, key) {
      if (value !== null) return codec.encode(value, key)
      // As in every publish, a `null` key counts as absent.
      if ((key ?? undefined) !== undefined) return TOMBSTONE
      throw invalidMessage(
        `a tombstone for topic ${topic} needs the key to delete, as in publish(null, { key })`,
      )
    },
    decode(message) {
      return isTombstone(message) ? { value: null } : codec.decode(message)
    },
  }
}

function isTombstone(message: JobData): boolean {
  return message.isTombstone || (message.key !== undefined && message.bytes.length === 0)
}
