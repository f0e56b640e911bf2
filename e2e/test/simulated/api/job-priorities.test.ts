import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { cluster, connect, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'
import { counts, previewsOf, valuesOf } from './queries.js'

const WAIT_MS = 120_000

useCluster({ client: { timeoutMs: WAIT_MS }, topics: { prefix: 'urgent', partitions: 1 } })

const textsOf = (messages: readonly Leased[]) => messages.map(({ message }) => message)
/** Publishes a job for each priority, whose value is its position. */
const add = (priorities: readonly number[], more: (i: number) => object = () => ({})) =>
  sluice.publishAll(
    topic,
    priorities.map((priority, i) => ({ value: String(i), priority, ...more(i) })),
  )
const ranked = (priorities: readonly number[]) =>
  [...priorities.keys()].sort((a, b) => priorities[b]! - priorities[a]!).map(String)
const scattered = (count: number, distinct: number) =>
  Array.from({ length: count }, (_, i) => ((i * 7919) % distinct) - (distinct >> 1))

test.each([3, 1009])(
  'jobs with %i priorities run highest first, and equal ones in the order of publishing',
  async (distinct) => {
    const priorities = [-(2 ** 31), ...scattered(1500, distinct), 2 ** 31 - 1]
    await add(priorities)
    const member = await joinGroup(sluice, topic)
    const first = await member.take(7)
    expect(await counts()).toEqual({ waiting: 1495, active: 7 })
    await member.settle('ack', first)
    cluster.kill(await cluster.leaderOf(`${topic}.1`))
    expect([...textsOf(first), ...(await member.drain()).flat()]).toEqual(ranked(priorities))
    expect(await counts()).toEqual({ completed: 1502 })
  },
)

test('an urgent job overtakes a plain backlog, which keeps its order, its counts and its cancellations', async () => {
  const member = await joinGroup(sluice, topic)
  const early = await sluice.publish(topic, 'early')
  await add(Array(700).fill(0))
  const late = await sluice.publish(topic, 'late')
  await sluice.publish(topic, 'idle', { priority: -1 })
  await sluice.job(late).cancel()
  const urgent = await sluice.publish(topic, 'urgent', { priority: 1 })
  expect(await member.take(1)).toMatchObject([{ message: 'urgent', priority: 1 }])
  expect(await sluice.request('GET', `/topics/${topic}/jobs/${sluice.job(urgent).id}`)).toMatchObject({
    job: { priority: 1 },
  })
  await sluice.job(early).cancel()
  await sluice.publish(topic, 'new')
  expect(await counts()).toEqual({ waiting: 702, active: 1, cancelled: 2 })
  expect(await previewsOf(sluice.jobs(topic, { state: 'waiting' }))).toHaveLength(702)
  expect((await member.drain()).flat()).toEqual([...ranked(Array(700).fill(0)), 'new', 'idle'])
})

test('a job keeps its priority through a nack, a release, an expired lease, a retry and a redrive', async () => {
  const member = await joinGroup(sluice, topic, { lease_ms: 1000, deliveries_max: 9 })
  await add([1, 2, 0])
  for (const end of [
    (held: readonly Leased[]) => member.settle('nack', held),
    (held: readonly Leased[]) => member.settle('release', held),
    () => delay(1100),
    async (held: readonly Leased[]) => {
      await member.settle('nack', held, { dead_letter: true })
      await sluice.retryJobs(topic, { all: true })
    },
    async (held: readonly Leased[]) => {
      await member.settle('nack', held, { dead_letter: true })
      await sluice.request('POST', `/topics/${topic}.dead/redrive`, {})
    },
  ]) {
    await end(await member.take(2))
    await sluice.publish(topic, 'top', { priority: 3 })
    const [top, next] = [await member.take(1), await member.take(1)]
    expect(textsOf([...top, ...next])).toEqual(['top', '1'])
    await member.settle('ack', top)
    await member.settle('release', next)
  }
  expect((await member.drain()).flat()).toEqual(['1', '0', '2'])
})

test('a replacement and a seek keep the priorities', async () => {
  const priorities = scattered(400, 11)
  const old = await joinGroup(sluice, topic)
  await add(priorities)
  await old.settle('ack', await old.take(50))
  const next = await joinGroup(sluice, topic, { group: 'next', start: { group: 'workers' } })
  expect(textsOf(await next.take(100))).toEqual(ranked(priorities).slice(50, 150))
  await next.send('seek', { to: 'earliest' })
  expect(textsOf(await next.take(100))).toEqual(ranked(priorities).slice(0, 100))
})

test('cancelled, expired and filtered jobs do not run', async () => {
  const priorities = scattered(600, 7)
  const member = await joinGroup(sluice, topic, { filter: { key: { not: '0' } } })
  await add(priorities, (i) => ({ key: String(i % 4), ...(i % 4 === 1 && { expiresInMs: 500 }) }))
  await delay(3000)
  expect(await sluice.cancelJobs(topic, { key: '2' })).toMatchObject({ cancelled: 150 })
  expect((await member.drain()).flat()).toEqual(ranked(priorities).filter((i) => Number(i) % 4 === 3))
  await eventually(
    async () => expect(await counts()).toEqual({ completed: 150, failed: 150, cancelled: 150 }),
    WAIT_MS,
  )
})

test('a group that starts at the end runs none of the earlier jobs', async () => {
  await add([1, 2])
  const member = await joinGroup(sluice, topic, { start: 'latest' })
  await delay(3000)
  expect(await member.take()).toEqual([])
})

test.each(['key', 'partition', 'fair'])('the order %s and a replay ignore priorities', async (order) => {
  const member = await joinGroup(sluice, topic, { order })
  await add([1, 2, 3], () => ({ key: 'same' }))
  await delay(3000)
  expect((await member.drain()).flat()).toEqual(['0', '1', '2'])
  expect(await valuesOf(topic)).toEqual(['0', '1', '2'])
})

test('a request takes the most urgent jobs of all partitions', async () => {
  await sluice.alterTopic(topic, { partitions: 4 })
  const member = await joinGroup(sluice, topic)
  const priorities = scattered(60, 61)
  await add(priorities, (i) => ({ partition: 1 + (i % 3) }))
  const left = ranked(priorities)
  for (const count of [1, 1, 1, 7, 20, 100])
    expect(textsOf(await member.take(count)).sort()).toEqual(left.splice(0, count).sort())
  expect(await member.take()).toEqual([])
})

test('a worker starts the jobs of several partitions by priority', async () => {
  await sluice.alterTopic(topic, { partitions: 3 })
  const priorities = scattered(60, 61)
  await add(priorities, (i) => ({ partition: 1 + (i % 3) }))
  const started: string[] = []
  void connect().work(topic, { concurrency: 8 }, ({ text }) => void started.push(text))
  await eventually(() => expect(started).toHaveLength(60), WAIT_MS)
  expect(started).toEqual(ranked(priorities))
})

test('a response has only its own jobs if it also redelivers most of their batch', async () => {
  const member = await joinGroup(sluice, topic)
  const priorities = [...Array(900).fill(9), ...scattered(100, 3)]
  await add(priorities)
  await member.settle('nack', await member.take(900))
  expect(textsOf(await member.take(920))).toEqual(ranked(priorities).slice(0, 920))
})

test.each(['ack', 'nack', 'release'])(
  'a late %s of a job that a seek has reopened is rejected',
  async (route) => {
    const member = await joinGroup(sluice, topic)
    await add([1, 2, 3])
    const held = await member.take(2)
    await member.send('seek', { to: 'earliest' })
    await delay(3000)
    await expect(member.settle(route, held)).rejects.toMatchObject({ code: 'LEASE_EXPIRED' })
    expect(await member.drain()).toEqual([['2', '1', '0']])
  },
)

test('an idle worker receives an isolated attempt before the postponed jobs of its priority', async () => {
  const member = await joinGroup(sluice, topic, { lease_ms: 1000, deliveries_max: 2 })
  await add([1, 1])
  await member.settle('release', (await member.take()).slice(0, 1), { delay_ms: 10 })
  await delay(1100)
  expect(await member.send('consume', { max_messages: 2, share_last_attempts: true })).toMatchObject({
    messages: [{ message: '1', last_attempt: true }],
  })
})

test('scattered jobs of a large batch keep their own delivery limits', async () => {
  const member = await joinGroup(sluice, topic, { lease_ms: 1000 })
  await add(scattered(900, 3), (i) => (i % 2 === 0 ? { maxDeliveries: 1 } : {}))
  await member.send('consume', { max_messages: 100, starts_at_once: true })
  await eventually(
    async () => expect(await counts()).toEqual({ waiting: 800, retrying: 50, failed: 50 }),
    WAIT_MS,
  )
})
