import type { ResponseOf } from '@sluice/contracts'
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { ApiFailure, at, request } from '../api.js'
import { Confirmation } from '../parts/confirmation.js'
import { type May, useMay } from '../permissions.js'
import type { Job } from '../responses.js'
import { counted } from '../text.js'
import { AllGroupsChoice } from './all-groups-choice.js'
import { isOverdue, titleOf } from './job-facts.js'
import { MoveJob } from './move-job.js'
import { moveJob } from './move-request.js'

interface ActionNotice {
  readonly text: string
  readonly otherGroups?: readonly string[] | undefined
}

interface JobAction {
  readonly label: string
  readonly verb: string
  readonly isDangerous: boolean
  /** What the action does in each state in which it is offered. */
  readonly effects: Partial<Record<Job['state'], string>>
  readonly isOffered: (may: May, job: Job, deadLetterTopic: string) => boolean
  /** @throws ApiFailure also if the request succeeded, but came too late to have an effect */
  readonly run: (job: Job, isForAllGroups: boolean) => Promise<ActionNotice>
  /** Precedes the number of selected jobs for which `run` has succeeded. */
  readonly done: string
}

const RETRY: JobAction = {
  label: 'Retry now',
  verb: 'Retry',
  isDangerous: false,
  done: 'Retried',
  effects: {
    retrying: 'Its backoff ends, and the next free worker receives it.',
    failed: 'It is redriven to this group.',
  },
  isOffered: (may, { topic, state, retry_at }, deadLetterTopic) =>
    may('retryJob', topic) &&
    (state === 'failed' ? may('redrive', deadLetterTopic) && may('produce', topic) : retry_at !== undefined),
  run: async (asked) => {
    const { job, retried } = await post<ResponseOf<'retryJob'>>(asked, 'retry')
    if (retried) return { text: 'Queued the job for its next attempt.' }
    throw new ApiFailure('NOT_APPLIED', `The job was not retried. Its state is ${job.state}.`)
  },
}

const PROMOTE: JobAction = {
  label: 'Run now',
  verb: 'Run',
  isDangerous: false,
  done: 'Ended the delay of',
  effects: { delayed: 'Its delay ends now.' },
  isOffered: (may, { topic }) => may('promoteJob', topic) && may('produce', topic),
  run: async (asked, isForAllGroups) => {
    await moveJob(asked, isForAllGroups)
    return { text: 'The job is due now.' }
  },
}

const DISCARD: JobAction = {
  label: 'Discard job',
  verb: 'Discard',
  isDangerous: true,
  done: 'Discarded',
  effects: {
    completed: 'Its status and its result are deleted.',
    failed: 'Its dead letter is deleted, and it can no longer be retried.',
  },
  isOffered: (may, { topic, state }, deadLetterTopic) =>
    may('discardJob', topic) &&
    (state === 'completed' || (may('discard', deadLetterTopic) && may('produce', topic))),
  run: async (asked) => {
    const fields = asked.state === 'completed' ? { states: ['completed'] } : {}
    const { job, discarded } = await post<ResponseOf<'discardJob'>>(asked, 'discard', fields)
    if (discarded) return { text: 'Discarded the job.' }
    throw new ApiFailure('NOT_APPLIED', `The job was not discarded. Its state is ${job.state}.`)
  },
}

const STOPPING = 'The handler is being asked to stop. It may still complete the job.'

const CANCEL: JobAction = {
  label: 'Cancel job',
  verb: 'Cancel',
  isDangerous: true,
  done: 'Cancelled',
  effects: {
    delayed: 'This group will not receive it.',
    waiting: 'This group will not receive it.',
    retrying: 'It will not be retried.',
    active: 'Its handler is asked to stop, but may still complete the job.',
  },
  isOffered: (may, { topic }) => may('cancelJob', topic),
  run: async (asked, isForAllGroups) => {
    const fields = { for_all_groups: isForAllGroups }
    const { state, other_groups: otherGroups } = (
      await post<ResponseOf<'cancelJob'>>(asked, 'cancel', fields)
    ).job
    if (state === 'cancelled') return { text: 'Cancelled the job.', otherGroups }
    if (state === 'cancelling') return { text: STOPPING }
    throw new ApiFailure('NOT_APPLIED', `The job was not cancelled. Its state is ${state}.`)
  },
}

interface JobActions {
  readonly hasActions: (job: Job) => boolean
  readonly buttonsOf: (job: Job) => ComponentChildren
  /** Each button applies to the selected jobs for which it is offered. */
  readonly selectionButtons: (jobs: readonly Job[]) => ComponentChildren
  /** Render it outside the list, so that the outcome stays visible after the job has left the list. */
  readonly dialog: ComponentChildren
}

interface Asked {
  readonly action: JobAction
  readonly label: string
  readonly jobs: readonly Job[]
}

