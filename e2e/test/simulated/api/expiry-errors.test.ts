import { once } from 'node:events'
import { expect, test } from '@jest/globals'
import type { Message, WorkOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { cluster, sluice, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'

const FIXED = { retryDelayMs: 4000, retryBackoff: 'fixed', retryJitter: false } as const

let topicCount = 0

useCluster({ client: { timeoutMs: 60_000 } })

async function newTopic(): Promise<string> {
  const topic = `errors-${++topicCount}`
  await sluice.createTopic(topic, { partitions: 1 })
  return topic
}

/** Fails every attempt until all jobs have failed. Returns `isLastAttempt` of each job's attempts, in the handler and in `onError`. */
async function failAll(topic: string, options: WorkOptions, expiresInMs: number, count = 1, runMs = 0) {
  const told = Array.from({ length: count }, () => ({ handler: [] as boolean[], onError: [] as boolean[] }))
  const stop = new AbortController()
  const onError = (_: unknown, job?: Message) => told[job!.offset]!.onError.push(job!.isLastAttempt)
  const working = sluice.work(
    topic,
    { concurrency: count, ...options, onError, signal: stop.signal },
    async (job) => {
      await delay(runMs)
      told[job.offset]!.handler.push(job.isLastAttempt)
      throw new Error(`relay denied ${job.deliveryCount}`)
    },
  )
  await delay(1000)
  const receipts = await Promise.all(told.map(() => sluice.publish(topic, 'code', { expiresInMs })))
  const jobs = receipts.map((receipt) => sluice.job(receipt))
  const errors = await Promise.all(jobs.map((job) => job.result().catch((error: unknown) => error)))
  stop.abort()
  await working
  return { told, job: jobs[0]!, error: errors[0] }
}

test("an expired job keeps its handler's last error in its status, lists and dead letter, also after a restart and a takeover", async () => {
  const topic = await newTopic()
  const { job, error } = await failAll(topic, FIXED, 6000)
  const expected = { state: 'failed', error: 'expired', lastError: 'relay denied 2', attempts: 2 }
  const stack = expect.stringContaining('Error: relay denied 2')
  expect(error).toMatchObject({
    message: expect.stringContaining('expired, after the error: relay denied 2'),
  })
  expect(await job.status()).toMatchObject({ ...expected, stack })
  expect((await sluice.request('GET', `/topics/${topic}.dead/messages`))['messages']).toMatchObject([
    {
      headers: {
        'dead-letter-error': 'expired',
        'dead-letter-last-error': 'relay denied 2',
        'dead-letter-stack': stack,
      },
    },
  ])

  cluster.losePower()
  await cluster.up()
  const failedIn = async (group: string) =>
    (await sluice.request('GET', `/topics/${topic}/jobs?state=failed&group=${group}`))['jobs']
  const listed = [{ error: 'expired', last_error: 'relay denied 2' }]
  expect(await failedIn('workers')).toMatchObject(listed)
  await joinGroup(sluice, topic, { group: 'next', start: { group: 'workers' } })
  expect(await failedIn('next')).toMatchObject(listed)
})

test('an earlier stack does not accompany a later error, and an untried job has no last error', async () => {
  const topic = await newTopic()
  const group = await joinGroup(sluice, topic)
  const tried = sluice.job(await sluice.publish(topic, 'a', { expiresInMs: 3000 }))
  await group.settle('nack', await group.take(), { error: 'first', stack: 'at first', delay_ms: 0 })
  await group.settle('nack', await group.take(), { error: 'second', delay_ms: 4000 })
  const untried = sluice.job(await sluice.publish(topic, 'b', { expiresAt: new Date('2001-01-01') }))
  await group.send('consume', { max_messages: 1, wait_ms: 10_000 })
  const statuses = [await tried.status(), await untried.status()]
  expect(statuses.map(({ error, lastError, stack }) => [error, lastError, stack])).toEqual([
    ['expired', 'second', undefined],
    ['expired', undefined, undefined],
  ])
})

test.each([
  [3000, 0, [true]],
  [6000, 0, [false, true]],
  [6000, 2500, [true]],
])('with %i ms to live and a handler of %i ms, isLastAttempt is %j', async (expiresInMs, runMs, expected) => {
  const { told } = await failAll(await newTopic(), FIXED, expiresInMs, 1, runMs)
  expect(told).toEqual([{ handler: expected, onError: expected }])
})

test('with jitter, every attempt that is marked as the last one is the last one', async () => {
  const { told } = await failAll(await newTopic(), { ...FIXED, retryJitter: true }, 3000, 40)
  const sequences = told.flatMap(({ handler, onError }) => [handler.join(), onError.join()])
  // A retry that is due just before the deadline can still miss it.
  const announced = sequences.filter((sequence) => sequence !== 'false')
  expect(new Set(announced)).toEqual(new Set(['true', 'false,true']))
  expect(announced.length).toBeGreaterThanOrEqual(0.9 * sequences.length)
})

test("a nack's response names the jobs whose retry would be too late, unless they were retried manually", async () => {
  const topic = await newTopic()
  const group = await joinGroup(sluice, topic, {
    retry_delay_ms: 4000,
    retry_backoff: 'fixed',
    retry_jitter: false,
  })
  const late = sluice.job(await sluice.publish(topic, 'late', { expiresInMs: 3000 }))
  await sluice.publish(topic, 'in time', { expiresInMs: 60_000 })
  await sluice.publish(topic, 'plain')
  const leased = await group.take()
  expect(
    leased.map((one: Leased & { is_last_attempt?: true; retry_delay_ms?: number }) => [
      one.is_last_attempt,
      one.retry_delay_ms,
    ]),
  ).toEqual([
    [true, 4000],
    [undefined, 4000],
    [undefined, undefined],
  ])
  expect(await group.settle('nack', leased)).toMatchObject({ returned: 3, final: [leased[0]!.ack_id] })

  expect(await late.status()).toMatchObject({ state: 'retrying' })

  await late.retry()
  const retried = await group.take()
  expect(retried).toMatchObject([{ message: 'late' }])
  expect(await group.settle('nack', retried)).not.toHaveProperty('final')
  await expect(group.settle('ack', [leased[0]!])).rejects.toMatchObject({
    response: { ack_ids: [leased[0]!.ack_id] },
  })
})

test.each(['key', 'partition'] as const)(
  'in %s order, a job whose retry would be too late blocks the next job only until its deadline',
  async (order) => {
    const topic = await newTopic()
    const group = await joinGroup(sluice, topic, { order, on_dead_letter: 'block' })
    await sluice.publish(topic, 'old', { key: 'ada', expiresInMs: 5000 })
    const leased = await group.take()
    await sluice.publish(topic, 'fresh', { key: 'ada', expiresInMs: 6000 })
    const waiting = group.send('consume', { max_messages: 1, wait_ms: 20_000 })
    await group.settle('nack', leased, { delay_ms: 10_000 })
    expect(await waiting).toMatchObject({ messages: [{ message: 'fresh' }] })
  },
)

test('a retry in onError runs a job whose attempt has ended after its deadline', async () => {
  const topic = await newTopic()
  const stop = new AbortController()
  await joinGroup(sluice, topic)
  const job = sluice.job(await sluice.publish(topic, 'code', { expiresInMs: 3000 }))
  let retried: Promise<unknown> | undefined
  const onError = (): void => void (retried = job.retry().finally(() => stop.abort()))
  await sluice.work(topic, { retryDelayMs: 0, onError, signal: stop.signal }, async () => {
    if (retried !== undefined) return
    await delay(3100)
    throw new Error('relay denied')
  })
  expect(await retried).toMatchObject({ retried: true })
  await (await joinGroup(sluice, topic)).drain()
  expect(await job.status()).toMatchObject({ state: 'completed' })
})

test('one nack ends the backoff of each job at its own deadline, and none expires earlier', async () => {
  const topic = await newTopic()
  const group = await joinGroup(sluice, topic)
  const jobs = []
  for (const expiresInMs of [1000, 4000, 8000, 3_600_000])
    jobs.push(sluice.job(await sluice.publish(topic, 'code', { expiresInMs })))
  const leased = await group.take()
  await delay(2000)
  const { final } = await group.settle('nack', leased, { error: 'relay denied', delay_ms: 60_000 })
  expect(final).toEqual(leased.slice(0, 3).map((one) => one.ack_id))
  for (const failedCount of [1, 2, 3]) {
    const statuses = await Promise.all(jobs.map((job) => job.status()))
    expect(statuses.map(({ state, lastError }) => [state, lastError])).toEqual(
      jobs.map((_, index) => (index < failedCount ? ['failed', 'relay denied'] : ['retrying', undefined])),
    )
    expect(await group.send('consume', { max_messages: 1, wait_ms: 5000 })).toMatchObject({ messages: [] })
  }
})

test('a retry runs an expired job whose dead letter is not stored yet', async () => {
  const topic = await newTopic()
  const group = await joinGroup(sluice, topic)
  const job = sluice.job(await sluice.publish(topic, 'code', { expiresAt: new Date('2001-01-01') }))
  expect(await group.take()).toEqual([])
  expect(await job.retry()).toMatchObject({ retried: true })
  expect(await group.drain()).toEqual([['code']])
})

test('a late nack does not expire a job that was retried manually after its lease had expired', async () => {
  const topic = await newTopic()
  const group = await joinGroup(sluice, topic, { lease_ms: 1000 })
  const job = sluice.job(await sluice.publish(topic, 'code', { expiresInMs: 2000 }))
  const leased = await group.take()
  await delay(3000)
  await job.retry()
  expect(await group.settle('nack', leased, { delay_ms: 0 })).not.toHaveProperty('final')
  expect(await group.drain()).toEqual([['code']])
})

test('a nacked job is retried before its deadline, although the rest of its batch outlasts that', async () => {
  await sluice.createTopic('codes', { partitions: 1 })
  await sluice.queue('codes').create()
  const [code] = await Promise.all([
    sluice.publish('codes', 'login code', { expiresInMs: 4000 }),
    sluice.publish('codes', 'newsletter'),
  ])
  const stop = new AbortController()
  const options = { batchSize: 2, concurrency: 2, retryDelayMs: 0, signal: stop.signal }
  const sizes: number[] = []
  const worker = sluice.workBatch('codes', options, async (messages) => {
    sizes.push(messages.length)
    if (messages[0]!.deliveryCount > 1) return
    messages[0]!.nack()
    await once(stop.signal, 'abort')
  })
  try {
    await sluice.job(code).result()
  } finally {
    stop.abort()
    await worker
  }
  expect(sizes).toEqual([2, 1])
})
