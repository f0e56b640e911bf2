import { useState } from 'preact/hooks'
import type { GroupDetail, GroupStats, GroupStatsList, GroupTopic } from '../responses.js'
import { at } from '../api.js'
import { jobsLink } from '../jobs/job-place.js'
import { Failure } from '../parts/failure.js'
import { Fold } from '../parts/fold.js'
import { GROUP_COLUMNS, groupKey, GroupSummary, TopicLink } from '../parts/group-summary.js'
import { KafkaGroupSection } from '../parts/kafka-group.js'
import { PauseGroup } from '../parts/pause-group.js'
import { Search } from '../parts/search.js'
import { type Column, Table } from '../parts/table.js'
import { Allowed } from '../permissions.js'
import { GroupControls } from '../settings/group-controls.js'
import { RetryDefaults } from '../settings/retry-defaults.js'
import { count, counted, lagText } from '../text.js'
import { useResponse } from '../use-response.js'

/** Only this selection is polled, because the full list can have tens of thousands of Kafka groups. */
const RECENT = 'kafka_groups=recent'

const COLUMNS: readonly Column<GroupStats>[] = [
  {
    name: 'Group',
    isName: true,
    cell: ({ group, protocol, topic }) => (
      <>
        <a href={`#/${at('groups', group)}`}>{group}</a>
        {protocol === 'kafka' ? <span class="badge">Kafka</span> : null}
        <small>
          <TopicLink topic={topic} />
        </small>
      </>
    ),
    sortBy: ({ group }) => group,
  },
  ...GROUP_COLUMNS,
]

function KafkaWarning({ data }: { readonly data: GroupStatsList | GroupDetail | undefined }) {
  if (data?.kafka_unavailable !== true) return null
  return <p role="status">Kafka groups may be missing, because a coordinator did not respond.</p>
}

/** Offers the Kafka groups that a response has left out. */
function MoreKafkaGroups({
  data,
  onSelect,
}: {
  readonly data: GroupStatsList
  readonly onSelect: (query: string) => void
}) {
  const { kafka_omitted: omitted, kafka_next: next } = data
  if (omitted === undefined && next === undefined) return null
  const query = next === undefined ? 'kafka_groups=all' : `kafka_after=${encodeURIComponent(next)}`
  return (
    <p>
      <button type="button" onClick={() => onSelect(query)}>
        {omitted === undefined
          ? 'Show the next Kafka groups'
          : `Load ${counted(omitted, 'more Kafka group')}`}
      </button>
    </p>
  )
}

export function Groups() {
  const [selection, setSelection] = useState(RECENT)
  const { data, failure } = useResponse<GroupStatsList>(
    `group-stats?${selection}`,
    selection === RECENT ? 5000 : undefined,
  )
  const [search, setSearch] = useState('')
  const all = data?.groups ?? []
  return (
    <>
      <h1>Consumer groups</h1>
      <Failure failure={failure} />
      <KafkaWarning data={data} />
      <Search placeholder="Group or topic name" onSearch={setSearch} />
      {data === undefined ? null : (
        <>
          <MoreKafkaGroups data={data} onSelect={setSelection} />
          <Table
            caption="Consumer groups"
            columns={COLUMNS}
            rows={all.filter(({ group, topic }) => `${group} ${topic ?? ''}`.toLowerCase().includes(search))}
            keyOf={groupKey}
            pageSize={50}
            sortedBy="Lag"
            nothing={
              all.length === 0
                ? 'No consumer groups yet. Register a consumer with a group name to create one.'
                : 'No groups match your search.'
            }
          />
          <Allowed to="changeSettings">
            <Fold kind="panel" summary="Edit the default retry settings">
              <RetryDefaults />
            </Fold>
          </Allowed>
        </>
      )}
    </>
  )
}

type Position = GroupTopic['partitions'][number]

const POSITIONS: readonly Column<Position>[] = [
  { name: 'Partition', cell: ({ partition }) => partition },
  { name: 'Current offset', isNumber: true, cell: ({ cursor }) => count(cursor) },
  { name: 'End offset', isNumber: true, cell: ({ end }) => count(end) },
  { name: 'Lag', isNumber: true, cell: lagText },
]

export function GroupPage({ name }: { readonly name: string }) {
  const { data, failure, reload } = useResponse<GroupDetail>(at('groups', name), 2000)
  return (
    <>
      <nav aria-label="Breadcrumb">
        <a href="#/groups">Consumer groups</a> ›
      </nav>
      <h1>{name}</h1>
      <Failure failure={failure} />
      <KafkaWarning data={data} />
      <GroupSummary name={name} />
      {data?.topics.map((topic) => (
        <section key={topic.topic}>
          <h2>
            <a href={`#/${at('topics', topic.topic)}`}>{topic.topic}</a>: lag {lagText(topic)}
          </h2>
          {topic.settings.filter && (
            <p>
              Filter: <code class="wraps">{JSON.stringify(topic.settings.filter)}</code>
            </p>
          )}
          {topic.ack === 'each' && (
            <Allowed to="listJobs" topic={topic.topic}>
              <p>
                <a href={jobsLink({ topic: topic.topic, group: name })}>Jobs by state</a>
              </p>
            </Allowed>
          )}
          <Table
            caption={`Offsets in ${topic.topic}`}
            columns={[...POSITIONS, ...readerColumn(topic)]}
            rows={topic.partitions}
            keyOf={({ partition }) => partition}
            nothing="No partitions."
          />
          <PauseGroup topic={topic} onDone={reload} />
          <GroupControls group={name} topic={topic} onDone={reload} />
        </section>
      ))}
      {data?.kafka_group && <KafkaGroupSection group={data.kafka_group} onDone={reload} />}
    </>
  )
}

function readerColumn({ members }: GroupTopic): readonly Column<Position>[] {
  if (members === undefined) return []
  const readerOf = new Map(
    members.flatMap(({ member, partitions }) => partitions.map((one) => [one, member])),
  )
  return [{ name: 'Assigned to', cell: ({ partition }) => readerOf.get(partition) ?? 'unassigned' }]
}
