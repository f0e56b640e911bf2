import { afterAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { POSTGRES_URL } from './mixed-checks.js'

const HOUR = 3_600_000
const WAIT_MS = 60_000

const closers = new Closers()
afterAll(() => closers.closeAll())

test('in data of 0.8.0, a queue removes a default retention, and deletes only its own failed jobs', async () => {
  const cluster = await MixedCluster.start(releasedBuild('0.8.0'), POSTGRES_URL, 1)
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
  closers.add('client', () => sluice.close())
  const [billing, mail] = [
    sluice.queue('orders', { group: 'billing' }),
    sluice.queue('orders', { group: 'mail' }),
  ]
  const failedCounts = () =>
    Promise.all([billing, mail].map(async (queue) => (await queue.countJobs()).failed.count))
  await sluice.request('PATCH', '/settings', { default_retention: { retention_ms: HOUR } })
  await billing.create({ retentionAckedMs: 720 * HOUR, deadLetterRetentionMs: 720 * HOUR })
  for (const topic of ['orders', 'published']) await sluice.publish(topic, 'job')
  const stop = new AbortController()
  const options = { maxDeliveries: 1, onError: () => undefined, signal: stop.signal }
  const workers = [billing, mail].map(({ group }) =>
    sluice.work({ orders: 2, [`${group}-later`]: 1 }, { ...options, group }, () =>
      Promise.reject(new Error('failed')),
    ),
  )
  await eventually(async () => expect(await failedCounts()).toEqual([1, 1]), WAIT_MS)
  stop.abort()
  await Promise.all(workers)
  await billing.pause()

  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await Promise.all(
    cluster.processes().map((one) => one.start(currentBuild(), { BROKER_RETENTION_CHECK_MS: '100' })),
  )
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 10 }), WAIT_MS)
  expect(await billing.isPaused()).toBe(true)
  await sluice.queue('published').create({ retentionAckedMs: HOUR })
  expect(await sluice.describeTopic('published')).toMatchObject({ retentionMs: null, retentionAckedMs: HOUR })
  await mail.create({ retentionAckedMs: HOUR, deadLetterRetentionMs: 1 })
  // The period that 0.8.0 has written is the dead-letter topic's own, so it protects the failed jobs of both groups.
  await sluice.alterTopic('orders.dead', { retentionMs: null })
  await billing.create({ deadLetterRetentionMs: 720 * HOUR })
  await eventually(async () => expect(await failedCounts()).toEqual([1, 0]), WAIT_MS)
  expect(await sluice.describeTopic('orders')).toMatchObject({ retentionAckedMs: 720 * HOUR })
  expect(await sluice.describeTopic('orders.dead')).toMatchObject({ retentionMs: 720 * HOUR })
}, 240_000)

test('in data of 0.9.0, raising the level brings back the periods that a queue had cut, and keeps the others', async () => {
  const cluster = await MixedCluster.start(releasedBuild('0.9.0'), POSTGRES_URL, 1)
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
  closers.add('client', () => sluice.close())
  const finishedTopics = ['alone', 'shared', 'removed', 'extended']
  for (const topic of finishedTopics) await sluice.createTopic(topic, { retentionAckedMs: 720 * HOUR })
  await sluice.request('POST', '/consumer/register', { topic: 'shared', group: 'ledger', ack: 'manual' })
  await sluice.queue('removed', { group: 'audit' }).create()
  for (const topic of finishedTopics) await sluice.queue(topic).create({ retentionAckedMs: HOUR })
  await sluice.alterTopic('removed', { retentionAckedMs: null })
  await sluice.alterTopic('extended', { retentionAckedMs: 960 * HOUR })
  await sluice.createTopic('archive', { retentionMs: 720 * HOUR })
  await sluice.queue('moved').create({ deadLetterRetentionMs: HOUR })
  await sluice.queue('moved').create({ deadLetterTopic: 'archive' })
  const hours = async () => {
    const topics = await Promise.all(
      [...finishedTopics, 'archive'].map((topic) => sluice.describeTopic(topic)),
    )
    return topics.map(
      ({ retentionAckedMs, retentionMs }) => (retentionAckedMs ?? retentionMs ?? Infinity) / HOUR,
    )
  }

  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await Promise.all(cluster.processes().map((one) => one.start(currentBuild())))
  await eventually(async () => expect(await hours()).toEqual([1, 1, Infinity, 960, 1]), WAIT_MS)
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 11 }), WAIT_MS)
  for (const topic of ['alone', 'shared', 'extended'])
    await sluice.queue(topic).create({ retentionAckedMs: HOUR })
  await sluice.queue('removed').create()
  await sluice.queue('moved').create({ deadLetterRetentionMs: HOUR })
  expect(await hours()).toEqual([1, 720, Infinity, 960, 720])
}, 240_000)
