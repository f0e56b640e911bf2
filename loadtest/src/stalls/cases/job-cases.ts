import type { Fields } from '../http-client.js'
import type { StallCase } from '../stall-case.js'
import { ALL, ALONE, http, LARGE } from './http-case.js'
import {
  active,
  backlog,
  completed,
  type Data,
  deadLettersOf,
  delayed,
  delayedWebhooks,
  erased,
  expired,
  failed,
  type Fixture,
  GROUP,
  headers,
  HOUR_MS,
  NEEDLE,
  prioritised,
  prioritisedBacklog,
  retrying,
  shared,
  STORED,
  waiting,
  webhooks,
  wide,
} from './topic-data.js'

const group = GROUP
const byId = (index: number, { ids }: Data): Fields => ({ group, job_id: ids[index % ids.length] })
const byKey = (index: number): Fields => ({ group, key: `key-${index}` })
const MAIL = { headers: { kind: 'mail' } }
const HALF = { total: ({ count }: Data) => Math.ceil(count / 2) }
const SEARCH = { total: () => 1, isScan: true }
const each = <Value>(
  table: Readonly<Record<string, Value>>,
  casesOf: (name: string, value: Value) => readonly StallCase[],
): StallCase[] => Object.entries(table).flatMap(([name, value]) => casesOf(name, value))
const stateOf = (name: string): string => (name === 'expired' ? 'failed' : name)

const reads: readonly StallCase[] = [
  ...each(STORED, (name, data) => [
    http(`getJob: ${name}`, data, byId, `job.state=${stateOf(name)}`),
    http(`listJobs: ${name}`, data, { group, state: stateOf(name), limit: 1000 }, 'jobs', LARGE),
  ]),
  http('getJob: large value', webhooks, byId, 'job.state=waiting'),
  http(
    'getJob: by dedup key',
    backlog,
    (index) => ({ group, job_id: `key:dedup-${10 * (index % 90)}` }),
    'job.state=waiting',
  ),
  http('getJobData: completed', STORED.completed, byId, 'message'),
  http('getJobData: delayed', STORED.delayed, byId, 'message'),
  http('getJobData: in a backlog', backlog, byId, 'message'),
  http('getJobData: large value', webhooks, byId, 'message'),
  http('getDelayedMessage', STORED.delayed, byId, 'message'),
  ...each<Fixture>({ completed: STORED.completed, delayed: STORED.delayed }, (name, data) => [
    http(
      `watchJobs: ${name}`,
      data,
      (index, { ids }) => ({
        group,
        jobs: ids.slice(index % 50, (index % 50) + 20).map((job_id) => ({ job_id })),
      }),
      'changes',
    ),
  ]),
  ...each<Fixture>(STORED, (name, data) => [
    http(`countJobs: ${name}`, data, { group }, `${stateOf(name)}.count`, { isScan: true }),
  ]),
  http('countJobs: many partitions', wide, { group }, 'waiting.count', ALL),
  http('listJobs: oldest of many partitions', wide, { group, order: 'oldest' }, 'jobs'),
  http('listJobs: newest of many partitions', wide, { group, order: 'newest' }, 'jobs'),
  http('listJobs: prioritised backlog', prioritisedBacklog, { group, state: 'waiting' }, 'jobs'),
  http('listJobs: in the order of delivery', prioritisedBacklog, { group, order: 'delivery' }, 'jobs'),
  http('listJobs: reverse delivery of many partitions', wide, { group, order: 'reverse-delivery' }, 'jobs'),
  http(
    'countJobs: by priority',
    prioritisedBacklog,
    { group, priorities: '-2147483648..2147483647,0,1..500' },
    'priorities.0.count',
    { isScan: true },
  ),
  http('listJobs: earliest finished', STORED.completed, { group, order: 'earliest-finished' }, 'jobs'),
  http('listJobs: several states', STORED.failed, { group, states: 'delayed,waiting,failed' }, 'jobs'),
  http(
    'listJobs: skip in a backlog',
    backlog,
    (_index, { count }) => ({ group, skip: Math.min(count - 1, 10_000) }),
    'jobs',
  ),
  http('listJobs: by age', STORED.completed, { group, order: 'finished', older_than_ms: 0 }, 'jobs'),
  ...each<Fixture>(
    { 'a backlog': backlog, 'large values': webhooks, 'delayed jobs': STORED.delayed },
    (name, data) => [
      http(`listJobs: data of ${name}`, data, { group, data: true, limit: 1000 }, 'jobs.*.data', LARGE),
    ],
  ),
  http('listJobs: by finish time', STORED.completed, { group, order: 'finished' }, 'jobs'),
  http(
    'listJobs: text in JSON inside JSON',
    webhooks,
    { group, text: NEEDLE, order: 'newest' },
    'jobs',
    SEARCH,
  ),
  http(
    'listJobs: text in large delayed jobs',
    delayedWebhooks,
    { group, state: 'delayed', text: NEEDLE },
    'jobs',
    SEARCH,
  ),
  http('listJobs: text in a backlog', backlog, { group, text: NEEDLE }, 'jobs', SEARCH),
  http('listJobs: search in JSON inside JSON', webhooks, { group, search: NEEDLE }, 'jobs', SEARCH),
  http('listJobs: search in a backlog', backlog, { group, search: NEEDLE }, 'jobs', SEARCH),
  http('listJobs: search by error', STORED.failed, { group, search: 'ECONNREFUSED' }, 'jobs'),
  http('listJobs: key in a backlog', backlog, { group, key: NEEDLE }, 'jobs', SEARCH),
  http('listJobs: dedup key in a backlog', backlog, { group, dedup_key: NEEDLE }, 'jobs', SEARCH),
  http(
    'listJobs: filter on many headers',
    headers,
    { group, filter: { headers: { kind: NEEDLE } } },
    'jobs',
    SEARCH,
  ),
  ...each<Fixture>({ failed: STORED.failed, delayed: STORED.delayed }, (state, data) => [
    http(`listJobs: text in ${state} jobs`, data, { group, state, text: '"index":77,' }, 'jobs', SEARCH),
    http(`listJobs: search in ${state} jobs`, data, { group, search: '"index":77,' }, 'jobs', SEARCH),
  ]),
]

