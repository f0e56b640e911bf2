import { API } from '@sluice/contracts'
import { sluice } from '../fixture.js'
import {
  HOUR_MS,
  type Queue,
  type Sample,
  SAMPLE_COUNT,
  type Shape,
  type State,
  STATES,
} from './queue-shapes.js'
import type { Work } from './work-meter.js'

type OperationId = keyof typeof API
type Fields = Readonly<Record<string, unknown>>

/** One use of a job operation. It must be able to run twice on a queue. */
export interface JobCase {
  readonly name: string
  readonly operation: OperationId
  /** Returns true if it may read each of the shape's jobs, as the manual says of searches and dry runs. */
  readonly scans?: (shape: Shape) => boolean
  /** Raises the amounts below which work is not compared, if the operation has a fixed cost that the small queue cannot reach. */
  readonly workMin?: Partial<Work>
  readonly appliesTo?: (shape: Shape) => boolean
  /** Returns how many jobs it has returned or changed. */
  run(queue: Queue): Promise<number>
}

/** A page has room for more than the samples, so a list of any state but the shape's must pass the whole queue. */
const PAGE = SAMPLE_COUNT + 10
/** The status of a job takes three to seven lookups, depending on whether the leader has filed it. */
const PAGE_WORK = { indexEntries: 4 * PAGE }
const FINAL_STATES = ['completed', 'failed', 'cancelled'] as const
const SEARCHES = {
  filter: { filter: { headers: { kind: 'sample' } } },
  text: { text: 'sample' },
  search: { search: 'sample' },
}
/** The response's field with the number of changed jobs, and the states that the operation selects. */
const BULK_OPERATIONS = [
  ['cancelJobs', 'cancelled', ['delayed', 'waiting', 'retrying']],
  ['retryJobs', 'retried', ['retrying', 'failed']],
  ['discardJobs', 'discarded', ['failed']],
  ['promoteJobs', 'promoted', ['delayed', 'retrying']],
] as const

const reads: readonly JobCase[] = [
  ...STATES.flatMap((state) => [
    read('getJob', state, ({ job_id }) => ({ job_id }), `"state":"${state}"`),
    read('getJobData', state, ({ job_id }) => ({ job_id }), '"message":"sample"'),
    read('watchJobs', state, ({ job_id }) => ({ jobs: [{ job_id }] }), `"state":"${state}"`),
  ]),
  {
    ...read('getJob', 'waiting', ({ key }) => ({ job_id: `key:${key}` }), '"waiting"'),
    name: 'getJob: by key',
  },
  read('getDelayedMessage', 'delayed', ({ job_id }) => ({ job_id }), '"message":"sample"'),
  read('listScheduled', 'delayed', () => ({ limit: PAGE }), 'delayed-0'),
  {
    name: 'countJobs',
    operation: 'countJobs',
    run: async ({ topic }) => {
      const counts = await sluice.countJobs(topic)
      return Number(
        counts.active.count === SAMPLE_COUNT && STATES.every((state) => counts[state].accuracy === 'exact'),
      )
    },
  },
  {
    ...read('countJobs', 'waiting', () => ({ priorities: '0,1..200000' }), '"priorities":[{"count":'),
    name: 'countJobs: by priority',
    appliesTo: hasPriorities,
  },
]

const lists: readonly JobCase[] = [
  ...['partition', 'oldest', 'newest'].flatMap((order) => [
    list(`all states, ${order}`, { order }),
    ...STATES.filter((state) => state !== 'delayed' || order !== 'newest').map((state) =>
      list(`${state}, ${order}`, { state, order }, passedBy(state)),
    ),
  ]),
  ...['delivery', 'reverse-delivery']
    .flatMap((order) => [
      list(`waiting, ${order}`, { order }),
      list(`waiting and retrying, ${order}`, { states: 'waiting,retrying', order }),
      { ...list(`one priority, ${order}`, { order, priority: 0 }), appliesTo: hasPriorities },
    ])
    // Each job of a page can be in another batch, and the small queue has only one.
    .map((one) => ({ ...one, workMin: { ...PAGE_WORK, readBytes: 1_000_000 } })),
  ...FINAL_STATES.flatMap((state) =>
    ['finished', 'earliest-finished'].map((order) => ({ state, order })),
  ).map(({ state, order }) => ({
    ...list(`${state}, ${order}`, { state, order }),
    // Failed jobs that block their keys have no index by time.
    scans: (shape: Shape) =>
      passedBy(state).includes(shape.state) || (state === 'failed' && shape.isParked === true),
    // A ranking reads whole segments of up to 256 KiB of outcomes, and the earliest one is full.
    workMin: { taskSteps: order === 'finished' ? 2000 : 5000, indexEntries: 2000 },
  })),
  list('several states', { states: 'waiting,active,failed' }),
  list('with data', { state: 'waiting', data: true }),
  list('with a skip', { state: 'waiting', skip: 5 }),
  list('by age', { state: 'waiting', older_than_ms: 0 }),
  ...STATES.map((state) =>
    list(`${state}, by key`, { state, key: `${state}-${SAMPLE_COUNT - 1}` }, [state, ...passedBy(state)]),
  ),
  ...Object.entries({ ...SEARCHES, dedup_key: { dedup_key: 'waiting-0' } }).map(([name, search]) =>
    list(`waiting, by ${name}`, { state: 'waiting', ...search }, ['waiting']),
  ),
]