export function useJobActions(deadLetterTopic: string, onDone: () => void): JobActions {
  const may = useMay()
  const [asked, setAsked] = useState<Asked>()
  const [moved, setMoved] = useState<Job>()
  const offered = (jobs: readonly Job[], labelOf: (action: JobAction) => string): readonly Asked[] =>
    [PROMOTE, RETRY, CANCEL, DISCARD]
      .map((action) => ({
        action,
        label: labelOf(action),
        jobs: jobs.filter(
          (job) => job.state in action.effects && action.isOffered(may, job, deadLetterTopic),
        ),
      }))
      .filter((one) => one.jobs.length > 0)
  const buttonOf = (one: Asked) => (
    <button
      key={one.label}
      type="button"
      class={one.action.isDangerous ? 'dangerous' : ''}
      onClick={() => setAsked(one)}
    >
      {one.label}
    </button>
  )
  const ownOf = (job: Job) => offered([job], ({ label }) => label)
  return {
    hasActions: (job) => ownOf(job).length > 0,
    buttonsOf: (job) => (
      <div class="toolbar">
        {job.state === 'delayed' && may('rescheduleJob', job.topic) && may('produce', job.topic) && (
          <button type="button" onClick={() => setMoved(job)}>
            Move
          </button>
        )}
        {ownOf(job).map(buttonOf)}
      </div>
    ),
    selectionButtons: (jobs) => offered(jobs, ({ verb }) => `${verb} selected`).map(buttonOf),
    dialog: moved ? (
      <MoveJob job={moved} onDone={onDone} onClose={() => setMoved(undefined)} />
    ) : (
      asked && <ActionDialog asked={asked} onDone={onDone} onClose={() => setAsked(undefined)} />
    ),
  }
}

function ActionDialog({
  asked,
  onDone,
  onClose,
}: {
  readonly asked: Asked
  readonly onDone: () => void
  readonly onClose: () => void
}) {
  const may = useMay()
  const [isForAll, setForAll] = useState(false)
  const hasChoice =
    asked.action === PROMOTE ||
    (asked.action === CANCEL &&
      asked.jobs.some(({ state, topic }) => state === 'delayed' && may('cancelScheduled', topic)))
  return (
    <Confirmation
      label={asked.label}
      isDangerous={asked.action.isDangerous}
      question={
        <>
          <Question {...asked} />
          {asked.action === RETRY && (
            <ExpiredNotice jobCount={asked.jobs.filter((job) => isOverdue(job, Date.now())).length} />
          )}
          {hasChoice && (
            <AllGroupsChoice verb={asked.action.verb} isChecked={isForAll} onChange={setForAll} />
          )}
        </>
      }
      run={() => runAll(asked, isForAll).finally(onDone)}
      onClose={onClose}
    />
  )
}

export function ExpiredNotice({ jobCount }: { readonly jobCount: number }) {
  if (jobCount === 0) return null
  return (
    <p class="notice">
      {jobsText(jobCount)}{' '}
      {jobCount === 1
        ? 'has expired. A retry runs it despite its deadline.'
        : 'have expired. A retry runs them despite their deadline.'}
    </p>
  )
}

export function jobsText(jobCount: number): string {
  return counted(jobCount, 'job')
}

/** Returns the sentence that follows the report of a cancellation, or an empty string. */
export function otherGroupsText(groups: readonly string[]): string {
  const names = [...new Set(groups)].sort().join(', ')
  return names === '' ? '' : ` Delayed jobs are cancelled for every group, so this also affects: ${names}.`
}

function Question({ action: { verb, effects }, jobs }: Asked) {
  const [first] = jobs as [Job]
  if (jobs.length === 1)
    return (
      <p>
        {verb} the job <strong>{titleOf(first)}</strong>? {effects[first.state]}
      </p>
    )
  return (
    <>
      <p>
        {verb} <strong>{jobsText(jobs.length)}</strong>?
      </p>
      {[...new Set(jobs.map(({ state }) => state))].map((state) => (
        <p key={state}>
          For each {state} job: {effects[state]}
        </p>
      ))}
    </>
  )
}

/** @throws ApiFailure unless the action has succeeded for every job */
async function runAll({ action, jobs }: Asked, isForAllGroups: boolean): Promise<string> {
  if (jobs.length === 1) {
    const { text, otherGroups = [] } = await action.run(jobs[0]!, isForAllGroups)
    return text + otherGroupsText(otherGroups)
  }
  const results = await Promise.allSettled(jobs.map((job) => action.run(job, isForAllGroups)))
  const failures = results.flatMap((result) =>
    result.status === 'rejected' ? [result.reason as ApiFailure] : [],
  )
  const outcomes = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
  const stopping = outcomes.filter(({ text }) => text === STOPPING).length
  const others = otherGroupsText(outcomes.flatMap(({ otherGroups = [] }) => otherGroups))
  const summary = [
    `${action.done} ${jobsText(jobs.length - failures.length - stopping)}.${others}`,
    ...(stopping === 0 ? [] : [`Still cancelling, and may complete: ${jobsText(stopping)}.`]),
  ].join(' ')
  const [first] = failures
  if (first === undefined) return summary
  throw new ApiFailure(
    first.code,
    `${summary} It failed for ${jobsText(failures.length)}. The first error: ${first.message}`,
  )
}

function post<T>(
  { topic, group, job_id }: Job,
  verb: 'retry' | 'cancel' | 'discard',
  fields = {},
): Promise<T> {
  return request<T>('POST', at('topics', topic, 'jobs', job_id, verb), { group, ...fields })
}
