import type { ResponseOf } from '@sluice/contracts'
import { useState } from 'preact/hooks'
import { query } from '../api.js'
import { fillPage } from '../full-page.js'
import { useJobGroups } from '../jobs/use-job-groups.js'
import { Failure } from '../parts/failure.js'
import { TopicLink } from '../parts/group-summary.js'
import { Pager } from '../parts/pager.js'
import { RelativeTime } from '../parts/relative-time.js'
import { LastRun } from '../schedules/last-run.js'
import { optionsOf, overlapOf, previewOf, repeatOf, setterOf } from '../schedules/schedule-facts.js'
import { useScheduledActions } from '../schedules/scheduled-actions.js'
import { count, duration, moment } from '../text.js'
import { useResponse } from '../use-response.js'

type Part = ResponseOf<'listAllSchedules'>

const TONES = { active: 'good', paused: 'warning', finished: '' }

const getPage = (path: string) => fillPage<Part>(path, ({ schedules }) => schedules.length)

/** Lists the schedules of all topics that the user's key may see. */
export function Schedules() {
  const [cursors, setCursors] = useState<readonly string[]>([])
  const { data, failure, reload } = useResponse(
    `schedules${query({ after: cursors.at(-1) })}`,
    10_000,
    getPage,
  )
  const { buttonsOf, dialog } = useScheduledActions(reload)
  const groupsOf = useJobGroups()
  const schedules = data?.parts.flatMap((part) => part.schedules)
  const unavailable = data?.parts.flatMap((part) => part.unavailable_topics ?? []) ?? []
  const isPaged = cursors.length > 0 || data?.next !== undefined
  return (
    <div class="jobs-page">
      <h1>Schedules</h1>
      <Failure failure={failure} />
      {unavailable.length > 0 ? (
        <p class="notice" role="alert">
          Could not load the schedules of these topics: {unavailable.join(', ')}.
        </p>
      ) : (
        schedules?.length === 0 && <p class="nothing">No schedules{isPaged && ' on this page'}.</p>
      )}
      <div class="jobs">
        {schedules?.map((schedule) => (
          <article
            key={`${schedule.topic}/${schedule.schedule_id!}`}
            class="job"
            aria-label={schedule.schedule_id}
          >
            <ScheduleFacts schedule={schedule} groups={groupsOf(schedule.topic)} />
            <div class="toolbar">{buttonsOf(schedule.topic, schedule)}</div>
          </article>
        ))}
      </div>
      <Pager label="Pages of schedules" cursors={cursors} next={data?.next} onChange={setCursors} />
      {dialog}
    </div>
  )
}

interface ScheduleFactsParts {
  readonly schedule: Part['schedules'][number]
  /** The groups that have jobs in its topic. */
  readonly groups: readonly string[]
}

function ScheduleFacts({ schedule, groups }: ScheduleFactsParts) {
  const { topic, state = 'active', next_run_at, start_at, end_at, limit, tick_count = 0 } = schedule
  const options = optionsOf(schedule)
  return (
    <div>
      <strong class="clamped">{schedule.schedule_id}</strong>
      <p class="place job-facts">
        <span class={`badge ${TONES[state]}`}>{state}</span>
        <span>
          topic <TopicLink topic={topic} />
        </span>
        <code>{repeatOf(schedule)}</code>
      </p>
      {next_run_at !== undefined && (
        <p class="place">
          <span>
            next run <RelativeTime at={next_run_at} isExact />
          </span>
        </p>
      )}
      <p class="place job-facts">
        <LastRun schedule={schedule} groups={groups} />
      </p>
      <p class="place">
        {start_at !== undefined && <span>start {moment(start_at)}</span>}
        {end_at !== undefined && <span>end {moment(end_at)}</span>}
        {limit !== undefined && (
          <span>
            ticks {count(tick_count)} of {count(limit)}
          </span>
        )}
        {schedule.expires_in_ms !== undefined && (
          <span>ticks expire after {duration(schedule.expires_in_ms)}</span>
        )}
        {options !== '' && <span>{options}</span>}
        {schedule.overlap !== undefined && <span>{overlapOf(schedule)}</span>}
        {schedule.set_by !== undefined && <span>set by {setterOf(schedule)}</span>}
      </p>
      {(schedule.message ?? schedule.message_base64) !== undefined && (
        <p class="job-payload clamped">
          <span class="nothing">payload</span> <code>{previewOf(schedule)}</code>
        </p>
      )}
    </div>
  )
}
