import { useState } from 'preact/hooks'
import { at, request } from '../api.js'
import { Checkbox, type Controls, ErrorList, LetterList } from '../dead-letters/letter-list.js'
import { consumersOf, type Letter, letterOf } from '../dead-letters/letter.js'
import { ResolveDialog, RETRY_EFFECT } from '../dead-letters/resolve-dialog.js'
import { lettersOf, type Verb } from '../dead-letters/resolve.js'
import type { Search } from '../messages/browse.js'
import { LoadMore } from '../messages/load-more.js'
import { type Browsed, useBrowse } from '../messages/use-browse.js'
import { Action } from '../parts/action.js'
import { Failure } from '../parts/failure.js'
import { useMay } from '../permissions.js'
import { count } from '../text.js'

const NEWEST: Search = {}
const PAGE_SIZE = 1000
const REDRIVEN_MAX = 10_000

interface DeadLettersParts {
  readonly topic: string
  /** The sum of the partitions' current end offsets, if it is known. */
  readonly published: number | undefined
}

/** The list changes only when the user acts. */
export function DeadLetters({ topic, published = 0 }: DeadLettersParts) {
  const may = useMay()
  const browsed = useBrowse(topic, NEWEST, PAGE_SIZE)
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set())
  const [asked, setAsked] = useState<{ readonly verb: Verb; readonly letters: readonly Letter[] }>()
  const controls: Controls = {
    // Besides their own scope, both operations need the right to publish to the original topic.
    mayResolve: ({ origin }) =>
      origin !== undefined && may('redrive', topic) && may('discard', topic) && may('produce', origin.topic),
    selected,
    select: (letters, isSelected) => {
      const ids = new Set(letters.map(({ id }) => id))
      setSelected(new Set(isSelected ? [...selected, ...ids] : [...selected].filter((id) => !ids.has(id))))
    },
    ask: (verb, letters) => setAsked({ verb, letters }),
  }
  const letters = browsed.messages?.map(letterOf).sort((a, b) => (b.deliveredAt ?? 0) - (a.deliveredAt ?? 0))
  // An empty list keeps the button, because its dialog shows the outcome.
  const mayRetryAll = may('redrive', topic) && !isOnlyForbidden(letters ?? [], controls)
  const hasNew = letters !== undefined && published > browsed.ranges.reduce((sum, { end }) => sum + end, 0)
  return (
    <section aria-label="Dead letters">
      <h2>Dead letters</h2>
      <div class="toolbar">
        <span class="grows" role="status">
          {extentOf(browsed)} {hasNew && <strong>New dead letters have arrived.</strong>}
        </span>
        <button type="button" class={hasNew ? 'main' : ''} disabled={browsed.isBusy} onClick={browsed.reload}>
          Refresh
        </button>
        {mayRetryAll && <RetryAll topic={topic} onDone={browsed.reload} />}
      </div>
      <Failure failure={browsed.failure} />
      {letters !== undefined && letters.length > 0 && <Letters letters={letters} controls={controls} />}
      <LoadMore browsed={browsed} label="Load older dead letters" />
      {asked && (
        <ResolveDialog topic={topic} {...asked} onDone={browsed.reload} onClose={() => setAsked(undefined)} />
      )}
    </section>
  )
}

function isOnlyForbidden(letters: readonly Letter[], { mayResolve }: Controls): boolean {
  return letters.some(({ origin }) => origin !== undefined) && !letters.some(mayResolve)
}

function extentOf({ messages, hasMore, isBusy }: Browsed): string {
  if (messages === undefined) return isBusy ? 'Loading…' : ''
  if (hasMore)
    return `The newest ${lettersOf(messages.length)}. Older ones are not counted or selected until you load them.`
  return messages.length === 0 ? 'No dead letters.' : `${lettersOf(messages.length)}.`
}

function Letters({
  letters,
  controls,
}: {
  readonly letters: readonly Letter[]
  readonly controls: Controls
}) {
  const [isGrouped, setGrouped] = useState(false)
  const [wanted, setWanted] = useState('')
  const consumers = consumersOf(letters)
  const consumer = consumers.includes(wanted) ? wanted : ''
  const listed = letters.filter((letter) => consumer === '' || letter.consumer === consumer)
  const chosen = listed.filter(({ id }) => controls.selected.has(id))
  const List = isGrouped ? ErrorList : LetterList
  return (
    <>
      <div class="toolbar selection">
        {listed.some(controls.mayResolve) && (
          <>
            <label>
              <Checkbox label="Select all" letters={listed} controls={controls} />
              {chosen.length === 0 ? 'Select all' : `${count(chosen.length)} selected`}
            </label>
            <button
              type="button"
              disabled={chosen.length === 0}
              onClick={() => controls.ask('Retry', chosen)}
            >
              Retry selected
            </button>
            <button
              type="button"
              class="dangerous"
              disabled={chosen.length === 0}
              onClick={() => controls.ask('Discard', chosen)}
            >
              Discard selected
            </button>
          </>
        )}
        <label class="last">
          <input type="checkbox" checked={isGrouped} onChange={() => setGrouped(!isGrouped)} />
          Group by error
        </label>
        <select
          aria-label="Consumer group"
          value={consumer}
          onChange={(event) => {
            setWanted(event.currentTarget.value)
            controls.select(letters, false)
          }}
        >
          <option value="">All consumer groups</option>
          {consumers.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </div>
      <List letters={listed} controls={controls} />
    </>
  )
}

function RetryAll({ topic, onDone }: { readonly topic: string; readonly onDone: () => void }) {
  const run = async (): Promise<string> => {
    const body = { max_messages: REDRIVEN_MAX }
    const response = request<{ readonly message: string }>('POST', at('topics', topic, 'redrive'), body)
    return (await response.finally(onDone)).message
  }
  const question = (
    <p>
      Retry the dead letters of all groups in <strong>{topic}</strong>, the oldest first and up to{' '}
      {count(REDRIVEN_MAX)}? {RETRY_EFFECT} Expired jobs run too.
    </p>
  )
  return <Action label="Retry all" question={question} run={run} />
}
