import { at } from '../api.js'
import { KeyAndHeaders } from '../messages/message-list.js'
import { Value } from '../messages/value.js'
import { Fold } from '../parts/fold.js'
import { ShowMore } from '../parts/show-more.js'
import { Stack } from '../parts/stack.js'
import { count, moment } from '../text.js'
import { byError, consumersOf, type Letter } from './letter.js'
import type { Verb } from './resolve.js'

export interface Controls {
  readonly mayResolve: (letter: Letter) => boolean
  readonly selected: ReadonlySet<string>
  readonly select: (letters: readonly Letter[], isSelected: boolean) => void
  readonly ask: (verb: Verb, letters: readonly Letter[]) => void
}

interface ListParts {
  readonly letters: readonly Letter[]
  readonly controls: Controls
}

export function LetterList({ letters, controls }: ListParts) {
  return (
    <div class="letters">
      <ShowMore
        items={letters}
        render={(letter) => <OneLetter key={letter.id} letter={letter} controls={controls} />}
      />
    </div>
  )
}

export function ErrorList({ letters, controls }: ListParts) {
  const render = ([error, same]: ReturnType<typeof byError>[number]) => (
    <div key={error} class="letter">
      <Checkbox label={`Select all with the error ${error}`} letters={same} controls={controls} />
      <Fold
        kind="same-error"
        summary={
          <>
            <strong>{count(same.length)}</strong> × <span class="error">{error}</span>{' '}
            <span class="nothing">in {consumersOf(same).join(', ')}</span>
          </>
        }
      >
        <LetterList letters={same} controls={controls} />
      </Fold>
    </div>
  )
  return (
    <div class="letters">
      <ShowMore items={byError(letters)} render={render} />
    </div>
  )
}

export function Checkbox({ label, letters, controls }: ListParts & { readonly label: string }) {
  const real = letters.filter(controls.mayResolve)
  // The placeholder keeps the columns of the row's grid.
  if (real.length === 0) return <span />
  const size = real.filter(({ id }) => controls.selected.has(id)).length
  return (
    <input
      type="checkbox"
      aria-label={label}
      checked={size > 0 && size === real.length}
      indeterminate={size > 0 && size < real.length}
      onChange={(event) => controls.select(real, event.currentTarget.checked)}
    />
  )
}

function OneLetter({ letter, controls }: { readonly letter: Letter; readonly controls: Controls }) {
  const { message, group, consumer, error, lastError, stack } = letter
  const name = `${message.partition} offset ${message.offset}`
  return (
    <article class="letter" aria-label={name}>
      <Checkbox label={`Select ${name}`} letters={[letter]} controls={controls} />
      <div>
        <h3>
          {group === undefined ? consumer : <a href={`#/${at('groups', group)}`}>{group}</a>}:{' '}
          <span class="error">{error}</span>
        </h3>
        {lastError !== undefined && <p class="error">{lastError}</p>}
        {stack !== undefined && <Stack stack={stack} />}
        <Facts letter={letter} />
        <Value message={message} />
      </div>
      {controls.mayResolve(letter) && (
        <div class="toolbar">
          <button type="button" onClick={() => controls.ask('Retry', [letter])}>
            Retry
          </button>
          <button type="button" class="dangerous" onClick={() => controls.ask('Discard', [letter])}>
            Discard
          </button>
        </div>
      )}
    </article>
  )
}

function Facts({ letter: { message, attempts, deliveredAt, origin, headers } }: { readonly letter: Letter }) {
  return (
    <p class="place">
      {deliveredAt !== undefined && <span>last attempt {moment(deliveredAt)}</span>}
      {attempts !== undefined && <span>{attempts === '1' ? '1 attempt' : `${attempts} attempts`}</span>}
      {origin !== undefined && (
        <span>
          from <a href={`#/${at('topics', origin.topic)}`}>{origin.partition}</a> offset {origin.offset}
        </span>
      )}
      <KeyAndHeaders message={message} headers={headers} />
    </p>
  )
}
