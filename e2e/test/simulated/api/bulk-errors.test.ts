import { expect, test } from '@jest/globals'
import type { OutgoingMessage, Sluice, SluiceError } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { cluster, connect, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { countOf } from './queries.js'

const ADMIN_KEY = 'x'.repeat(40)
const WAIT_MS = 120_000
const HOUR_MS = 3_600_000

async function connectWorker(...topics: readonly string[]): Promise<Sluice> {
  const scopes = topics.map((name) => `consume:${name}`)
  return connect({ key: (await sluice.request('POST', '/access-keys', { scopes }))['key'] as string })
}

const add = (length: number, options: Omit<OutgoingMessage, 'value'> = {}) =>
  sluice.publishAll(
    topic,
    Array.from({ length }, (_, value) => ({ value, ...options })),
  )
const errorOf = (sent: Promise<unknown>) =>
  sent.then(
    () => Promise.reject(new Error('the operation has succeeded')),
    (error: unknown) => error as SluiceError,
  )

useCluster({
  env: { SLUICE_ADMIN_KEY: ADMIN_KEY },
  client: { timeoutMs: WAIT_MS, onRetry() {} },
  clientPerTest: true,
  topics: { prefix: 'errors', partitions: 2 },
})

test('if one topic rejects a cancellation, the error counts the jobs of the other, and its cursor resumes', async () => {
  const other = `${topic}-low`
  const topics = { [topic]: 8, [other]: 1 }
  await sluice.queue(topics).create()
  await add(50)
  await sluice.publish(other, 'offer', { delayMs: HOUR_MS })
  const worker = await connectWorker(topic, other)
  const selection = { all: true, forAllGroups: true }
  for (const rejected of [
    () => worker.queue(topics).cancelJobs({ ...selection, dryRun: true }),
    () => worker.queue(other).cancelJobs(selection),
  ])
    expect(await errorOf(rejected())).toMatchObject({ code: 'FORBIDDEN', outcome: 'no' })

  const error = await errorOf(worker.queue(topics).cancelJobs(selection))
  expect(error).toMatchObject({ code: 'FORBIDDEN', outcome: 'unknown', progress: { cancelled: 50 } })
  await add(1)
  expect(await sluice.queue(topics).cancelJobs({ ...selection, cursor: error.progress!.cursor })).toEqual({
    cancelled: 1,
    cancelling: 0,
  })
  expect(await countOf('cancelled')).toBe(50)
})

test('a request that fails after its first step reports the jobs of that step', async () => {
  const group = await joinGroup(sluice, topic)
  await add(1)
  await group.settle('nack', await group.take(), { delay_ms: HOUR_MS })
  await add(1, { delayMs: HOUR_MS })
  const worker = await connectWorker(topic)

  const error = await errorOf(worker.queue(topic).promoteJobs({ all: true }))
  const { cursor } = error.progress!
  expect(error).toMatchObject({ code: 'FORBIDDEN', outcome: 'unknown', progress: { promoted: 1 } })
  expect(error.response).toMatchObject({ outcome: 'unknown', progress: { promoted: 1, next: cursor } })
  expect(await sluice.queue(topic).promoteJobs({ all: true, cursor })).toEqual({ promoted: 1 })
})

test('a retry that fails in its second partition reports the jobs of the first', async () => {
  const group = await joinGroup(sluice, topic)
  await add(1, { key: 'ada', partition: 1 })
  await group.settle('nack', await group.take(), { delay_ms: HOUR_MS })
  await add(1, { key: 'ada', partition: 2 })
  await group.settle('nack', await group.take(), { dead_letter: true })
  await eventually(async () => expect(await countOf('failed')).toBe(1), WAIT_MS)
  const worker = await connectWorker(topic)

  const error = await errorOf(worker.retryJobs(topic, { key: 'ada' }))
  const { cursor } = error.progress!
  expect(error).toMatchObject({ code: 'FORBIDDEN', outcome: 'unknown', progress: { retried: 1 } })
  expect(await errorOf(worker.retryJobs(topic, { all: true, states: ['failed'] }))).toMatchObject({
    outcome: 'no',
  })
  expect(await sluice.retryJobs(topic, { key: 'ada', cursor })).toEqual({ retried: 1, skipped: 0 })
})

test('a resent retry by key leaves alone a job that has failed again', async () => {
  const group = await joinGroup(sluice, topic)
  const fail = async (): Promise<void> => {
    await group.settle('nack', await group.take(), { dead_letter: true })
    await eventually(async () => expect(await countOf('failed')).toBe(1), WAIT_MS)
  }
  const step = (after?: unknown) =>
    sluice.request('POST', `/topics/${topic}/retry-jobs`, { key: 'ada', after })
  await add(1, { key: 'ada' })
  await fail()
  const { retried, next } = await step()
  expect(retried).toBe(0)
  expect(await step(next)).toMatchObject({ retried: 1 })
  await fail()
  await step(next)
  expect(await countOf('failed')).toBe(1)
})

test('if the cluster stops between two requests, the error has the counts and a cursor', async () => {
  await sluice.queue(topic).create({ maxDeliveries: 1 })
  for (const partition of [1, 2]) await add(5, { partition })
  const stopping = new AbortController()
  const working = sluice.work(topic, { signal: stopping.signal, onError() {} }, () =>
    Promise.reject(new Error('down')),
  )
  await eventually(async () => expect(await countOf('failed')).toBe(10), WAIT_MS)
  stopping.abort()
  await working
  const error = await errorOf(
    connect({ timeoutMs: 8000 })
      .queue(topic)
      .discardJobs({ all: true, onProgress: ({ discarded }) => discarded > 0 && cluster.down() }),
  )
  await cluster.up()
  expect(error).toMatchObject({ outcome: 'unknown', progress: { discarded: 5 } })
  expect(await sluice.queue(topic).discardJobs({ all: true, cursor: error.progress!.cursor })).toEqual({
    discarded: 5,
    skipped: 0,
  })
})

test('a request that loses its brokers after a step returns the counts of that step', async () => {
  await sluice.queue(topic).create()
  await add(20_000, { partition: 1 })
  const step = (after?: unknown) =>
    sluice.request('POST', `/topics/${topic}/cancel-jobs`, { all: true, for_all_groups: false, after })
  const sent = step()
  while ((await countOf('cancelled')) < 300);
  for (const process of cluster.processes()) if (process.kind === 'broker') cluster.kill(process)
  const { cancelled, next } = await sent
  expect(cancelled).toBeGreaterThan(0)
  await sluice.cancelJobs(topic, { all: true, cursor: next as string })
  expect(await countOf('cancelled')).toBe(20_000)
})

test('a filter with only empty prefixes needs all: true, and still applies', async () => {
  const queue = sluice.queue(topic)
  await queue.create()
  await add(2, { key: 'ada' })
  await add(3)
  const empty = { prefix: '' }
  for (const filter of [{ key: empty }, { key: ['ada', empty] }, { key: empty, headers: { type: empty } }])
    for (const action of ['cancel', 'retry', 'discard'] as const) {
      await expect(queue[`${action}Jobs`]({ filter })).rejects.toThrow('Pass all: true')
      await expect(
        sluice.request('POST', `/topics/${topic}/${action}-jobs`, { filter }),
      ).rejects.toMatchObject({
        code: 'INVALID_REQUEST',
        response: { field: 'filter' },
      })
    }
  for (const [selection, cancelled] of [
    [{ filter: { key: { not: empty } } }, 3],
    [{ filter: { key: empty }, text: '0' }, 1],
    [{ filter: { key: empty }, all: true }, 2],
  ] as const)
    expect(await queue.cancelJobs({ ...selection, dryRun: true })).toMatchObject({ cancelled })
  expect(await countOf('cancelled')).toBe(0)
})