const movable = shared(delayed)

const changes: readonly StallCase[] = [
  ...each({ waiting, retrying, delayed }, (name, data) => [
    http(`cancelJob: ${name}`, data, byId, 'job.state=cancelled'),
  ]),
  http('cancelJob: active', active, byId, 'job.state=cancelling'),
  http(
    'cancelJob: by force',
    active,
    (index, data) => ({ ...byId(index, data), force: true }),
    'job.state=cancelled',
  ),
  ...each({ retrying, failed, expired }, (name, data) => [http(`retryJob: ${name}`, data, byId, 'retried')]),
  ...each({ failed, expired }, (name, data) => [http(`discardJob: ${name}`, data, byId, 'discarded')]),
  http(
    'discardJob: completed',
    completed,
    (index, data) => ({ ...byId(index, data), states: ['completed'] }),
    'discarded',
  ),
  http(
    'rescheduleJob: delayed',
    movable,
    (index, data) => ({ ...byId(index, data), delay_ms: 2 * HOUR_MS }),
    'job.state=delayed',
  ),
  http('promoteJob: delayed', delayed, byId, 'job.job_id'),
  http('cancelScheduled: delayed', delayed, (index) => ({ schedule_id: `id-${index}` }), 'cancelled'),
  http(
    'publish: replaces a delayed job',
    movable,
    (index) => ({ message: 'new', delay_ms: HOUR_MS, schedule_id: `id-${index}` }),
    'job_id',
  ),
]

