import { beforeEach, describe, expect, test } from '@jest/globals'
import type { JobQuery, Queue } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice as command } from '../command.js'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { listed, previewsOf, stateOf } from './queries.js'

const DAY_MS = 86_400_000
const AGE_MS = 5000
const OLD = { olderThanMs: AGE_MS }

let queue: Queue
let group: Awaited<ReturnType<typeof joinGroup>>

useCluster({ client: { timeoutMs: 60_000 }, topics: { prefix: 'paged', partitions: 1 } })
beforeEach(async () => {
  group = await joinGroup(sluice, topic)
  queue = sluice.queue(topic)
})

const find = (query: JobQuery) => previewsOf(queue.jobs(query))
const page = (query: string) => sluice.request('GET', `/topics/${topic}/jobs?${query}`)
const addAll = (values: readonly string[]) =>
  sluice.publishAll(
    topic,
    values.map((value) => ({ value })),
  )
const numbers = (length: number) => Array.from({ length }, (_, i) => String(i))

async function addFailed(value: string, waitMs = 0): Promise<void> {
  const job = await sluice.publish(topic, value)
  await delay(waitMs)
  await group.settle('nack', await group.take(), { dead_letter: true })
  await eventually(async () => expect(await sluice.job(job).status()).toHaveProperty('finishedAt'), 30_000)
}

async function addCancelledDelay(value: string): Promise<void> {
  await sluice.job(await sluice.publish(topic, value, { delayMs: DAY_MS })).cancel()
}

async function twoTopics() {
  const other = `${topic}-other`
  const topics = { [topic]: 2, [other]: 1 }
  await sluice.queue(topics).create()
  return { other, topics }
}

test('one list covers several states, with their data, from any position', async () => {
  await addFailed('failed')
  await addAll(['active', 'waiting'])
  await group.take(1)
  await addCancelledDelay('cancelled')
  await sluice.publish(topic, 'delayed', { delayMs: DAY_MS })
  const state = ['cancelled', 'waiting', 'failed', 'delayed'] as const
  for (const skip of [0, 1, 2, 3, 4])
    expect(
      (await listed(topic, { state, skip, limit: 2, data: true })).map(({ data }) => data?.text),
    ).toEqual(state.toReversed().slice(skip, skip + 2))
  expect(await find({ state: ['failed', 'active'], order: 'newest' })).toEqual(['active', 'failed'])
})

test('a skip continues over several requests', async () => {
  await addAll(numbers(1300))
  expect(await find({ skip: 1150 })).toEqual(numbers(1300).slice(1150))
  expect(await find({ skip: 999, limit: 2, order: 'newest' })).toEqual(['300', '299'])
})

test('a skip applies to the merged list of several topics', async () => {
  const { other, topics } = await twoTopics()
  const start = Date.now()
  await Promise.all(
    numbers(120).map((value, i) =>
      sluice.publish(i % 2 === 0 ? topic : other, value, { timestamp: start + i }),
    ),
  )
  for (const skip of [1, 111])
    expect(
      (await listed(topics, { skip, limit: 3, order: 'oldest', data: true })).map(({ data }) => data?.json()),
    ).toEqual([skip, skip + 1, skip + 2])
})

test('a response has at most 2 MiB of data, and the client fetches the rest', async () => {
  const values = numbers(3).map((digit) => digit + '"'.repeat(400_000))
  await addAll(values)
  const response = await page('data=true')
  expect(JSON.stringify(response).length).toBeLessThan(2 * 1024 * 1024)
  expect(response).toHaveProperty('jobs.2.data_omitted', true)
  expect((await listed(topic, { data: true })).map(({ data }) => data?.text)).toEqual(values)
})

test('a list can filter by receipt id, but a bulk operation and a group cannot', async () => {
  await addAll(['plain'])
  const [, wanted] = await Promise.all(
    ['other', 'wanted'].map((value) => sluice.publish(topic, value, { delayMs: 100 })),
  )
  await sluice.publish(topic, 'later', { delayMs: 60_000 })
  await delay(1000)
  const filter = { headers: { 'sluice.receipt': sluice.job(wanted!).id } }
  expect(await find({ filter })).toEqual(['wanted'])
  await expect(sluice.queue(topic).cancelJobs({ filter })).rejects.toThrow('reserves the prefix')
  await expect(sluice.queue(topic, { group: 'other' }).create({ filter })).rejects.toThrow(
    'reserves the prefix',
  )
})

