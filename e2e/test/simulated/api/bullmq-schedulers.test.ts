/** One test for each row of the table "Job schedulers" in docs/guides/migrating.md. */
import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice, useCluster } from '../fixture.js'
import { messagesOf } from './queries.js'

const WAIT_MS = 120_000
const EVERY_MS = 1000
/** Every tick is published, even one that is late. */
const INTERVAL = { every: EVERY_MS, missed: 'all' } as const

useCluster({ brokers: 1 })

/** Returns the planned times of the ticks that the topic has now. */
async function ticksOf(topic: string): Promise<number[]> {
  const times = (await messagesOf(topic)).map(({ headers }) => Date.parse(headers['scheduled-at']!))
  return times.sort((a, b) => a - b)
}

/** Waits until the topic's schedules have finished, and then long enough for a further tick. */
async function finalTicksOf(topic: string): Promise<number[]> {
  await eventually(
    async () => expect((await sluice.schedules(topic)).filter(({ state }) => state === 'active')).toEqual([]),
    WAIT_MS,
  )
  await delay(2 * EVERY_MS)
  return ticksOf(topic)
}

test('pattern, tz: cron, timeZone', async () => {
  const options = { cron: '30 15 3 * * *', startAt: Date.UTC(2100, 0) }
  const utc = await sluice.schedule('pattern', 'utc', options)
  const tokyo = await sluice.schedule('pattern', 'tokyo', { ...options, timeZone: 'Asia/Tokyo' })
  expect([utc.nextRunAt, tokyo.nextRunAt]).toEqual([
    Date.parse('2100-01-01T03:15:30Z'),
    Date.parse('2100-01-02T03:15:30+09:00'),
  ])
})

test('every: the first tick is after one interval', async () => {
  const before = Date.now()
  const first = (await sluice.schedule('every', 's', { ...INTERVAL, limit: 3 })).nextRunAt!
  expect(first - EVERY_MS).toBeGreaterThanOrEqual(before)
  expect(first - EVERY_MS).toBeLessThanOrEqual(Date.now())
  expect(await finalTicksOf('every')).toEqual([first, first + EVERY_MS, first + 2 * EVERY_MS])
})

test('startDate, offset: startAt', async () => {
  const startAt = Date.now() + 3000
  await sluice.schedule('start', 's', { ...INTERVAL, startAt: new Date(startAt), limit: 2 })
  await sluice.schedule('offset', 's', { ...INTERVAL, startAt: Date.UTC(2020, 0) + 700, limit: 2 })
  expect(await finalTicksOf('start')).toEqual([startAt, startAt + EVERY_MS])
  expect((await finalTicksOf('offset')).map((at) => at % EVERY_MS)).toEqual([700, 700])
})

test('endDate, limit: endAt, limit, and a finished schedule stays listed', async () => {
  const startAt = Date.now() + 3000
  await sluice.schedule('end', 's', { ...INTERVAL, startAt, endAt: new Date(startAt + 2 * EVERY_MS) })
  await sluice.schedule('limit', 's', { ...INTERVAL, limit: 2 })
  expect([(await finalTicksOf('end')).length, (await finalTicksOf('limit')).length]).toEqual([3, 2])
  for (const topic of ['end', 'limit'])
    expect(await sluice.schedules(topic)).toMatchObject([{ id: 's', state: 'finished' }])
})

test('immediately: runSchedule()', async () => {
  const { nextRunAt } = await sluice.schedule('now', 's', { cron: '@daily', startAt: Date.UTC(2100, 0) })
  await sluice.runSchedule('now', 's')
  expect(await ticksOf('now')).toHaveLength(1)
  expect(await sluice.schedules('now')).toMatchObject([{ nextRunAt, tickCount: 0 }])
})

test("key: the schedule's id", async () => {
  await sluice.schedule('key', 'a', { cron: '@daily' }, 'old')
  await sluice.schedule('key', 'a', { cron: '@weekly' }, 'new')
  await sluice.schedule('key', 'b', { cron: '@weekly' }, 'new')
  expect(await sluice.schedules('key')).toMatchObject(
    ['a', 'b'].map((id) => ({ id, cron: '@weekly', value: 'new' })),
  )
})

test('count: a lower limit', async () => {
  const bullmq = { limit: 5, count: 3 }
  await expect(sluice.schedule('count', 's', { ...INTERVAL, ...bullmq })).rejects.toThrow('Use "limit"')
  await sluice.schedule('count', 's', { ...INTERVAL, limit: bullmq.limit - bullmq.count })
  expect(await finalTicksOf('count')).toHaveLength(2)
})

test('getJobSchedulers, next, iterationCount: schedules(), nextRunAt, tickCount', async () => {
  const startAt = Date.now() + 3000
  const every = 3_600_000
  await sluice.schedule('list', 's', { every, startAt })
  expect(await sluice.schedules('list')).toMatchObject([{ id: 's', nextRunAt: startAt, tickCount: 0 }])
  await eventually(async () => expect(await ticksOf('list')).toEqual([startAt]), WAIT_MS)
  expect(await sluice.schedules('list')).toMatchObject([{ nextRunAt: startAt + every, tickCount: 1 }])
})

test('removeJobScheduler: unschedule(), or pauseSchedule() to keep it', async () => {
  const startAt = Date.now() + 3000
  for (const id of ['paused', 'removed']) await sluice.schedule('remove', id, { ...INTERVAL, startAt })
  expect(await sluice.unschedule('remove', 'removed')).toBe(true)
  await sluice.pauseSchedule('remove', 'paused')
  await delay(startAt + 2 * EVERY_MS - Date.now())
  expect(await ticksOf('remove')).toEqual([])
  expect(await sluice.schedules('remove')).toMatchObject([{ id: 'paused', state: 'paused' }])
})
