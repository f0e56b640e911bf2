import { at, query } from '../api.js'
import type { GroupStats, GroupStatsList } from '../responses.js'
import { age, count, moment, rate, lagText } from '../text.js'
import { useResponse } from '../use-response.js'
import { Problems } from './problems.js'
import { type Column, numberColumn, Table } from './table.js'

export const GROUP_COLUMNS: readonly Column<GroupStats>[] = [
  { name: 'State', cell: (group) => <State group={group} />, sortBy: stateOf },
  { name: 'Lag', isNumber: true, cell: lagText, sortBy: ({ lag }) => lag },
  numberColumn('Oldest', ({ oldest_age_ms }) => oldest_age_ms, age),
  {
    name: 'Members',
    isNumber: true,
    cell: ({ members }) =>
      members === null ? (
        <abbr title="At least one. The members of this group are anonymous.">1+</abbr>
      ) : (
        count(members)
      ),
    sortBy: ({ members }) => members ?? 1,
  },
  numberColumn('msg/s', ({ consume_rate }) => consume_rate, rate),
  numberColumn('Active', ({ in_flight }) => in_flight),
  numberColumn('Retrying', ({ backing_off }) => backing_off),
  {
    name: 'Failed',
    isNumber: true,
    cell: ({ dead_letters: dead, dead_letter_topic: topic }) =>
      topic === null || dead === 0 ? count(dead) : <a href={`#/${at('topics', topic)}`}>{count(dead)}</a>,
    sortBy: ({ dead_letters }) => dead_letters,
  },
]

const TOPIC: Column<GroupStats> = {
  name: 'Topic',
  isName: true,
  cell: ({ topic }) => <TopicLink topic={topic} />,
}

const LAST_REQUEST: Column<GroupStats> = {
  name: 'Last request',
  cell: ({ last_seen_at: time }) => (time === null ? '–' : moment(time).slice(0, -4)),
}

export function TopicLink({ topic }: { readonly topic: string | null }) {
  return topic === null ? <>no topic</> : <a href={`#/${at('topics', topic)}`}>{topic}</a>
}

export function groupKey({ protocol, group, topic }: GroupStats): string {
  return `${protocol}/${topic ?? ''}/${group}`
}

export function GroupSummary({ name }: { readonly name: string }) {
  const { data } = useResponse<GroupStatsList>(`group-stats${query({ group: name })}`, 2000)
  if (data === undefined || data.groups.length === 0) return null
  // Several topics of a group can share a dead-letter topic.
  const problems = new Map(
    data.groups.flatMap((one) => one.problems).map((one) => [one.summary + one.detail, one]),
  )
  return (
    <>
      <Problems problems={[...problems.values()]} />
      <Table
        caption="Status"
        columns={[TOPIC, ...GROUP_COLUMNS, LAST_REQUEST]}
        rows={data.groups}
        keyOf={groupKey}
        nothing=""
      />
    </>
  )
}

function State({ group }: { readonly group: GroupStats }) {
  const severity = group.problems.find((problem) => problem.group !== undefined)?.severity
  return <span class={`badge ${severity ?? (group.state === 'active' ? 'good' : '')}`}>{stateOf(group)}</span>
}

function stateOf({ state, problems }: GroupStats): string {
  if (state !== 'active') return state
  if (problems.some(({ kind }) => kind === 'group_failing')) return 'failing'
  if (problems.some(({ kind }) => kind === 'handler_hung')) return 'handler hung'
  if (problems.some(({ kind }) => kind === 'group_stalled')) return 'stalled'
  return problems.some(({ kind }) => kind === 'lag_growing') ? 'lag growing' : state
}