const bulk: readonly StallCase[] = [
  ...each({ waiting, retrying, delayed }, (name, data) => [
    http(`cancelJobs: all ${name}`, data, { group, all: true, states: [name] }, 'cancelled', {
      ...ALL,
      ...ALONE,
    }),
    http(`cancelJobs: ${name} by key`, data, byKey, 'cancelled'),
  ]),
  http('cancelJobs: all active', active, { group, all: true, states: ['active'] }, 'cancelling', {
    ...ALL,
    ...ALONE,
  }),
  http('cancelJobs: all prioritised', prioritised, { group, all: true }, 'cancelled', { ...ALL, ...ALONE }),
  http('cancelJobs: by filter', waiting, { group, filter: MAIL }, 'cancelled', { ...HALF, ...ALONE }),
  http('cancelJobs: dry run in a backlog', backlog, { group, all: true, dry_run: true }, 'cancelled', ALL),
  ...each({ retrying, failed, expired }, (name, data) => [
    http(`retryJobs: all ${name}`, data, { group, all: true }, 'retried', { ...ALL, ...ALONE }),
    http(`retryJobs: ${name} by key`, data, byKey, 'retried'),
  ]),
  http('retryJobs: failed by filter', failed, { group, filter: MAIL }, 'retried', { ...HALF, ...ALONE }),
  http('retryJobs: dry run', STORED.failed, { group, all: true, dry_run: true }, 'retried', ALL),
  ...each({ failed, expired }, (name, data) => [
    http(`discardJobs: all ${name}`, data, { group, all: true }, 'discarded', { ...ALL, ...ALONE }),
    http(`discardJobs: ${name} by key`, data, byKey, 'discarded'),
  ]),
  ...each({ retrying, delayed }, (name, data) => [
    http(`promoteJobs: all ${name}`, data, { group, all: true, states: [name] }, 'promoted', {
      ...ALL,
      ...ALONE,
    }),
  ]),
  http('cancelJobs: by age', waiting, { group, older_than_ms: 0 }, 'cancelled', { ...ALL, ...ALONE }),
  http('discardJobs: by age', failed, { group, older_than_ms: 0 }, 'discarded', { ...ALL, ...ALONE }),
  http(
    'discardJobs: all completed',
    completed,
    { group, all: true, states: ['completed'], return_jobs: true },
    'discarded',
    { ...ALL, ...ALONE },
  ),
  http(
    'discardJobs: completed beyond the newest',
    completed,
    (_index, one) => ({ group, states: ['completed'], keep: one.count - HALF.total(one) }),
    'discarded',
    { ...HALF, ...ALONE },
  ),
  http('discardJobs: dry run', STORED.failed, { group, all: true, dry_run: true }, 'discarded', ALL),
  ...(
    [
      ['cancelJobs', 'waiting', waiting, 'cancelled'],
      ['cancelJobs', 'delayed', delayed, 'cancelled'],
      ['retryJobs', 'failed', failed, 'retried'],
      ['discardJobs', 'failed', failed, 'discarded'],
    ] as const
  ).map(([operation, name, data, proof]) =>
    http(
      `${operation}: ${name} with a limit`,
      data,
      (_index, one) => ({ group, all: true, limit: HALF.total(one) }),
      proof,
      { ...HALF, ...ALONE },
    ),
  ),
  http(
    'cancelJobs: dry run by text in large delayed jobs',
    delayedWebhooks,
    { group, text: NEEDLE, dry_run: true },
    'cancelled',
    SEARCH,
  ),
  ...each({ text: { text: NEEDLE }, search: { search: NEEDLE } }, (name, search) => [
    http(
      `cancelJobs: dry run by ${name}`,
      webhooks,
      { group, ...search, dry_run: true },
      'cancelled',
      SEARCH,
    ),
  ]),
  ...each({ failed, expired }, (name, data) => [
    http(`redrive: ${name}`, deadLettersOf(data), { max_messages: 10_000 }, 'moved', ALONE),
  ]),
  http(
    'redrive: to the topic',
    deadLettersOf(failed),
    { to: 'topic', max_messages: 10_000 },
    'republished',
    ALONE,
  ),
  http('redrive: one dead letter', deadLettersOf(failed), (offset) => ({ offset }), 'moved'),
  http('redrive: dry run with erased messages', erased, { dry_run: true, max_messages: 10_000 }, 'moved'),
  http('discard', deadLettersOf(failed), (offset) => ({ offset }), 'topic'),
]

export const JOB_CASES = [...reads, ...changes, ...bulk]
