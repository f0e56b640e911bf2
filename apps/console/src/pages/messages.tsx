import { useState } from 'preact/hooks'
import type { Looked, Message } from '../responses.js'
import { at, query } from '../api.js'
import { Failure } from '../parts/failure.js'
import { count, moment } from '../text.js'
import { useResponse } from '../use-response.js'

interface Place {
  readonly partition?: string
  readonly offset?: number
  readonly before?: number
  readonly time?: string
  readonly key?: string
}

const SHOWN_MAX = 50

/** Browses a topic's messages by offset, time or key. Without a starting point, the newest messages come first. */
export function Messages({
  topic,
  partitions,
}: {
  readonly topic: string
  readonly partitions: readonly string[]
}) {
  const [place, setPlace] = useState<Place>({})
  const path = `${at('topics', topic)}/messages${query({ ...place, max_messages: SHOWN_MAX })}`
  const { data, failure, reload } = useResponse<Looked>(path)
  const isForward = place.offset !== undefined || place.time !== undefined
  const messages = isForward ? data?.messages : data?.messages.toReversed()
  const find = (form: HTMLFormElement): void => {
    const next = placeOf(new FormData(form))
    if (JSON.stringify(next) === JSON.stringify(place)) reload()
    else setPlace(next)
  }
  return (
    <section>
      <h2>Messages</h2>
      <form
        class="fields"
        onSubmit={(event) => {
          event.preventDefault()
          find(event.currentTarget)
        }}
      >
        <label>
          Partition
          <select name="partition">
            <option value="">all</option>
            {partitions.map((partition) => (
              <option key={partition}>{partition}</option>
            ))}
          </select>
        </label>
        <label>
          From offset
          <input
            name="offset"
            inputMode="numeric"
            pattern="[0-9]*"
            size={8}
            title="Select a partition to search by offset"
          />
        </label>
        <label>
          From time
          <input name="time" type="datetime-local" step="1" />
        </label>
        <label>
          Key
          <input name="key" />
        </label>
        <button class="main">Search</button>
      </form>
      <Failure failure={failure} />
      {messages?.length === 0 ? <p class="nothing">No messages found.</p> : null}
      <ol class="messages">
        {messages?.map((message) => (
          <OneMessage key={`${message.partition}/${message.offset}`} message={message} />
        ))}
      </ol>
      {data?.partitions.length === 1 ? <Pages looked={data} place={place} show={setPlace} /> : null}
    </section>
  )
}

function OneMessage({ message }: { readonly message: Message }) {
  const { partition, offset, timestamp, key, key_base64, headers } = message
  return (
    <li>
      <p class="place">
        <span>
          {partition} <strong>{count(offset)}</strong>
        </span>
        <time dateTime={new Date(timestamp).toISOString()}>{moment(timestamp)}</time>
        {key === undefined && key_base64 === undefined ? null : (
          <span>
            key <code>{key ?? `${key_base64!} (base64)`}</code>
          </span>
        )}
        {Object.entries(headers ?? {}).map(([name, value]) => (
          <span key={name}>
            {name}: <code>{value}</code>
          </span>
        ))}
      </p>
      <pre tabIndex={0}>{message.message ?? `${message.message_base64 ?? ''} (base64)`}</pre>
    </li>
  )
}

interface PagesParts {
  readonly looked: Looked
  readonly place: Place
  readonly show: (place: Place) => void
}

/** Buttons that page backwards and forwards through one partition. */
function Pages({ looked, place, show }: PagesParts) {
  const { partition, start, from, to, end } = looked.partitions[0]!
  const key = place.key === undefined ? {} : { key: place.key }
  return (
    <div class="buttons">
      <button
        type="button"
        disabled={from <= start}
        onClick={() => show({ partition, before: from, ...key })}
      >
        Older
      </button>
      <button type="button" disabled={to >= end} onClick={() => show({ partition, offset: to, ...key })}>
        Newer
      </button>
    </div>
  )
}

function placeOf(fields: FormData): Place {
  const text = (name: string): string => (fields.get(name) as string).trim()
  const [partition, offset, time, key] = [text('partition'), text('offset'), text('time'), text('key')]
  return {
    ...(partition === '' ? {} : { partition }),
    ...(offset === '' ? {} : { offset: Number(offset) }),
    // The input holds the browser's local time, without a time zone.
    ...(time === '' ? {} : { time: new Date(time).toISOString() }),
    ...(key === '' ? {} : { key }),
  }
}
