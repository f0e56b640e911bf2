import type { Message } from '@sluice/client'
import { InvalidArgumentError } from 'commander'
import { escapeControls, unescapeText } from '../escapes.js'

/** Writes a message as the line, or the bytes, that are printed. */
export type MessageFormat = (message: Message) => string | Uint8Array

type Field = (message: Message) => string | Uint8Array

const FIELDS: Readonly<Record<string, Field>> = {
  value: valueOf,
  key: ({ key }) => key ?? '',
  partition: ({ partition }) => partition,
  offset: ({ offset }) => String(offset),
  time: ({ timestamp }) => timeText(timestamp),
  timestamp: ({ timestamp }) => String(timestamp),
  headers: ({ headers }) => JSON.stringify(headers),
}

/** Text without anything to fill in, fields, and `{{` and `}}` for the brackets themselves. */
const PARTS = /\{\{|\}\}|\{([^{}]*)\}|[^{}]+|[{}]/g

/**
 * A format such as `{offset} {key}\t{value}`.
 * @param isForTerminal control characters of the messages are shown, so that none of them steers the terminal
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
        `There is no ${text}; there are {${Object.keys(FIELDS).join('}, {')}} and {header:NAME}, and {{ for a bracket.`,
      )
    return isForTerminal ? (message) => shown(field(message)) : field
  })
  return (message) => joined([...fields.map((field) => field(message)), '\n'])
}

/** An object on one line, as `sluice produce --json` takes it. */
export function jsonFormat(isForTerminal: boolean): MessageFormat {
  return (message) => {
    const { partition, offset, timestamp, key, headers } = message
    const value = valueOf(message)
    const text = JSON.stringify({
      partition,
      offset,
      timestamp,
      ...(key === undefined ? {} : typeof key === 'string' ? { key } : { key_base64: base64(key) }),
      dedup_key: message.dedupKey,
      ...(Object.keys(headers).length === 0 ? {} : { headers }),
      ...(typeof value === 'string' ? { value } : { value_base64: base64(value) }),
    })
    // JSON escapes some control characters only, and knows `\u009b`, not `\x9b`.
    return `${isForTerminal ? escapeControls(text).replace(/\\x/g, '\\u00') : text}\n`
  }
}

function fieldOf(name: string): Field | undefined {
  if (Object.hasOwn(FIELDS, name)) return FIELDS[name]
  const [, header] = /^header:(.+)$/.exec(name) ?? []
  return header === undefined ? undefined : ({ headers }) => headers[header] ?? ''
}

function valueOf(message: Message): string | Uint8Array {
  try {
    return message.text
  } catch {
    return message.bytes
  }
}

/** A client may have sent a time that no calendar has. */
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
