import { beforeEach, expect, test } from '@jest/globals'
import type { BulkCancelOptions, OutgoingMessage } from '@sluice/client'
import { isJoined } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { GroupClients } from '../../kafka/group-clients.js'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { counts } from './queries.js'

const WAIT_MS = 120_000
const JOIN_AFTER_MS = 600_000
const LATER = { delayMs: 3_600_000 }
const NEWS = { headers: { type: 'news' } }

const register = (group: string, more = {}) =>
  sluice.request('POST', '/consumer/register', { topic, group, ack: 'each', ...more })
const add = (
  length: number,
  options: Pick<OutgoingMessage, 'delayMs' | 'headers' | 'key' | 'partition'> = {},
  value = 'old',
) =>
  sluice.publishAll(
    topic,
    Array.from({ length }, () => ({ value, ...options })),
  )
const reaches = (expected: Record<string, number>) =>
  eventually(async () => expect(await counts()).toEqual(expected), WAIT_MS)
const step = (action: string, fields: object) =>
  sluice.request('POST', `/topics/${topic}/${action}-jobs`, {
    ...(action === 'cancel' && { for_all_groups: false }),
    ...fields,
  })

async function drain(): Promise<string[]> {
  const texts: string[] = []
  void sluice.work(topic, { concurrency: 10 }, ({ text }) => void texts.push(text))
  await eventually(async () => expect(await counts()).not.toHaveProperty('waiting'), WAIT_MS)
  await delay(1000)
  return texts
}

useCluster({
  env: {
    BROKER_RETENTION_CHECK_MS: '10000',
    BROKER_JOIN_BATCHES_AFTER_MS: String(JOIN_AFTER_MS),
    SLUICE_DEAD_AFTER_MS: '3600000',
  },
  client: { timeoutMs: WAIT_MS },
  clientPerTest: true,
  topics: { prefix: 'bulk', partitions: 2 },
})
beforeEach(async () => {
  await register('workers', { max_deliveries: 1 })
})

test('a cursor is rejected after a restore', async () => {
  await add(5000, { partition: 1 })
  const cursor = (await step('cancel', { all: true }))['next'] as string
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  await backups.restore(await backups.take())
  await expect(sluice.cancelJobs(topic, { all: true, cursor })).rejects.toThrow('to the same request')
  await sluice.cancelJobs(topic, { all: true })
  expect(await drain()).toEqual([])
})

test('a key, a filter and states narrow the selection, and a dry run only counts it', async () => {
  for (const time of [{}, LATER]) {
    await add(1, { ...time, ...NEWS, key: 'a' })
    await add(2, { ...time, ...NEWS })
    await add(4, { ...time, key: 'a' })
  }
  const selections: [BulkCancelOptions, number][] = [
    [{ filter: NEWS, key: 'a' }, 2],
    [{ filter: NEWS, states: ['delayed'] }, 2],
    [{ all: true, states: ['active', 'retrying'] }, 0],
    [{ all: true, states: ['waiting'] }, 6],
    [{ all: true }, 4],
  ]
  for (const [selection, cancelled] of selections)
    for (const dryRun of [true, false])
      expect(await sluice.cancelJobs(topic, { ...selection, dryRun })).toEqual({ cancelled, cancelling: 0 })
  expect(await drain()).toEqual([])
})

test.each(['cancel', 'retry'])('the response of %s-jobs marks a dry run', async (action) => {
  expect(await step(action, { all: true, dry_run: true })).toMatchObject({ dry_run: true })
  expect(await step(action, { all: true })).not.toHaveProperty('dry_run')
})

