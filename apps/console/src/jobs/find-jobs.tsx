import { useState } from 'preact/hooks'
import { ALL_STATES, type JobPlace, jobsLink } from './job-place.js'
import { type JobSearch, SEARCH_TITLES, searchOf } from './job-search.js'

const TITLES = { ...SEARCH_TITLES, id: 'Job id' }
const HINTS = {
  search: 'Text to find',
  text: 'Text to find',
  header: 'name=value',
  dedup_key: '',
  key: '',
  id: '',
}
const JOB_ID = /^([\w.-]+\.\d+:\d+:\d{13}$|ticket:[\da-f.-]+:)/

interface FindJobsParts extends JobPlace {
  readonly search: JobSearch | undefined
  readonly onRepeat: () => void
}

/** Searches the jobs in every state, or opens the job with an id. */
export function FindJobs({ search, onRepeat, ...place }: FindJobsParts) {
  const [by, setBy] = useState<keyof typeof TITLES>(search?.by ?? 'search')
  const linkOf = (text: string): string => {
    const id = text.trim()
    // A job without a name and a dedup key has its id as its title.
    const isId = by === 'id' ? id !== '' : by === 'search' && JOB_ID.test(id)
    if (isId) return jobsLink(place, id)
    return jobsLink(place, ALL_STATES, searchOf(text, by))
  }
  return (
    <form
      class="find-jobs"
      role="search"
      onSubmit={(event) => {
        event.preventDefault()
        const before = location.hash
        location.hash = linkOf(new FormData(event.currentTarget).get('text') as string)
        if (location.hash === before) onRepeat()
      }}
    >
      <select
        aria-label="Find by"
        value={by}
        onChange={(event) => setBy(event.currentTarget.value as typeof by)}
      >
        {Object.entries(TITLES).map(([value, title]) => (
          <option key={value} value={value}>
            {title}
          </option>
        ))}
      </select>
      <input
        name="text"
        type="search"
        aria-label="Search for"
        defaultValue={search?.text ?? ''}
        placeholder={HINTS[by]}
        autocapitalize="none"
        spellcheck={false}
      />
      <button>Find</button>
    </form>
  )
}
