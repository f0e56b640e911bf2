import type { JobCounts, JobListOptions, JobStatus, Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { ALL_PRIORITIES, type PriorityRange } from '@sluice/domain'
import { InvalidArgumentError } from 'commander'
import { shortened } from '../../../terminal/text-table.js'
import { printRows, type RemoteContext, type RemoteFlags } from '../remote-command.js'
import { jobJson, listRows } from './job-text.js'
import { criteriaOf, type SearchFlags } from './search-options.js'

export const LISTED_STATES = [
  'delayed',
  'waiting',
  'active',
  'retrying',
  'completed',
  'failed',
  'cancelled',
] as const
const DEFAULT_STATES = ['active', 'retrying', 'failed'] as const
/** The orders that select their own states. */
const SELECTING_ORDERS = ['finished', 'earliest-finished', 'delivery', 'reverse-delivery']

export interface ListFlags extends RemoteFlags, SearchFlags {
  readonly group: string
  readonly limit: number
  readonly state?: JobListOptions['state']
  readonly order?: JobListOptions['order']
  readonly priority?: PriorityRange
}

export interface CountFlags extends RemoteFlags {
  readonly group: string
  readonly priorities?: readonly PriorityRange[]
}

export function parsePriorities(text: string): PriorityRange {
  const [, first, last = first] = /^(-?[0-9]+)(?:\.\.(-?[0-9]+))?$/.exec(text) ?? []
  const [min, max] = [Number(first), Number(last)]
  if (ALL_PRIORITIES.min <= min && min <= max && max <= ALL_PRIORITIES.max) return { min, max }
  throw new InvalidArgumentError('It must be a signed 32-bit integer, or an ascending range such as -10..-1.')
}

export async function listJobs(
  sluice: Sluice,
  topic: string,
  flags: ListFlags,
  context: RemoteContext,
): Promise<void> {
  const { group, limit, json, filter, dedupKey, text, search, olderThan, order, priority } = flags
  const criteria = { ...criteriaOf(flags), ...(priority && { priority }) }
  const isSearch =
    (filter ?? dedupKey ?? text ?? search ?? olderThan) !== undefined ||
    (order !== undefined && SELECTING_ORDERS.includes(order))
  const states = flags.state === undefined && !isSearch ? DEFAULT_STATES : [flags.state]
  // A job that changes its state between two requests is listed once, with the later state.
  const found = new Map<string, JobStatus>()
  const truncated: string[] = []
  for (const state of states) {
    let count = 0
    for await (const job of sluice.jobs(topic, { ...criteria, group, state, order })) {
      if (++count > limit) break
      found.set(job.id, job)
    }
    if (count > limit) truncated.push(state ?? 'matching')
  }
  const jobs = [...found.values()]
  const kind = isSearch ? 'matching' : (flags.state ?? 'active, retrying or failed')
  printRows(context, flags, {
    rows: jobs.length === 0 ? [[`No ${kind} jobs.`]] : listRows(jobs),
    response: { jobs: jobs.map(jobJson), has_more: truncated.length > 0 },
  })
  if (json !== true)
    for (const state of truncated) context.say(`There are more ${state} jobs. Raise --limit to list them.`)
}

export async function countJobs(
  sluice: Sluice,
  topic: string,
  flags: CountFlags,
  context: RemoteContext,
): Promise<void> {
  const { group, priorities } = flags
  const byPriority = priorities && (await sluice.countJobs(topic, { group, priorities }))
  const counts = byPriority ?? (await sluice.countJobs(topic, { group }))
  const prefixes = { exact: '', at_least: 'at least ', estimate: 'about ' }
  const textOf = ({ accuracy, count }: JobCounts['waiting']): string => `${prefixes[accuracy]}${count}`
  const rows = LISTED_STATES.map((state): string[] => [state, textOf(counts[state])])
  for (const [i, { min, max }] of priorities?.entries() ?? [])
    rows.push([
      `ready, priority ${min === max ? min : `${min}..${max}`}`,
      textOf(byPriority!.priorities![i]!),
    ])
  printRows(context, flags, { rows: [['state', 'jobs'], ...rows], response: counts })
}

export async function listKeys(
  sluice: Sluice,
  topic: string,
  flags: ListFlags,
  context: RemoteContext,
): Promise<void> {
  const query = new URLSearchParams({ group: flags.group, limit: String(flags.limit) }).toString()
  const response = await sluice.request('GET', `/topics/${encodeURIComponent(topic)}/keys?${query}`)
  const { keys, uncounted } = response as ResponseOf<'listKeys'>
  const rows = keys.map(({ key, key_base64, partition, waiting, active }) => [
    key_base64 === undefined ? shortened(key ?? '(no key)') : `${shortened(key_base64)} (base64)`,
    partition,
    String(waiting),
    String(active),
  ])
  printRows(context, flags, {
    rows: [['key', 'partition', 'waiting', 'active'], ...rows],
    response: { keys, uncounted },
  })
  if (flags.json !== true && uncounted > 0)
    context.say(`Waiting messages that are not yet counted by key: ${uncounted}.`)
}
