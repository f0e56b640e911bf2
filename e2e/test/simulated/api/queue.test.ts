import { beforeEach, describe, expect, test } from '@jest/globals'
import { type DelayOptions, type JobListOptions, type Queue, Sluice, type WorkOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { cluster, sluice, useCluster } from '../fixture.js'
import { previewsOf } from './queries.js'

const HOUR = 3_600_000
const ADMIN_KEY = 'an-admin-key-that-is-long-enough-for-a-cluster'

let high: string
let low: string
let topics: Record<string, number>
let queue: Queue
let queueCount = 0

useCluster({
  env: { SLUICE_ADMIN_KEY: ADMIN_KEY },
  client: { onRetry: () => undefined },
  clientPerTest: true,
})
beforeEach(() => {
  ;[high, low] = [`high-${++queueCount}`, `low-${queueCount}`]
  topics = { [low]: 1, [high]: 8 }
  queue = sluice.queue(topics)
})

function fail(): never {
  throw new Error('failed')
}

/** Publishes the values in order, to the topics in turn, starting with the low priority. */
async function add(values: string, options: (index: number) => DelayOptions = () => ({})): Promise<void> {
  for (const [index, value] of values.split('').entries()) {
    await sluice.publish(index % 2 === 0 ? low : high, value, options(index))
    await delay(5)
  }
}

async function run(
  options: WorkOptions = {},
  handle?: (text: string) => unknown,
  forMs = 3000,
): Promise<string> {
  let started = ''
  const stop = new AbortController()
  const working = sluice.work(
    topics,
    { onError: () => undefined, ...options, signal: stop.signal },
    ({ text }) => {
      started += text
      return handle?.(text)
    },
  )
  await Promise.all([working, delay(forMs).then(() => stop.abort())])
  return started
}

const listed = async (options: JobListOptions = {}) =>
  (await previewsOf(queue.jobs(options))).map(String).join('')

describe('create()', () => {
  test('applies its settings to existing topics, and keeps the others and the pause', async () => {
    await sluice.createTopic(high, { partitions: 3, retentionMs: 9 * HOUR })
    await queue.create({ maxDeliveries: 1, deadLetterTopic: `${high}-failed`, deadLetterRetentionMs: HOUR })
    expect((await sluice.describeTopic(`${high}-failed`)).partitions).toHaveLength(3)
    await queue.pause()
    await queue.create({ retentionAckedMs: HOUR, deadLetterRetentionMs: 2 * HOUR })
    expect(await sluice.describeTopic(high)).toMatchObject({ retentionMs: 9 * HOUR, retentionAckedMs: HOUR })
    expect(await sluice.describeTopic(`${high}-failed`)).toMatchObject({ retentionMs: 2 * HOUR })
    expect(await queue.isPaused()).toBe(true)
    await queue.resume()
    await add('ab')
    expect(await run({}, fail)).toBe('ba')
    expect(await queue.discardJobs({ all: true })).toMatchObject({ discarded: 2 })
  })

  test('changes nothing if one of the topics rejects it', async () => {
    await sluice.queue(low).create({ order: 'key' })
    await expect(queue.create({ order: 'fair', deadLetterRetentionMs: HOUR })).rejects.toMatchObject({
      code: 'GROUP_MISMATCH',
    })
    for (const topic of [high, `${high}.dead`, `${low}.dead`])
      await expect(sluice.describeTopic(topic)).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  })

  test('gives every topic the order of the call that wins a race', async () => {
    await sluice.createTopic(low)
    const reversed = sluice.queue({ [low]: 8, [high]: 1 })
    const results = await Promise.allSettled([
      queue.create({ order: 'key' }),
      reversed.create({ order: 'fair' }),
    ])
    expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
    const order = results[0].status === 'fulfilled' ? 'key' : 'fair'
    expect(await sluice.request('GET', '/groups/workers').then(({ topics }) => topics)).toEqual(
      expect.arrayContaining(
        [high, low].map((topic) =>
          expect.objectContaining({ topic, settings: expect.objectContaining({ order }) }),
        ),
      ),
    )
  })

  test('starts a new group at the given position', async () => {
    await add('ab')
    await queue.create({ from: 'latest' })
    await add('cd')
    await queue.create({ from: 'latest' })
    expect(await run()).toBe('dc')
  })

  test('needs the scope admin only to create a topic or to set a retention', async () => {
    const { key } = await sluice.request('POST', '/access-keys', {
      scopes: [`consume:${high}`, `consume:${low}`],
    })
    const consumer = new Sluice(cluster.simulated.url, { key: key as string })
    const forbidden = { code: 'FORBIDDEN' }
    await sluice.createTopic(high)
    await expect(consumer.queue(topics).create()).rejects.toMatchObject(forbidden)
    await sluice.createTopic(low)
    await consumer.queue(topics).create({ maxDeliveries: 2 })
    for (const options of [{ retentionAckedMs: 1 }, { deadLetterRetentionMs: 1 }])
      await expect(consumer.queue(topics).create(options)).rejects.toMatchObject(forbidden)
    const unset = { retentionAckedMs: 1, ifMissing: true }
    await expect(consumer.queue(topics).create(unset)).rejects.toMatchObject(forbidden)
    await sluice.queue(topics).create({ retentionAckedMs: 3_600_000 })
    await consumer.queue(topics).create(unset)
    const newGroup = consumer.queue(topics, { group: 'new' }).create({ retentionAckedMs: 1, ifMissing: true })
    await expect(newGroup).rejects.toMatchObject(forbidden)
    const change = { topic: high, retention_acked_ms: 1 }
    await expect(consumer.request('PATCH', '/groups/workers', change)).rejects.toMatchObject(forbidden)
    await sluice.queue(`${low}-foreign`).create()
    const wider = consumer.queue({ [high]: 2, [`${low}-foreign`]: 1 })
    for (const method of ['create', 'pause', 'resume', 'isPaused'] as const)
      await expect(wider[method]()).rejects.toMatchObject(forbidden)
    await consumer.close()
  })

  test('is not needed to pause the topic that a worker adds to a paused queue', async () => {
    await sluice.queue(high).create()
    await sluice.queue(high).pause()
    await add('ab')
    expect([await run(), await queue.isPaused()]).toEqual(['', true])
    await queue.resume()
    expect(await run()).toBe('ba')
  })

  test('pauses a topic that is added to a paused queue', async () => {
    await sluice.queue(high).create()
    await sluice.queue(high).pause()
    await queue.create()
    await add('ab')
    expect([await queue.isPaused(), await run()]).toEqual([true, ''])
  })

  test('succeeds when 1,000 calls race', async () => {
    const options = { order: 'fair', retentionAckedMs: HOUR, deadLetterRetentionMs: HOUR } as const
    await Promise.all(Array.from({ length: 1000 }, () => queue.create(options)))
    expect(await Promise.all(Array.from({ length: 1000 }, () => queue.isPaused()))).not.toContain(true)
  })

  test('rejects an option that it would ignore, and a change of the order', async () => {
    await expect(queue.create({ attempts: 3 } as object)).rejects.toThrow('Use "maxDeliveries"')
    await expect(queue.create({ group: 'other' } as object)).rejects.toThrow('Pass it to queue()')
    await expect(queue.create({ deadLetterRetentionMs: 0 })).rejects.toThrow('must be an integer')
    await expect(sluice.describeTopic(high)).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
    await queue.create()
    await expect(queue.create({ order: 'key', retentionAckedMs: HOUR })).rejects.toMatchObject({
      code: 'GROUP_MISMATCH',
    })
    expect(await sluice.describeTopic(high)).not.toHaveProperty('retentionAckedMs')
  })
})

describe('pause()', () => {
  test('and resume() leave all topics in the same state when they race', async () => {
    await queue.create()
    await Promise.all(Array.from({ length: 100 }, (_, i) => (i % 2 === 0 ? queue.pause() : queue.resume())))
    expect(await sluice.queue(high).isPaused()).toBe(await sluice.queue(low).isPaused())
  })

  test('needs only the scope consume, and affects no other group', async () => {
    await queue.create()
    const keyFor = async (scope: string): Promise<Sluice> => {
      const { key } = await sluice.request('POST', '/access-keys', {
        name: `${high}-${scope}`,
        scopes: [`${scope}:${high}`, `${scope}:${low}`],
      })
      return new Sluice(cluster.simulated.url, { key: key as string })
    }
    const [consumer, producer] = [await keyFor('consume'), await keyFor('publish')]
    await expect(producer.queue(topics).isPaused()).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await consumer.queue(topics).pause()
    await add('ab')
    expect([await consumer.queue(topics).isPaused(), await run(), await run({ group: 'audit' })]).toEqual([
      true,
      '',
      'ba',
    ])
    await Promise.all([consumer.close(), producer.close()])
  })

  test('changes nothing, like a bulk operation, unless every topic has the group', async () => {
    await sluice.queue(high).create()
    await add('ab')
    await expect(queue.pause()).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
    await expect(queue.cancelJobs({ all: true })).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
    expect(await run()).toBe('ba')
  })

  test('is rejected for a replaced group, whose jobs would still run', async () => {
    await queue.create()
    await sluice.queue(topics, { group: 'successor' }).create({ from: { group: 'workers' }, order: 'fair' })
    for (const method of ['pause', 'resume', 'isPaused'] as const)
      await expect(queue[method]()).rejects.toThrow('has been replaced by successor')
    await add('ab')
    expect([await run(), await run({ group: 'successor' })]).toEqual(['', 'ba'])
  })
})

describe('the jobs of several topics', () => {
  beforeEach(() => queue.create())

  test('are counted together, and listed in the requested order', async () => {
    await add('abcd')
    await add('xyz', (index) => ({ delayMs: HOUR - index * 1000 }))
    expect(await sluice.countJobs(topics)).toMatchObject({
      waiting: { count: 4, accuracy: 'exact' },
      delayed: { count: 3 },
    })
    expect(await listed()).toBe('zyxbdac')
    expect(await listed({ state: 'waiting', order: 'oldest' })).toBe('abcd')
    expect(await listed({ state: 'waiting', order: 'newest', limit: 3 })).toBe('dcb')
    expect(await listed({ limit: 0 })).toBe('')
    await run({ results: true, concurrency: 4 }, (text) => delay(300 * 'cadb'.indexOf(text)))
    expect(await listed({ order: 'finished' })).toBe('bdac')
  })

  test('share one limit, also when another client resumes the operation', async () => {
    await add('abcdefgh')
    const stop = new AbortController()
    let cursor: string | undefined
    let cancelled = 0
    const onProgress = (progress: { cancelled: number; cursor: string | undefined }): void => {
      ;({ cancelled, cursor } = progress)
      if (cancelled > 0) stop.abort(new Error('stopped'))
    }
    await expect(queue.cancelJobs({ all: true, limit: 6, onProgress, signal: stop.signal })).rejects.toThrow(
      'stopped',
    )
    await expect(queue.cancelJobs({ all: true, cursor })).rejects.toThrow('is not from an operation with')
    await expect(queue.cancelJobs({ all: true, limit: 6, cursor: 'x' })).rejects.toThrow('is not from')
    const rest = await sluice.cancelJobs(topics, { all: true, limit: 6, cursor })
    expect([cancelled + rest.cancelled, await run()]).toEqual([6, 'eg'])
  })

  test('that are published during a cancellation still run', async () => {
    for (const topic of [high, low])
      await sluice.publishAll(
        topic,
        Array.from({ length: 12_000 }, () => ({ value: '' })),
      )
    let stepCount = 0
    const onProgress = () => ++stepCount === 1 && add('ab')
    expect(await queue.cancelJobs({ all: true, onProgress })).toMatchObject({ cancelled: 24_000 })
    expect([stepCount > 1, await run()]).toEqual([true, 'ba'])
  })

  test('are retried and discarded by a search', async () => {
    await add('abcdef', (index) => ({ dedupKey: `key-${index}` }))
    await run({ maxDeliveries: 1 }, (text) =>
      Promise.reject(new Error(text < 'c' ? 'timeout' : 'no such user')),
    )
    await expect(queue.discardJobs({ text: undefined! })).rejects.toThrow('text must be a string')
    await expect(queue.discardJobs({})).rejects.toThrow('Select the jobs')
    expect(await queue.retryJobs({ search: 'timeout' })).toMatchObject({ retried: 2 })
    expect(await queue.discardJobs({ all: true, dryRun: true })).toMatchObject({ discarded: 4 })
    expect(await queue.discardJobs({ text: 'c' })).toMatchObject({ discarded: 1 })
    expect(await queue.discardJobs({ dedupKey: 'key-3' })).toMatchObject({ discarded: 1 })
    expect([await listed({ state: 'failed' }), await run()]).toEqual(['fe', 'ba'])
  })

  test('are promoted in due order for each key, without the successors that their handlers publish', async () => {
    const count = 300
    const ran: number[] = []
    const jobs = Array.from({ length: count }, (_, value) => ({
      value,
      key: 'ada',
      delayMs: HOUR + value * 1000,
    }))
    await sluice.publishAll(low, jobs.toReversed())
    void sluice.work(topics, async (message) => {
      ran.push(message.json())
      await sluice.publish(low, -1, { delayMs: 2 * HOUR })
    })
    expect(await queue.promoteJobs({ key: 'ada', limit: 10 })).toEqual({ promoted: 10 })
    expect(await queue.promoteJobs({ key: 'ada' })).toEqual({ promoted: count - 10 })
    await delay(20_000)
    expect(ran).toEqual(jobs.map(({ value }) => value))
    expect(await queue.promoteJobs({ all: true })).toEqual({ promoted: count })
  })
})

test("a job's data has its key and headers, and is typed on a typed topic", async () => {
  await queue.create()
  const orders = sluice.topic<{ at: Date }>(low, {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value) => ({ value: { at: new Date((value as { at: string }).at) } }),
    },
  })
  const options = { key: 'ada', dedupKey: 'order-7', headers: { name: 'order' } }
  const job = orders.job(await orders.publish({ at: new Date(0) }, { ...options, delayMs: 1000 }))
  expect(await job.data()).toMatchObject({ ...options, value: { at: new Date(0) } })
  await run()
  expect((await job.data()).value.at).toEqual(new Date(0))

  const binary = await sluice.publish(low, Buffer.of(255), { key: Buffer.of(254) })
  const data = await sluice.job(binary).data()
  expect([[...data.bytes], [...(data.key as Uint8Array)]]).toEqual([[255], [254]])
  expect(() => data.text).toThrow('is not UTF-8')
  await expect(orders.job(binary).data()).rejects.toThrow("does not match the topic's schema")
})
