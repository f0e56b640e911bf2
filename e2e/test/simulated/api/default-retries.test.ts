import { expect, test } from '@jest/globals'
import type { GroupOptions, PerJobOptions } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { sluice, useClusterPerTest } from '../fixture.js'

const WAIT_MS = 900_000
const retries = (deliveries_max: number, retry_delay_ms: number, isBackoff: boolean) => ({
  deliveries_max,
  retry_delay_ms,
  retry_backoff: isBackoff ? 'exponential' : 'fixed',
  retry_jitter: isBackoff,
})
const DEFAULT = retries(10, 1000, true)
const FORMER_DEFAULT = retries(5, 0, false)

const start = useClusterPerTest({ brokers: 1, hasBuiltInRetries: true })

const onError = (): void => undefined
const settingsOf = async (group: string) =>
  (await sluice.request('GET', `/topics/jobs/groups/${group}`))['settings']
const setDefaults = (default_retry: object) => sluice.request('PATCH', '/settings', { default_retry })
const raise = () => sluice.request('PATCH', '/settings', { feature_level: 12 })

async function create(group: string, options: GroupOptions = {}): Promise<unknown> {
  await sluice.queue('jobs', { group }).create(options)
  return settingsOf(group)
}

/** Returns the time between the attempts of a job that always fails. */
async function delaysOf(topic: string, group: GroupOptions, job: PerJobOptions): Promise<number[]> {
  const times: number[] = []
  const worker = sluice.work(topic, { ...group, onError }, () => {
    times.push(Date.now())
    throw new Error('down')
  })
  const failing = sluice.job(await sluice.publish(topic, 'job', job))
  await expect(failing.result({ timeoutMs: WAIT_MS })).rejects.toMatchObject({ code: 'JOB_FAILED' })
  await worker.close()
  return times.slice(1).map((time, i) => time - times[i]!)
}

test('an outage of three seconds fails no job of a worker without options', async () => {
  await start()
  await sluice.publishAll(
    'jobs',
    Array.from({ length: 500 }, (_, value) => ({ value })),
  )
  let backAt: number | undefined
  void sluice.work('jobs', { onError }, () => {
    backAt ??= Date.now() + 3000
    if (Date.now() < backAt) throw new Error('connection refused')
  })
  await eventually(async () => {
    expect(await sluice.countJobs('jobs')).toMatchObject({ completed: { count: 500 }, failed: { count: 0 } })
  }, 60_000)
})

test('a job has ten attempts, with a jittered exponential backoff from one second', async () => {
  await start()
  const delays = await delaysOf('jobs', {}, {})
  expect(delays).toHaveLength(9)
  expect(delays.filter((ms, i) => ms < 500 * 2 ** i || ms > 1000 * 2 ** i + 200)).toEqual([])
  expect(delays.some((ms, i) => ms < 900 * 2 ** i)).toBe(true)
})

test("a job's own delay is fixed, unless its group has asked for a backoff", async () => {
  await start()
  const job = { maxDeliveries: 4, retryDelayMs: 4000 }
  const seconds = async (topic: string, group: GroupOptions) =>
    (await delaysOf(topic, group, job)).map((ms) => Math.round(ms / 1000))
  expect(await seconds('plain', {})).toEqual([4, 4, 4])
  expect(await seconds('growing', { retryBackoff: 'exponential' })).toEqual([4, 8, 16])
})

