import { describe, expect, test } from '@jest/globals'
import { type Job, type PublishOptions, UnrecoverableError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { joinGroup } from '../api/group-member.js'
import { peek } from '../api/queries.js'
import { cluster, sluice, useCluster } from '../fixture.js'

const UNIQUE = { dedupKey: 'export', dedupUntil: 'finished' } as const
const WAIT_MS = 60_000

let topicCount = 0

useCluster({ env: { SLUICE_DEAD_AFTER_MS: '3600000' }, client: { timeoutMs: WAIT_MS } })

const becomes = (read: () => unknown, expected: unknown) =>
  eventually(async () => expect(await read()).toEqual(expected), WAIT_MS)
const stateOf = async (job: Job) => (await job.status()).state
const lettersOf = (topic: string) => peek(`${topic}.dead`)
const redrive = (topic: string) => sluice.request('POST', `/topics/${topic}.dead/redrive`)
const isKeyFree = async (topic: string) =>
  (await sluice.publish(topic, 'fallback', UNIQUE)).duplicate !== true

/** Leases a unique job. */
async function start(settings: object = {}, options: PublishOptions = {}) {
  const topic = `final-${++topicCount}`
  await sluice.createTopic(topic, { partitions: 1 })
  const group = await joinGroup(sluice, topic, { deliveries_max: 1, ...settings })
  const job = sluice.job(await sluice.publish(topic, 'first', { ...UNIQUE, ...options }))
  const leased = await group.take()
  if (options.expiresInMs !== undefined) await delay(options.expiresInMs)
  const nack = (fields: object = {}) => group.settle('nack', leased, { error: 'no paper', ...fields })
  return { topic, group, job, leased, nack }
}

/** Sends all requests at once, so that none gives the move time to end. */
async function expectFailed(topic: string, job: Job, error = 'no paper'): Promise<void> {
  const list = async (query: string) =>
    (await sluice.request('GET', `/topics/${topic}/jobs?${query}`))['jobs']
  const failed = { state: 'failed', error, attempts: 1 }
  expect(
    await Promise.all([
      job.status(),
      job.cancel(),
      job.result({ timeoutMs: 1000 }).catch((error: unknown) => error),
      list('state=failed'),
      list('state=failed&order=finished'),
      list('state=active'),
      sluice.request('GET', `/topics/${topic}/job-counts`),
      isKeyFree(topic),
    ]),
  ).toMatchObject([
    failed,
    failed,
    { code: 'JOB_FAILED' },
    [failed],
    [failed],
    [],
    { active: { count: 0 }, retrying: { count: 0 }, completed: { count: 0 }, failed: { count: 1 } },
    true,
  ])
}

/** Runs `during` while the only replica of the dead-letter topic is down. */
async function withoutDeadLetters(topic: string, during: () => Promise<void>): Promise<void> {
  await sluice.createTopic(`${topic}.dead`, { partitions: 1, replicationFactor: 1 })
  const replicas = async () => (await cluster.replicas()).get(`${topic}.dead.1`)
  await becomes(replicas, [expect.any(Number)])
  const [id] = (await replicas())!
  const broker = cluster.processes().find((one) => one.kind === 'broker' && one.id === id)!
  await cluster.whileDown(broker, async () => {
    // The job's partition may have to elect a leader first.
    await sluice.request('GET', `/topics/${topic}/job-counts`)
    await during()
  })
}

describe.each<[string, object, object, PublishOptions?]>([
  ['its last attempt', {}, {}],
  ['a rejection', { deliveries_max: 3 }, { dead_letter: true }],
  ['a dead letter that blocks', { order: 'key', on_dead_letter: 'block' }, {}],
  ['an attempt that has outlasted its deadline', { deliveries_max: 3 }, {}, { expiresInMs: 3000 }],
])('after the nack of %s', (...[, settings, fields, options]) => {
  const error = options === undefined ? 'no paper' : 'expired'

  test('the job has failed, and a repeated nack succeeds', async () => {
    const { topic, job, leased, nack } = await start(settings, options)
    expect(await nack(fields)).toMatchObject({ returned: 1, final: [leased[0]!.ack_id] })
    await expectFailed(topic, job, error)
    expect(await nack(fields)).toMatchObject({ returned: 1 })
    expect(await lettersOf(topic)).toEqual(['first'])
  })

  test.each([
    ['a retry', async (_topic: string, job: Job) => (await job.retry()).retried],
    [
      'a bulk retry',
      async (topic: string) =>
        (await sluice.retryJobs(topic, { all: true, states: ['failed'] })).retried === 1,
    ],
    ['a redrive', async (topic: string) => (await redrive(topic))['moved'] === 1],
  ])('%s runs the job again', async (_name, retry) => {
    const { topic, group, job, nack } = await start(settings, options)
    await nack(fields)
    expect(await retry(topic, job)).toBe(true)
    expect(await group.drain()).toEqual([['first']])
  })

  test('the job has failed although the dead-letter topic is unavailable, and gets its dead letter later', async () => {
    const { topic, job, nack } = await start({ ...settings, lease_ms: WAIT_MS }, options)
    await withoutDeadLetters(topic, async () => {
      await nack(fields)
      await expectFailed(topic, job, error)
      await nack(fields)
    })
    await becomes(() => lettersOf(topic), ['first'])
    await becomes(() => redrive(topic), expect.objectContaining({ moved: 1 }))
  })
})

test('a job that is retried before its dead letter is stored runs once, and keeps no dead letter', async () => {
  const { topic, group, job, nack } = await start({ lease_ms: WAIT_MS })
  await withoutDeadLetters(topic, async () => {
    await nack()
    expect(await sluice.retryJobs(topic, { all: true, states: ['failed'] })).toMatchObject({ retried: 1 })
    expect(await group.drain()).toEqual([['first']])
  })
  await becomes(() => lettersOf(topic), [])
  expect([await stateOf(job), await group.drain()]).toEqual(['completed', []])
})

test('a bulk retry includes a job whose dead letter is stored between two of its requests', async () => {
  const { topic, group, nack } = await start({ lease_ms: WAIT_MS })
  let cursor: string | undefined
  await withoutDeadLetters(topic, async () => {
    await nack()
    cursor = (await sluice.request('POST', `/topics/${topic}/retry-jobs`, { all: true }))['next'] as string
  })
  await becomes(() => lettersOf(topic), ['first'])
  await delay(1000)
  expect(await sluice.retryJobs(topic, { all: true, cursor })).toMatchObject({ retried: 1 })
  expect(await group.drain()).toEqual([['first']])
})

test('a job is not discarded before its dead letter is stored, which would make it failed again', async () => {
  const { topic, job, nack } = await start({ lease_ms: WAIT_MS })
  const post = (path: string, body = {}) => sluice.request('POST', `/topics/${topic}/${path}`, body)
  await withoutDeadLetters(topic, async () => {
    await nack()
    await expect(post(`jobs/${job.id}/discard`)).rejects.toMatchObject({ code: 'OVERLOADED' })
    const after = (await post('discard-jobs', { all: true }))['next']
    expect(await post('discard-jobs', { all: true, after })).toMatchObject({ discarded: 0, skipped: 1 })
  })
  expect(await stateOf(job)).toBe('failed')
})

test('a failure without a dead letter survives a power loss', async () => {
  const { topic, job, nack } = await start({ lease_ms: WAIT_MS })
  await withoutDeadLetters(topic, async () => expect(await nack()).toMatchObject({ returned: 1 }))
  cluster.losePower()
  await cluster.up()
  await expectFailed(topic, job)
  await becomes(() => lettersOf(topic), ['first'])
})

test('a nack whose read manager crashes during the move is confirmed by another, and a redrive waits for the dead letter', async () => {
  const { topic, group, job, nack } = await start({ lease_ms: WAIT_MS })
  await withoutDeadLetters(topic, async () => {
    const nacked = eventually(nack, WAIT_MS)
    await becomes(async () => (await job.status()).error, 'no paper')
    for (const one of cluster.processes()) if (one.kind === 'read-manager') cluster.kill(one)
    await nacked
    await expectFailed(topic, job)
  })
  expect(await redrive(topic)).toMatchObject({ moved: 1 })
  expect((await group.drain()).flat()).toEqual(['first', 'fallback'])
})

test('a retry after the last lease has expired runs the job, instead of ending a backoff that it lacks', async () => {
  const { group, job } = await start({ lease_ms: 1000 })
  await becomes(async () => (await stateOf(job)) === 'active', false)
  expect(await job.retry()).toMatchObject({ retried: true })
  expect(await group.drain()).toEqual([['first']])
})

test('a job whose last lease has expired fails although the dead-letter topic is unavailable', async () => {
  const { topic, job } = await start({ lease_ms: 10_000 })
  await withoutDeadLetters(topic, async () => {
    await becomes(() => stateOf(job), 'failed')
    expect(await isKeyFree(topic)).toBe(true)
  })
  await becomes(() => lettersOf(topic), ['first'])
})

test.each([
  ['an error', 1, new Error('no paper')],
  ['an UnrecoverableError', 3, new UnrecoverableError('no paper')],
])('onError can publish a fallback with the unique key after %s', async (_, maxDeliveries, error) => {
  const topic = `final-${++topicCount}`
  const stop = new AbortController()
  await sluice.publish(topic, 'first', UNIQUE)
  let fallback: Promise<unknown> | undefined
  const onError = (): void => void (fallback = isKeyFree(topic))
  await sluice.work(topic, { maxDeliveries, onError, signal: stop.signal }, () => {
    stop.abort()
    throw error
  })
  expect(await fallback).toBe(true)
})
