import { isAscii, isUtf8 } from 'node:buffer'
import { keepJobValueDigits } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import { parse } from 'secure-json-parse'
import { checkJsonStructure } from './json-structure.js'

export interface BodyHeaders {
  readonly 'content-type'?: string | undefined
  readonly 'content-encoding'?: string | undefined
}

/**
 * Returns undefined for an empty body.
 * @throws BrokerError MALFORMED_JSON, UNSUPPORTED_MEDIA_TYPE, INVALID_REQUEST, PAYLOAD_TOO_LARGE
 */
export function parseJsonBody(bytes: Buffer, headers: BodyHeaders): unknown {
  if (bytes.length === 0) return undefined
  const text = jsonText(bytes, headers)
  checkJsonStructure(text)
  const body = parsed(text)
  rejectHalfCharacters(text, body)
  keepJobValueDigits(body, text)
  return body
}

function parsed(text: string): unknown {
  try {
    return parse(text, { protoAction: 'error', constructorAction: 'error' })
  } catch (error) {
    throw new BrokerError('MALFORMED_JSON', `the body is not JSON: ${messageOf(error)}`)
  }
}

const CHARSET = /;\s*charset\s*=\s*"?([^\s";]+)/i
const UTF_8 = /^utf-?8$/i

/**
 * Decodes a JSON body exactly as the client wrote it. Invalid UTF-8 is rejected instead of replaced, because
 * replacement could make two different keys equal.
 * @throws BrokerError MALFORMED_JSON, UNSUPPORTED_MEDIA_TYPE
 */
function jsonText(bytes: Buffer, headers: BodyHeaders): string {
  const encoding = headers['content-encoding']
  if (encoding !== undefined && encoding.toLowerCase() !== 'identity')
    throw new BrokerError(
      'UNSUPPORTED_MEDIA_TYPE',
      `content-encoding ${encoding} is not supported; send the body uncompressed`,
    )
  const type = headers['content-type']
  const charset = type === undefined ? undefined : CHARSET.exec(type)?.[1]
  // ASCII text is the same in other charsets, except in UTF-16 and UTF-32, which add zero bytes.
  if (charset !== undefined && !UTF_8.test(charset) && (!isAscii(bytes) || bytes.includes(0)))
    throw new BrokerError('UNSUPPORTED_MEDIA_TYPE', `the body is in ${charset}; send JSON in UTF-8`)
  // ASCII needs no decoding.
  if (isAscii(bytes)) return bytes.toString('latin1')
  if (!isUtf8(bytes))
    throw new BrokerError(
      'MALFORMED_JSON',
      'the body is not UTF-8: send text in UTF-8, and other bytes in base64 (message_base64, key_base64)',
    )
  return bytes.toString('utf8')
}

/**
 * Matches the escape of a UTF-16 surrogate, whether paired or not. It also matches the same letters after an escaped
 * backslash.
 */
const HALF_ESCAPE = /\\u[dD][89a-fA-F]/

/**
 * Rejects lone surrogates, as in a string that was cut in the middle of an emoji. JSON can express them but UTF-8
 * cannot, so they would be stored as a different character.
 * @param text the JSON from which `body` was parsed
 * @throws BrokerError INVALID_REQUEST with the field
 */
function rejectHalfCharacters(text: string, body: unknown): void {
  // Most bodies contain no Unicode escape, which `includes` detects much faster than the regular expression.
  if (!text.includes('\\u') || !HALF_ESCAPE.test(text)) return
  const place = halfCharacterIn(body)
  if (place === undefined) return
  const field = pathOf(place)
  throw new BrokerError(
    'INVALID_REQUEST',
    `${field === '' ? 'the body' : field} contains a lone surrogate, as in a string that was cut in the middle of an emoji`,
    field === '' ? {} : { field },
  )
}

/** A value in a parsed JSON request body. Its name and its chain of parents give the path to it. */
interface Place {
  readonly value: unknown
  readonly name: string
  readonly parent: Place | undefined
}

/** Results and progress are stored as JSON, which keeps the escape. An ack must not fail because of its errors' text. */
const JOB_VALUE_FIELDS = new Set(['results', 'result_errors', 'progress'])

/** Finds the first string or property name with a lone surrogate. */
function halfCharacterIn(body: unknown): Place | undefined {
  const places: Place[] = [{ value: body, name: '', parent: undefined }]
  for (let place = places.pop(); place !== undefined; place = places.pop()) {
    const { value, parent } = place
    if (parent !== undefined && parent.parent === undefined && JOB_VALUE_FIELDS.has(place.name)) continue
    if (!place.name.isWellFormed() || (typeof value === 'string' && !value.isWellFormed())) return place
    if (typeof value !== 'object' || value === null) continue
    for (const name of Object.keys(value).reverse())
      places.push({ value: (value as Record<string, unknown>)[name], name, parent: place })
  }
  return undefined
}

const PATH_CHARACTERS_MAX = 200

/** Formats the path to a value, such as `messages[3].key`. */
function pathOf(place: Place): string {
  const parts: string[] = []
  for (let { name, parent } = place; parent !== undefined; { name, parent } = parent)
    parts.push(Array.isArray(parent.value) ? `[${name}]` : `.${name}`)
  return parts.reverse().join('').replace(/^\./, '').slice(0, PATH_CHARACTERS_MAX)
}
