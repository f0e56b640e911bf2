import type { ResponseOf } from '@sluice/contracts'
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { ApiFailure, at, request } from '../api.js'
import { Confirmation } from '../parts/confirmation.js'
import { type May, useMay } from '../permissions.js'
import type { Job } from '../responses.js'

interface JobAction {
  readonly label: string
  readonly verb: string
  readonly isDangerous: boolean
  /** What the action does in each state in which it is offered. */
  readonly effects: Partial<Record<Job['state'], string>>
  readonly isOffered: (may: May, job: Job, deadLetterTopic: string) => boolean
  /** @throws ApiFailure also if the request succeeded, but came too late to have an effect */
  readonly run: (job: Job) => Promise<string>
}

const RETRY: JobAction = {
  label: 'Retry now',
  verb: 'Retry',
  isDangerous: false,
  effects: {
    retrying: 'Its backoff ends, and the next free worker receives it.',
    failed: 'It is redriven to this group.',
  },
  isOffered: (may, { topic, state, retry_at }, deadLetterTopic) =>
    may('retryJob', topic) &&
    (state === 'failed' ? may('redrive', deadLetterTopic) && may('produce', topic) : retry_at !== undefined),
  run: async (asked) => {
    const { job, retried } = await post<ResponseOf<'retryJob'>>(asked, 'retry')
    if (retried) return 'Queued the job for its next attempt.'
    throw new ApiFailure('NOT_APPLIED', `The job was not retried. Its state is ${job.state}.`)
  },
}

const CANCEL: JobAction = {
  label: 'Cancel job',
  verb: 'Cancel',
  isDangerous: true,
  effects: {
    delayed: 'No group will receive it.',
    waiting: 'This group will not receive it.',
    retrying: 'It will not be retried.',
    active: 'Its handler is asked to stop, but may still complete the job.',
  },
  isOffered: (may, { topic, state }) =>
    may('cancelJob', topic) && (state !== 'delayed' || may('cancelScheduled', topic)),
  run: async (asked) => {
    const { state } = (await post<ResponseOf<'cancelJob'>>(asked, 'cancel')).job
    if (state === 'cancelled') return 'Cancelled the job.'
    if (state === 'cancelling') return 'The handler is being asked to stop. It may still complete the job.'
    throw new ApiFailure('NOT_APPLIED', `The job was not cancelled. Its state is ${state}.`)
  },
}

interface JobActions {
  readonly buttonsOf: (job: Job) => ComponentChildren
  /** Render it outside the list, so that the outcome stays visible after the job has left the list. */
  readonly dialog: ComponentChildren
}

export function useJobActions(deadLetterTopic: string, onDone: () => void): JobActions {
  const may = useMay()
  const [asked, setAsked] = useState<{ readonly action: JobAction; readonly job: Job }>()
  const buttonsOf = (job: Job) => (
    <div class="toolbar">
      {[RETRY, CANCEL]
        .filter(({ effects, isOffered }) => job.state in effects && isOffered(may, job, deadLetterTopic))
        .map((action) => (
          <button
            key={action.label}
            type="button"
            class={action.isDangerous ? 'dangerous' : ''}
            onClick={() => setAsked({ action, job })}
          >
            {action.label}
          </button>
        ))}
    </div>
  )
  if (asked === undefined) return { buttonsOf, dialog: null }
  const { action, job } = asked
  const dialog = (
    <Confirmation
      label={action.label}
      isDangerous={action.isDangerous}
      question={
        <p>
          {action.verb} the job <strong>{job.job_id}</strong>? {action.effects[job.state]}
        </p>
      }
      run={() => action.run(job).finally(onDone)}
      onClose={() => setAsked(undefined)}
    />
  )
  return { buttonsOf, dialog }
}

function post<T>({ topic, group, job_id }: Job, verb: 'retry' | 'cancel'): Promise<T> {
  return request<T>('POST', at('topics', topic, 'jobs', job_id, verb), { group })
}
