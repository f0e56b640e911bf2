import { expect, test } from '@jest/globals'
import type { BulkDiscardOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice as command } from '../command.js'
import { cluster, onCleanup, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'
import { countOf, listed } from './queries.js'

const WAIT_MS = 120_000
const states = ['completed'] as const

useCluster({ client: { timeoutMs: WAIT_MS }, topics: { prefix: 'ranked', partitions: 3 } })

const discard = (options: BulkDiscardOptions) => sluice.queue(topic).discardJobs(options)
const send = (body: object) => sluice.request('POST', `/topics/${topic}/discard-jobs`, { states, ...body })
const idsOf = (jobs: readonly { readonly id: string }[] = []) => jobs.map(({ id }) => id)
const earliest = async () => idsOf(await listed(topic, { order: 'earliest-finished' }))

type Ending = 'stored' | 'acked' | 'failed'

/** Publishes jobs to all partitions, and finishes them in batches that share a finish time, the last published first. */
async function finish(count: number, endingOf: (batch: number) => Ending, batchSize = 7) {
  const member = await joinGroup(sluice, topic, { deliveries_max: 1, lease_ms: 600_000 })
  await sluice.publishAll(
    topic,
    Array.from({ length: count }, (_, i) => ({
      value: String(i),
      key: `key-${i % 10}`,
      dedupKey: `job-${i}`,
    })),
  )
  const jobs: Leased[] = []
  while (jobs.length < count) jobs.push(...(await member.take()))
  jobs.sort((a, b) => Number(b.message) - Number(a.message))
  for (let batch = 0; batch * batchSize < count; batch++) {
    const some = jobs.slice(batch * batchSize, (batch + 1) * batchSize)
    const ending = endingOf(batch)
    await member.settle(
      ending === 'failed' ? 'nack' : 'ack',
      some,
      ending === 'stored' ? { results: {} } : {},
    )
  }
  await eventually(async () => expect(await earliest()).toHaveLength(count), WAIT_MS)
  return member
}

const MIXES: readonly [string, (batch: number) => Ending][] = [
  ['have results', () => 'stored'],
  ['have ordinary acks', () => 'acked'],
  ['have results and failures', (batch) => (batch % 2 === 0 ? 'stored' : 'failed')],
]

test.each(MIXES)(
  'of jobs that %s, a limit takes the earliest, and keep spares the latest',
  async (_, endingOf) => {
    await finish(100, endingOf)
    const all = await earliest()
    const both = { states: ['completed', 'failed'], returnJobs: true } as const

    const counted = await discard({ ...both, keep: 40, dryRun: true })
    const first = await discard({ ...both, all: true, order: 'earliest-finished', limit: 10 })
    const limited = await discard({ ...both, keep: 85, order: 'earliest-finished', limit: 10 })
    const rest = await discard({ ...both, keep: 12 })

    expect(idsOf(counted.jobs)).toEqual(all.slice(0, 60))
    expect([first, limited, rest].map(({ jobs }) => idsOf(jobs))).toEqual([
      all.slice(0, 10),
      all.slice(10, 15),
      all.slice(15, 88),
    ])
    expect([rest.discarded, rest.jobs![0]!.dedupKey]).toEqual([73, expect.stringMatching(/^job-/)])
    expect(await earliest()).toEqual(all.slice(88))
    expect(await discard({ ...both, keep: 12 })).toEqual({ discarded: 0, skipped: 0, jobs: [] })
  },
)

test.each([3, 20, 40])(
  'keep: %i spares that many ordinary acks beside the jobs with a finish time',
  async (keep) => {
    await finish(60, (batch) => (['stored', 'failed'] as const)[batch] ?? 'acked')
    const all = await earliest()
    const [acked, timed] = [all.slice(0, 46), all.slice(46)]
    const { jobs } = await discard({ states: ['completed', 'failed'], keep, returnJobs: true })
    expect(idsOf(jobs)).toEqual([...acked.slice(0, -keep), ...timed.slice(0, -keep)])
    expect(await earliest()).toEqual([...acked.slice(-keep), ...timed.slice(-keep)])
  },
)

test.each([...MIXES, ['have either', (batch) => (batch % 2 === 0 ? 'stored' : 'acked')]])(
  'of jobs that %s, keep selects the same ones if each step takes a request of its own',
  async (_, endingOf) => {
    await finish(60, endingOf)
    const options = { states: ['completed', 'failed'], keep: 10, returnJobs: true } as const
    const selected = idsOf((await discard({ ...options, dryRun: true })).jobs)
    const { brokers, readManagers } = cluster.simulated
    for (const from of brokers)
      for (const to of readManagers)
        onCleanup(currentWorld().network.impair(from.name, to.name, { delayMs: 550 }))

    expect(selected.length).toBeGreaterThanOrEqual(40)
    expect(idsOf((await discard({ ...options, dryRun: true })).jobs)).toEqual(selected)
    expect(idsOf((await discard(options)).jobs)).toEqual(selected)
  },
)

test('without states, keep discards only failed jobs', async () => {
  await finish(28, (batch) => (batch % 2 === 0 ? 'failed' : 'stored'))
  expect(await discard({ keep: 4 })).toEqual({ discarded: 10, skipped: 0 })
  expect([await countOf('failed'), await countOf('completed')]).toEqual([4, 14])
})

test('keep counts only the jobs that match the search', async () => {
  await finish(100, () => 'stored')
  expect((await discard({ states, key: 'key-3', keep: 2 })).discarded).toBe(8)
  expect(await listed(topic, { key: 'key-3' })).toHaveLength(2)
})

test('age counts from the finish time, also after an ordinary ack', async () => {
  const member = await joinGroup(sluice, topic, { lease_ms: 600_000 })
  const ack = async (value: string, more = {}, pauseMs = 0) => {
    await sluice.publish(topic, value)
    const jobs = await member.take()
    await delay(pauseMs)
    await member.settle('ack', jobs, more)
    return jobs[0]!.job_id
  }
  const old = [await ack('old'), await ack('old result', { results: {} })]
  await sluice.publish(topic, 'late')
  const late = await member.take()
  await ack('late result', { results: {} }, 10_000)
  await member.settle('ack', late)
  await ack('young')

  expect(idsOf((await discard({ states, olderThanMs: 5000, returnJobs: true })).jobs)).toEqual(old)
  expect(await countOf('completed')).toBe(3)
  expect((await discard({ states, olderThanMs: 0 })).discarded).toBe(3)
})

test('after an ordinary ack, the timestamp of the message does not decide the age', async () => {
  const member = await joinGroup(sluice, topic)
  for (const timestamp of [1000, Date.now() + 600_000]) {
    await sluice.publish(topic, 'job', { timestamp })
    await member.settle('ack', await member.take())
  }
  expect((await discard({ states, finishedBy: Date.now() - 5000 })).discarded).toBe(0)
  await delay(6000)
  expect((await discard({ states, finishedBy: Date.now() - 5000 })).discarded).toBe(2)
})

test('after a restart, a job with an ordinary ack is not discarded early, but eventually', async () => {
  await finish(6, () => 'acked')
  const finishedBy = Date.now() - 5000
  cluster.losePower()
  await cluster.up()
  await earliest()

  expect((await discard({ states, finishedBy })).discarded).toBe(0)
  await delay(10_000)
  expect((await discard({ states, olderThanMs: 5000 })).discarded).toBe(6)
})

test('a successor ages the ordinary acks of the group that it has replaced', async () => {
  await delay(10_000)
  await finish(6, () => 'acked')
  const queue = sluice.queue(topic, { group: 'successor' })
  await queue.create({ from: { group: 'workers' } })

  expect((await queue.discardJobs({ states, olderThanMs: 8000 })).discarded).toBe(0)
  await delay(10_000)
  expect((await queue.discardJobs({ states, olderThanMs: 8000 })).discarded).toBe(6)
})

test('a page by age does not discard a job that has had another ordinary ack since', async () => {
  const member = await finish(6, () => 'acked')
  await delay(10_000)
  const { next: after } = await send({ older_than_ms: 5000 })
  await sluice.request('POST', '/consumer/seek', { topic, consumer_id: member.consumer_id, to: 'earliest' })
  for (let count = 0; count < 6;) {
    const jobs = await member.take()
    count += jobs.length
    await member.settle('ack', jobs)
  }

  expect(await send({ older_than_ms: 5000, after })).toMatchObject({ discarded: 0 })
})

test.each<[string, (i: number) => number]>([
  ['the last one is old', (i) => (i === 29 ? 1000 : Date.now())],
  ['they descend', (i) => Date.now() - 1000 * i],
  ['they are scattered', (i) => Date.now() - 1000 * ((i * 7) % 11)],
])('keep spares exactly that many ordinary acks, whatever their timestamps: %s', async (_, timestampOf) => {
  const member = await joinGroup(sluice, topic)
  for (let i = 0; i < 30; i++) {
    await sluice.publish(topic, String(i), { key: `key-${i % 10}`, timestamp: timestampOf(i) })
    await member.settle('ack', await member.take())
  }
  const latest = async () => idsOf(await listed(topic, { order: 'finished' }))
  const all = await latest()

  for (const keep of [29, 25, 5]) {
    await discard({ states, keep })
    expect(await latest()).toEqual(all.slice(0, keep))
  }
})

test.each(MIXES.slice(0, 2))(
  'concurrent calls for jobs that %s discard each once, and none of the newest',
  async (_, endingOf) => {
    await finish(2200, endingOf, 500)
    const all = await earliest()

    const results = await Promise.all([1, 2, 3].map(() => discard({ states, keep: 1050, returnJobs: true })))

    expect(results.flatMap(({ jobs }) => idsOf(jobs)).sort()).toEqual(all.slice(0, 1150).sort())
    expect(await earliest()).toEqual(all.slice(1150))
  },
)

test('a resent request reports the same jobs and discards no others, also after a failover', async () => {
  await finish(28, (batch) => (batch % 2 === 0 ? 'failed' : 'stored'))
  const body = { states: ['completed', 'failed'], all: true, limit: 10, return_jobs: true }
  const { next: after } = await send(body)

  // The deletion of dead letters in the background can make a request fail with a retriable error.
  const sendPage = () => eventually(() => send({ ...body, after }), WAIT_MS)
  const first = await sendPage()
  const second = await sendPage()
  cluster.losePower()
  await cluster.up()
  await earliest()

  expect([second, await sendPage()]).toEqual([first, first])
  expect([first['discarded'], (await earliest()).length]).toEqual([10, 18])
})

test.each(MIXES)(
  'after a failover, two pages of the same jobs that %s count each job once',
  async (_, endingOf) => {
    await finish(28, endingOf)
    const body = { states: ['completed', 'failed'], all: true, limit: 10, return_jobs: true }
    const [{ next: winner }, { next: loser }] = [await send(body), await send(body)]
    const sendPage = (after: unknown) => eventually(() => send({ ...body, after }), WAIT_MS)
    const first = await sendPage(winner)

    for (const broker of cluster.simulated.brokers) {
      broker.pause()
      await earliest()
      broker.resume()
      await delay(10_000)
    }

    expect(first['discarded']).toBe(10)
    expect(await sendPage(loser)).toMatchObject({ discarded: 0, jobs: [] })
    expect(await sendPage(winner)).toEqual(first)
  },
)

test.each([['waits'], ['has completed again'], ['has been acknowledged without a result']])(
  'a page does not discard a job that was replayed since, and %s',
  async (state) => {
    const member = await finish(6, () => 'stored')
    const { next: after } = await send({ all: true })
    await sluice.request('POST', '/consumer/seek', { topic, consumer_id: member.consumer_id, to: 'earliest' })
    for (let count = state === 'waits' ? 6 : 0; count < 6;) {
      const jobs = await member.take()
      count += jobs.length
      await member.settle('ack', jobs, state === 'has completed again' ? { results: {} } : {})
    }

    expect(await send({ all: true, after })).toMatchObject({ discarded: 0 })
    expect(await countOf(state === 'waits' ? 'waiting' : 'completed')).toBe(6)
  },
)

test('a group discards the completed jobs of the group that it has replaced', async () => {
  await finish(21, (batch) => (batch === 0 ? 'acked' : 'stored'))
  const queue = sluice.queue(topic, { group: 'successor' })
  await queue.create({ from: { group: 'workers' } })
  const all = await earliest()

  expect(await sluice.job(all[0]!, { group: 'successor' }).discard({ states })).toMatchObject({
    discarded: true,
  })
  expect((await queue.discardJobs({ states, keep: 5 })).discarded).toBe(10)
  expect(idsOf(await listed(topic, { group: 'successor', order: 'earliest-finished' }))).toEqual([
    ...all.slice(2, 7),
    ...all.slice(16),
  ])
})

test('the CLI discards completed jobs by id, and beyond the newest after a confirmation', async () => {
  await finish(6, () => 'stored', 1)
  const [first, second, third] = await earliest()
  const job = (name: string, ...flags: string[]) =>
    command(['job', name, topic, ...flags, '--state', 'completed'], cluster)

  expect((await job('discard', first!)).output).toContain(`Discarded job ${first}.`)
  expect((await job('discard-all', '--keep', '2')).output).toMatch(/Would discard 3 completed jobs.*--yes/)
  const flags = ['--keep', '2', '--order', 'earliest-finished', '--limit', '2', '--print-ids', '--yes']
  expect((await job('discard-all', ...flags)).output).toContain(`${second}\n${third}\nDiscarded 2 jobs.`)
})

test.each([
  [{ keep: -1 }],
  [{ keep: null }],
  [{ all: true, order: 'finished' }],
  [{ all: true, states: ['cancelled'] }],
  [{}],
])('a request with %j is rejected', async (body) => {
  await finish(1, () => 'acked')
  await expect(send(body)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
})
