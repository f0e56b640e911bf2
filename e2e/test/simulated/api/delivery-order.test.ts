import { expect, test } from '@jest/globals'
import type { JobQuery, WeightedTopics } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { listed, previewsOf } from './queries.js'

const HOUR_MS = 3_600_000
const WAIT_MS = 120_000
const BOTH = ['waiting', 'retrying'] as const

const start = useClusterPerTest({ client: { timeoutMs: WAIT_MS } })

const list = (topics: string | WeightedTopics, query: JobQuery = {}) =>
  previewsOf(sluice.jobs(topics, { order: 'delivery', ...query }))

async function paged(query: string, afterPage?: (count: number) => Promise<unknown>) {
  const values: (string | undefined)[] = []
  for (let [after, count] = ['', 1]; ; count++) {
    const path = `/topics/mail/jobs?states=waiting,retrying&${query}${after}`
    const page = (await sluice.request('GET', path)) as ResponseOf<'listJobs'>
    values.push(...page.jobs.map(({ message_preview }) => message_preview))
    if (page.next === undefined) return values
    await afterPage?.(count)
    after = `&after=${page.next}`
  }
}

/** Publishes jobs whose values are their names and priorities. */
function publish(name: string, count: number, priorityOf: (i: number) => number) {
  const jobs = Array.from({ length: count }, (_, i) => ({
    value: `${name}-${i} ${priorityOf(i)}`,
    key: `${name}-${i}`,
    priority: priorityOf(i),
  }))
  return sluice.publishAll('mail', jobs, { jobIds: true })
}

const priorityOf = (value: string | undefined): number => Number(value!.split(' ')[1])

/** Runs the jobs one at a time, and returns their values. */
async function run(count: number): Promise<string[]> {
  const ran: string[] = []
  const worker = sluice.work('mail', { concurrency: 1 }, ({ text }) => void ran.push(text))
  await eventually(() => expect(ran).toHaveLength(count), WAIT_MS)
  await worker.close()
  return ran
}

/** Leaves 730 jobs to run: new ones inside and outside the priority lists, released ones, expired leases and backoffs. */
async function fillQueue(): Promise<void> {
  await sluice.createTopic('mail', { partitions: 1 })
  const worker = await joinGroup(sluice, 'mail', { lease_ms: 2000 })
  await publish('early', 12, () => 0)
  const early = await worker.take(6)
  await publish('first', 24, (i) => (i % 3) - 1)
  const leased = [...early, ...(await worker.take(24))]
  expect(leased).toHaveLength(30)
  for (const [i, job] of leased.entries())
    if (i % 5 === 0) await worker.settle('nack', [job], { delay_ms: 0 })
    else if (i % 5 === 1) await worker.settle('nack', [job], { delay_ms: 60_000 - 1000 * i })
    else if (i % 5 === 2) await worker.settle('release', [job])
  await delay(3000)
  await sluice.queue('mail').pause()
  await publish('plain', 300, () => 0)
  const mixed = await publish('mixed', 300, (i) => ((i * 37) % 11) - 5)
  const late = await publish('late', 100, () => 0)
  for (const id of [...mixed.slice(7, 10), ...late.slice(40, 43)]) await sluice.job(id).cancel()
}

test('jobs are listed in the order in which a worker then runs them', async () => {
  await start()
  await fillQueue()
  const all = await list('mail', { state: BOTH })
  expect(await list('mail', { state: BOTH, order: 'reverse-delivery' })).toEqual(all.toReversed())
  const waiting = new Set(await list('mail', { state: 'waiting', order: 'oldest' }))
  expect(await list('mail')).toEqual(all.filter((value) => waiting.has(value)))
  expect(await list('mail', { state: 'retrying' })).toEqual(all.filter((value) => !waiting.has(value)))
  expect(await list('mail', { text: 'mixed-1' })).toEqual(all.filter((value) => value!.includes('mixed-1')))
  for (const priority of [0, 77, { max: -1 }, { min: -2, max: 3 }]) {
    const { min = -Infinity, max } =
      typeof priority === 'number' ? { min: priority, max: priority } : priority
    const expected = all.filter((value) => min <= priorityOf(value) && priorityOf(value) <= max)
    expect(await list('mail', { state: BOTH, priority })).toEqual(expected)
    expect(await list('mail', { state: BOTH, priority, order: 'reverse-delivery' })).toEqual(
      expected.reverse(),
    )
  }
  await sluice.queue('mail').resume()
  expect(await run(730)).toEqual(all)
})

