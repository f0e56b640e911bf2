import type { Message } from '../responses.js'
import { count, moment } from '../text.js'
import { idOf } from './browse.js'
import { Value } from './value.js'

export function MessageList({ messages }: { readonly messages: readonly Message[] }) {
  return (
    <ol class="messages">
      {messages.map((message) => (
        <li key={idOf(message)}>
          <p class="place">
            <span>
              {message.partition} <strong>{count(message.offset)}</strong>
            </span>
            <time dateTime={new Date(message.timestamp).toISOString()}>{moment(message.timestamp)}</time>
            <KeyAndHeaders message={message} headers={headersOf(message)} />
          </p>
          <Value message={message} />
        </li>
      ))}
    </ol>
  )
}

/** Returns all headers in order, including the repeated, binary and null ones that Kafka producers can send. */
export function headersOf({
  headers = {},
  header_list: list,
}: Pick<Message, 'headers' | 'header_list'>): readonly (readonly [string, string])[] {
  if (list === undefined) return Object.entries(headers)
  return list.map(({ name, value_base64: value }) => [name, value === undefined ? '(null)' : textOf(value)])
}

function textOf(base64: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(
      Uint8Array.from(atob(base64), (one) => one.charCodeAt(0)),
    )
  } catch {
    return `${base64} (base64)`
  }
}

export function KeyAndHeaders({
  message: { key, key_base64 },
  headers,
}: {
  readonly message: Pick<Message, 'key' | 'key_base64'>
  readonly headers: readonly (readonly [name: string, value: string])[]
}) {
  return (
    <>
      {(key ?? key_base64) !== undefined && (
        <span>
          key <code>{key ?? `${key_base64!} (base64)`}</code>
        </span>
      )}
      {headers.map(([name, value], place) => (
        <span key={place}>
          {name}: <code>{value}</code>
        </span>
      ))}
    </>
  )
}
