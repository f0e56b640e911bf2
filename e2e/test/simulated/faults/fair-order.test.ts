import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import { cluster, sluice, useCluster } from '../fixture.js'

const WAIT_MS = 60_000

useCluster({ env: FAULT_SETTINGS })

const jobsOf = (key: string | Uint8Array | undefined, length: number) =>
  Array.from({ length }, (_, i) => ({ key, value: String(i) }))
const register = (fields: object) =>
  sluice.request('POST', '/consumer/register', { topic: 'listed', ack: 'each', ...fields })

test('lists the largest backlogs by their keys, and rejects limits that an order cannot enforce', async () => {
  const binary = Buffer.from([0xff])
  await sluice.publishAll('listed', [
    ...jobsOf('small', 1),
    ...jobsOf(undefined, 2),
    ...jobsOf(binary, 3),
    ...jobsOf('größe', 4),
  ])
  const settings = { order: 'fair', key_concurrency: 2, key_rate_limit: 0.5, result_retention_ms: 5000 }
  expect(await register({ group: 'workers', ...settings })).toMatchObject({ settings })
  await eventually(async () =>
    expect(await sluice.keyBacklogs('listed', { limit: 3 })).toEqual({
      keys: ['größe', binary, null].map((key, i) => ({
        key,
        partition: 'listed.1',
        waiting: 4 - i,
        active: 0,
      })),
      uncounted: 0,
    }),
  )

  const invalid = (field: string) => ({ code: 'INVALID_REQUEST', response: { field } })
  await expect(register({ order: 'key', key_concurrency: 1 })).rejects.toMatchObject(
    invalid('key_concurrency'),
  )
  await register({ group: 'plain' })
  await expect(sluice.request('PATCH', '/groups/plain', { key_rate_limit: 1 })).rejects.toMatchObject(
    invalid('key_rate_limit'),
  )
  await expect(sluice.keyBacklogs('listed', { group: 'plain' })).rejects.toMatchObject(invalid('group'))
  await expect(sluice.keyBacklogs('listed', { group: 'none' })).rejects.toMatchObject({
    code: 'GROUP_NOT_FOUND',
  })
})

// A group's own rate limit makes its requests long-poll instead of subscribing.
test.each([0, 1000])(
  'a waiting consumer with rateLimit %i receives a key in order as its permits arrive',
  async (rateLimit) => {
    const topic = `paced-${rateLimit}`
    await sluice.publishAll(topic, jobsOf('a', 5))
    const texts: string[] = []
    const startedAt = Date.now()
    for await (const { text } of sluice.subscribe(topic, {
      group: 'paced',
      order: 'key',
      keyRateLimit: 10,
      rateLimit,
      follow: false,
    }))
      texts.push(text)
    expect(texts).toEqual(['0', '1', '2', '3', '4'])
    expect(Date.now() - startedAt).toBeGreaterThanOrEqual(400)
  },
)

test('a flooding tenant stays within its limit across workers, growth and a failover, while other tenants are served', async () => {
  await sluice.createTopic('jobs', { partitions: 2 })
  await sluice.publishAll('jobs', jobsOf('flood', 2000))
  const gate = Promise.withResolvers<undefined>()
  const flood = new Set<string>()
  const served = new Set<unknown>()
  const stop = new AbortController()
  const options = {
    group: 'tenants',
    order: 'fair',
    keyConcurrency: 3,
    concurrency: 20,
    leaseMs: 600_000,
    signal: stop.signal,
  } as const
  const workers = [1, 2].map(() =>
    sluice.work('jobs', options, async ({ key, text }) => {
      if (key !== 'flood') served.add(key)
      else {
        flood.add(text)
        await gate.promise
      }
    }),
  )
  const serveOthers = async (): Promise<void> => {
    const keys = Array.from({ length: 10 }, (_, i) => `tenant-${served.size + i}`)
    await sluice.publishAll(
      'jobs',
      keys.flatMap((key) => jobsOf(key, 1)),
    )
    await eventually(() => expect(keys.filter((key) => !served.has(key))).toEqual([]), WAIT_MS)
  }
  const largest = async () => (await sluice.keyBacklogs('jobs', { group: 'tenants' })).keys[0]!
  try {
    await serveOthers()
    await sluice.request('POST', '/partition', { topic_name: 'jobs' })
    await sluice.publish('jobs', 'last', { key: 'flood' })
    cluster.kill(await cluster.leaderOf((await largest()).partition))
    await serveOthers()
    expect([...flood].sort()).toEqual(['0', '1', '2'])
    expect(await largest()).toMatchObject({ key: 'flood', waiting: 1998, active: 3 })

    await sluice.request('PATCH', '/groups/tenants', { key_concurrency: 30 })
    await eventually(() => expect(flood.size).toBe(30), WAIT_MS)
    gate.resolve(undefined)
    await eventually(() => expect(flood.size).toBe(2001), WAIT_MS)
  } finally {
    gate.resolve(undefined)
    stop.abort()
    await Promise.all(workers)
  }
})
