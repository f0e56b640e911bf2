import { useEffect, useRef, useState } from 'preact/hooks'
import { ApiFailure, at } from '../api.js'
import { Confirmation } from '../parts/confirmation.js'
import { Failure } from '../parts/failure.js'
import { useMay } from '../permissions.js'
import { AllGroupsChoice } from './all-groups-choice.js'
import { bulkSteps, NO_STEPS, type Tally } from './bulk-steps.js'
import { ExpiredNotice, jobsText, otherGroupsText } from './job-actions.js'
import type { JobPlace } from './job-place.js'
import { bulkFieldsOf, type JobSearch, SEARCH_CONDITIONS } from './job-search.js'
import type { ListedState } from './job-tabs.js'
import { useDryRun } from './use-dry-run.js'

export type BulkVerb = 'Cancel' | 'Retry' | 'Discard'

const DONE = { Cancel: 'Cancelled', Retry: 'Retried', Discard: 'Discarded' }

interface BulkDialogParts extends JobPlace {
  readonly verb: BulkVerb
  readonly search: JobSearch | undefined
  /** The states in which the user's key may change jobs. */
  readonly allowed: readonly ListedState[]
  /** The states that are selected at first. */
  readonly listed: readonly ListedState[]
  readonly onDone: () => void
  readonly onClose: () => void
}

/** Counts the jobs, asks, and shows the progress. After a stop or an error, it can resume. */
export function BulkDialog({
  topic,
  group,
  verb,
  search,
  allowed,
  listed,
  onDone,
  onClose,
}: BulkDialogParts) {
  const may = useMay()
  const [states, setStates] = useState(listed)
  const [isForAll, setForAll] = useState(false)
  const path = at('topics', topic, `${verb.toLowerCase()}-jobs`)
  const fields = {
    group,
    states,
    ...bulkFieldsOf(search),
    ...(states.includes('delayed') && { for_all_groups: isForAll }),
  }
  const { counted, failure } = useDryRun(path, fields)
  const total = counted.changed + counted.cancelling
  // More jobs can finish while the dialog is open.
  const confirmed = verb === 'Discard' ? { ...fields, limit: total } : fields
  const { done, run, stop } = useBulkRun(verb, path, confirmed)
  const question = (
    <>
      <p>
        {verb} the {verb === 'Discard' && `${states.join(' and ')} `}jobs of <strong>{group}</strong> in{' '}
        <strong>{topic}</strong>
        {search && (
          <>
            {' '}
            {SEARCH_CONDITIONS[search.by]} <strong class="search-text">{search.text}</strong>
          </>
        )}
        ?
        {verb === 'Discard' &&
          ` Their ${states.includes('failed') ? 'dead letters' : 'results'} are deleted.`}
        {verb !== 'Retry' && ' This cannot be undone.'}
      </p>
      <fieldset class="toolbar" aria-label="Which jobs" disabled={done !== undefined}>
        {verb !== 'Discard' && <StateChoice allowed={allowed} states={states} onChange={setStates} />}
        {verb === 'Cancel' && may('cancelScheduled', topic) && states.includes('delayed') && (
          <AllGroupsChoice verb={verb} isChecked={isForAll} onChange={setForAll} />
        )}
      </fieldset>
      {done !== undefined ? (
        <p>
          <progress
            aria-label="Progress"
            {...(total > 0 && { max: total, value: done.changed + done.cancelling })}
          />
          {jobsText(done.changed + done.cancelling)} so far
        </p>
      ) : failure === undefined ? (
        <p class="bulk-count" aria-live="polite">
          <strong>
            {counted.isComplete ? `Found ${jobsText(total)}.` : `Counting… ${jobsText(total)} so far.`}
          </strong>
          {otherGroupsText(counted.otherGroups)} {skippedText(verb, counted)}
        </p>
      ) : (
        <Failure failure={failure} />
      )}
      {done === undefined && <ExpiredNotice jobCount={counted.expired} />}
    </>
  )
  return (
    <Confirmation
      label={`${verb} all`}
      retryLabel="Resume"
      isDangerous={verb !== 'Retry'}
      isDisabled={done?.isComplete ?? !(counted.isComplete && total > 0)}
      question={question}
      run={() => run().finally(onDone)}
      onStop={stop}
      onClose={onClose}
    />
  )
}

interface StateChoiceParts {
  readonly allowed: readonly ListedState[]
  readonly states: readonly ListedState[]
  readonly onChange: (states: readonly ListedState[]) => void
}

/** The last selected state cannot be deselected. */
function StateChoice({ allowed, states, onChange }: StateChoiceParts) {
  return (
    <>
      {allowed.map((state) => {
        const toggled = allowed.filter((one) => states.includes(one) !== (one === state))
        return (
          <label key={state}>
            <input
              type="checkbox"
              checked={states.includes(state)}
              onChange={() => onChange(toggled.length > 0 ? toggled : [state])}
            />
            {state}
          </label>
        )
      })}
    </>
  )
}

/** Each call of `run` continues after the last response. `done` is undefined until the first call. */
function useBulkRun(verb: BulkVerb, path: string, fields: object) {
  const [done, setDone] = useState<Tally>()
  const isStopped = useRef(false)
  // A request that fails may have changed jobs, which no response counts.
  const hasFailed = useRef(false)
  const stop = (): void => {
    isStopped.current = true
  }
  const isWanted = (): boolean => !isStopped.current
  useEffect(() => stop, [])
  const summaryOf = (tally: Tally): string =>
    [
      DONE[verb],
      hasFailed.current && 'at least',
      `${jobsText(tally.changed)}.${otherGroupsText(tally.otherGroups)}`,
      tally.cancelling > 0 && `Still cancelling, and may complete: ${jobsText(tally.cancelling)}.`,
      skippedText(verb, tally),
    ]
      .filter(Boolean)
      .join(' ')
  const run = async (): Promise<string> => {
    let tally = done ?? NO_STEPS
    isStopped.current = false
    setDone(tally)
    try {
      for await (tally of bulkSteps(path, fields, tally)) {
        setDone(tally)
        if (!isWanted()) break
      }
    } catch (error) {
      if (!(error instanceof ApiFailure)) throw error
      hasFailed.current = true
      throw new ApiFailure(error.code, `${summaryOf(tally)} Jobs may be left: ${error.message}`)
    }
    if (!tally.isComplete) throw new ApiFailure('STOPPED', `${summaryOf(tally)} Jobs may be left.`)
    if (tally.skipped > 0) throw new ApiFailure('NOT_APPLIED', summaryOf(tally))
    return summaryOf(tally)
  }
  return { done, run, stop }
}

function skippedText(verb: BulkVerb, { skipped }: Tally): string {
  if (skipped === 0) return ''
  if (verb === 'Discard')
    return `Skipped ${jobsText(skipped)} whose message was deleted, or whose dead letter is not stored yet or belongs to another group.`
  return `Skipped ${jobsText(skipped)} whose message was deleted or left in a replaced group. Retry the dead letters instead.`
}
