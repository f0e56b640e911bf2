import { isUtf8 } from 'node:buffer'
import type { RecordHeader } from '@sluice/domain'
import { asBuffer } from '@sluice/foundation'

/**
 * Returns the JSON fields for a message's headers, each preceded by a comma. `header_list` is added only if the object
 * in `headers` loses a value, a repeated name or the order.
 */
export function headerFields(headers: readonly RecordHeader[]): string {
  const texts: Record<string, string> = {}
  let areValuesExact = true
  for (const { key, value } of headers) {
    const text = value === null ? '' : asBuffer(value).toString()
    // Decoding turns invalid UTF-8 into U+FFFD, so a value without that character needs no check.
    if (value === null || (text.includes('\uFFFD') && !isUtf8(value))) areValuesExact = false
    if (key === '__proto__')
      Object.defineProperty(texts, key, { value: text, enumerable: true, writable: true })
    else texts[key] = text
  }
  const field = `,"headers":${JSON.stringify(texts)}`
  const names = Object.keys(texts)
  if (areValuesExact && headers.every(({ key }, i) => key === names[i])) return field
  const list = headers.map(({ key, value }) => ({
    name: key,
    value_base64: value === null ? undefined : asBuffer(value).toString('base64'),
  }))
  return `${field},"header_list":${JSON.stringify(list)}`
}