test('invalid selections are rejected', async () => {
  for (const query of [
    'states=',
    'states=failed,lost',
    'state=failed&states=failed',
    'states=failed,waiting&order=finished',
    'skip=10001',
    'older_than_ms=',
    'older_than_ms=-1',
    'older_than_ms=1&state=delayed',
    'older_than_ms=1&after=1-0',
    'after=1-0t5',
    'cutoff_at=5',
  ])
    await expect(page(query)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  await expect(
    sluice.request('POST', `/topics/${topic}/discard-jobs`, { all: true, older_than_ms: null }),
  ).rejects.toThrow('must not be null')
  await expect(find({ state: [] })).rejects.toThrow('is empty')
  for (const olderThanMs of [undefined, null, Number.NaN, -1, '7d'] as number[]) {
    await expect(find({ olderThanMs })).rejects.toThrow('olderThanMs')
    await expect(queue.discardJobs({ all: true, olderThanMs })).rejects.toThrow('olderThanMs')
  }
})

describe('a selection by age', () => {
  test.each(['retryJobs', 'discardJobs'] as const)('counts from the failure in %s()', async (method) => {
    await addFailed('old')
    await addFailed('young', AGE_MS)
    expect(await find({ ...OLD, state: 'failed' })).toEqual(['old'])
    await queue[method](OLD)
    expect(await find({ state: 'failed' })).toEqual(['young'])
  })

  test('counts unfinished jobs from publishing, and omits those of unknown age', async () => {
    await addAll(['completed'])
    await group.drain()
    const delayed = await sluice.publish(topic, 'delayed', { delayMs: DAY_MS })
    await addCancelledDelay('old delay')
    await addAll(['old'])
    await delay(AGE_MS)
    await addAll(['young'])
    await addCancelledDelay('young delay')
    await group.settle('nack', await group.take(), { delay_ms: 60_000 })
    expect(await find(OLD)).toEqual(['old', 'old delay'])
    expect(await find({ ...OLD, order: 'finished' })).toEqual(['old delay'])
    expect(await queue.promoteJobs(OLD)).toEqual({ promoted: 1 })
    expect(await queue.cancelJobs({ ...OLD, all: true })).toMatchObject({ cancelled: 1 })
    expect(await find({ state: 'retrying' })).toEqual(['young'])
    expect(await stateOf(delayed)).toBe('delayed')
  })

  test('keeps its cutoff in the cursor of a list', async () => {
    await addAll(['a', 'b'])
    await delay(AGE_MS)
    await addAll(['young'])
    const { next, cutoff_at } = await page(`older_than_ms=${AGE_MS}&limit=1`)
    await delay(AGE_MS)
    expect(await page(`older_than_ms=${AGE_MS}&after=${next as string}`)).toMatchObject({
      jobs: [{ message_preview: 'b' }],
      cutoff_at,
    })
  })

  test('has one cutoff for all topics, also after it is resumed', async () => {
    const { other, topics } = await twoTopics()
    for (const name of [topic, other]) await sluice.publish(name, 'old')
    await delay(AGE_MS)
    for (const name of [topic, other]) await sluice.publish(name, 'young')
    expect(await previewsOf(sluice.jobs(topics, OLD))).toEqual(['old', 'old'])
    let cursor: string | undefined
    const stop = new AbortController()
    const interrupted = sluice.cancelJobs(topics, {
      ...OLD,
      limit: 9,
      signal: stop.signal,
      onProgress(progress) {
        cursor = progress.cursor
        stop.abort()
      },
    })
    await expect(interrupted).rejects.toMatchObject({ name: 'AbortError' })
    await delay(AGE_MS)
    await expect(sluice.cancelJobs(topics, { olderThanMs: 0, limit: 9, cursor })).rejects.toThrow(
      'same request',
    )
    await sluice.cancelJobs(topics, { ...OLD, limit: 9, cursor })
    expect(await previewsOf(sluice.jobs(topics, { state: 'waiting' }))).toEqual(['young', 'young'])
  })

  test('clears the failures of over a week ago from the command line', async () => {
    await addFailed('old')
    currentWorld().skip(8 * DAY_MS)
    await delay(10_000)
    group = await joinGroup(sluice, topic)
    await addFailed('young')
    const discard = (...flags: string[]) =>
      command(['job', 'discard-all', topic, '--older-than', '7d', ...flags], cluster)
    expect(JSON.stringify(await discard())).toContain('Would discard 1 failed job')
    await discard('--yes')
    expect(await find({ state: 'failed' })).toEqual(['young'])
  })
})
