import { describe, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice, topic, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'
import { counts } from './queries.js'

const WAIT_MS = 120_000

useCluster({ client: { timeoutMs: WAIT_MS }, topics: { prefix: 'attempts', partitions: 1 } })

const reaches = (expected: object) =>
  eventually(async () => expect(await counts()).toEqual(expected), WAIT_MS)

describe.each([
  ['any', 0],
  ['any', 5],
  ['key', 0],
  ['fair', 0],
  ['partition', 0],
  ['time', 0],
])('in the order %s with the priority %i', (order, priority) => {
  const add = async (value: string, options = {}) => {
    const job = sluice.job(await sluice.publish(topic, value, { key: value, priority, ...options }))
    await delay(20)
    return job
  }
  async function join(settings: object) {
    const member = await joinGroup(sluice, topic, {
      order,
      lease_ms: 1000,
      ...(order === 'time' && { window_ms: 1 }),
      ...settings,
    })
    const consume = (fields = {}) => member.send('consume', { max_messages: 10, ...fields })
    return { ...member, consume }
  }

  test('each job gets its own number of attempts', async () => {
    const member = await join({ deliveries_max: 3 })
    const jobs = [await add('1', { maxDeliveries: 1 }), await add('5', { maxDeliveries: 5 }), await add('3')]
    const last: string[] = []
    await eventually(async () => {
      const held = (await member.take()) as (Leased & { delivery_count: number; is_last_attempt?: true })[]
      for (const one of held) if (one.is_last_attempt) last.push(`${one.message}/${one.delivery_count}`)
      if (held.length > 0) await member.settle('nack', held)
      expect(await counts()).toEqual({ failed: 3 })
    }, WAIT_MS)
    expect(last.sort()).toEqual(['1/1', '3/3', '5/5'])
    expect(await Promise.all(jobs.map((job) => job.status()))).toMatchObject(
      [1, 5, 3].map((attempts) => ({ attempts })),
    )
  })

  test("expired leases use up a job's own attempts, and not the group's", async () => {
    const member = await join({ deliveries_max: 1 })
    await add('job', { maxDeliveries: 3 })
    for (const expected of [
      { delivery_count: 1 },
      { delivery_count: 2 },
      { delivery_count: 3, last_attempt: true },
    ]) {
      expect(await member.take()).toMatchObject([{ ...expected, max_deliveries: 3 }])
      await delay(4000)
    }
    await reaches({ failed: 1 })
  })

  test('a job with a single attempt is never prefetched', async () => {
    const member = await join({})
    for (const value of 'abc') await add(value, { maxDeliveries: 1 })
    for (const busy of [{ has_others: true }, { defer_last_attempts: true }])
      expect(await member.consume(busy)).toMatchObject({
        count: 0,
        last_attempt_waits: true,
        avoid_prefetch: true,
      })
    const alone = await member.take()
    expect(alone).toMatchObject([{ last_attempt: true }])
    await member.settle('ack', alone)
    const together = await member.consume({ has_others: true, starts_at_once: true })
    expect(together).toMatchObject({ count: 2, avoid_prefetch: true })
    expect(JSON.stringify(together)).not.toContain('"last_attempt"')
    await reaches({ completed: 1, failed: 2 })
  })

  test('a stall uses no attempt, and one too many fails only the job that ran alone', async () => {
    const member = await join({ deliveries_max: 1, max_stalls: 1 })
    await add('a')
    await add('b')
    expect(await member.take()).toHaveLength(2)
    await delay(4000)
    const innocent = await member.take()
    expect(innocent).toMatchObject([{ delivery_count: 1, last_attempt: true, previous_lease_expired: true }])
    await member.settle('ack', innocent)
    const [poison] = await member.take()
    await reaches({ completed: 1, failed: 1 })
    expect(await sluice.job(poison!.job_id).status()).toMatchObject({
      attempts: 1,
      error: expect.stringContaining('max_stalls'),
    })
    await sluice.job(poison!.job_id).retry()
    expect(await member.consume({ has_others: true })).toMatchObject({ count: 1, max_stalls: 1 })
  })
})

test.each([
  ['a PATCH', () => sluice.request('PATCH', '/groups/workers', { topic_name: topic, max_stalls: null })],
  ['create()', () => sluice.queue(topic).create({ maxStalls: null })],
  ['a new member', () => joinGroup(sluice, topic, { max_stalls: null })],
])('after %s removes max_stalls, the expiry of a later lease uses an attempt', async (_, remove) => {
  const member = await joinGroup(sluice, topic, { lease_ms: 1000, max_stalls: 5 })
  await sluice.publish(topic, 'job')
  await member.take()
  await remove()
  for (const count of [1, 2]) {
    await delay(4000)
    expect(await member.take()).toMatchObject([{ delivery_count: count }])
  }
})

test('one nack gives each job its own backoff', async () => {
  const member = await joinGroup(sluice, topic, { retry_delay_ms: 20_000 })
  await sluice.publishAll(topic, [
    { value: 'own', retryDelayMs: 10_000, retryBackoff: 'exponential' },
    { value: 'group' },
    { value: 'deadline', retryDelayMs: 0, expiresInMs: 600_000 },
  ])
  await member.settle('nack', await member.take())
  expect(await member.drain()).toEqual([['deadline']])
  await delay(10_500)
  await member.settle('nack', await member.take())
  await delay(15_000)
  expect(await member.drain()).toEqual([['group']])
  await delay(6000)
  expect(await member.drain()).toEqual([['own']])
})

test("a single message has its own limit in place of the group's", async () => {
  const member = await joinGroup(sluice, topic)
  await sluice.publishAll(topic, [{ value: 'own', maxDeliveries: 9 }, { value: 'group' }])
  expect([await member.send('consume'), await member.send('consume')]).toMatchObject([
    { max_deliveries: 9 },
    { max_deliveries: 5 },
  ])
})

test("statuses and lists have a job's priority, limit and stalls", async () => {
  const member = await joinGroup(sluice, topic, { lease_ms: 1000, max_stalls: 2 })
  const options = { priority: -4, maxDeliveries: 2 }
  for (const [state, more, expected] of [
    ['retrying', {}, { ...options, stalls: 1 }],
    ['delayed', { delayMs: 600_000 }, options],
  ] as const) {
    const job = sluice.job(await sluice.publish(topic, state, { ...options, ...more }))
    await member.take()
    await delay(4000)
    expect([await job.status(), (await sluice.jobs(topic, { state }).next()).value]).toMatchObject([
      expected,
      expected,
    ])
  }
})

test("the workers of a dead-letter topic follow their own limit, and not the failed job's", async () => {
  const member = await joinGroup(sluice, topic)
  await sluice.publish(topic, 'job', { maxDeliveries: 1 })
  await member.settle('nack', await member.take())
  await delay(3000)
  const auditor = await joinGroup(sluice, `${topic}.dead`, { retry_delay_ms: 0 })
  await auditor.settle('nack', await auditor.take())
  expect(await auditor.take()).toMatchObject([{ delivery_count: 2 }])
})

test('a delivery says whether its job has its own retry delay', async () => {
  const member = await joinGroup(sluice, topic, {})
  for (const [options, hasOwnDelay] of [
    [{ backoffMs: 10 }, true],
    [{ retryDelayMs: 0 }, true],
    [{ retryBackoff: 'exponential' }, true],
    [{ maxDeliveries: 3 }, false],
  ] as const) {
    await sluice.publish(topic, 'job', options)
    expect((await member.take()).map((one) => 'has_own_delay' in one)).toEqual([hasOwnDelay])
  }
})
