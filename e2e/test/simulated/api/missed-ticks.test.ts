import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { FEATURES, RUNNING_LEVELS } from '@sluice/metadata'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'
import { messagesOf } from './queries.js'

const EVERY_MS = 10_000

const start = useClusterPerTest({ brokers: 1 })

/** Returns the ticks of each schedule around an outage of a minute. */
async function ticksAroundOutage(featureLevel: number) {
  await start({ featureLevel })
  await sluice.createTopic('t', { partitions: 1 })
  await sluice.schedule('t', 'cron', { cron: '*/10 * * * * *' })
  await sluice.schedule('t', 'interval', { every: EVERY_MS })
  await sluice.schedule('t', 'all', { every: EVERY_MS, missed: 'all' })
  await delay(25_000)
  await cluster.down()
  await delay(60_000)
  await cluster.up()
  await delay(45_000)
  const ticks = (await messagesOf('t')).map(({ headers }) => ({
    id: headers['schedule-id']!,
    at: Date.parse(headers['scheduled-at']!),
    missed: headers['missed-ticks'],
  }))
  return Object.values(Object.groupBy(ticks, ({ id }) => id)) as (typeof ticks)[]
}

test('the messages of a schedule account for each of its ticks once', async () => {
  const schedules = await ticksAroundOutage(FEATURES.max)
  for (const ticks of schedules)
    expect(ticks.slice(1).map(({ at }) => at)).toEqual(
      ticks.slice(0, -1).map(({ at, missed = '0' }) => at + (1 + Number(missed)) * EVERY_MS),
    )
  const counted = schedules.flat().filter(({ missed }) => missed !== undefined)
  expect(counted.map(({ id }) => id).sort()).toEqual(['cron', 'interval'])
})

test('the previous feature level adds no header', async () => {
  const ticks = (await ticksAroundOutage(RUNNING_LEVELS.min)).flat()
  expect(new Set(ticks.map(({ missed }) => missed))).toEqual(new Set([undefined]))
})
