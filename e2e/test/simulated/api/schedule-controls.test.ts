import { expect, test } from '@jest/globals'
import { type ScheduleOptions, Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'

const HOUR = 3_600_000
const ADMIN_KEY = 'the-admin-key-of-the-tests-of-schedules'

const startCluster = useClusterPerTest()

async function start(brokers = 1, key?: string): Promise<void> {
  const env = { SLUICE_READ_MANAGER_COUNT: '1', ...(key !== undefined && { SLUICE_ADMIN_KEY: key }) }
  await startCluster({ brokers, env })
}

const set = (id: string, options: ScheduleOptions) => sluice.schedule('ticks', id, options, id)
const infoOf = async (id: string) => (await sluice.schedules('ticks')).find((one) => one.id === id)!
const series = (first: number, step: number, length: number) =>
  Array.from({ length }, (_, i) => first + i * step)

async function runsOf(id: string): Promise<{ at: number; jobId: string }[]> {
  const runs = []
  for await (const { headers, partition, offset, timestamp } of sluice.subscribe('ticks', { follow: false }))
    if (headers['schedule-id'] === id)
      runs.push({ at: Date.parse(headers['scheduled-at']!), jobId: `${partition}:${offset}:${timestamp}` })
  return runs.sort((a, b) => a.at - b.at)
}

const timesOf = async (id: string) => (await runsOf(id)).map(({ at }) => at)

test('intervals and bounds are exact through failovers, a power failure and a restore', async () => {
  await start(3)
  await sluice.createTopic('ticks', { partitions: 2 })
  const startAt = Date.now() + 3001
  const counted = { every: 1303, limit: 40, missed: 'all' } as const
  const bounded = { every: 1709, startAt, endAt: startAt + 29 * 1709, missed: 'all' } as const
  const setAll = () =>
    Promise.all([set('counted', counted), set('bounded', bounded), set('paused', { every: 2003 })])
  const [first, , paused] = await setAll()
  await sluice.pauseSchedule('ticks', 'paused')
  for (const broker of cluster.simulated.brokers) {
    await cluster.whileDown(broker, () => delay(3000))
    await delay(2000)
    expect((await setAll()).map(({ changed }) => changed)).toEqual([false, false, false])
  }
  cluster.losePower()
  await delay(4000)
  await cluster.up()
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  const released = { counted: await timesOf('counted'), bounded: await timesOf('bounded') }
  const backup = await backups.take()
  const takenAt = Date.now()
  /** A restore can repeat a tick that was released during the backup, but no other. */
  const ticksOf = async (id: keyof typeof released) =>
    (await timesOf(id)).filter(
      (at, i, all) => at > takenAt || released[id].includes(at) || all.indexOf(at) !== i - 1 || i === 0,
    )
  await delay(3000)
  await backups.restore(backup)
  expect((await setAll()).map(({ state }) => state)).toEqual(['active', 'active', 'paused'])
  await delay(bounded.endAt + 5000 - Date.now())

  expect((await setAll()).map(({ state }) => state)).toEqual(['finished', 'finished', 'paused'])
  await delay(3000)
  expect(await ticksOf('counted')).toEqual(series(first.nextRunAt!, 1303, 40))
  expect(await ticksOf('bounded')).toEqual(series(startAt, 1709, 30))
  expect(await timesOf('paused')).toEqual([])
  const { jobId } = (await runsOf('counted')).at(-1)!
  expect(await infoOf('counted')).toMatchObject({ tickCount: 40, lastRun: { jobId } })
  const resumed = await sluice.resumeSchedule('ticks', 'paused')
  expect((resumed.nextRunAt! - paused.nextRunAt!) % 2003).toBe(0)
})

test('a pause drops its ticks and keeps the phase, and only a higher limit or a deletion restarts a schedule', async () => {
  await start()
  const options = { every: 1000, limit: 4, missed: 'all' } as const
  const first = (await set('s', options)).nextRunAt!
  const pause = async () => {
    const request = { method: 'POST', headers: { 'idempotency-key': 'pause' } }
    return (await fetch(`${cluster.simulated.url}/topics/ticks/schedules/s/pause`, request)).json()
  }
  await delay(first + 1500 - Date.now())
  expect(await pause()).toMatchObject({ changed: true, state: 'paused' })
  expect(await sluice.schedule('ticks', 's', options, 'new')).toMatchObject({
    changed: true,
    state: 'paused',
  })
  expect(await infoOf('s')).not.toHaveProperty('nextRunAt')
  await delay(first + 5500 - Date.now())
  expect(await sluice.resumeSchedule('ticks', 's')).toMatchObject({ changed: true, nextRunAt: first + 6000 })
  expect(await pause()).toMatchObject({ changed: true, state: 'active' })
  await delay(first + 9500 - Date.now())
  expect(await sluice.resumeSchedule('ticks', 's')).toMatchObject({ changed: false, state: 'finished' })
  await set('s', { ...options, limit: 5 })
  await delay(3000)
  expect((await timesOf('s')).map((at) => at - first)).toEqual([0, 1000, 6000, 7000, 10_000])

  expect(await sluice.unschedule('ticks', 's')).toBe(true)
  await expect(sluice.pauseSchedule('ticks', 's')).rejects.toMatchObject({ code: 'SCHEDULE_NOT_FOUND' })
  await set('s', options)
  expect(await infoOf('s')).toMatchObject({ state: 'active', tickCount: 0, cron: '@every 1s', every: 1000 })
})

test.each([
  ['begins', '2030-03-30T01:30Z', [0, 23.5, 47]],
  ['ends', '2030-10-26T00:30Z', [0, 24, 49]],
])(
  'when daylight saving time %s, an interval follows elapsed time, and cron the local time',
  async (_name, from, hours) => {
    await start()
    const startAt = Date.parse(from)
    const bounds = { startAt, endAt: startAt + 49 * HOUR, missed: 'all' } as const
    await set('interval', { ...bounds, every: 24 * HOUR })
    await set('cron', { ...bounds, cron: '30 2 * * *', timeZone: 'Europe/Berlin' })
    for (const missed of ['one', 'none'] as const)
      await set(missed, { startAt, every: 24 * HOUR, limit: 2, missed })
    await cluster.simulated.setClocks(startAt + 100 * HOUR - Date.now())
    expect(await timesOf('interval')).toEqual(series(startAt, 24 * HOUR, 3))
    expect(await timesOf('cron')).toEqual(hours.map((hour) => startAt + hour * HOUR))
    expect(await infoOf('one')).toMatchObject({ tickCount: 1, nextRunAt: startAt + 120 * HOUR })
    expect(await infoOf('none')).toMatchObject({ tickCount: 0, nextRunAt: startAt + 120 * HOUR })
  },
)

test('a skipped tick counts but is no run, and an extra run is a run but does not count', async () => {
  await start()
  await sluice.createTopic('ticks')
  await set('s', { every: 1000, limit: 3, overlap: 'skip' })
  await delay(5000)
  const { lastRun, ...info } = await infoOf('s')
  expect(info).toMatchObject({ state: 'finished', tickCount: 3 })
  expect(await runsOf('s')).toMatchObject([{ jobId: lastRun!.jobId }])
  void sluice.work('ticks', () => undefined)
  await delay(2000)
  expect(await sluice.job(lastRun!.jobId).status()).toMatchObject({ state: 'completed' })
  const { partition, offset, timestamp } = await sluice.runSchedule('ticks', 's')
  expect(await infoOf('s')).toEqual({
    ...info,
    awaitedGroups: ['workers'],
    lastRun: { publishedAt: timestamp, jobId: `${partition}:${offset}:${timestamp}` },
  })
})

test('an end that has passed is no error, and contradictory options store nothing', async () => {
  await start()
  const now = Date.now()
  expect(await set('old', { cron: '@daily', startAt: now, endAt: new Date(now - HOUR) })).toMatchObject({
    state: 'finished',
  })
  for (const options of [
    {},
    { every: 1000, cron: '@daily' },
    { every: 1000, cron: '@every 2s' },
    { cron: '@every 0s' },
    { cron: '@every 9000h' },
    { cron: '@every 1h30' },
    { every: 1000, timeZone: 'Europe/Berlin' },
    { every: 1000, startAt: now + 2 * HOUR, endAt: now + HOUR },
    { every: 1000, endAt: now / 1000 },
    { every: 1000, startAt: new Date('6000-01-01') },
  ])
    await expect(set('bad', options)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  for (const options of [{ every: 60 }, { limit: 0 }, { endAt: new Date('never') }])
    await expect(set('bad', { every: 1000, ...options })).rejects.toThrow('must be')
  expect(await sluice.schedules('ticks')).toMatchObject([{ id: 'old', tickCount: 0 }])
})

test('a listed schedule can be set again, and a request without bounds keeps its pause, count and phase', async () => {
  await start()
  const first = (await set('s', { every: 1500, limit: 5, missed: 'all' })).nextRunAt!
  await delay(2000)
  await sluice.pauseSchedule('ticks', 's')
  const listed = await infoOf('s')
  expect(await set('s', listed)).toMatchObject({ changed: false, state: 'paused' })
  // Clients before 0.7.0 list only these options.
  await set('s', { cron: listed.cron, timeZone: listed.timeZone })
  expect(await infoOf('s')).toEqual({ ...listed, tickCount: 1, limit: undefined, missed: undefined })
  expect(((await sluice.resumeSchedule('ticks', 's')).nextRunAt! - first) % 1500).toBe(0)
})

test('the list of all schedules is paged, and has only the topics that the key may use', async () => {
  await start(1, ADMIN_KEY)
  for (const topic of ['a', 'b', 'c'])
    for (const id of ['x/1', 'y', 'z']) await sluice.schedule(topic, id, { every: HOUR })
  await sluice.pauseSchedule('c', 'y')
  const { key } = await sluice.request('POST', '/access-keys', { scopes: ['view', 'publish:a', 'consume:c'] })
  const tenant = new Sluice(cluster.simulated.url, { key: key as string })
  const pages: string[] = []
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = (await tenant.request('GET', `/schedules?limit=2${after}`)) as ResponseOf<'listAllSchedules'>
    pages.push(page.schedules.map(({ topic, schedule_id }) => `${topic} ${schedule_id!}`).join())
    after = page.next && `&after=${encodeURIComponent(page.next)}`
  }
  await tenant.close()
  expect(pages).toEqual(['a x/1,a y', 'a z,c x/1', 'c y,c z', ''])
  expect((await fetch(`${cluster.simulated.url}/schedules`)).status).toBe(401)
})

test('a schedule that was paused after it finished stays paused when its limit is raised', async () => {
  await start()
  await set('s', { every: 1000, limit: 1 })
  await delay(3000)
  expect(await sluice.pauseSchedule('ticks', 's')).toMatchObject({ changed: true, state: 'finished' })
  expect(await set('s', { every: 1000, limit: 2 })).toMatchObject({ state: 'paused' })
  await delay(3000)
  expect(await timesOf('s')).toHaveLength(1)
  await sluice.resumeSchedule('ticks', 's')
  await delay(3000)
  expect(await timesOf('s')).toHaveLength(2)
})
