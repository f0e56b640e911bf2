import type { ResponseOf } from '@sluice/contracts'
import { useState } from 'preact/hooks'
import { at, query } from '../api.js'
import { Failure } from '../parts/failure.js'
import { useResponse } from '../use-response.js'
import { useJobActions } from './job-actions.js'
import { JobFacts, Progress } from './job-facts.js'
import { type JobPlace, jobsLink } from './job-place.js'

const PAGE_SIZE = 50

interface JobListParts extends JobPlace {
  readonly state: string
  readonly deadLetterTopic: string
}

export function JobList({ topic, group, state, deadLetterTopic }: JobListParts) {
  const [cursors, setCursors] = useState<readonly string[]>([])
  const { data, failure, reload } = useResponse<ResponseOf<'listJobs'>>(
    at('topics', topic, 'jobs') + query({ group, state, limit: PAGE_SIZE, after: cursors.at(-1) }),
    2000,
  )
  const { buttonsOf, dialog } = useJobActions(deadLetterTopic, reload)
  const next = data?.next
  const isPaged = cursors.length > 0 || next !== undefined
  return (
    <>
      <Failure failure={failure} />
      {data?.jobs.length === 0 && (
        <p class="nothing">
          No {state} jobs{isPaged && ' on this page'}.
        </p>
      )}
      <div class="jobs">
        {data?.jobs.map((job) => (
          <article key={job.job_id} class="job" aria-label={job.job_id}>
            <div>
              <a href={jobsLink(job, job.job_id)}>{job.job_id}</a>
              <JobFacts job={job} />
              {job.progress !== undefined && <Progress value={job.progress} />}
              {job.error !== undefined && <p class="job-error clamped">{job.error}</p>}
            </div>
            {buttonsOf(job)}
          </article>
        ))}
      </div>
      {isPaged && (
        <nav class="pager" aria-label="Pages of jobs">
          <button
            type="button"
            disabled={cursors.length === 0}
            onClick={() => setCursors(cursors.slice(0, -1))}
          >
            Previous
          </button>
          <span>Page {cursors.length + 1}</span>
          <button type="button" disabled={next === undefined} onClick={() => setCursors([...cursors, next!])}>
            Next
          </button>
        </nav>
      )}
      {state === 'failed' && (
        <p class="nothing">
          A failure is listed while its outcome is stored. Older failures and stack traces are in the
          dead-letter topic, <a href={`#/${at('topics', deadLetterTopic)}`}>{deadLetterTopic}</a>.
        </p>
      )}
      {dialog}
    </>
  )
}
