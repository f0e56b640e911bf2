import { expect, test } from '@jest/globals'
import type { JobQuery, WeightedTopics } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'
import { listed } from './queries.js'

const HOUR_MS = 3_600_000
const WAIT_MS = 120_000

const start = useClusterPerTest({ client: { timeoutMs: WAIT_MS } })

const idsOf = async (topics: string | WeightedTopics, query: JobQuery) =>
  (await listed(topics, query)).map(({ topic, id }) => `${topic} ${id}`)

async function pagedIds(topic: string, query: string, afterPage?: (count: number) => Promise<unknown>) {
  const ids: string[] = []
  for (let [after, count] = ['', 1]; ; count++) {
    const path = `/topics/${topic}/jobs?${query}${after}`
    const page = (await sluice.request('GET', path)) as ResponseOf<'listJobs'>
    ids.push(...page.jobs.map(({ job_id }) => `${topic} ${job_id}`))
    if (page.next === undefined) return ids
    await afterPage?.(count)
    after = `&after=${page.next}`
  }
}

/** Finishes 18 jobs out of order and in every way, some in the same millisecond, and cancels 6 delayed ones between them. */
async function finishJobs(topic: string): Promise<void> {
  const worker = await joinGroup(sluice, topic, { lease_ms: HOUR_MS })
  await sluice.publishAll(
    topic,
    Array.from({ length: 18 }, (_, value) => ({ value, key: `k${value}` })),
  )
  const leased: Leased[] = []
  await eventually(async () => expect(leased.push(...(await worker.take()))).toBe(18), WAIT_MS)
  const scattered = leased.map((_, i) => leased[(i * 7) % 18]!)
  for (let round = 0; round < 3; round++) {
    await worker.settle('ack', scattered.splice(0, 2))
    const done = scattered.splice(0, 3)
    await worker.settle('ack', done, { results: Object.fromEntries(done.map(({ ack_id }) => [ack_id, 1])) })
    await worker.settle('nack', scattered.splice(0, 1), { dead_letter: true })
    for (const forAllGroups of [true, false])
      await sluice.job(await sluice.publish(topic, 'later', { delayMs: HOUR_MS })).cancel({ forAllGroups })
    await delay(1500)
  }
}

test('earliest-finished is the reverse of finished, for any page size and through a failover', async () => {
  await start()
  await sluice.createTopic('mail', { partitions: 3 })
  await finishJobs('mail')
  const expected = (await idsOf('mail', { order: 'finished' })).reverse()
  expect(expected).toHaveLength(24)
  for (const limit of [1, 2, 5, 100])
    expect(await pagedIds('mail', `order=earliest-finished&limit=${limit}`)).toEqual(expected)
  const failOver = async (count: number) => count === 3 && cluster.kill(await cluster.leaderOf('mail.1'))
  expect(await pagedIds('mail', 'order=earliest-finished&limit=4', failOver)).toEqual(expected)
})

test('it is also the reverse for a selection, and for a queue of several topics', async () => {
  await start()
  const topics = { a: 1, b: 1 }
  for (const topic of Object.keys(topics)) await sluice.createTopic(topic, { partitions: 2 })
  await Promise.all(Object.keys(topics).map(finishJobs))
  const queries: JobQuery[] = [{}, { state: 'completed' }, { state: 'cancelled' }, { text: '1' }]
  for (const query of queries) {
    const expected = (await idsOf(topics, { ...query, order: 'finished' })).reverse()
    expect(expected.length).toBeGreaterThan(10)
    expect(await idsOf(topics, { ...query, order: 'earliest-finished' })).toEqual(expected)
  }
})

test('a selection by age ends at its cutoff', async () => {
  await start()
  await sluice.createTopic('mail', { partitions: 2 })
  await finishJobs('mail')
  const old = (await listed('mail', { order: 'earliest-finished' })).filter(({ finishedAt }) => finishedAt)
  await delay(60_000)
  await finishJobs('mail')
  const query = { olderThanMs: 50_000 }
  expect(old).toHaveLength(18)
  expect(await listed('mail', { ...query, order: 'earliest-finished' })).toEqual(old)
  expect(await listed('mail', { ...query, order: 'finished' })).toEqual(old.toReversed())
})

test('it rejects unfinished states, and the cursor of another order', async () => {
  await start()
  await sluice.createTopic('mail')
  await joinGroup(sluice, 'mail')
  for (const query of ['state=waiting', 'after=f1-1-1-1', 'after=n1_'])
    await expect(pagedIds('mail', `order=earliest-finished&${query}`)).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
    })
})