test('a count by priority has the listed jobs that could start now', async () => {
  await start()
  await fillQueue()
  const all = await listed('mail', { state: BOTH, order: 'delivery' })
  const ready = all.filter(({ retryAt }) => retryAt === undefined).map(({ priority = 0 }) => priority)
  expect(ready).toHaveLength(724)
  const priorities = [{}, { max: -1 }, { min: -2, max: 3 }, ...Array.from({ length: 300 }, (_, i) => 290 - i)]
  const expected = priorities.map((one) => {
    const { min = -Infinity, max = Infinity } = typeof one === 'number' ? { min: one, max: one } : one
    return { count: ready.filter((priority) => min <= priority && priority <= max).length, accuracy: 'exact' }
  })
  const counts = await sluice.queue('mail').countJobs()
  expect(counts).not.toHaveProperty('priorities')
  expect(await sluice.queue('mail').countJobs({ priorities })).toEqual({ ...counts, priorities: expected })
  await delay(60_000)
  expect((await sluice.countJobs('mail', { priorities: [{}] })).priorities).toMatchObject([{ count: 730 }])
})

test('pages continue through a failover, and while backoffs end', async () => {
  await start()
  await fillQueue()
  const all = await list('mail', { state: BOTH })
  const disturb = async (count: number): Promise<void> => {
    if (count === 2) cluster.kill(await cluster.leaderOf('mail.1'))
    if (count === 3) await delay(60_000)
  }
  expect(await paged('order=delivery&limit=97', disturb)).toEqual(all)
})

test('a queue that has never had a worker merges its partitions by priority and then by age', async () => {
  await start()
  await sluice.createTopic('mail', { partitions: 3 })
  const published: string[] = []
  for (let i = 0; i < 40; i++) {
    published.push(`job-${i} ${i % 4}`)
    await sluice.publish('mail', published[i], { key: `k${i}`, priority: i % 4 })
    await delay(2)
  }
  await sluice.queue('mail').create()
  const expected = published.toSorted((a, b) => priorityOf(b) - priorityOf(a))
  for (const limit of [1, 3, 100]) {
    expect(await paged(`order=delivery&limit=${limit}`)).toEqual(expected)
    expect(await paged(`order=reverse-delivery&limit=${limit}`)).toEqual(expected.toReversed())
  }
  expect(await list('mail', { skip: 15, limit: 2 })).toEqual(expected.slice(15, 17))
})

test('the topics of a queue are merged by priority and then by age', async () => {
  await start()
  const topics = { a: 1, b: 1 }
  await sluice.queue(topics).create()
  for (const [i, priority] of [0, 0, 5, 0, -1, 5].entries()) {
    await sluice.publish(i % 2 === 0 ? 'a' : 'b', String(i), { priority })
    await delay(2)
  }
  expect((await list(topics)).join('')).toBe('250134')
  expect((await list(topics, { order: 'reverse-delivery' })).join('')).toBe('431052')
  const { priorities = [] } = await sluice.countJobs(topics, { priorities: [5, { max: 0 }] })
  expect(priorities.map(({ count }) => count)).toEqual([2, 4])
})

test("a group's filter leaves out the other messages", async () => {
  await start()
  await sluice.createTopic('mail', { partitions: 1 })
  await publish('job', 6, (i) => i)
  await publish('plain', 5000, () => 0)
  await joinGroup(sluice, 'mail', { filter: { key: ['job-1', 'job-4', 'plain-4999'] } })
  expect(await list('mail')).toEqual(['job-4 4', 'job-1 1', 'plain-4999 0'])
  expect((await sluice.countJobs('mail', { priorities: [0, { min: 1 }] })).priorities).toEqual([
    { count: 1, accuracy: 'exact' },
    { count: 2, accuracy: 'exact' },
  ])
})

