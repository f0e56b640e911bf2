import type { JobState } from '@sluice/client'
import { delay, invariant } from '@sluice/foundation'
import { joinGroup, type Leased } from '../api/group-member.js'
import { sluice } from '../fixture.js'

export const STATES = [
  'delayed',
  'waiting',
  'active',
  'retrying',
  'completed',
  'failed',
  'cancelled',
] as const
export type State = Extract<JobState, (typeof STATES)[number]>

/** Every queue has this many sample jobs in each state, whatever its size. */
export const SAMPLE_COUNT = 30
export const HOUR_MS = 3_600_000
const JOBS_PER_REQUEST = 1000
const FLUSHED_MS = 5000

/** A sample's key is also its dedup key or schedule id. Its value contains `sample`, as does its header `kind`. */
export interface Sample extends Pick<Leased, 'job_id'>, Partial<Pick<Leased, 'ack_id'>> {
  readonly key: string
  readonly index: number
}

export interface Queue {
  readonly topic: string
  readonly member: Awaited<ReturnType<typeof joinGroup>>
  /** Operations take samples from the end, because those with a `limit` change the first ones. */
  readonly samples: Readonly<Record<State, Sample[]>>
}

/** Describes the bulk of a queue's jobs. */
export interface Shape {
  readonly name: string
  readonly state: State
  /** The settings of the group. */
  readonly settings?: object
  /** Set if a worker can receive these jobs. */
  readonly isAvailable?: true
  /** Set if these jobs have failed, and block their keys. */
  readonly isParked?: true
  fill(queue: Queue, count: number): Promise<unknown>
}

type Options = (index: number) => { key?: string; priority?: number; delayMs?: number }

const ownKey: Options = (index) => ({ key: `job-${index}` })
const computedPriority: Options = (index) => ({ priority: 1 + ((index * 7919) % 100_003) })
const resultsOf = (jobs: readonly Leased[]): object => ({
  results: Object.fromEntries(jobs.map(({ ack_id }) => [ack_id, 'sent'])),
})
const BACKOFF = { delay_ms: HOUR_MS }
const FAILURE = { dead_letter: true, error: 'refused' }

export const SHAPES: readonly Shape[] = [
  { name: 'waiting jobs', state: 'waiting', isAvailable: true, fill: publish },
  {
    name: 'waiting jobs with computed priorities',
    state: 'waiting',
    isAvailable: true,
    fill: (queue, count) => publish(queue, count, computedPriority),
  },
  {
    name: 'waiting jobs that their keys block',
    state: 'waiting',
    settings: { order: 'key' },
    fill: async (queue, count) => {
      await publish(queue, count, (index) => ({ key: `active-${index % 5}` }))
      await queue.member.take()
    },
  },
  { name: 'completed jobs', state: 'completed', fill: (queue, count) => run(queue, count, 'ack') },
  {
    name: 'completed jobs with results, after an old job of low priority',
    state: 'completed',
    fill: async (queue, count) => {
      await publish(queue, 1, () => ({ priority: -1 }))
      await run(queue, count, 'ack', resultsOf)
    },
  },
  {
    name: 'completed jobs with results, and an old job that finished late',
    state: 'completed',
    fill: async (queue, count) => {
      await publish(queue, 1)
      const late = await queue.member.take(1)
      // The pauses end a segment of outcomes after every hundred jobs.
      for (let left = count; left > 0; left -= 100) {
        await delay(1000)
        await run(queue, 100, 'ack', resultsOf)
      }
      await queue.member.settle('ack', late, resultsOf(late))
    },
  },
  {
    name: 'completed jobs, after an old job that its key blocks',
    state: 'completed',
    settings: { order: 'key' },
    fill: async (queue, count) => {
      await publish(queue, 1, () => ({ key: 'active-0' }))
      await run(queue, count, 'ack', undefined, ownKey)
    },
  },
  {
    name: 'discarded jobs',
    // No operation may read them, so they must not count as a state that one scans.
    state: 'active',
    fill: (queue, count) => run(queue, count, 'ack', () => ({ discard: true })),
  },
  { name: 'failed jobs', state: 'failed', fill: (queue, count) => run(queue, count, 'nack', () => FAILURE) },
  {
    name: 'failed jobs that block their keys',
    state: 'failed',
    isParked: true,
    settings: { order: 'key', on_dead_letter: 'block' },
    fill: (queue, count) => run(queue, count, 'nack', () => FAILURE, ownKey),
  },
  {
    name: 'retrying jobs',
    state: 'retrying',
    // A lease in key order has one job, as it has when jobs fail one at a time.
    settings: { order: 'key' },
    fill: (queue, count) => run(queue, count, 'nack', () => BACKOFF, ownKey),
  },
  {
    name: 'delayed jobs',
    state: 'delayed',
    fill: (queue, count) => publish(queue, count, (index) => ({ delayMs: 2 * HOUR_MS + index })),
  },
  {
    name: 'cancelled jobs',
    state: 'cancelled',
    fill: async (queue, count) => {
      await publish(queue, count)
      await sluice.queue(queue.topic).cancelJobs({ filter: { headers: { kind: 'bulk' } } })
    },
  },
]

