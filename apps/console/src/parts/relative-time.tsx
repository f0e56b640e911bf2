import { age, moment } from '../text.js'
import { useNow } from '../use-now.js'

interface RelativeTimeParts {
  readonly at: number
  /** The event has happened, even if the browser's clock is slow. */
  readonly isPast?: boolean
  /** Also shows the exact time, which is otherwise a tooltip. */
  readonly isExact?: boolean
}

export function RelativeTime({ at, isPast = false, isExact = false }: RelativeTimeParts) {
  const ms = Math.min(at - useNow(), isPast ? 0 : Infinity)
  return (
    <time dateTime={new Date(at).toJSON()} title={moment(at)}>
      {ms >= 1000 ? `in ${age(ms)}` : ms > -1000 ? 'now' : `${age(-ms)} ago`}
      {isExact && ` (${moment(at)})`}
    </time>
  )
}
