import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'
import { joinGroup } from './group-member.js'

const SHORT_MS = 10_000
/** Covers the short period, a flush and a few checks. */
const DELETION_MS = 30_000
const HOUR_MS = 3_600_000

const startCluster = useClusterPerTest({
  env: { BROKER_RETENTION_CHECK_MS: '2000', BROKER_RETENTION_ACKED_MS_MIN: '0' },
})

const publish = (topic: string, count: number) =>
  sluice.publishAll(
    topic,
    Array.from({ length: count }, () => ({ value: 'job' })),
  )

/** Returns the counts that are not exactly 0. An inexact one is a text. */
async function counts(): Promise<Record<string, number | string>> {
  const all = Object.entries(await sluice.countJobs('mails')).map(
    ([state, { count, accuracy }]) => [state, accuracy === 'exact' ? count : `${accuracy} ${count}`] as const,
  )
  return Object.fromEntries(all.filter(([, count]) => count !== 0))
}

test("a queue's counts are exact while retention deletes around its failures, and on a new leader", async () => {
  await startCluster()
  await sluice.createTopic('mails', { partitions: 1, growth: 'off' })
  await sluice.queue('mails').create({ retentionAckedMs: SHORT_MS })
  const member = await joinGroup(sluice, 'mails')
  await publish('mails', 2500)
  for (let round = 0; round < 5; round++) {
    const jobs = await member.take(500)
    const partOf = (...places: number[]) => jobs.filter((_, i) => places.includes(i % 5))
    await member.settle('nack', partOf(0, 1, 3), { dead_letter: true })
    await member.settle('ack', partOf(2))
    const results = Object.fromEntries(partOf(4).map(({ ack_id }) => [ack_id, 'sent']))
    await member.settle('ack', partOf(4), { results })
  }
  await publish('mails', 7)
  expect(await counts()).toEqual({ waiting: 7, completed: 1000, failed: 1500 })

  // A result outlasts its message, and an ordinary ack does not.
  await delay(DELETION_MS)
  expect(await counts()).toEqual({ waiting: 7, completed: 500, failed: 1500 })
  cluster.kill(await cluster.leaderOf('mails.1'))
  expect(await counts()).toEqual({ waiting: 7, completed: 500, failed: 1500 })

  await sluice.queue('mails').create({ resultRetentionMs: SHORT_MS })
  await delay(DELETION_MS)
  expect(await counts()).toEqual({ waiting: 7, failed: 1500 })
})

test('the count of retrying jobs tells how many have ended their backoff, in all topics of a queue', async () => {
  await startCluster({ brokers: 1 })
  for (const topic of ['mails', 'letters']) {
    await sluice.createTopic(topic, { partitions: 2 })
    const member = await joinGroup(sluice, topic)
    await publish(topic, 5)
    const jobs = await member.take()
    await member.settle('nack', jobs.slice(0, 2), { delay_ms: SHORT_MS })
    await member.settle('nack', jobs.slice(2), { delay_ms: HOUR_MS })
  }
  const queue = sluice.queue({ mails: 2, letters: 1 })
  expect((await queue.countJobs()).retrying).toEqual({ count: 10, accuracy: 'exact', due: 0 })
  await delay(SHORT_MS)
  expect((await queue.countJobs()).retrying).toEqual({ count: 10, accuracy: 'exact', due: 4 })
})

test('the next ticks of over a thousand schedules are not counted as delayed jobs', async () => {
  await startCluster({ brokers: 1 })
  await sluice.queue('mails').create()
  await sluice.publish('mails', 'job', { delayMs: HOUR_MS })
  await Promise.all(
    Array.from({ length: 1005 }, (_, i) => sluice.schedule('mails', `s${i}`, { cron: '@yearly' }, 'tick')),
  )
  expect(await counts()).toEqual({ delayed: 1 })
})