/** Creates a queue of one partition. The waiting samples follow the shape's jobs, and all other samples precede them. */
export async function createQueue(shape: Shape, count: number): Promise<Queue> {
  const topic = `jobs-${count}`
  await sluice.createTopic(topic, { partitions: 1, growth: 'off' })
  const member = await joinGroup(sluice, topic, { lease_ms: HOUR_MS, ...shape.settings })
  const deliver = async (state: State, route?: string, fields?: object): Promise<Sample[]> => {
    const samples = await publishSamples(topic, state)
    const jobs = await member.take()
    if (route !== undefined) await member.settle(route, jobs, fields)
    return samples.map((sample, i) => ({ ...sample, ack_id: jobs[i]!.ack_id }))
  }
  const cancelled = await publishSamples(topic, 'cancelled')
  await sluice.queue(topic).cancelJobs({ all: true })
  const samples = {
    cancelled,
    completed: await deliver('completed', 'ack'),
    failed: await deliver('failed', 'nack', FAILURE),
    retrying: await deliver('retrying', 'nack', BACKOFF),
    active: await deliver('active'),
    delayed: await publishSamples(topic, 'delayed'),
    waiting: [] as Sample[],
  }
  const queue = { topic, member, samples }
  await shape.fill(queue, count)
  samples.waiting = await publishSamples(topic, 'waiting')
  await delay(FLUSHED_MS)
  return queue
}

function publishSamples(topic: string, state: State): Promise<Sample[]> {
  return Promise.all(
    Array.from({ length: SAMPLE_COUNT }, async (_, index) => {
      const key = `${state}-${index}`
      const dedup = { dedupKey: key, dedupUntil: state === 'completed' ? 'removed' : 'window' } as const
      const options = state === 'delayed' ? { delayMs: HOUR_MS + index, scheduleId: key } : dedup
      const receipt = await sluice.publish(topic, 'sample', { key, headers: { kind: 'sample' }, ...options })
      return { key, index, job_id: sluice.job(receipt).id }
    }),
  )
}

async function publish({ topic }: Queue, count: number, optionsOf?: Options): Promise<void> {
  const [value, headers] = ['x'.repeat(100), { kind: 'bulk' }]
  for (let from = 0; from < count; from += JOBS_PER_REQUEST)
    await sluice.publishAll(
      topic,
      Array.from({ length: Math.min(count - from, JOBS_PER_REQUEST) }, (_, i) => ({
        value,
        headers,
        ...optionsOf?.(from + i),
      })),
    )
}

/** Publishes jobs, receives them, and settles them with an ack or a nack. */
async function run(
  queue: Queue,
  count: number,
  route: 'ack' | 'nack',
  fieldsOf?: (jobs: readonly Leased[]) => object,
  optionsOf?: Options,
): Promise<void> {
  await publish(queue, count, optionsOf)
  for (let left = count; left > 0;) {
    const jobs = await queue.member.take(Math.min(left, JOBS_PER_REQUEST))
    invariant(jobs.length > 0, 'the published jobs are available')
    await queue.member.settle(route, jobs, fieldsOf?.(jobs))
    left -= jobs.length
  }
}
