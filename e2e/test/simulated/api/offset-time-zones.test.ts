import { expect, test } from '@jest/globals'
import { sluice, useCluster } from '../fixture.js'

useCluster({ brokers: 1 })
const schedule = (timeZone: string) => sluice.schedule('reports', 'daily', { cron: '0 3 * * *', timeZone })

test('an interval accepts the zone +00:00, like UTC', async () => {
  await sluice.schedule('polls', 'poll', { every: 60_000, timeZone: '+00:00' }, 'x')
  expect(await sluice.schedules('polls')).toMatchObject([{ every: 60_000 }])
})

test('an offset is a time zone, and +00:00 is UTC', async () => {
  await schedule('+00:00')
  expect(await sluice.schedules('reports')).toMatchObject([{ timeZone: 'UTC' }])
  await schedule('+02:00')
  const [daily] = await sluice.schedules('reports')
  expect(new Date(daily!.nextRunAt!).getUTCHours()).toBe(1)
})
