import { MESSAGES_PER_REQUEST_MAX } from '../parsers/produce-request.js'
import { invalidField } from '../request-fields.js'

/**
 * The content type of a relayed request whose body and response are binary bodies. A binary body is the JSON of the HTTP
 * API, optionally followed by a zero byte and the messages' values as raw bytes. In the JSON, each such value is
 * replaced by its length in bytes.
 */
export const BINARY_BODY_TYPE = 'application/vnd.sluice.binary'

const NO_VALUES = Buffer.alloc(0)

/** Splits a binary body into its JSON and its message values. Neither is copied. */
export function splitBinaryBody(body: Buffer): { readonly json: Buffer; readonly values: Buffer } {
  // JSON never contains a zero byte.
  const end = body.indexOf(0)
  return end === -1
    ? { json: body, values: NO_VALUES }
    : { json: body.subarray(0, end), values: body.subarray(end + 1) }
}

/**
 * Replaces each length in the `messages` of a parsed binary body with that many bytes of `values`, in place.
 * @throws BrokerError INVALID_REQUEST unless the lengths add up to the size of `values`
 */
export function attachValues(body: unknown, values: Uint8Array): void {
  const { messages } = (body ?? {}) as { readonly messages?: unknown }
  const list: unknown[] = Array.isArray(messages) ? messages : []
  // The parser rejects such a list. A view for each of its entries would take fifty times the memory of the body.
  if (list.length > MESSAGES_PER_REQUEST_MAX) return
  const { buffer, byteOffset } = values
  let at = 0
  const next = (length: number, index: number): Uint8Array => {
    if (!Number.isInteger(length) || length < 0 || length > values.length - at)
      throw invalidField(
        `messages[${index}]`,
        `has the length ${length}, but ${values.length - at} bytes of values are left`,
      )
    at += length
    return new Uint8Array(buffer, byteOffset + at - length, length)
  }
  for (let i = 0; i < list.length; i++) {
    const entry = list[i] as number | { message?: unknown } | null
    if (typeof entry === 'number') list[i] = next(entry, i)
    else if (typeof entry?.message === 'number') entry.message = next(entry.message, i)
  }
  if (at < values.length)
    throw invalidField(
      'messages',
      `has lengths that add up to ${at} bytes, but ${values.length} bytes of values follow`,
    )
}
