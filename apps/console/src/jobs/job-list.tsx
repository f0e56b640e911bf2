import type { ResponseOf } from '@sluice/contracts'
import { useEffect, useState } from 'preact/hooks'
import { at, query } from '../api.js'
import { fillPage } from '../full-page.js'
import { Failure } from '../parts/failure.js'
import { Fold } from '../parts/fold.js'
import { Pager } from '../parts/pager.js'
import { Stack } from '../parts/stack.js'
import type { Job } from '../responses.js'
import { useResponse } from '../use-response.js'
import { useBulkActions } from './bulk-actions.js'
import { useJobActions } from './job-actions.js'
import { JobFacts, JobTimes, JobTitle, Previews, Progress } from './job-facts.js'
import { type JobPlace, jobsLink } from './job-place.js'
import { type JobSearch, listFieldsOf } from './job-search.js'
import type { ListedState } from './job-tabs.js'

/** The polling interval of the lists for which brokers may have to search messages. */
const SEARCH_EVERY_MS = 10_000
const FINISHED: readonly ListedState[] = ['completed', 'failed', 'cancelled']

interface JobListParts extends JobPlace {
  /** Absent in a list of all states. */
  readonly state: ListedState | undefined
  readonly search: JobSearch | undefined
  readonly deadLetterTopic: string
  readonly onChange: () => void
}

export function JobList({ onChange, ...parts }: JobListParts) {
  const { state, search, deadLetterTopic } = parts
  const [cursors, setCursors] = useState<readonly string[]>([])
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set())
  const { data, failure, reload } = useJobs(parts, cursors.at(-1))
  const onDone = (): void => {
    setSelected(new Set())
    reload()
    onChange()
  }
  const { hasActions, buttonsOf, selectionButtons, dialog } = useJobActions(deadLetterTopic, onDone)
  const bulk = useBulkActions({ ...parts, onDone })
  const selectable = data?.jobs.filter(hasActions) ?? []
  const chosen = selectable.filter(({ job_id }) => selected.has(job_id))
  const select = (jobs: readonly Job[]): void => setSelected(new Set(jobs.map(({ job_id }) => job_id)))
  const next = data?.next
  const isPaged = cursors.length > 0 || next !== undefined
  return (
    <>
      {search && (
        <p class="place job-matches">
          <span>{state === undefined ? 'Matches in all states' : `Only ${state} matches`}</span>
          {search.by === 'dedup_key' && <a href={jobsLink(parts, `key:${search.text}`)}>Open the newest</a>}
          <a href={jobsLink(parts, state)}>Clear search</a>
        </p>
      )}
      {(data ?? failure) === undefined && <p class="nothing">Loading…</p>}
      {failure?.code !== 'GROUP_NOT_FOUND' && <Failure failure={failure} />}
      {data?.jobs.length === 0 && (
        <p class="nothing">
          No {search && 'matching '}
          {state} jobs
          {isPaged && ' on this page'}.{next !== undefined && ' The search continues on the next page.'}
        </p>
      )}
      {(selectable.length > 0 || (isPaged && bulk.buttons.length > 0)) && (
        <div class="toolbar job-selection">
          <label>
            <input
              type="checkbox"
              aria-label="Select this page"
              checked={chosen.length > 0 && chosen.length === selectable.length}
              indeterminate={chosen.length > 0 && chosen.length < selectable.length}
              onChange={(event) => select(event.currentTarget.checked ? selectable : [])}
            />
            {chosen.length > 0 ? chosen.length : 'Select this page'}
          </label>
          {chosen.length > 0 ? selectionButtons(chosen) : bulk.buttons}
        </div>
      )}
      <div class="jobs">
        {data?.jobs.map((job) => (
          <article key={job.job_id} class="job" aria-label={job.job_id}>
            <div>
              <div class="job-name">
                {hasActions(job) && (
                  <input
                    type="checkbox"
                    aria-label={`Select ${job.job_id}`}
                    checked={selected.has(job.job_id)}
                    onChange={(event) =>
                      select(
                        event.currentTarget.checked ? [...chosen, job] : chosen.filter((one) => one !== job),
                      )
                    }
                  />
                )}
                <JobTitle job={job} />
              </div>
              <JobFacts job={job} />
              <JobTimes job={job} />
              <Previews job={job} />
              {job.progress !== undefined && <Progress job={job} />}
              {job.error !== undefined && <p class="job-error clamped">{job.error}</p>}
              {job.last_error !== undefined && <p class="job-error clamped">{job.last_error}</p>}
              {job.state === 'failed' && job.attempts > 0 && (
                <Fold kind="extent" summary="Stack trace">
                  <JobStack job={job} />
                </Fold>
              )}
            </div>
            {buttonsOf(job)}
          </article>
        ))}
      </div>
      <Pager
        label="Pages of jobs"
        cursors={cursors}
        next={next}
        nextLabel={search ? 'Search further' : 'Next'}
        onChange={setCursors}
      />
      {state === 'failed' && (
        <p class="nothing">
          The dead letters of these jobs are in{' '}
          <a href={`#/${at('topics', deadLetterTopic)}`}>{deadLetterTopic}</a>.
        </p>
      )}
      {dialog}
      {bulk.dialog}
    </>
  )
}

function useJobs({ topic, group, state, search }: Omit<JobListParts, 'onChange'>, after: string | undefined) {
  const [isPlain, setPlain] = useState(false)
  const order = orderOf(state, isPlain)
  const everyMs = state === 'active' || state === 'retrying' ? 2000 : SEARCH_EVERY_MS
  const response = useResponse(
    at('topics', topic, 'jobs') + query({ group, state, ...(search && listFieldsOf(search)), order, after }),
    // A search can read many messages, so only the user repeats it.
    search === undefined ? everyMs : undefined,
    getPage,
  )
  useEffect(() => {
    // The order of delivery is unavailable at the limit of prioritised jobs.
    if (response.failure?.code === 'JOB_LIMIT' && after === undefined) setPlain(true)
  }, [response.failure])
  return response
}

/** @param isPlain whether waiting jobs must be ordered by publish time */
function orderOf(state: ListedState | undefined, isPlain: boolean): string {
  if (state === undefined) return 'newest'
  if (FINISHED.includes(state)) return 'finished'
  return state === 'waiting' && !isPlain ? 'delivery' : 'oldest'
}

async function getPage(path: string) {
  const { parts, next } = await fillPage<ResponseOf<'listJobs'>>(path, ({ jobs }) => jobs.length)
  return { jobs: parts.flatMap(({ jobs }) => jobs), next }
}

/** Only the status of a single job has its stack trace. */
function JobStack({ job: { topic, group, job_id } }: { readonly job: Job }) {
  const { data, failure } = useResponse<ResponseOf<'getJob'>>(
    at('topics', topic, 'jobs', job_id) + query({ group }),
  )
  if (data === undefined) return <Failure failure={failure} />
  const { stack } = data.job
  return stack === undefined ? (
    <p class="nothing">No stack trace was stored, or your key may not read the dead-letter topic.</p>
  ) : (
    <Stack stack={stack} />
  )
}
