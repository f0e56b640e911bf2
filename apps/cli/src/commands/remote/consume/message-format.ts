import { isUtf8 } from 'node:buffer'
import type { Message } from '@sluice/client'
import { InvalidArgumentError } from 'commander'
import { printable } from '../../../terminal/printable.js'
import { escapeControls, unescapeText } from '../escapes.js'
import { JOB_FLAGS } from '../job-option-flags.js'

export type MessageFormat = (message: Message) => string | Uint8Array

type Field = (message: Message) => string | Uint8Array

const FIELDS: Readonly<Record<string, Field>> = {
  value: valueOf,
  key: ({ key }) => key ?? '',
  partition: ({ partition }) => partition,
  offset: ({ offset }) => String(offset),
  time: ({ timestamp }) => timeText(timestamp),
  timestamp: ({ timestamp }) => String(timestamp),
  priority: ({ priority }) => String(priority),
  headers: ({ headers }) => JSON.stringify(headers),
}

/** Splits a template into literal text, `{field}` placeholders, and the escaped braces `{{` and `}}`. */
const PARTS = /\{\{|\}\}|\{([^{}]*)\}|[^{}]+|[{}]/g

/**
 * Compiles a template such as `{offset} {key}\t{value}`.
 * @param isForTerminal escapes control characters in messages, so that the terminal does not interpret them
 * @throws InvalidArgumentError
 */
export function parseFormat(template: string, isForTerminal: boolean): MessageFormat {
  const fields = Array.from(template.matchAll(PARTS), ([text, name]): Field => {
    if (text === '{{' || text === '}}') return () => text[0]!
    if (name === undefined && !/[{}]/.test(text)) {
      const fixed = unescapeText(text)
      return () => fixed
    }
    const field = name === undefined ? undefined : fieldOf(name)
    if (field === undefined)
      throw new InvalidArgumentError(
        `Unknown field ${text}. The fields are {${Object.keys(FIELDS).join('}, {')}} and {header:NAME}. Write {{ for a literal brace.`,
      )
    return isForTerminal ? (message) => shown(field(message)) : field
  })
  return (message) => joined([...fields.map((field) => field(message)), '\n'])
}

export function hasField(template: string, field: string): boolean {
  return [...template.matchAll(PARTS)].some(([, name]) => name === field)
}

/** Formats each message as one line of JSON, in the input format of `sluice produce --json`. */
export function jsonFormat(isForTerminal: boolean): MessageFormat {
  return (message) => {
    const text = JSON.stringify({ ...messageFields(message, 'value'), ...optionFields(message) })
    // JSON.stringify escapes only some control characters.
    return `${isForTerminal ? printable(text) : text}\n`
  }
}

/** Returns a message's fields for JSON. The HTTP API calls the value `message`, and `sluice produce` calls it `value`. */
export function messageFields(message: Message, valueName: 'value' | 'message'): object {
  const { partition, offset, timestamp, key, headers } = message
  const value = valueOf(message)
  return {
    partition,
    offset,
    timestamp,
    ...(key === undefined ? {} : typeof key === 'string' ? { key } : { key_base64: base64(key) }),
    dedup_key: message.dedupKey,
    priority: message.priority === 0 ? undefined : message.priority,
    ...(Object.keys(headers).length === 0 ? {} : { headers }),
    header_list: headerListOf(message),
    ...(typeof value === 'string' ? { [valueName]: value } : { [`${valueName}_base64`]: base64(value) }),
    ...(message.isTombstone ? { tombstone: true } : {}),
  }
}

function optionFields({ jobOptions }: Message): object {
  const given = JOB_FLAGS.filter(({ option }) => jobOptions[option] !== undefined)
  return {
    ...Object.fromEntries(given.map(({ field, option }) => [field, jobOptions[option]])),
    expires_at: jobOptions.expiresAt,
  }
}

/** Returns the headers in the format of the HTTP API's `header_list`, or `undefined` if `headers` is exact. */
function headerListOf({ headers, headerList }: Message): readonly object[] | undefined {
  const names = Object.keys(headers)
  if (headerList.every(({ name, value }, i) => name === names[i] && value !== null && isUtf8(value)))
    return undefined
  return headerList.map(({ name, value }) =>
    value === null ? { name } : { name, value_base64: base64(value) },
  )
}

function fieldOf(name: string): Field | undefined {
  if (Object.hasOwn(FIELDS, name)) return FIELDS[name]
  const [, header] = /^header:(.+)$/.exec(name) ?? []
  if (header === undefined) return undefined
  return ({ headers }) => (Object.hasOwn(headers, header) ? headers[header]! : '')
}

function valueOf(message: Message): string | Uint8Array {
  try {
    return message.text
  } catch {
    return message.bytes
  }
}

/** Formats a timestamp as ISO 8601, or as a number if it is outside the range of `Date`. */
function timeText(timestamp: number): string {
  const time = new Date(timestamp)
  return Number.isNaN(time.getTime()) ? String(timestamp) : time.toISOString()
}

function shown(part: string | Uint8Array): string {
  if (typeof part === 'string') return escapeControls(part)
  return Buffer.from(part)
    .toString('latin1')
    .replace(/[^ -~]/g, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`)
}

function joined(parts: readonly (string | Uint8Array)[]): string | Uint8Array {
  return parts.every((part) => typeof part === 'string')
    ? parts.join('')
    : Buffer.concat(parts.map((part) => (typeof part === 'string' ? Buffer.from(part) : part)))
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64')
}