const dryRuns: readonly JobCase[] = BULK_OPERATIONS.flatMap(([operation, field, states]) =>
  states.map((state) => ({
    ...bulk(operation, `dry run, ${state}`, field, () => ({ states: [state], all: true, dry_run: true })),
    scans: jobsIn([state]),
  })),
)

const changes: readonly JobCase[] = [
  ...(['waiting', 'retrying', 'delayed'] as const).map((state) =>
    change('cancelJob', state, byId, '"state":"cancelled"'),
  ),
  change('cancelJob', 'active', byId, '"state":"cancelling"'),
  {
    ...change('cancelJob', 'active', (job) => ({ ...byId(job), force: true }), '"state":"cancelled"'),
    name: 'cancelJob: active, by force',
  },
  change('retryJob', 'retrying', byId, '"retried":true'),
  change('retryJob', 'failed', byId, '"retried":true'),
  change('discardJob', 'failed', byId, '"discarded":true'),
  change('discardJob', 'completed', (job) => ({ ...byId(job), states: ['completed'] }), '"discarded":true'),
  {
    ...change(
      'acknowledge',
      'active',
      (job, queue) => ({ ...byAckId(job, queue), discard: true }),
      '"acknowledged":1',
    ),
    name: 'acknowledge: with a discard',
  },
  {
    ...bulk('discardJobs', 'the earliest completed job beyond the newest', 'discarded', () => ({
      states: ['completed'],
      keep: 5,
      order: 'earliest-finished',
      limit: 1,
    })),
    // It ranks from both ends, and a ranking reads whole segments of up to 256 KiB of outcomes.
    workMin: { taskSteps: 4000, indexEntries: 4000 },
  },
  change('rescheduleJob', 'delayed', (job) => ({ ...byId(job), delay_ms: 9 * HOUR_MS }), '"state":"delayed"'),
  change('promoteJob', 'delayed', byId, '"job_id"'),
  change('cancelScheduled', 'delayed', ({ key }) => ({ schedule_id: key }), '"cancelled":true'),
  change('redrive', 'failed', byDeadLetter, '"moved":1'),
  change('discard', 'failed', byDeadLetter, '"left"'),
  change('extend', 'active', byAckId, '"extended":1'),
  change('acknowledge', 'active', byAckId, '"acknowledged":1'),
  change('nack', 'active', byAckId, '"returned":1'),
  change('release', 'active', byAckId, '"released":1'),
  ...BULK_OPERATIONS.flatMap(([operation, field, states]) =>
    states.flatMap((state) => [
      bulk(operation, `${state}, with a limit`, field, () => ({ states: [state], all: true, limit: 1 })),
      {
        ...bulk(operation, `${state}, by key`, field, ({ samples }) => ({
          states: [state],
          key: samples[state].pop()!.key,
        })),
        scans: jobsIn([state]),
      },
    ]),
  ),
  {
    name: 'publish: a unique job',
    operation: 'publish',
    run: async ({ topic, samples }) => {
      const dedupKey = `after-${samples.completed.pop()!.key}`
      return Number(!(await sluice.publish(topic, 'new', { dedupKey, dedupUntil: 'finished' })).duplicate)
    },
  },
  {
    name: 'publish: the duplicate of a completed job',
    operation: 'publish',
    run: async ({ topic, samples }) => {
      const dedupKey = samples.completed.at(-1)!.key
      return Number((await sluice.publish(topic, 'new', { dedupKey, dedupUntil: 'removed' })).duplicate)
    },
  },
  {
    name: 'consume: one job',
    operation: 'consumeByBody',
    run: async ({ member }) => (await member.take(1)).length,
  },
  {
    name: 'consume: a part of the backlog',
    operation: 'consumeByBody',
    appliesTo: ({ isAvailable }) => isAvailable === true,
    run: async ({ member }) => {
      let count = 0
      while (count < 400) {
        const jobs = await member.take(Math.min(400 - count, 50))
        await member.settle('ack', jobs)
        count += jobs.length
      }
      return count
    },
  },
]

