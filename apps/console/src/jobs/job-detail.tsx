import type { ResponseOf } from '@sluice/contracts'
import type { ComponentChildren } from 'preact'
import { at, query } from '../api.js'
import { KeyAndHeaders, MessageList } from '../messages/message-list.js'
import { Value } from '../messages/value.js'
import { Failure } from '../parts/failure.js'
import { Stack } from '../parts/stack.js'
import type { Job, Looked } from '../responses.js'
import { useResponse } from '../use-response.js'
import { useJobActions } from './job-actions.js'
import { JobFacts, JobTimes, Progress } from './job-facts.js'
import type { JobPlace } from './job-place.js'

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
                <JobTimes job={job} />
                {job.progress !== undefined && <Progress job={job} />}
              </div>
              {buttonsOf(job)}
            </div>
            <Outcome job={job} />
          </div>
          {!/^(key|ticket):/.test(job.job_id) && <JobMessage job={job} />}
          {job.state === 'delayed' && <DelayedMessage key={job.version} job={job} />}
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

function DelayedMessage({ job: { topic, group, job_id } }: { readonly job: Job }) {
  const { data, failure } = useResponse<ResponseOf<'getDelayedMessage'>>(
    at('topics', topic, 'jobs', job_id, 'delayed-message') + query({ group }),
  )
  return (
    <section>
      <h2>Message</h2>
      {failure?.code !== 'JOB_NOT_DELAYED' && <Failure failure={failure} />}
      {data && (
        <ol class="messages">
          <li>
            <p class="place">
              <span>not in the topic yet</span>
              <KeyAndHeaders message={data} headers={Object.entries(data.headers ?? {})} />
            </p>
            <Value message={data} />
          </li>
        </ol>
      )}
    </section>
  )
}

function JobMessage({ job: { topic, job_id } }: { readonly job: Job }) {
  const [partition, offset, timestamp] = job_id.split(':')
  const { data, failure } = useResponse<Looked>(
    at('topics', topic, 'messages') + query({ partition, offset, max_messages: 1 }),
  )
  // After a deletion, the response starts with a later message, or with one that has reused the offset.
  const messages =
    failure?.code === 'OFFSET_OUT_OF_RANGE'
      ? []
      : data?.messages.filter((one) => one.offset === Number(offset) && one.timestamp === Number(timestamp))
  return (
    <section>
      <h2>Message</h2>
      {messages === undefined ? <Failure failure={failure} /> : <MessageList messages={messages} />}
      {messages?.length === 0 && <p class="nothing">The topic does not contain this message.</p>}
    </section>
  )
}
