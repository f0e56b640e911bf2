import { expect, test } from '@jest/globals'
import { sluice, useClusterPerTest } from '../fixture.js'

const start = useClusterPerTest({ brokers: 1 })
const schedule = (timeZone: string) => sluice.schedule('reports', 'daily', { cron: '0 3 * * *', timeZone })

test('an offset is rejected as a time zone while an earlier version may have to read it', async () => {
  await start({ featureLevel: 10 })
  await schedule('+00:00')
  expect(await sluice.schedules('reports')).toMatchObject([{ timeZone: 'UTC' }])
  await schedule('Etc/GMT-2')
  for (const offset of ['+02:00', '-05', '\u221202:00'])
    await expect(schedule(offset)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  expect(await sluice.schedules('reports')).toMatchObject([{ timeZone: 'Etc/GMT-2' }])
})

test('an interval accepts the zone +00:00, like UTC', async () => {
  await start({ featureLevel: 10 })
  await sluice.schedule('reports', 'poll', { every: 60_000, timeZone: '+00:00' }, 'x')
  expect(await sluice.schedules('reports')).toMatchObject([{ every: 60_000 }])
})

test('an offset is a time zone from feature level 11 on', async () => {
  await start()
  await schedule('+02:00')
  const [daily] = await sluice.schedules('reports')
  expect(new Date(daily!.nextRunAt!).getUTCHours()).toBe(1)
})
