import type { ResponseOf } from '@sluice/contracts'
import { at, query } from '../api.js'
import { StateBadge } from '../jobs/job-facts.js'
import { DEFAULT_GROUP, type JobPlace, jobsLink } from '../jobs/job-place.js'
import { RelativeTime } from '../parts/relative-time.js'
import { useMay } from '../permissions.js'
import { useResponse } from '../use-response.js'

/** Each group costs a request for each schedule of the page. */
const GROUPS_MAX = 5

interface LastRunParts {
  readonly schedule: ResponseOf<'listAllSchedules'>['schedules'][number]
  /** The groups that have jobs in its topic. */
  readonly groups: readonly string[]
}

/** Shows when a schedule last ran, and the state of that job in each group. */
export function LastRun({ schedule, groups }: LastRunParts) {
  const { topic, last_run: run } = schedule
  const maySeeJob = useMay()('getJob', topic)
  if (run === undefined) return <span>last run –</span>
  const time = <RelativeTime at={run.published_at} isPast />
  if (!maySeeJob) return <span>last run {time}</span>
  const known = [...new Set([...(schedule.awaited_groups ?? []), ...groups])]
  const receivers = known.length > 0 ? known : [schedule.group ?? DEFAULT_GROUP]
  const main = (schedule.awaited_groups ?? groups).includes(DEFAULT_GROUP) ? DEFAULT_GROUP : receivers[0]!
  return (
    <>
      <span>
        last run <a href={jobsLink({ topic, group: main }, run.job_id)}>{time}</a>
      </span>
      {receivers.slice(0, GROUPS_MAX).map((group) => (
        <RunState key={group} topic={topic} group={group} id={run.job_id} isNamed={receivers.length > 1} />
      ))}
      {receivers.length > GROUPS_MAX && <span>groups not shown: {receivers.length - GROUPS_MAX}</span>}
    </>
  )
}

function RunState({ id, isNamed, ...place }: JobPlace & { readonly id: string; readonly isNamed: boolean }) {
  const { topic, group } = place
  const { data } = useResponse<ResponseOf<'getJob'>>(
    at('topics', topic, 'jobs', id) + query({ group }),
    10_000,
  )
  if (data === undefined || data.job.state === 'unknown') return null
  return (
    <a class="run-state" href={jobsLink(place, id)}>
      <StateBadge state={data.job.state} />
      {isNamed && ` in ${group}`}
    </a>
  )
}
