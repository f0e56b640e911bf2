import { useState } from 'preact/hooks'
import { Confirmation } from '../parts/confirmation.js'
import type { Job } from '../responses.js'
import { moment, TIME_ZONE } from '../text.js'
import { AllGroupsChoice } from './all-groups-choice.js'
import { titleOf } from './job-facts.js'
import { moveJob } from './move-request.js'

interface MoveJobParts {
  readonly job: Job
  readonly onDone: () => void
  readonly onClose: () => void
}

export function MoveJob({ job, onDone, onClose }: MoveJobParts) {
  const [text, setText] = useState(() => localTimeOf(job.deliver_at!))
  const [isForAll, setForAll] = useState(false)
  const deliverAt = new Date(text).getTime()
  const run = async (): Promise<string> => {
    const moved = await moveJob(job, isForAll, deliverAt)
    return `Moved the job to ${moment(moved.job.deliver_at ?? deliverAt)}.`
  }
  const question = (
    <>
      <p>
        Move the job <strong>{titleOf(job)}</strong>? It keeps its id.
      </p>
      <label>
        Due at ({TIME_ZONE})
        <input
          type="datetime-local"
          step="1"
          defaultValue={localTimeOf(job.deliver_at!)}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </label>
      <AllGroupsChoice verb="Move" isChecked={isForAll} onChange={setForAll} />
      {deliverAt <= Date.now() && <p class="notice">This time has passed, so the job will run now.</p>}
      {deliverAt >= (job.expires_at ?? Infinity) && (
        <p class="notice">
          This is after the job's deadline. If that was set with <code>expiresAt</code>, the job will expire.
        </p>
      )}
    </>
  )
  return (
    <Confirmation
      label="Move"
      isDisabled={Number.isNaN(deliverAt)}
      question={question}
      run={() => run().finally(onDone)}
      onClose={onClose}
    />
  )
}

/** Formats a time for a `datetime-local` input. */
function localTimeOf(ms: number): string {
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19)
}