/** The cases run in this order, so those that only read see every sample. */
export const CASES = [...reads, ...lists, ...dryRuns, ...changes]

/** An ordinary ack stores nothing, so a list of completed jobs reads the failed ones between them. */
function passedBy(state: State): readonly State[] {
  return state === 'completed' ? ['failed'] : []
}

function hasPriorities({ settings }: Shape): boolean {
  return settings === undefined
}

function jobsIn(states: readonly State[]): (shape: Shape) => boolean {
  return ({ state }) => states.includes(state)
}

function byId({ job_id }: Sample): Fields {
  return { job_id }
}

function byAckId({ ack_id }: Sample, { member }: Queue): Fields {
  return { consumer_id: member.consumer_id, ack_ids: [ack_id] }
}

function byDeadLetter({ index }: Sample, { member }: Queue): Fields {
  const { dead_letter_topic } = member.response['settings'] as Fields
  return { topic: dead_letter_topic, offset: index }
}

/** @param proof a part of the response's JSON */
function read(
  operation: OperationId,
  state: State,
  fieldsOf: (sample: Sample, queue: Queue) => Fields,
  proof: string,
  choose = (samples: Sample[]): Sample => samples.at(-1)!,
): JobCase {
  return {
    name: `${operation}: ${state}`,
    operation,
    run: async (queue) => {
      const fields = fieldsOf(choose(queue.samples[state]), queue)
      return Number(JSON.stringify(await send(operation, { topic: queue.topic, ...fields })).includes(proof))
    },
  }
}

/** Like `read`, but uses up its sample. */
function change(...[operation, state, fieldsOf, proof]: Parameters<typeof read>): JobCase {
  return read(operation, state, fieldsOf, proof, (samples) => samples.pop()!)
}

/** Follows the cursor until it has a full page, as the client library does. */
function list(name: string, fields: Fields, scanned: readonly State[] = []): JobCase {
  const run = async ({ topic }: Queue): Promise<number> => {
    let count = 0
    let after: unknown
    do {
      const { jobs, next } = await send('listJobs', { topic, ...fields, limit: PAGE - count, after })
      count += (jobs as readonly unknown[]).length
      after = next
    } while (after !== undefined && count < PAGE)
    return count
  }
  return { name: `listJobs: ${name}`, operation: 'listJobs', scans: jobsIn(scanned), workMin: PAGE_WORK, run }
}

/** Follows the cursor to the operation's end. */
function bulk(
  operation: OperationId,
  name: string,
  field: string,
  fieldsOf: (queue: Queue) => Fields,
): JobCase {
  const run = async (queue: Queue): Promise<number> => {
    const fields = { topic: queue.topic, ...fieldsOf(queue) }
    let count = 0
    let after: unknown
    do {
      const response = await send(operation, { ...fields, after })
      count += response[field] as number
      after = response['next']
    } while (after !== undefined)
    return count
  }
  return { name: `${operation}: ${name}`, operation, run }
}

/** @param fields the path parameters, together with the query or the body */
function send(operation: OperationId, fields: Fields): Promise<Fields> {
  const { method, path: template, request } = API[operation]
  const textOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value))
  const path = template.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
    encodeURIComponent(textOf(fields[name])),
  )
  const rest = Object.entries(fields).filter(
    ([name, value]) => value !== undefined && !template.includes(`{${name}}`),
  )
  if (request.bodies !== undefined) return sluice.request(method, path, Object.fromEntries(rest))
  const query = new URLSearchParams(rest.map(([name, value]): [string, string] => [name, textOf(value)]))
  return sluice.request(method, `${path}?${query.toString()}`)
}
