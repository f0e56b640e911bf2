import { useEffect, useRef, useState } from 'preact/hooks'
import { Confirmation } from '../parts/confirmation.js'
import { count } from '../text.js'
import { byError, type Letter } from './letter.js'
import { lettersOf, resolveLetters, type Verb } from './resolve.js'

const ERRORS_SHOWN = 5

export const RETRY_EFFECT = 'Each message is redelivered to the group that failed to process it.'
const DISCARD_EFFECT =
  'The messages are not redelivered, and keys or partitions that they block resume. This cannot be undone.'

interface ResolveParts {
  readonly topic: string
  readonly verb: Verb
  readonly letters: readonly Letter[]
  /** Called after the last request, whether or not all succeeded. */
  readonly onDone: () => void
  readonly onClose: () => void
}

export function ResolveDialog({ topic, verb, letters, onDone, onClose }: ResolveParts) {
  const [remaining, setRemaining] = useState(letters)
  const [progress, setProgress] = useState<number>()
  const isStopped = useRef(false)
  const stop = (): void => {
    isStopped.current = true
  }
  useEffect(() => stop, [])
  const run = async (): Promise<string> => {
    const resolved = new Set<Letter>()
    isStopped.current = false
    setProgress(0)
    try {
      return await resolveLetters({
        topic,
        verb,
        letters: remaining,
        isStopped: () => isStopped.current,
        onResolved: (letter) => setProgress(resolved.add(letter).size),
      })
    } finally {
      setRemaining(remaining.filter((letter) => !resolved.has(letter)))
      setProgress(undefined)
      onDone()
    }
  }
  const errors = byError(remaining)
  const question = (
    <>
      <p>
        {verb} <strong>{lettersOf(remaining.length)}</strong>?{' '}
        {verb === 'Retry' ? RETRY_EFFECT : DISCARD_EFFECT}
      </p>
      <ul>
        {errors.slice(0, ERRORS_SHOWN).map(([error, { length }]) => (
          <li key={error}>
            {count(length)} × {error}
          </li>
        ))}
        {errors.length > ERRORS_SHOWN && <li>Other errors: {count(errors.length - ERRORS_SHOWN)}</li>}
      </ul>
      {progress !== undefined && <progress aria-label="Progress" max={remaining.length} value={progress} />}
    </>
  )
  return (
    <Confirmation
      label={verb}
      isDangerous={verb === 'Discard'}
      question={question}
      run={run}
      onStop={stop}
      onClose={onClose}
    />
  )
}
