import { describe, expect, test } from '@jest/globals'
import type { JobReference, Message, WorkOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useCluster } from '../fixture.js'

const HOUR = 3_600_000
const OVERDUE = { expiresAt: new Date('2001-01-01') }
const EXPIRED = { state: 'failed', error: 'expired' }

let topicCount = 0

useCluster({ client: { timeoutMs: 60_000 } })

const newTopic = () => `expiry-${++topicCount}`
const statusOf = (job: JobReference) => sluice.job(job).status()
const countOf = async (topic: string) => (await sluice.listOffsets(topic))[0]!.end

function failFirstAttempt({ deliveryCount }: Message): void {
  if (deliveryCount === 1) throw new Error('failed')
}

/** Runs a worker for some time, and returns the jobs that it has started. */
async function work(
  topic: string,
  options: WorkOptions = {},
  handle?: (job: Message) => unknown,
  forMs = 5000,
) {
  const started: string[] = []
  const stop = new AbortController()
  const working = sluice.work(topic, { onError: () => undefined, ...options, signal: stop.signal }, (job) => {
    started.push(job.text)
    return handle?.(job)
  })
  await Promise.all([working, delay(forMs).then(() => stop.abort())])
  return started
}

describe.each<WorkOptions>([
  { order: 'any' },
  { order: 'key', onDeadLetter: 'block' },
  { order: 'key', keyRateLimit: 10 },
  { order: 'partition', onDeadLetter: 'block' },
  { order: 'fair' },
  { order: 'time' },
])('a group with %j', (options) => {
  test('dead-letters its own expired jobs once, and runs the others in order', async () => {
    const topic = newTopic()
    const jobs = Array.from({ length: 600 }, (_, i) => ({
      value: i,
      key: `k${i % 4}`,
      headers: { type: i % 10 === 1 ? 'other' : 'own' },
      ...(i % 200 === 4 ? { expiresInMs: HOUR } : OVERDUE),
    }))
    await sluice.publishAll(topic, jobs)
    expect(await work(topic, { ...options, filter: { headers: { type: 'own' } } })).toEqual([
      '4',
      '204',
      '404',
    ])
    expect(await countOf(`${topic}.dead`)).toBe(537)
    const { jobs: failed } = await sluice.request('GET', `/topics/${topic}/jobs?state=failed&limit=1000`)
    expect(failed).toHaveLength(537)
  })

  test('does not retry a job after its deadline', async () => {
    const topic = newTopic()
    const job = await sluice.publish(topic, 'late', { key: 'k', expiresInMs: 2500 })
    const retry = { retryDelayMs: 3000, retryBackoff: 'fixed' } as const
    expect(await work(topic, { ...options, ...retry }, failFirstAttempt, 8000)).toEqual(['late'])
    expect(await statusOf(job)).toMatchObject({ ...EXPIRED, attempts: 1, expiresAt: job.timestamp + 2500 })
  })

  test('runs every attempt of a retried job that it has taken over', async () => {
    const topic = newTopic()
    const jobs = await Promise.all(
      ['a', 'b', 'c'].map((text) => sluice.publish(topic, text, { key: 'k', ...OVERDUE })),
    )
    expect(await work(topic, options)).toEqual([])
    expect(await statusOf(jobs[1]!)).not.toHaveProperty('startedAt')
    await sluice.job(jobs[1]!).retry()
    await sluice.publish(topic, 'd', { key: 'k', ...OVERDUE })
    const successor = { ...options, group: 'next', from: { group: 'workers' }, retryDelayMs: 100 }
    expect(await work(topic, successor, failFirstAttempt)).toEqual(['b', 'b'])
    expect(await work(`${topic}.dead`)).toEqual(['a', 'c', 'd'])
  })
})

test.each([
  { expiresInMs: 190, waitMs: 0 },
  { expiresInMs: 1190, waitMs: 1000 },
])('an idle worker receives the job after an expired one, with %j', async ({ expiresInMs, waitMs }) => {
  const topic = newTopic()
  await sluice.createTopic(topic)
  const { consumer_id } = await sluice.request('POST', '/consumer/register', { topic, ack: 'each' })
  await delay(2000)
  await sluice.publishAll(topic, [
    { value: 'late', ...OVERDUE },
    { value: 'short', expiresInMs },
  ])
  await delay(waitMs)
  expect(await sluice.request('POST', '/consumer/consume', { topic, consumer_id })).toMatchObject({
    message: 'short',
  })
})

