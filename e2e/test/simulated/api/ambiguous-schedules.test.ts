import { expect, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import { delay } from '@sluice/foundation'
import { FEATURES, RUNNING_LEVELS } from '@sluice/metadata'
import { Queue, setDefaultBackendFactory } from 'bullmq'
import { sluice as runSluice } from '../command.js'
import { cluster, onCleanup, sluice, useClusterPerTest } from '../fixture.js'
import { messagesOf } from './queries.js'

const EITHER = '0 9 15 * |MON'
/** A Tuesday. */
const START_AT = Date.UTC(2100, 5, 1)

const start = useClusterPerTest({ brokers: 1 })

const read = async (id: string) => (await sluice.schedules('t', { id }))[0]!

test('an ambiguous schedule is rejected with what to write instead, and creates nothing', async () => {
  await start()
  await expect(sluice.schedule('t', 's', { cron: '0 9 15 * MON' })).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
    outcome: 'no',
    response: { field: 'cron' },
    message: expect.stringContaining(`"0 9 15 * +MON" to require both, or "${EITHER}"`),
  })
  await expect(sluice.schedule('t', 's', { cron: '@daily', timeZone: 'BST' })).rejects.toMatchObject({
    response: { field: 'time_zone' },
  })
  expect(await runSluice(['schedule', 'set', 't', 's', '--cron', '*/45 * * * *'], cluster)).toEqual({
    code: 1,
    output: expect.stringContaining('"0,45 * * * *"'),
  })
  await expect(sluice.schedules('t')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
})

test('a marked weekday ticks on either day, and its listed schedule can be set again', async () => {
  await start()
  const firstDay = async (startAt: number) =>
    new Date((await sluice.schedule('t', 's', { cron: EITHER, startAt })).nextRunAt!).getUTCDate()
  expect([await firstDay(START_AT), await firstDay(Date.UTC(2100, 5, 15))]).toEqual([7, 15])
  const listed = await read('s')
  expect(listed.cron).toBe(EITHER)
  expect(await sluice.schedule('t', 's', listed)).toMatchObject({ changed: false })
})

test('schedules of the previous level keep ticking after the raise, and can be paused, resumed and run', async () => {
  await start({ featureLevel: RUNNING_LEVELS.min })
  const uneven = { cron: '*/7 * * * * *', timeZone: 'EST' }
  expect((await sluice.schedule('t', 'uneven', uneven)).warnings).toHaveLength(2)
  await sluice.schedule('t', 'either', { cron: '0 9 15 * MON', startAt: START_AT })
  const marked = () => sluice.schedule('t', 'either', { cron: EITHER, startAt: START_AT })
  expect(await marked()).toEqual(expect.not.objectContaining({ warnings: expect.anything() }))
  expect((await read('either')).cron).toBe('0 9 15 * MON')

  await sluice.request('PATCH', '/settings', { feature_level: FEATURES.max })
  await expect(sluice.schedule('t', 'uneven', uneven)).rejects.toThrow('"America/Panama"')
  expect([(await read('either')).cron, (await marked()).changed]).toEqual([EITHER, false])
  expect(await sluice.pauseSchedule('t', 'uneven')).toMatchObject({ state: 'paused' })
  expect(await sluice.runSchedule('t', 'uneven')).toMatchObject({ skipped: false })
  const { length } = await messagesOf('t')
  expect(await sluice.resumeSchedule('t', 'uneven')).toMatchObject({ state: 'active' })
  await delay(15_000)
  expect((await messagesOf('t')).length).toBeGreaterThanOrEqual(length + 2)
})

test.each([
  [{ pattern: '0 9 15 * MON' }, '2100-06-07T09:00Z'],
  [{ pattern: '*/45 3 * * *' }, '2100-06-01T03:00Z'],
  [{ pattern: '0 9 */14 * *' }, '2100-06-01T09:00Z'],
  [{ pattern: '0 0 9 ? * 5' }, '2100-06-04T09:00Z'],
  [{ pattern: '0 9 * * 5L' }, '2100-06-25T09:00Z'],
  [{ pattern: '0 9 * * *', tz: 'Etc/GMT+5' }, '2100-06-01T14:00Z'],
  [{ pattern: '0 9 * * *', tz: 'EST' }, '2100-06-01T14:00Z'],
])("BullMQ's job scheduler accepts %j", async (repeat, next) => {
  await start()
  setDefaultBackendFactory(sluiceBackend(sluice))
  const queue = new Queue('t', { connection: {} })
  onCleanup(() => queue.close())
  await queue.upsertJobScheduler('s', { tz: 'UTC', ...repeat, startDate: START_AT })
  expect(await queue.getJobScheduler('s')).toMatchObject({ ...repeat, next: Date.parse(next) })
})
