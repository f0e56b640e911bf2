import { useState } from 'preact/hooks'
import { hasCondition, isForward, type Range, type Search } from '../messages/browse.js'
import { LiveTail } from '../messages/live-tail.js'
import { LoadMore } from '../messages/load-more.js'
import { MessageList } from '../messages/message-list.js'
import { useBrowse } from '../messages/use-browse.js'
import { Failure } from '../parts/failure.js'
import { Fold } from '../parts/fold.js'
import { PartitionSelect } from '../parts/partition-select.js'
import { type Column, Table } from '../parts/table.js'
import { count, counted } from '../text.js'

const PAGE_SIZE = 50

const RANGES: readonly Column<Range>[] = [
  { name: 'Partition', cell: ({ partition }) => partition },
  { name: 'Searched offsets', cell: ({ from, to }) => offsetsOf(from, to) },
  { name: 'Stored offsets', cell: ({ start, end }) => offsetsOf(start, end) },
]

interface View {
  readonly search: Search
  readonly isLive: boolean
  /** The number of times that the form was submitted. Each submission restarts a live tail. */
  readonly turn: number
}

interface MessagesParts {
  readonly topic: string
  readonly partitions: readonly string[]
  /** The search is repeated when this number changes. */
  readonly revision: number
}

export function Messages({ topic, partitions, revision }: MessagesParts) {
  const [{ search, isLive, turn }, setView] = useState<View>({ search: {}, isLive: false, turn: 0 })
  const { partition = '', key = '', contains = '' } = search
  return (
    <section aria-label="Messages">
      <h2>Messages</h2>
      <form
        class="fields"
        onSubmit={(event) => {
          event.preventDefault()
          const isTail = event.submitter?.getAttribute('name') === 'tail'
          setView({ search: searchOf(new FormData(event.currentTarget)), isLive: isTail, turn: turn + 1 })
        }}
      >
        <label class="grows">
          Value contains
          <input name="text" type="search" maxLength={1000} />
        </label>
        <label>
          Key
          <input name="key" size={12} />
        </label>
        <PartitionSelect partitions={partitions} unset="all" />
        <label>
          From offset
          <input
            name="offset"
            inputMode="numeric"
            pattern="[0-9]*"
            size={8}
            title="An offset in the selected partition"
          />
        </label>
        <label>
          From time
          <input name="time" type="datetime-local" step="1" />
        </label>
        <div class="toolbar">
          <button class="main">Search</button>
          <button name="tail">Live tail</button>
        </div>
      </form>
      {isLive ? (
        <LiveTail key={turn} topic={topic} filter={{ partition, key, contains }} />
      ) : (
        <Results key={revision} topic={topic} search={search} />
      )}
    </section>
  )
}

function Results({ topic, search }: { readonly topic: string; readonly search: Search }) {
  const browsed = useBrowse(topic, search, PAGE_SIZE)
  const { messages, ranges, hasMore, failure } = browsed
  if (messages === undefined)
    return failure === undefined ? <p class="nothing">Searching…</p> : <Failure failure={failure} />
  const direction = isForward(search) ? 'newer' : 'older'
  return (
    <>
      {hasCondition(search) && (
        <Fold kind="extent" summary={extentOf(ranges, messages.length)}>
          <Table
            caption="Extent of the search"
            columns={RANGES}
            rows={ranges}
            keyOf={({ partition }) => partition}
            nothing="No partitions."
          />
        </Fold>
      )}
      {messages.length === 0 && <p class="nothing">No messages found{hasMore ? ' so far' : ''}.</p>}
      <MessageList messages={messages} />
      <Failure failure={failure} />
      <LoadMore
        browsed={browsed}
        label={`${hasCondition(search) ? 'Search' : 'Load'} ${direction} messages`}
      />
    </>
  )
}

function extentOf(ranges: readonly Range[], found: number): string {
  const searched = ranges.reduce((sum, { from, to }) => sum + to - from, 0)
  const stored = ranges.reduce((sum, { start, end }) => sum + end - start, 0)
  return `Searched ${count(searched)} of ${counted(stored, 'message')}, and found ${count(found)}.`
}

function offsetsOf(first: number, end: number): string {
  return first === end ? 'none' : `${count(first)} to ${count(end - 1)}`
}

function searchOf(fields: FormData): Search {
  // An input named `contains` would hide that method of its form.
  const { text, time, ...search } = Object.fromEntries(fields) as Record<'text' | 'time', string>
  // The input holds the browser's local time, without a time zone.
  return { ...search, contains: text, time: time === '' ? '' : new Date(time).toISOString() }
}