test('a job that waits behind another topic does not start late, whatever the clock of its worker', async () => {
  const [urgent, bulk] = [newTopic(), newTopic()]
  await sluice.publish(urgent, 'slow')
  const late = await sluice.publish(bulk, 'late', { expiresInMs: 3000 })
  await sluice.publish(bulk, 'in time', { expiresInMs: 60_000 })
  const worker = currentWorld().current
  worker.clockOffsetMs = -HOUR
  const started: string[] = []
  const stop = new AbortController()
  const options = { strict: true, concurrency: 1, signal: stop.signal }
  const working = sluice.work({ [urgent]: 2, [bulk]: 1 }, options, async ({ text }) => {
    started.push(text)
    await delay(3000)
    worker.clockOffsetMs = HOUR
  })
  await Promise.all([working, delay(10_000).then(() => stop.abort())]).finally(
    () => (worker.clockOffsetMs = 0),
  )
  expect(started).toEqual(['slow', 'in time'])
  expect(await statusOf(late)).toMatchObject({ ...EXPIRED, attempts: 0 })
})

test('a pushed job does not start if its deadline passes on the way to the read manager', async () => {
  const topic = newTopic()
  await sluice.createTopic(topic, { partitions: 1 })
  const working = work(topic)
  await delay(2000)
  const { brokers, readManagers } = cluster.simulated
  const heals = brokers.flatMap((broker) =>
    readManagers.map(({ name }) => currentWorld().network.impair(broker.name, name, { delayMs: 200 })),
  )
  const job = await sluice.publish(topic, 'late', { expiresInMs: 100 })
  await delay(1000)
  for (const heal of heals) heal()
  expect(await working).toEqual([])
  expect(await statusOf(job)).toMatchObject(EXPIRED)
})

test('a prefetched job does not start after its deadline', async () => {
  const topic = newTopic()
  await sluice.publishAll(
    topic,
    Array.from({ length: 1000 }, (_, value) => ({ value, expiresInMs: 500 })),
  )
  const agesMs: number[] = []
  await work(topic, {}, ({ timestamp }) => {
    agesMs.push(Date.now() - timestamp)
    return delay(1)
  })
  expect(agesMs.length).toBeGreaterThan(10)
  expect(Math.max(...agesMs)).toBeLessThanOrEqual(500)
  expect(await countOf(`${topic}.dead`)).toBe(1000 - agesMs.length)
})

test('a worker makes progress although the oldest job is always about to expire', async () => {
  const topic = newTopic()
  const now = Date.now()
  await sluice.publishAll(
    topic,
    Array.from({ length: 2000 }, (_, value) => ({ value, expiresAt: now + value })),
  )
  expect((await work(topic, { prefetch: false }, () => delay(50))).length).toBeGreaterThan(15)
})

test('a duration counts from the due time, and an expired job frees its dedup key', async () => {
  const topic = newTopic()
  const unique = { dedupKey: 'one', dedupUntil: 'finished' } as const
  await sluice.publish(topic, 'in time', { delayMs: 2000, expiresInMs: 1000 })
  const late = await sluice.publish(topic, 'late', { ...unique, delayMs: 2000, expiresAt: Date.now() + 1000 })
  expect(await work(topic)).toEqual(['in time'])
  expect(await statusOf(late)).toMatchObject({ ...EXPIRED, attempts: 0 })
  expect(await sluice.publish(topic, 'again', unique)).not.toHaveProperty('duplicate')
})

test('a delayed job shows its deadline, which moves with its due time', async () => {
  const topic = newTopic()
  await work(topic, {}, undefined, 1000)
  const job = await sluice.publish(topic, 'later', { delayMs: HOUR, expiresInMs: 1000 })
  expect(await statusOf(job)).toMatchObject({ state: 'delayed', expiresAt: job.deliverAt + 1000 })
  const deliverAt = job.deliverAt + HOUR
  expect(await sluice.job(job).reschedule({ deliverAt })).toMatchObject({ expiresAt: deliverAt + 1000 })
})

test('the dead letters of a large backlog are stored once, although its leader fails', async () => {
  const topic = newTopic()
  await sluice.publishAll(
    topic,
    Array.from({ length: 8000 }, (_, value) => ({ value, ...OVERDUE })),
  )
  await sluice.publish(topic, 'fresh')
  await sluice.createTopic(`${topic}.dead`)
  const leader = await cluster.leaderOf(`${topic}.1`)
  const working = work(topic, { rateLimit: 1 }, undefined, 20_000)
  while ((await countOf(`${topic}.dead`)) === 0) await delay(5)
  cluster.kill(leader)
  expect(await working).toEqual(['fresh'])
  expect(await countOf(`${topic}.dead`)).toBe(8000)
})

