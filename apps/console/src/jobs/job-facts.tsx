import { RelativeTime } from '../parts/relative-time.js'
import type { Job } from '../responses.js'
import { bytes, counted, duration } from '../text.js'
import { useNow } from '../use-now.js'
import { Priority } from './bullmq.js'
import { jobsLink } from './job-place.js'

const TONES: Partial<Record<Job['state'], string>> = {
  active: 'good',
  completed: 'good',
  retrying: 'warning',
  cancelling: 'warning',
  failed: 'error',
}

const TABS: Partial<Record<Job['state'], string>> = { cancelling: 'active' }

export function titleOf({ name, dedup_key, job_id }: Job): string {
  return [name, dedup_key].find((text) => text?.trim()) ?? job_id
}

/** Shows a job's title as a link, followed by its id. */
export function JobTitle({ job }: { readonly job: Job }) {
  const title = titleOf(job)
  return (
    <div class="job-title">
      <a class="clamped" href={jobsLink(job, job.job_id)}>
        {title}
      </a>
      {title !== job.job_id && <small class="nothing clamped">{job.job_id}</small>}
    </div>
  )
}

export function StateBadge({ state }: Pick<Job, 'state'>) {
  return <span class={`badge ${TONES[state] ?? ''}`}>{state}</span>
}

export function JobFacts({ job }: { readonly job: Job }) {
  const { state, attempts, max_deliveries, stalls, priority, retry_at, key, dedup_key, worker } = job
  return (
    <p class="place job-facts">
      <StateBadge state={state} />
      {attempts > 0 && <span>{counted(attempts, 'attempt')}</span>}
      {max_deliveries !== undefined && <span>maximum deliveries {max_deliveries}</span>}
      {stalls !== undefined && <span>{counted(stalls, 'stall')}</span>}
      {priority !== undefined && <Priority priority={priority} />}
      {state === 'retrying' && retry_at === undefined && <span>waiting for a worker</span>}
      {worker !== undefined && (
        <span>
          worker <code>{worker}</code>
        </span>
      )}
      {dedup_key !== undefined && dedup_key !== titleOf(job) && (
        <span class="clamped">
          dedup key <code>{dedup_key}</code>
        </span>
      )}
      {key !== undefined && (
        <span class="clamped">
          key{' '}
          <a href={jobsLink(job, TABS[state] ?? state, { by: 'key', text: key })}>
            <code>{key}</code>
          </a>
        </span>
      )}
    </p>
  )
}

/** @param parts.isExact also shows each exact time */
export function JobTimes({ job, isExact = false }: { readonly job: Job; readonly isExact?: boolean }) {
  const { state, published_at, deliver_at, retry_at, expires_at, started_at, finished_at } = job
  const isLate = isOverdue(job, useNow())
  const timeOf = (name: string, at: number | undefined, { isPast = false, tone = '' } = {}) =>
    at !== undefined && (
      <span class={tone}>
        {name} <RelativeTime at={at} isPast={isPast} isExact={isExact} />
      </span>
    )
  return (
    <p class="place job-times">
      {timeOf('published', published_at, { isPast: true })}
      {timeOf('due', deliver_at)}
      {timeOf('started', started_at, { isPast: true })}
      {timeOf('finished', finished_at, { isPast: true })}
      {started_at !== undefined && finished_at !== undefined && (
        <span>took {duration(Math.max(finished_at - started_at, 0))}</span>
      )}
      {state === 'retrying' && timeOf('next attempt', retry_at)}
      {isLate ? timeOf('deadline passed', expires_at, { tone: 'overdue' }) : timeOf('deadline', expires_at)}
    </p>
  )
}

/** A deadline only limits the start of an attempt, so it does not affect a running, completed or cancelled job. */
export function isOverdue({ state, expires_at = Infinity }: Job, now: number): boolean {
  return expires_at <= now && ['delayed', 'waiting', 'retrying', 'failed'].includes(state)
}

/** Shows the start of a listed job's message, and its result. */
export function Previews({
  job: { message_preview, message_bytes = 0, result, result_text, result_error },
}: {
  readonly job: Job
}) {
  const isCut = message_bytes > new TextEncoder().encode(message_preview).length
  return (
    <>
      {message_preview !== undefined && (
        <p class="job-payload clamped">
          <span class="nothing">payload{isCut && ` (${bytes(message_bytes)})`}</span>{' '}
          <code>
            {message_preview}
            {isCut && '…'}
          </code>
        </p>
      )}
      {result !== undefined && (
        <p class="job-result clamped">
          <span class="nothing">result</span> <code>{result_text ?? JSON.stringify(result)}</code>
        </p>
      )}
      {result_error !== undefined && <p class="job-error clamped">{result_error}</p>}
    </>
  )
}

/** Shows a progress value as JSON, after a bar if it or its property `percent` is a number from 0 to 100. */
export function Progress({ job: { progress: value, progress_text } }: { readonly job: Job }) {
  const percent = typeof value === 'object' && value !== null && 'percent' in value ? value.percent : value
  return (
    <p class="job-progress clamped">
      <span class="nothing">progress</span>{' '}
      {typeof percent === 'number' && percent >= 0 && percent <= 100 && (
        <progress aria-label="Progress" max={100} value={percent} />
      )}
      <code>{progress_text ?? JSON.stringify(value)}</code>
    </p>
  )
}