test('a retry option has the same effect in a new group as in one with the defaults', async () => {
  await start()
  const cases: readonly [GroupOptions, object][] = [
    [{ maxDeliveries: 3 }, retries(3, 1000, true)],
    [{ retryDelayMs: 0 }, retries(10, 0, false)],
    [{ retryDelayMs: 1000 }, retries(10, 1000, false)],
    [{ backoffMs: 50 }, retries(10, 50, true)],
    [{ retryDelayMaxMs: 300 }, { ...retries(10, 300, true), retry_delay_max_ms: 300 }],
    [{ retryJitter: false }, { ...DEFAULT, retry_jitter: false }],
  ]
  for (const [i, [options, expected]] of cases.entries()) {
    expect(await create(`new-${i}`, options)).toMatchObject(expected)
    expect(await create(`old-${i}`)).toMatchObject(DEFAULT)
    expect(await create(`old-${i}`, options)).toMatchObject(expected)
  }
  await create('chosen', { backoffMs: 1000 })
  expect(await create('chosen', { retryDelayMs: 50 })).toMatchObject(retries(10, 50, true))
})

test("new groups inherit the cluster's default retries, and exponential backoff gets a first delay", async () => {
  await start()
  const exponential = { retryBackoff: 'exponential' } as const
  await create('older', { retryDelayMs: 0 })
  expect(await create('older', { ...exponential, retryDelayMaxMs: 300 })).toMatchObject({
    retry_delay_ms: 300,
  })

  await setDefaults({ max_deliveries: 8 })
  expect(await settingsOf('older')).toMatchObject({ deliveries_max: 10 })
  expect(await create('plain')).toMatchObject(retries(8, 1000, true))
  await setDefaults({ retry_delay_ms: 0 })
  expect(await create('immediate')).toMatchObject(retries(8, 0, false))
  expect(await create('growing', exponential)).toMatchObject({ retry_delay_ms: 1000 })
  await setDefaults({ retry_delay_ms: 7, retry_backoff: 'exponential', retry_jitter: true })
  expect(await create('own', { retryDelayMs: 50 })).toMatchObject(retries(8, 50, false))

  await expect(setDefaults({ max_deliveries: 0 })).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  const reset = { deliveries_max: null, retry_delay_ms: null, retry_backoff: null, retry_jitter: null }
  expect((await setDefaults(reset))['default_retry']).toEqual({})
  expect(await create('built-in')).toMatchObject(DEFAULT)
})

test('the raise to level 12 converts and audits only the groups with five attempts and no delay', async () => {
  await start({ featureLevel: 11 })
  expect(await create('plain', { leaseMs: 30_000 })).toMatchObject(FORMER_DEFAULT)
  await create('three', { maxDeliveries: 3 })
  await create('delayed', { retryDelayMs: 50 })
  await sluice.request('POST', '/consumer/register', { topic: 'jobs', group: 'reader', ack: 'manual' })
  await raise()
  expect(await Promise.all(['plain', 'three', 'delayed'].map(settingsOf))).toMatchObject([
    DEFAULT,
    retries(3, 0, false),
    retries(5, 50, false),
  ])
  expect((await sluice.request('GET', '/audit-events?kind=consumer-changed'))['audit_events']).toMatchObject([
    { reason: expect.stringMatching(/^group plain of topic jobs: .* 5 attempts .* 10 attempts/) },
  ])

  // An operator may have chosen any value that the raise has kept.
  const unset = { ifMissing: true, leaseMs: 5000, maxDeliveries: 2, retryDelayMs: 70 }
  expect(await create('plain', unset)).toMatchObject({ ...retries(2, 70, false), lease_ms: 30_000 })
  expect(await create('three', unset)).toMatchObject({ ...retries(3, 0, false), lease_ms: 30_000 })
  expect(await create('chosen', { maxDeliveries: 5, retryDelayMs: 0 })).toMatchObject(FORMER_DEFAULT)
})

test.each([
  [{ max_deliveries: 5, retry_delay_ms: 0 }, FORMER_DEFAULT],
  [{ retry_delay_ms: 0 }, retries(10, 0, false)],
  [{ max_deliveries: 1 }, DEFAULT],
])(
  "the raise keeps a former value that the cluster's defaults %j have chosen",
  async (defaults, expected) => {
    await start({ featureLevel: 11 })
    await create('plain')
    await setDefaults(defaults)
    await raise()
    expect(await settingsOf('plain')).toMatchObject(expected)
  },
)
