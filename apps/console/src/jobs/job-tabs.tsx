import type { ResponseOf } from '@sluice/contracts'
import { NavStrip } from '../parts/nav-strip.js'
import { count } from '../text.js'
import { ALL_STATES, type JobPlace, jobsLink } from './job-place.js'
import type { JobSearch } from './job-search.js'

export type JobCounts = ResponseOf<'countJobs'>
export type ListedState = Exclude<keyof JobCounts, 'status' | 'priorities'>

const TITLES: Readonly<Record<ListedState, string>> = {
  delayed: 'Delayed',
  waiting: 'Waiting',
  active: 'Active',
  retrying: 'Retrying',
  completed: 'Completed',
  failed: 'Failed',
  cancelled: 'Cancelled',
}

const STATES = Object.keys(TITLES) as ListedState[]

export function isListedState(view: string): view is ListedState {
  return Object.hasOwn(TITLES, view)
}

interface JobTabsParts extends JobPlace {
  readonly view: string
  readonly search: JobSearch | undefined
  readonly counts: JobCounts | undefined
  readonly hasKeys: boolean
}

export function JobTabs({ view, search, counts, hasKeys, ...place }: JobTabsParts) {
  return (
    <NavStrip kind="tabs" label="Jobs">
      {(search !== undefined || view === ALL_STATES) && (
        <a href={jobsLink(place, ALL_STATES, search)} aria-current={view === ALL_STATES ? 'page' : undefined}>
          All
        </a>
      )}
      {STATES.map((state) => (
        <a
          key={state}
          href={jobsLink(place, state, search)}
          aria-current={state === view ? 'page' : undefined}
        >
          {TITLES[state]}{' '}
          <span class={`badge ${state === 'failed' && (counts?.failed.count ?? 0) > 0 ? 'error' : ''}`}>
            {countText(counts?.[state])}
          </span>
        </a>
      ))}
      {hasKeys && (
        <a href={jobsLink(place, 'keys')} aria-current={view === 'keys' ? 'page' : undefined}>
          Keys
        </a>
      )}
    </NavStrip>
  )
}

export function CountNotes({ search, counts }: Pick<JobTabsParts, 'search' | 'counts'>) {
  const has = (accuracy: string): boolean => STATES.some((state) => counts?.[state].accuracy === accuracy)
  const notes = [
    ...(search === undefined ? [] : ['The counts include jobs that do not match.']),
    ...(has('at_least') ? ['A count with + is a lower bound.'] : []),
    ...(has('estimate') ? ['A count with ≈ is an estimate.'] : []),
  ]
  return notes.length === 0 ? null : <p class="nothing">{notes.join(' ')}</p>
}

function countText(counted: JobCounts[ListedState] | undefined): string {
  if (counted === undefined) return count(null)
  const text = count(counted.count)
  return { exact: text, at_least: `${text}+`, estimate: `≈${text}` }[counted.accuracy]
}
