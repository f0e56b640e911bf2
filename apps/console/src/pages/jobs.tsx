import type { ResponseOf } from '@sluice/contracts'
import { useState } from 'preact/hooks'
import { at, query } from '../api.js'
import { BullmqNotice, IsBullmq, queueOfSideTopic, useIsBullmq } from '../jobs/bullmq.js'
import { FindJobs } from '../jobs/find-jobs.js'
import { JobDetail } from '../jobs/job-detail.js'
import { JobList } from '../jobs/job-list.js'
import { ALL_STATES, DEFAULT_GROUP, type JobPlace, jobsLink } from '../jobs/job-place.js'
import type { JobSearch } from '../jobs/job-search.js'
import { CountNotes, isListedState, type JobCounts, JobTabs } from '../jobs/job-tabs.js'
import { KeyBacklogs } from '../jobs/key-backlogs.js'
import { MissingGroup } from '../jobs/missing-group.js'
import { Failure } from '../parts/failure.js'
import { GROUP_COLUMNS, groupKey, TopicLink } from '../parts/group-summary.js'
import { PauseGroup } from '../parts/pause-group.js'
import { type Column, numberColumn, Table } from '../parts/table.js'
import { Allowed, useMay } from '../permissions.js'
import type { GroupDetail, GroupStats, GroupStatsList, GroupTopic, TopicStats } from '../responses.js'
import { count, duration, rate, lagText } from '../text.js'
import { useResponse } from '../use-response.js'
import { Scheduled } from './scheduled.js'

type OwnGroup = ResponseOf<'getTopicGroup'>

const TOPIC_COLUMNS: readonly Column<TopicStats>[] = [
  {
    name: 'Topic',
    isName: true,
    cell: ({ topic }) => <a href={jobsLink({ topic, group: DEFAULT_GROUP }, 'waiting')}>{topic}</a>,
    sortBy: ({ topic }) => topic,
  },
  numberColumn('Messages', ({ messages }) => messages),
]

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
        class="fields job-place"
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
          <input name="group" defaultValue={DEFAULT_GROUP} required />
        </label>
        <button class="main">Show jobs</button>
      </form>
      <Allowed to="listGroupStats">
        <JobGroups />
      </Allowed>
      <Allowed to="listTopicStats">
        <TopicsWithoutGroups />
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

function TopicsWithoutGroups() {
  const may = useMay()
  const { data } = useResponse<{ readonly topics: readonly TopicStats[] }>('topic-stats', 5000)
  const topics = data?.topics ?? []
  const names = new Set<string | undefined>(topics.map(({ topic }) => topic))
  // The side topics of a BullMQ queue never have a group. Those of a deleted queue stay listed, because they are left over.
  const holdsJobs = (topic: string): boolean =>
    !topic.endsWith('.dead') && !names.has(queueOfSideTopic(topic))
  const rows = topics.filter(
    ({ topic, groups }) => groups === 0 && holdsJobs(topic) && may('listJobs', topic),
  )
  if (rows.length === 0) return null
  return (
    <section>
      <h2>No worker yet</h2>
      <Table
        caption="Topics without a group"
        columns={TOPIC_COLUMNS}
        rows={rows}
        keyOf={({ topic }) => topic}
        pageSize={50}
        sortedBy="Messages"
        nothing=""
      />
    </section>
  )
}

/** @param parts.view the name of a tab, or a job id */
export function JobsPage({
  view,
  search,
  ...place
}: JobPlace & { readonly view: string; readonly search: JobSearch | undefined }) {
  const { topic, group } = place
  const [reloadCount, setReloadCount] = useState(0)
  const isBullmq = useIsBullmq(place)
  const maySeeGroup = useMay()('getGroup')
  // Only the first route has the lag, but it needs the scope `view`.
  const { data, reload } = useResponse<GroupDetail | OwnGroup>(
    maySeeGroup ? at('groups', group) : at('topics', topic, 'groups', group),
    5000,
  )
  const counts = useResponse<JobCounts>(at('topics', topic, 'job-counts') + query({ group }), 3000)
  const own = data && 'topics' in data ? data.topics.find((one) => one.topic === topic) : data
  const deadLetterTopic = own?.settings.dead_letter_topic ?? `${topic}.dead`
  const hasKeys = ['fair', 'key'].includes(own?.settings.order ?? '')
  const isMissing = counts.failure?.code === 'GROUP_NOT_FOUND'
  const counted = counts.failure === undefined ? counts.data : undefined
  const heading = (
    <div class="jobs-heading">
      <h1>
        <TopicLink topic={topic} />
      </h1>
      <span>
        group {maySeeGroup && !isMissing ? <a href={`#/${at('groups', group)}`}>{group}</a> : group}
      </span>
      {own && <PauseGroup topic={own} onDone={reload} />}
    </div>
  )
  if (isMissing)
    return (
      <div class="jobs-page">
        {heading}
        <MissingGroup {...place} />
        <Scheduled topic={topic} />
      </div>
    )
  return (
    <div class="jobs-page">
      {heading}
      {own?.paused === true && (
        <p class="notice">This group is paused. Running jobs continue, but no others start.</p>
      )}
      {isBullmq && <BullmqNotice />}
      <JobTabs {...place} view={view} search={search} counts={counted} hasKeys={hasKeys} />
      <FindJobs
        key={JSON.stringify([search])}
        {...place}
        onRepeat={() => setReloadCount(reloadCount + 1)}
        search={search}
      />
      <IsBullmq.Provider value={isBullmq}>
        {view === 'keys' ? (
          <KeyBacklogs {...place} />
        ) : view === ALL_STATES || isListedState(view) ? (
          <JobList
            key={JSON.stringify([view, search, reloadCount])}
            {...place}
            state={view === ALL_STATES ? undefined : view}
            search={search}
            onChange={counts.reload}
            deadLetterTopic={deadLetterTopic}
          />
        ) : (
          <JobDetail key={view} {...place} id={view} deadLetterTopic={deadLetterTopic} />
        )}
      </IsBullmq.Provider>
      <CountNotes search={search} counts={counted} />
      {own && <p class="nothing">{factsOf(own).join(' · ')}</p>}
    </div>
  )
}

function factsOf(group: GroupTopic | OwnGroup): readonly string[] {
  const { order, key_concurrency, key_rate_limit, result_retention_ms } = group.settings
  return [
    ...('lag' in group ? [`Lag: ${lagText(group)}`] : []),
    ...(order === undefined ? [] : [`Order: ${order}`]),
    ...(key_concurrency === undefined ? [] : [`Concurrency per key: ${count(key_concurrency)}`]),
    ...(key_rate_limit === undefined ? [] : [`Rate per key: ${rate(key_rate_limit)} msg/s`]),
    ...(result_retention_ms === undefined ? [] : [`Result retention: ${duration(result_retention_ms)}`]),
  ]
}
