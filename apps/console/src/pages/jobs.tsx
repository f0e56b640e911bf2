import { at, query } from '../api.js'
import { JobDetail } from '../jobs/job-detail.js'
import { JobList } from '../jobs/job-list.js'
import { type JobPlace, jobsLink } from '../jobs/job-place.js'
import { isListedState, type JobCounts, JobTabs } from '../jobs/job-tabs.js'
import { KeyBacklogs } from '../jobs/key-backlogs.js'
import { Failure } from '../parts/failure.js'
import { GROUP_COLUMNS, groupKey, TopicLink } from '../parts/group-summary.js'
import { type Column, Table } from '../parts/table.js'
import { Allowed, useMay } from '../permissions.js'
import type { GroupDetail, GroupStats, GroupStatsList, GroupTopic } from '../responses.js'
import { count, duration, rate, lagText } from '../text.js'
import { useResponse } from '../use-response.js'

const NAME: Column<GroupStats> = {
  name: 'Topic and group',
  isName: true,
  cell: ({ topic, group }) => (
    <a href={jobsLink({ topic: topic!, group })}>
      {topic} <small>{group}</small>
    </a>
  ),
  sortBy: ({ topic }) => topic,
}

/** Leads to the jobs of a group. The form also serves keys that may not list groups. */
export function Jobs() {
  return (
    <>
      <h1>Jobs</h1>
      <form
        class="fields"
        onSubmit={(event) => {
          event.preventDefault()
          const fields = Object.fromEntries(new FormData(event.currentTarget)) as Record<
            keyof JobPlace,
            string
          >
          location.hash = jobsLink({ topic: fields.topic.trim(), group: fields.group.trim() })
        }}
      >
        <label>
          Topic
          <input name="topic" required />
        </label>
        <label>
          Group
          <input name="group" defaultValue="workers" required />
        </label>
        <button class="main">Show jobs</button>
      </form>
      <Allowed to="listGroupStats">
        <JobGroups />
      </Allowed>
    </>
  )
}

function JobGroups() {
  const may = useMay()
  const { data, failure } = useResponse<GroupStatsList>('group-stats?kafka_groups=recent', 5000)
  return (
    <>
      <Failure failure={failure} />
      {data && (
        <Table
          caption="Groups with per-message acknowledgement"
          columns={[NAME, ...GROUP_COLUMNS]}
          rows={data.groups.filter(({ topic, ack }) => ack === 'each' && may('listJobs', topic!))}
          keyOf={groupKey}
          pageSize={50}
          sortedBy="Lag"
          nothing="No groups with per-message acknowledgement."
        />
      )}
    </>
  )
}

/** @param parts.view the name of a tab, or a job id */
export function JobsPage({
  view,
  messageKey,
  ...place
}: JobPlace & { readonly view: string; readonly messageKey: string }) {
  const { topic, group } = place
  const maySeeGroup = useMay()('getGroup')
  const { data } = useResponse<GroupDetail>(maySeeGroup ? at('groups', group) : undefined, 5000)
  const counts = useResponse<JobCounts>(at('topics', topic, 'job-counts') + query({ group }), 3000)
  const own = data?.topics.find((one) => one.topic === topic)
  const deadLetterTopic = own?.settings.dead_letter_topic ?? `${topic}.dead`
  const mayHaveKeys = !maySeeGroup || ['fair', 'key'].includes(own?.settings.order ?? '')
  return (
    <div class="jobs-page">
      <nav aria-label="Breadcrumb">
        <a href="#/jobs">Jobs</a> ›
      </nav>
      <h1>Jobs in {topic}</h1>
      <p>
        Topic: <TopicLink topic={topic} /> · Group:{' '}
        {maySeeGroup ? <a href={`#/${at('groups', group)}`}>{group}</a> : group}
        {own && ` · ${factsOf(own).join(' · ')}`}
      </p>
      <Allowed to="getJob" topic={topic}>
        <FindJob {...place} />
      </Allowed>
      <JobTabs
        {...place}
        view={view}
        messageKey={messageKey}
        counts={counts.failure === undefined ? counts.data : undefined}
        hasKeys={mayHaveKeys}
      />
      {view === 'keys' ? (
        <KeyBacklogs {...place} />
      ) : isListedState(view) ? (
        <JobList
          key={`${view}/${messageKey}`}
          {...place}
          state={view}
          messageKey={messageKey}
          onChange={counts.reload}
          deadLetterTopic={deadLetterTopic}
        />
      ) : (
        <JobDetail key={view} {...place} id={view} deadLetterTopic={deadLetterTopic} />
      )}
    </div>
  )
}

function factsOf({ paused, settings, ...lag }: GroupTopic): readonly string[] {
  const { order, key_concurrency, key_rate_limit, result_retention_ms } = settings
  return [
    ...(paused ? ['Paused'] : []),
    `Lag: ${lagText(lag)}`,
    ...(order === undefined ? [] : [`Order: ${order}`]),
    ...(key_concurrency === undefined ? [] : [`Concurrency per key: ${count(key_concurrency)}`]),
    ...(key_rate_limit === undefined ? [] : [`Rate per key: ${rate(key_rate_limit)} msg/s`]),
    ...(result_retention_ms === undefined ? [] : [`Result retention: ${duration(result_retention_ms)}`]),
  ]
}

function FindJob(place: JobPlace) {
  return (
    <form
      class="fields find-job"
      onSubmit={(event) => {
        event.preventDefault()
        const { by, text } = Object.fromEntries(new FormData(event.currentTarget)) as Record<
          'by' | 'text',
          string
        >
        location.hash = jobsLink(place, by === 'key' ? `key:${text}` : text.trim())
      }}
    >
      <select name="by" aria-label="Find by">
        <option value="id">Job id</option>
        <option value="key">Dedup key</option>
      </select>
      <input name="text" aria-label="Job id or dedup key" pattern=".*\S.*" spellcheck={false} required />
      <button>Find</button>
    </form>
  )
}
