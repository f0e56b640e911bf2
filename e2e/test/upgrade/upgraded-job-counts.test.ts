import { afterAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { POSTGRES_URL } from './mixed-checks.js'

const WAIT_MS = 60_000
const JOB_COUNT = 2000

const closers = new Closers()
afterAll(() => closers.closeAll())

test('the jobs that 0.9.0 has finished are counted exactly, without raising the feature level', async () => {
  const cluster = await MixedCluster.start(releasedBuild('0.9.0'), POSTGRES_URL, 1)
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
  closers.add('client', () => sluice.close())
  await sluice.createTopic('mails', { partitions: 1, growth: 'off' })
  const queue = sluice.queue('mails')
  await queue.create({ retentionAckedMs: 3_600_000 })
  await sluice.publishAll(
    'mails',
    Array.from({ length: JOB_COUNT }, (_, n) => ({ value: String(n) })),
  )
  const options = { maxDeliveries: 1, concurrency: 200, results: true, onError: () => undefined }
  const worker = sluice.work('mails', options, ({ text }) =>
    Number(text) % 4 === 0 ? Promise.resolve('sent') : Promise.reject(new Error('failed')),
  )
  await eventually(async () => {
    const { waiting, active, retrying } = await queue.countJobs()
    expect(waiting.count + active.count + retrying.count).toBe(0)
  }, WAIT_MS)
  await worker.close()
  const before = await queue.countJobs()
  expect([before.failed, before.retrying]).toEqual([
    { count: 1000, accuracy: 'at_least' },
    { count: 0, accuracy: 'exact' },
  ])

  await Promise.all(cluster.processes().map((one) => one.stop('SIGTERM')))
  await Promise.all(cluster.processes().map((one) => one.start(currentBuild())))
  await eventually(
    async () =>
      expect(await queue.countJobs()).toMatchObject({
        retrying: { count: 0, due: 0 },
        completed: { count: 500, accuracy: 'exact' },
        failed: { count: 1500, accuracy: 'exact' },
      }),
    WAIT_MS,
  )
}, 240_000)