test('a filter selects failed jobs by their error, and other dead-letter headers only in a dead-letter topic', async () => {
  await sluice.publish(topic, 'late', { expiresAt: Date.now() - 1000 })
  await add(2, {}, 'broken')
  const texts: string[] = []
  void sluice.work(topic, { onError: () => undefined }, ({ text }) => {
    if (texts.push(text) <= 2) throw new Error('smtp down')
  })
  await reaches({ failed: 3 })
  const errors = []
  for (const error of ['expired', 'smtp down'])
    for await (const job of sluice.jobs(topic, { filter: { headers: { 'dead-letter-error': error } } }))
      errors.push(job.error)
  expect(errors).toEqual(['expired', 'smtp down', 'smtp down'])

  const filter = { headers: { 'dead-letter-error': { not: 'expired' } } }
  const byGroup = { filter: { headers: { ...filter.headers, 'dead-letter-group': 'workers' } } }
  const long = { filter: { headers: { 'dead-letter-error': { not: 'x'.repeat(200) } } } }
  await expect(sluice.cancelJobs(topic, { filter })).rejects.toThrow('only to failed jobs')
  await expect(sluice.retryJobs(topic, byGroup)).rejects.toThrow('only in a dead-letter topic')
  await expect(sluice.retryJobs(topic, long)).rejects.toThrow('use a shorter')
  await register('workers', { topic: `${topic}.dead` })
  expect(await sluice.cancelJobs(`${topic}.dead`, { ...byGroup, dryRun: true })).toMatchObject({
    cancelled: 2,
  })

  expect(await sluice.retryJobs(topic, { filter })).toEqual({ retried: 2, skipped: 0 })
  await reaches({ failed: 1, completed: 2 })
  expect(texts).not.toContain('late')
})