test('each tick and extra run of a schedule has its own deadline', async () => {
  const topic = newTopic()
  await sluice.schedule(topic, 'poll', { every: 2000, limit: 2, expiresInMs: 1000 }, 'tick')
  await delay(3500)
  const run = await sluice.runSchedule(topic, 'poll')
  expect(await work(topic)).toHaveLength(2)
  expect(await countOf(`${topic}.dead`)).toBe(1)
  expect(await statusOf(run)).toMatchObject({ expiresAt: run.timestamp + 1000 })
})

test('a header of the producer is no deadline, and invalid deadlines are rejected', async () => {
  const topic = newTopic()
  await sluice.publish(topic, 'sluice.deadline', { headers: { 'expires-at': '1', 'x-sluice.deadline': '1' } })
  for (const fields of [
    { expires_in_ms: 0 },
    { expires_at: 0 },
    { expires_at: 1_800_000_000 },
    { expires_in_ms: 1, expires_at: Date.now() },
    { headers: { 'sluice.deadline': '1' } },
  ])
    await expect(
      sluice.request('POST', `/topics/${topic}/messages`, { message: 'x', ...fields }),
    ).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  expect(await work(topic)).toEqual(['sluice.deadline'])
})

test.each(['group', 'topic'])('a job that is redriven to its %s runs after a restart', async (to) => {
  const topic = newTopic()
  await sluice.publishAll(
    topic,
    ['a', 'b'].map((value) => ({ value, ...OVERDUE })),
  )
  expect(await work(topic)).toEqual([])
  await sluice.request('POST', `/topics/${topic}.dead/redrive`, { to })
  await sluice.publish(topic, 'late', OVERDUE)
  await delay(2000)
  await cluster.down()
  await cluster.up()
  expect((await work(topic, { retryDelayMs: 100 }, failFirstAttempt, 10_000)).sort()).toEqual([
    'a',
    'a',
    'b',
    'b',
  ])
})

test('a leader whose clock is ahead expires nothing early', async () => {
  const topic = newTopic()
  await sluice.publish(topic, 'in time', { expiresInMs: HOUR })
  const leader = cluster.service(await cluster.leaderOf(`${topic}.1`))
  leader.clockOffsetMs = 8 * HOUR
  expect(await work(topic, {}, undefined, 30_000)).toEqual(['in time'])
  leader.clockOffsetMs = 0
  await delay(15_000)
})

test('while a jump is in doubt, a job that may have expired holds up only those that must follow it', async () => {
  const groups: readonly (readonly [WorkOptions, readonly string[]])[] = [
    [{ order: 'any' }, ['same key', 'other key']],
    [{ order: 'key' }, ['other key']],
    [{ order: 'key', keyRateLimit: 100 }, ['other key']],
    [{ order: 'fair' }, ['other key']],
    [{ order: 'partition' }, []],
  ]
  const topic = newTopic()
  await sluice.publishAll(topic, [
    { value: 'undecided', key: 'a', expiresInMs: HOUR },
    { value: 'undecided too', key: 'b', expiresInMs: HOUR },
    { value: 'same key', key: 'a' },
    { value: 'other key', key: 'c' },
  ])
  const run = () =>
    Promise.all(groups.map(([options], i) => work(topic, { ...options, group: `g${i}` }, undefined, 3000)))
  for (const service of cluster.simulated.services) service.clockOffsetMs = 8 * HOUR
  const during = await run()
  for (const service of cluster.simulated.services) service.clockOffsetMs = 0
  await delay(15_000)
  expect(during).toEqual(groups.map(([, started]) => started))
  const all = ['undecided', 'undecided too', 'same key', 'other key']
  expect(await run()).toEqual(during.map((started) => all.filter((text) => !started.includes(text))))
})

test('after a jump that proves right, only the jobs from before it have expired', async () => {
  const topic = newTopic()
  await sluice.publish(topic, 'before', { expiresInMs: HOUR })
  for (const service of cluster.simulated.services) service.clockOffsetMs = 8 * HOUR
  await sluice.publish(topic, 'during', { expiresInMs: HOUR })
  expect(await work(topic, {}, undefined, 80_000)).toEqual(['during'])
})
