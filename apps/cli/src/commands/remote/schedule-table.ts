import type { ResponseOf } from '@sluice/contracts'
import { shortened } from '../../terminal/text-table.js'
import { JOB_FLAGS } from './job-option-flags.js'

export type Waiting = ResponseOf<'listScheduled'>['messages'][number] & { readonly topic?: string }

interface Column {
  readonly name: string
  readonly cell: (schedule: Waiting) => string | undefined
  /** The column is shown only if a schedule has this field. */
  readonly needs?: keyof Waiting
}

const COLUMNS: readonly Column[] = [
  { name: 'topic', cell: ({ topic }) => topic, needs: 'topic' },
  { name: 'id', cell: ({ schedule_id }) => schedule_id },
  { name: 'cron', cell: ({ cron }) => cron },
  { name: 'time zone', cell: ({ time_zone, every_ms }) => (every_ms === undefined ? time_zone : undefined) },
  { name: 'next tick', cell: nextTickOf },
  { name: 'value', cell: valueOf },
  { name: 'overlap', cell: ({ overlap = 'allow' }) => overlap, needs: 'overlap' },
  { name: 'group', cell: groupsOf, needs: 'overlap' },
  { name: 'set by', cell: setByOf, needs: 'set_by' },
  { name: 'start', cell: ({ start_at }) => timeOf(start_at), needs: 'start_at' },
  { name: 'end', cell: ({ end_at }) => timeOf(end_at), needs: 'end_at' },
  {
    name: 'ticks',
    cell: ({ tick_count = 0, limit }) => [tick_count, limit ?? []].flat().join(' of '),
    needs: 'limit',
  },
  { name: 'last run', cell: ({ last_run }) => timeOf(last_run?.published_at), needs: 'last_run' },
  { name: 'last job', cell: ({ last_run }) => last_run?.job_id, needs: 'last_run' },
]

export function scheduleRows(schedules: readonly Waiting[]): string[][] {
  const columns = COLUMNS.filter(({ needs }) => needs === undefined || schedules.some((one) => needs in one))
  return [
    columns.map(({ name }) => name),
    ...schedules.map((one) => columns.map(({ cell }) => cell(one) ?? '-')),
  ]
}

/** Returns a row for each field that a schedule has. Unlike the list, it shortens nothing. */
export function detailRows(schedule: Waiting): string[][] {
  const { message, message_base64, key, key_base64, headers = {}, missed, expires_in_ms } = schedule
  const columns = COLUMNS.filter(
    ({ name, needs }) => name !== 'value' && (needs === undefined || needs in schedule),
  )
  const rows: readonly (readonly [name: string, text: string | undefined])[] = [
    ...columns.map(({ name, cell }) => [name, cell(schedule)] as const),
    ['missed', missed],
    ['expires in', expires_in_ms?.toString().concat('ms')],
    ...JOB_FLAGS.map(
      ({ name, field, unit }) =>
        [name.replaceAll('-', ' '), schedule[field]?.toString().concat(unit)] as const,
    ),
    ['key', key],
    ['key (base64)', key_base64],
    ...Object.entries(headers).map(([name, text]) => ['header', `${name}=${text}`] as const),
    ['value', schedule.tombstone === true ? '(tombstone)' : message],
    ['value (base64)', message_base64],
  ]
  return rows.flatMap(([name, text]) => (text === undefined ? [] : [[name, text]]))
}

export function nextTickOf({ deliver_at, state = 'active' }: Pick<Waiting, 'deliver_at' | 'state'>): string {
  return state === 'active' ? timeOf(deliver_at)! : `(${state})`
}

function timeOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString()
}

function groupsOf({ group, awaited_groups = ['-'], unmatched }: Waiting): string {
  if (unmatched === true) return '(no filter matches)'
  if (awaited_groups.length > 0) return awaited_groups.join(', ')
  return group === undefined ? '(none exists)' : `${group} (does not exist)`
}

function setByOf({ set_by }: Waiting): string {
  const { name = '', status = 'active' } = set_by ?? {}
  return status === 'active' ? name : `${name} (${status})`
}

export function valueOf({ message }: Waiting): string {
  return shortened(message ?? '(binary)')
}
