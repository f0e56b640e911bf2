import type { Job } from '../responses.js'
import { count, moment } from '../text.js'

const TONES: Partial<Record<Job['state'], string>> = {
  active: 'good',
  completed: 'good',
  retrying: 'warning',
  cancelling: 'warning',
  failed: 'error',
}

export function JobFacts({ job }: { readonly job: Job }) {
  const { state, attempts, retry_at, deliver_at, key, worker } = job
  return (
    <p class="place job-facts">
      <span class={`badge ${TONES[state] ?? ''}`}>{state}</span>
      {attempts > 0 && <span>{attempts === 1 ? '1 attempt' : `${count(attempts)} attempts`}</span>}
      {state === 'retrying' && (
        <span>{retry_at === undefined ? 'waiting for a worker' : `next attempt ${moment(retry_at)}`}</span>
      )}
      {deliver_at !== undefined && <span>due {moment(deliver_at)}</span>}
      {worker !== undefined && (
        <span>
          worker <code>{worker}</code>
        </span>
      )}
      {key !== undefined && (
        <span class="clamped">
          key <code>{key}</code>
        </span>
      )}
    </p>
  )
}

/** Shows a progress value as JSON, after a bar if it or its property `percent` is a number from 0 to 100. */
export function Progress({ value }: { readonly value: unknown }) {
  const percent = typeof value === 'object' && value !== null && 'percent' in value ? value.percent : value
  return (
    <p class="job-progress clamped">
      <span class="nothing">progress</span>{' '}
      {typeof percent === 'number' && percent >= 0 && percent <= 100 && (
        <progress aria-label="Progress" max={100} value={percent} />
      )}
      <code>{JSON.stringify(value)}</code>
    </p>
  )
}
