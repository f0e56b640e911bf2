import { randomUUID } from 'node:crypto'
import { describe, expect, test } from '@jest/globals'
import type { JobReference, Message, WorkOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { cluster, sluice, useCluster } from '../fixture.js'
import { peek } from './queries.js'

const HOUR = 3_600_000
const UNIQUE = { dedupKey: 'user-7', dedupUntil: 'finished' } as const
const SHORT = { ...UNIQUE, expiresInMs: 3000 }
const FRESH = { ...UNIQUE, expiresInMs: HOUR }
const LONG_AGO = Date.UTC(2001, 0)
const DUE_TOO_LATE = {
  message: 'late',
  dedup_key: UNIQUE.dedupKey,
  dedup_until: 'finished',
  delay_ms: HOUR,
  expires_at: LONG_AGO,
}
const EXPIRED = { state: 'failed', error: 'expired' }

let topicCount = 0

useCluster({ client: { timeoutMs: 60_000 } })

async function newTopic(partitions = 1): Promise<string> {
  const topic = `late-${++topicCount}`
  await sluice.createTopic(topic, { partitions })
  return topic
}

const statusOf = (job: JobReference) => sluice.job(job).status()
const isDuplicate = async (topic: string) => (await sluice.publish(topic, 'fresh', FRESH)).duplicate === true
const post = (topic: string, body: object) => sluice.request('POST', `/topics/${topic}/messages`, body)

function fail(): never {
  throw new Error('failed')
}

/** Runs a worker for some time, and returns the jobs that it has started. */
async function work(
  topic: string,
  options: WorkOptions = {},
  handle?: (job: Message) => unknown,
  forMs = 1500,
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

function setClocks(offsetMs: number): void {
  for (const service of cluster.simulated.services) service.clockOffsetMs = offsetMs
}

test('an expired unique job frees its key although compaction has removed its message', async () => {
  const topic = 'compacted'
  await sluice.createTopic(topic, { partitions: 1, compacted: true })
  await sluice.request('POST', '/consumer/register', { topic, group: 'workers', ack: 'each' })
  await sluice.publish(topic, 'kept', { key: 'other' })
  await sluice.publish(topic, 'old', { ...SHORT, key: 'user' })
  await sluice.publish(topic, 'newer', { key: 'user' })
  await delay(15 * 60_000)
  expect(await peek(topic)).toEqual(['kept', 'newer'])
  expect((await sluice.publish(topic, 'fresh', { ...FRESH, key: 'user' })).duplicate).not.toBe(true)
})

describe('a unique job in the topic', () => {
  test.each<[string, WorkOptions[]]>([
    ['no group', []],
    ['an idle group', [{}]],
    ['several groups', [{ group: 'a' }, { group: 'b', order: 'fair' }]],
    ['a filter', [{ filter: { headers: { type: { not: 'other' } } } }]],
  ])('with %s holds its key until its deadline, and then passes it on', async (_, groups) => {
    const topic = await newTopic()
    for (const options of groups) await work(topic, options)
    const late = await sluice.publish(topic, 'late', SHORT)
    expect(await isDuplicate(topic)).toBe(true)
    await delay(3000)
    expect([await isDuplicate(topic), await isDuplicate(topic)]).toEqual([false, true])
    for (const options of groups.length === 0 ? [{}] : groups) {
      expect(await work(topic, options, undefined, 5000)).toEqual(['fresh'])
      expect(await sluice.job(late, { group: options.group ?? 'workers' }).status()).toMatchObject(EXPIRED)
    }
  })

  test('passes its key to a job in another partition, which the key then finds', async () => {
    const topic = await newTopic(2)
    await sluice.publish(topic, 'late', { ...UNIQUE, partition: 1, expiresAt: LONG_AGO })
    await sluice.publish(topic, 'fresh', { ...FRESH, partition: 2 })
    expect(await work(topic)).toEqual(['fresh'])
    expect(await statusOf({ topic, dedupKey: UNIQUE.dedupKey })).toMatchObject({ state: 'completed' })
  })

  test('passes its key on while it waits behind a running job of its key', async () => {
    const topic = await newTopic()
    await sluice.publish(topic, 'first', { key: 'k' })
    await sluice.publish(topic, 'late', { ...SHORT, key: 'k' })
    const working = work(topic, { order: 'key' }, () => delay(5000), 8000)
    await delay(4000)
    await sluice.publish(topic, 'fresh', { ...FRESH, key: 'k' })
    expect(await working).toEqual(['first', 'fresh'])
  })

  test.each([
    [10_000, true],
    [60_000, false],
  ])('that backs off for %i ms of its 30 seconds holds its key: %s', async (retryDelayMs, isHeld) => {
    const topic = await newTopic()
    await sluice.publish(topic, 'failing', { ...UNIQUE, expiresInMs: 30_000 })
    expect(await work(topic, { retryDelayMs, retryBackoff: 'fixed' }, fail)).toEqual(['failing'])
    expect(await isDuplicate(topic)).toBe(isHeld)
  })

  test('keeps its key while one of its groups is running it', async () => {
    const topic = await newTopic()
    await work(topic, { group: 'idle' })
    await sluice.publish(topic, 'slow', SHORT)
    const working = work(topic, { group: 'busy' }, () => delay(6000))
    await delay(4000)
    expect(await isDuplicate(topic)).toBe(true)
    expect(await working).toEqual(['slow'])
    expect(await isDuplicate(topic)).toBe(false)
  })

  test('keeps its key while a group that is being replaced is running it', async () => {
    const topic = await newTopic()
    await sluice.publish(topic, 'slow', SHORT)
    const replaced = work(topic, {}, () => delay(10_000))
    await delay(1000)
    const successor = work(topic, { group: 'next', from: { group: 'workers' } }, undefined, 15_000)
    await delay(5000)
    expect(await isDuplicate(topic)).toBe(true)
    expect([await replaced, await successor]).toEqual([['slow'], []])
  })

  test('keeps its key for a group without per-message acknowledgement, which still receives it', async () => {
    const topic = await newTopic()
    await sluice.request('POST', '/consumer/register', { topic, group: 'workers', ack: 'auto' })
    await sluice.publish(topic, 'late', { ...UNIQUE, expiresAt: LONG_AGO })
    expect(await isDuplicate(topic)).toBe(true)
  })

  test('keeps its key after a manual retry', async () => {
    const topic = await newTopic()
    const late = await sluice.publish(topic, 'late', { ...UNIQUE, expiresAt: LONG_AGO })
    await work(topic, {}, undefined, 5000)
    await sluice.job(late).retry()
    expect(await isDuplicate(topic)).toBe(true)
    expect(await work(topic)).toEqual(['late'])
  })

  test('passes its key to a delayed job', async () => {
    const topic = await newTopic()
    await sluice.publish(topic, 'late', { ...UNIQUE, expiresAt: LONG_AGO })
    await sluice.publish(topic, 'delayed', { ...FRESH, delayMs: 1000 })
    expect(await isDuplicate(topic)).toBe(true)
    expect(await work(topic, {}, undefined, 3000)).toEqual(['delayed'])
  })

  test('has the same deadline after a restart of the cluster', async () => {
    const [late, inTime] = [await newTopic(), await newTopic()]
    await sluice.publish(late, 'late', SHORT)
    await sluice.publish(inTime, 'in time', FRESH)
    await delay(6000)
    await cluster.down()
    await cluster.up()
    expect([await isDuplicate(late), await isDuplicate(inTime)]).toEqual([false, true])
  })

  test('passes its key on to only one of many concurrent jobs', async () => {
    const topic = await newTopic(2)
    await sluice.publish(topic, 'late', { ...UNIQUE, expiresAt: LONG_AGO })
    await Promise.all(Array.from({ length: 1000 }, () => sluice.publish(topic, 'fresh', FRESH)))
    expect(await work(topic)).toEqual(['fresh'])
  })
})

describe('a delayed unique job', () => {
  test.each([
    ['an ordinary job', {}],
    ['a delayed job', { delayMs: 1000 }],
  ])('that is due after its deadline passes its key to %s, and still expires', async (_, options) => {
    const topic = await newTopic()
    await work(topic)
    const late = await sluice.publish(topic, 'late', {
      ...UNIQUE,
      delayMs: 20_000,
      expiresAt: Date.now() + 15_000,
    })
    expect(await sluice.publish(topic, 'fresh', { ...FRESH, ...options })).not.toHaveProperty('duplicate')
    expect(await statusOf(late)).toMatchObject({ state: 'delayed' })
    await delay(22_000)
    expect(await isDuplicate(topic)).toBe(true)
    expect(await work(topic, {}, undefined, 5000)).toEqual(['fresh'])
    expect(await statusOf(late)).toMatchObject(EXPIRED)
  })

  test('holds its key while it is in time, and after a move to a time after its deadline it does not', async () => {
    const topic = await newTopic()
    await work(topic)
    const job = await sluice.publish(topic, 'moved', {
      ...UNIQUE,
      delayMs: HOUR,
      expiresAt: Date.now() + 2 * HOUR,
    })
    expect(await isDuplicate(topic)).toBe(true)
    await sluice.job(job).reschedule({ delayMs: 3 * HOUR })
    expect(await isDuplicate(topic)).toBe(false)
    expect(await statusOf(job)).toMatchObject({ state: 'delayed' })
  })

  test("that has passed its key on can be moved and cancelled, which leaves its successor's key alone", async () => {
    const topic = await newTopic()
    await work(topic)
    const late = await sluice.publish(topic, 'late', { ...UNIQUE, delayMs: HOUR, expiresAt: LONG_AGO })
    const successor = await sluice.publish(topic, 'successor', { ...FRESH, delayMs: HOUR })
    await cluster.down()
    await cluster.up()
    await sluice.job(late).reschedule({ delayMs: 2 * HOUR })
    await sluice.job(late).cancel()
    expect(await statusOf(late)).toMatchObject({ state: 'cancelled' })
    expect(await statusOf(successor)).toMatchObject({ state: 'delayed' })
    expect(await isDuplicate(topic)).toBe(true)
  })

  test('is stored once, and keeps its id, if its request is retried', async () => {
    const topic = await newTopic()
    await work(topic)
    const publish = async () => {
      const response = await fetch(`${cluster.simulated.url}/topics/${topic}/messages`, {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'idempotency-key': topic },
        body: JSON.stringify(DUE_TOO_LATE),
      })
      return ((await response.json()) as { job_id: string }).job_id
    }
    const id = await publish()
    expect(await publish()).toBe(id)
    expect(await sluice.job({ topic, id }).status()).toMatchObject({ state: 'delayed' })
    expect((await sluice.request('GET', `/topics/${topic}/scheduled`))['messages']).toHaveLength(1)
  })

  test('from an outbox is still found by its ticket after it has passed its key on', async () => {
    const topic = await newTopic()
    await work(topic)
    const ticket = randomUUID()
    const job = { topic, id: `ticket:${ticket}:${UNIQUE.dedupKey}` }
    await post(topic, { ...DUE_TOO_LATE, ticket, source: { id: 'outbox', position: 1 } })
    expect(await isDuplicate(topic)).toBe(false)
    expect(await statusOf(job)).toMatchObject({ state: 'delayed' })
    await sluice.job(job).promote()
    expect(await work(topic, {}, undefined, 5000)).toEqual(['fresh'])
    expect(await statusOf(job)).toMatchObject(EXPIRED)
  })
})

test.each([
  ['a request', {}],
  ["an outbox's request", { source: { id: 'outbox', position: 1 } }],
])('in %s, the first unique job that is in time is the original', async (_, fields) => {
  const topic = await newTopic(2)
  const unique = { dedup_key: 'k', dedup_until: 'finished' }
  const messages = [
    { ...unique, message: 'late', expires_at: LONG_AGO },
    { ...unique, message: 'due too late', delay_ms: HOUR, expires_at: Date.now() + HOUR / 2 },
    { ...unique, message: 'fresh', expires_in_ms: HOUR },
    { ...unique, message: 'duplicate' },
  ]
  await post(topic, { ...fields, messages })
  expect(await work(topic)).toEqual(['fresh'])
})

test.each([{}, { delayMs: HOUR }])(
  'a dedup key that lasts for the window ignores the deadline of %j',
  async (options) => {
    const topic = await newTopic()
    await sluice.publish(topic, 'late', { ...options, dedupKey: UNIQUE.dedupKey, expiresAt: LONG_AGO })
    expect(await isDuplicate(topic)).toBe(true)
  },
)

test("a late tick does not make overlap: 'skip' drop the next one, but a running tick does", async () => {
  const topic = await newTopic()
  await sluice.schedule(topic, 'poll', { every: 10_000, expiresInMs: 6000, overlap: 'skip' }, 'tick')
  const publishedCount = async () => (await sluice.listOffsets(topic))[0]!.end
  await delay(21_000)
  expect(await publishedCount()).toBe(2)
  expect(await work(topic, {}, () => delay(12_000), 14_000)).toEqual(['tick'])
  expect(await publishedCount()).toBe(2)
  await sluice.unschedule(topic, 'poll')
})

test('a message that stands for missed ticks has the deadline of the newest', async () => {
  const topic = await newTopic()
  const startAt = Date.now() + 20_000
  await sluice.schedule(topic, 'sync', { every: 60_000, startAt, expiresInMs: 50_000 }, 'tick')
  await cluster.down()
  await delay(startAt + 120_000 - Date.now())
  await cluster.up()
  const times: unknown[] = []
  await work(topic, {}, ({ headers }) => void times.push(headers['scheduled-at']), 10_000)
  expect(times).toEqual([new Date(startAt).toISOString()])
  const [schedule] = await sluice.schedules(topic)
  expect(await statusOf(schedule!.lastRun!.jobId)).toMatchObject({ expiresAt: startAt + 170_000 })
  await sluice.unschedule(topic, 'sync')
})

test('a leader whose clock is ahead frees no key early', async () => {
  const topic = await newTopic()
  await sluice.publish(topic, 'in time', FRESH)
  const leader = cluster.service(await cluster.leaderOf(`${topic}.1`))
  leader.clockOffsetMs = 8 * HOUR
  expect(await isDuplicate(topic)).toBe(true)
  leader.clockOffsetMs = 0
  await delay(15_000)
})

test('while a jump is in doubt, a duplicate waits for the decision, and other messages do not', async () => {
  const topic = await newTopic()
  await sluice.publish(topic, 'before', FRESH)
  setClocks(8 * HOUR)
  await delay(3000)
  const fields = { message: 'during', dedup_key: UNIQUE.dedupKey, dedup_until: 'finished' }
  const during = sluice.request('POST', `/topics/${topic}/messages`, fields)
  await delay(100)
  const startedAt = performance.now()
  await sluice.publish(topic, 'plain')
  expect(performance.now() - startedAt).toBeLessThan(1000)
  await Promise.allSettled([during])
  await delay(70_000)
  await post(topic, fields)
  expect(await work(topic)).toEqual(['plain', 'during'])
})