test('a count by priority has an overdue job until a worker reaches it', async () => {
  await start()
  await sluice.createTopic('mail', { partitions: 1 })
  const member = await joinGroup(sluice, 'mail')
  await sluice.publish('mail', 'overdue', { priority: -1, expiresInMs: 1000 })
  await sluice.publish('mail', 'plain')
  const counted = async () => (await sluice.countJobs('mail', { priorities: [-1] })).priorities![0]!.count
  await delay(2000)
  expect(await counted()).toBe(1)
  expect(await member.take()).toMatchObject([{ message: 'plain' }])
  expect(await counted()).toBe(0)
})

test('the jobs that a narrower successor has left behind come last, and have no priority', async () => {
  await start()
  await sluice.createTopic('mail', { partitions: 1 })
  await joinGroup(sluice, 'mail')
  await publish('job', 4, (i) => i)
  await joinGroup(sluice, 'mail', {
    group: 'new',
    start: { group: 'workers' },
    filter: { key: ['job-0', 'job-2'] },
  })
  const expected = ['job-2 2', 'job-0 0', 'job-1 1', 'job-3 3']
  expect(await paged('order=delivery&limit=1')).toEqual(expected)
  expect(await paged('order=reverse-delivery&limit=1')).toEqual(expected.toReversed())
  expect(await list('mail', { priority: {} })).toEqual(expected.slice(0, 2))
  expect((await sluice.countJobs('mail', { priorities: [{}] })).priorities).toMatchObject([{ count: 2 }])
})

test('the command line lists and counts by priority', async () => {
  await start()
  await sluice.createTopic('mail', { partitions: 1 })
  await joinGroup(sluice, 'mail')
  await publish('job', 4, (i) => i - 2)
  const job = async (line: string) => (await runSluice(['job', ...line.split(' ')], cluster)).output
  expect((await job('list mail --order delivery --priority -2..0')).match(/job-. -?\d/g)).toEqual([
    'job-2 0',
    'job-1 -1',
    'job-0 -2',
  ])
  expect(await job('count mail --priorities -2..0,1')).toMatch(/priority -2\.\.0 +3\n.*priority 1 +1\n/)
})

test('in key order, jobs are listed by age, a backoff keeps its place, and priorities cannot be selected', async () => {
  await start()
  await sluice.createTopic('mail', { partitions: 1 })
  const worker = await joinGroup(sluice, 'mail', { order: 'key', lease_ms: HOUR_MS })
  const jobs = ['a0', 'b1', 'a2', 'b3', 'a4'].map((value, priority) => ({ value, key: value[0]!, priority }))
  await sluice.publishAll('mail', jobs)
  const [first] = await worker.take()
  await worker.settle('nack', [first!], { delay_ms: HOUR_MS })
  expect(await list('mail', { state: BOTH })).toEqual(['a0', 'a2', 'b3', 'a4'])
  await expect(list('mail', { priority: 2 })).rejects.toMatchObject({ code: 'GROUP_MISMATCH' })
  await expect(sluice.countJobs('mail', { priorities: [2] })).rejects.toMatchObject({
    code: 'GROUP_MISMATCH',
  })
})

test('invalid selections are rejected', async () => {
  await start()
  await sluice.queue('mail').create()
  for (const query of [
    'order=delivery&state=active',
    'order=oldest&priority=1',
    'order=delivery&priority=2..1',
    'order=delivery&priority=2147483648',
    'order=delivery&priority=1,2',
    'order=delivery&after=r1-0-1-_',
  ])
    await expect(sluice.request('GET', `/topics/mail/jobs?${query}`)).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
    })
  for (const priority of [0.5, { min: 2, max: 1 }, { from: 1 }, { min: undefined }, null, undefined])
    await expect(list('mail', { priority } as JobQuery)).rejects.toThrow(/priority.* (must|has)/)
  await expect(list('mail', { priority: 1, order: 'oldest' })).rejects.toThrow('needs the order')
  await expect(sluice.countJobs('mail', { priorities: [1, 0.5] })).rejects.toThrow('priorities[1] must')
})