test('a missing or empty selection never means all jobs', async () => {
  await add(1, NEWS)
  const invalid = [
    {},
    { all: false },
    { key: null },
    { key: null, filter: NEWS },
    { key: 'a', filter: null },
    { all: true, states: null },
    { key: '' },
    { filter: {} },
    { filter: { headers: {} } },
    { filter: { headers: { type: undefined } } },
    { all: true, key: 'a' },
    { all: true, states: [] },
    { all: true, states: ['completed'] },
    { all: true, after: 'b_' },
  ]
  for (const fields of invalid)
    for (const action of ['cancel', 'retry'])
      await expect(step(action, fields)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  for (const options of [
    ...invalid,
    { key: undefined, filter: NEWS },
    { all: true, filter: undefined },
    { all: true, states: undefined },
  ])
    await expect(sluice.cancelJobs(topic, options as BulkCancelOptions)).rejects.toThrow()
  expect(await counts()).toEqual({ waiting: 1 })
})

test('a cursor resumes its own operation through a failover, and newer jobs still run', async () => {
  await add(5000, { partition: 1 })
  await add(10, { partition: 2 })
  const cursor = (await step('cancel', { all: true }))['next'] as string
  await register('audit')
  for (const other of [
    { key: 'a' },
    { filter: NEWS },
    { all: true, dryRun: true },
    { all: true, delayed: false },
    { all: true, group: 'audit' },
  ])
    await expect(sluice.cancelJobs(topic, { ...other, cursor })).rejects.toThrow('to the same request')
  await expect(sluice.retryJobs(topic, { all: true, cursor })).rejects.toThrow('to the same request')
  for (const partition of [1, 2]) await add(1, { partition }, 'new')
  const leader = await cluster.leaderOf(`${topic}.1`)
  const progress: unknown[] = []
  const resumed = sluice.cancelJobs(topic, { all: true, cursor, onProgress: (one) => progress.push(one) })
  await delay(5)
  cluster.kill(leader)
  expect(await resumed).toEqual(progress.at(-1))
  expect(await drain()).toEqual(['new', 'new'])
  expect(await counts('audit')).toEqual({ waiting: 5012 })
})

test('a delayed job that becomes due or moves during the operation is cancelled, unlike newer jobs and ticks', async () => {
  // Each fills a page, so that the first request ends among them.
  await add(70, { delayMs: 30_000 }, 'old'.padEnd(600_000))
  const selection = { all: true, states: ['delayed'] } as const
  await add(1, {}, 'waiting')
  const moved = sluice.job(await sluice.publish(topic, 'moved', LATER))
  const first = await step('cancel', selection)
  expect(first['cancelled']).toBeLessThan(70)
  await moved.reschedule(LATER)
  await add(1, {}, 'new')
  await add(1, LATER)
  await add(1, { delayMs: 1000 }, 'newly due')
  await sluice.job(await sluice.publish(topic, 'newly promoted', LATER)).promote()
  await sluice.schedule(topic, 'minutely', { cron: '* * * * *' }, 'tick')
  await delay(61_000)
  const { cancelled } = await sluice.cancelJobs(topic, { ...selection, cursor: first['next'] as string })
  expect(cancelled).toBe(71 - (first['cancelled'] as number))
  expect(new Set(await drain())).toEqual(new Set(['waiting', 'new', 'newly due', 'newly promoted', 'tick']))
  expect(await counts()).toMatchObject({ delayed: 1 })
})

test('delayed jobs that another group receives are cancelled only on request', async () => {
  await register('news', { filter: NEWS })
  await add(2, { ...LATER, ...NEWS })
  await add(3, LATER)
  expect(await sluice.cancelJobs(topic, { all: true })).toEqual({ cancelled: 5, cancelling: 0 })
  expect(await counts('news')).toEqual({ delayed: 2 })
  expect(await sluice.cancelJobs(topic, { all: true, forAllGroups: true })).toEqual({
    cancelled: 2,
    cancelling: 0,
    otherGroups: ['news'],
  })
})

test('a Kafka group keeps its delayed messages', async () => {
  await add(1, LATER)
  const clients = new GroupClients(cluster)
  await clients.join('readers', topic)
  const result = await sluice.cancelJobs(topic, { all: true }).finally(() => clients.close())
  expect(result).toEqual({ cancelled: 1, cancelling: 0 })
  expect(await sluice.request('GET', `/topics/${topic}/scheduled`)).toMatchObject({ count: 1 })
})

test('a job that fails again is retried once, even if every request is sent twice', async () => {
  let runCount = 0
  void sluice.work(topic, { maxDeliveries: 1, concurrency: 50, onError() {} }, () => {
    throw new Error(`run ${++runCount}`)
  })
  await add(140, { ...NEWS, partition: 1 })
  await add(10)
  await reaches({ failed: 150 })
  expect(await sluice.retryJobs(topic, { all: true, dryRun: true })).toEqual({ retried: 150, skipped: 0 })
  expect(await sluice.retryJobs(topic, { all: true, states: ['retrying'] })).toEqual({
    retried: 0,
    skipped: 0,
  })
  let after: unknown
  do {
    const first = await step('retry', { filter: NEWS, after })
    await reaches({ failed: 150 })
    const second = await step('retry', { filter: NEWS, after })
    expect(second['retried']).toBe(first['retried'])
    after = second['next']
  } while (after !== undefined)
  await reaches({ failed: 150 })
  expect(runCount).toBe(290)
  expect(await sluice.retryJobs(topic, { all: true })).toEqual({ retried: 150, skipped: 0 })
})

/** Returns the cursor that describes the jobs, which have expired. */
async function describeFailed(count: number): Promise<unknown> {
  const messages = Array.from({ length: count }, () => ({ value: 'old', partition: 1, expiresInMs: 1 }))
  await sluice.publishAll(topic, messages)
  await delay(10)
  const { consumer_id } = await register('workers')
  await sluice.request('POST', '/consumer/consume', { topic, consumer_id, max_messages: 1, wait_ms: 1000 })
  await reaches({ failed: count })
  await delay(5000)
  return (await step('retry', { all: true }))['next']
}

test('concurrent retries count each job once', async () => {
  const after = await describeFailed(300)
  const { jobs } = await sluice.request('GET', `/topics/${topic}/jobs?state=failed&limit=1`)
  expect(await sluice.job((jobs as { job_id: string }[])[0]!.job_id).retry()).toMatchObject({ retried: true })
  const [own, other] = await Promise.all([
    step('retry', { all: true, after }),
    sluice.retryJobs(topic, { all: true }),
  ])
  expect((own['retried'] as number) + other.retried).toBe(299)
  expect(await drain()).toHaveLength(300)
})

test('a request that is resent after a failover counts the jobs of its first attempt', async () => {
  const after = await describeFailed(300)
  expect(await step('retry', { all: true, after })).toMatchObject({ retried: 300 })
  const leader = await cluster.leaderOf(`${topic}.1`)
  cluster.kill(leader)
  expect(await sluice.retryJobs(topic, { all: true, cursor: after as string })).toEqual({
    retried: 300,
    skipped: 0,
  })
  expect(await drain()).toHaveLength(300)
})

test.each([
  ['discard', 'retry', 'discarded'],
  ['discard', 'discard', 'discarded'],
  ['retry', 'discard', 'retried'],
] as const)(
  'after a failover, a bulk %s does not count the jobs of a concurrent %s',
  async (own, other, count) => {
    await describeFailed(300)
    const ids = []
    for await (const { id } of sluice.jobs(topic, { state: 'failed' })) ids.push(id)
    for (const id of ids.slice(100, 110)) await sluice.job(id).discard()
    const after = (await step(own, { all: true }))['next']
    for (const id of ids.slice(200, 220)) await sluice.job(id)[other]()
    expect(await step(own, { all: true, after })).toMatchObject({ [count]: 270 })
    cluster.kill(await cluster.leaderOf(`${topic}.1`))
    expect(await sluice.queue(topic)[`${own}Jobs`]({ all: true, cursor: after as string })).toEqual({
      [count]: 270,
      skipped: 0,
    })
  },
)

test('a resent request counts the backoffs that its first attempt has ended', async () => {
  await add(3, { partition: 1 })
  const member = { topic, consumer_id: (await register('patient'))['consumer_id'] }
  const { messages } = await sluice.request('POST', '/consumer/consume', { ...member, max_messages: 3 })
  const ack_ids = (messages as { ack_id: string }[]).map(({ ack_id }) => ack_id)
  await sluice.request('POST', '/consumer/nack', { ...member, ack_ids, delay_ms: 60_000 })
  const selection = { group: 'patient', all: true }
  const after = (await step('retry', selection))['next']
  for (let attempt = 0; attempt < 2; attempt++)
    expect(await step('retry', { ...selection, after })).toMatchObject({ retried: 3 })
})

test('the CLI counts first, needs a confirmation, and leaves the jobs of other groups', async () => {
  const cancel = (...args: string[]) => runSluice(['job', 'cancel-all', topic, ...args], cluster)
  await register('audit')
  await add(2, NEWS)
  await add(1, LATER)
  expect((await cancel()).output).toContain('select the jobs')
  expect((await cancel('--all')).output).toMatch(/Would cancel 3 jobs.*--yes/)
  expect((await cancel('--all', '--for-all-groups')).output).toContain('also lose delayed jobs: audit.')
  expect((await cancel('--filter', JSON.stringify(NEWS), '--dry-run')).output).toContain(
    'Would cancel 2 jobs',
  )
  expect(await counts()).toEqual({ waiting: 2, delayed: 1 })
  expect(await cancel('--all', '--yes')).toMatchObject({
    code: 0,
    output: expect.stringContaining('Cancelled 3 jobs.'),
  })
  expect(await counts('audit')).toEqual({ waiting: 2, delayed: 1 })
})

test('a cancellation finds jobs that moved behind its cursor, also after a restart and in joined batches', async () => {
  const publish = async (value: string, more = {}) =>
    sluice.job(await sluice.publish(topic, value, { delayMs: 2 * LATER.delayMs, ...more }))
  const promoted = await publish('old', { partition: 1 })
  const [moved, movedLast] = [await publish('old'), await publish('old', { dedupKey: 'a' })]
  await add(70, LATER, 'old'.padEnd(600_000))
  const { cancelled, next } = await step('cancel', { all: true })
  expect(cancelled).toBeLessThan(70)
  const earlier = { delayMs: 3 * JOIN_AFTER_MS }
  for (const job of [promoted, await publish('new', { partition: 1 })]) await job.promote()
  for (const job of [moved, moved, await publish('kept')]) await job.reschedule(earlier)
  await delay(1000)
  for (let i = 0; i < 5; i++) await add(1, { partition: 1 }, 'new')
  for (const service of cluster.simulated.services) service.clockOffsetMs = 2 * JOIN_AFTER_MS
  await cluster.down()
  await cluster.up()
  await eventually(() => {
    for (const { database } of cluster.simulated.brokers)
      expect(database.partitions().some((one) => one.topic === topic && one.batches.some(isJoined))).toBe(
        true,
      )
  }, WAIT_MS)
  await movedLast.reschedule(earlier)
  await sluice.cancelJobs(topic, { all: true, cursor: next as string })
  expect(await counts()).toMatchObject({ delayed: 1 })
  expect(await drain()).toEqual(Array.from({ length: 6 }, () => 'new'))
})
