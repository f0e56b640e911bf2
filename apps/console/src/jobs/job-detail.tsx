import type { ResponseOf } from '@sluice/contracts'
import type { ComponentChildren } from 'preact'
import { useContext } from 'preact/hooks'
import { at, query } from '../api.js'
import { headersOf, KeyAndHeaders } from '../messages/message-list.js'
import { Value } from '../messages/value.js'
import { Failure } from '../parts/failure.js'
import { Stack } from '../parts/stack.js'
import type { Job } from '../responses.js'
import { useResponse } from '../use-response.js'
import { BullmqNote, IsBullmq } from './bullmq.js'
import { useJobActions } from './job-actions.js'
import { JobFacts, JobTimes, Progress } from './job-facts.js'
import { DEFAULT_GROUP, type JobPlace } from './job-place.js'

interface JobDetailParts extends JobPlace {
  readonly id: string
  readonly deadLetterTopic: string
}

export function JobDetail({ topic, group, id, deadLetterTopic }: JobDetailParts) {
  const { data, failure, reload } = useResponse<ResponseOf<'getJob'>>(
    at('topics', topic, 'jobs', id) + query({ group }),
    2000,
  )
  const { buttonsOf, dialog } = useJobActions(deadLetterTopic, reload)
  const job = data?.job
  return (
    <section>
      <h2>Job {job?.job_id ?? id}</h2>
      <Failure failure={failure} />
      {job && (
        <>
          <div class="jobs">
            <div class="job">
              <div>
                <JobFacts job={job} />
                <JobTimes job={job} isExact />
                {job.receipt_id !== undefined && (
                  <p class="place">
                    <span>
                      published as <code>{job.receipt_id}</code>
                    </span>
                  </p>
                )}
                {job.progress !== undefined && <Progress job={job} />}
              </div>
              {buttonsOf(job)}
            </div>
            <Outcome job={job} />
          </div>
          <JobData job={job} />
        </>
      )}
      {dialog}
    </section>
  )
}

function Outcome({
  job: { state, error, last_error, stack, result, result_text, result_error },
}: {
  readonly job: Job
}) {
  return (
    <>
      {state === 'unknown' && (
        <Part title="Outcome">
          This job does not exist, the group's filter skips it, or its outcome is no longer stored.
        </Part>
      )}
      {(error ?? stack) !== undefined && (
        <Part title="Last error">
          <p class="job-error">{error}</p>
          {last_error !== undefined && <p class="job-error">{last_error}</p>}
          {stack !== undefined && <Stack stack={stack} />}
        </Part>
      )}
      {state === 'completed' && (
        <Part title="Result">
          {result === undefined ? (
            <p>No result was stored.</p>
          ) : (
            <Value message={{ message: result_text ?? JSON.stringify(result) }} />
          )}
          {result_error !== undefined && <p class="job-error">{result_error}</p>}
        </Part>
      )}
    </>
  )
}

function Part({ title, children }: { readonly title: string; readonly children: ComponentChildren }) {
  return (
    <section aria-label={title}>
      <h3>{title}</h3>
      {children}
    </section>
  )
}

function JobData({ job }: { readonly job: Job }) {
  const { topic, group, job_id, state, result } = job
  const { data, failure } = useResponse<ResponseOf<'getJobData'>>(
    at('topics', topic, 'jobs', job_id, 'data') + query({ group }),
  )
  const isBullmq =
    useContext(IsBullmq) || (group === DEFAULT_GROUP && data?.headers?.['bullmq'] !== undefined)
  return (
    <>
      {isBullmq && state === 'completed' && result === undefined && <BullmqNote job={job} kind="result" />}
      {isBullmq && <BullmqNote job={job} kind="data" />}
      <section>
        <h2>Message</h2>
        {failure?.code === 'JOB_DATA_NOT_FOUND' ? (
          <p class="nothing">This job's message is not stored.</p>
        ) : (
          <Failure failure={failure} />
        )}
        {data && (
          <ol class="messages">
            <li>
              <p class="place">
                <KeyAndHeaders message={data} headers={headersOf(data)} />
              </p>
              <Value message={data} />
            </li>
          </ol>
        )}
      </section>
    </>
  )
}
