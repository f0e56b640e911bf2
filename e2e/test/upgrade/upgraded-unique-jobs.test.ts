import { afterAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { joinGroup } from '../simulated/api/group-member.js'

const WAIT_MS = 60_000
const HOUR_MS = 3_600_000
const LATE = { expiresAt: Date.UTC(2001, 0) }

const closers = new Closers()
afterAll(() => closers.closeAll())

test('the late unique jobs of 0.7.0 free their keys after an upgrade, and the delayed ones at level 9', async () => {
  const cluster = await MixedCluster.start(
    releasedBuild('0.7.0'),
    process.env['SLUICE_TEST_POSTGRES_URL'] ?? '',
    1,
  )
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`, { timeoutMs: WAIT_MS })
  closers.add('client', () => sluice.close())
  const isDuplicate = async (dedupKey: string, options: object = {}) =>
    (await sluice.publish('codes', 'code', { ...options, dedupKey, dedupUntil: 'finished' })).duplicate ===
    true
  await isDuplicate('late', LATE)
  await isDuplicate('in time', { expiresInMs: HOUR_MS })
  await isDuplicate('delayed', { ...LATE, delayMs: HOUR_MS })
  const duplicates = () => Promise.all(['late', 'in time', 'delayed'].map((key) => isDuplicate(key)))
  expect(await duplicates()).toEqual([true, true, true])

  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await Promise.all(cluster.processes().map((one) => one.start(currentBuild())))
  expect(await duplicates()).toEqual([false, true, true])
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 9 }), WAIT_MS)
  await eventually(async () => expect(await isDuplicate('delayed')).toBe(false), WAIT_MS)
  expect(await duplicates()).toEqual([true, true, true])
  expect((await sluice.request('GET', '/topics/codes/scheduled'))['messages']).toHaveLength(1)
}, 240_000)

test("the unique jobs of 0.9.0 reject a publish with dedupUntil: 'removed', which needs level 11", async () => {
  const cluster = await MixedCluster.start(
    releasedBuild('0.9.0'),
    process.env['SLUICE_TEST_POSTGRES_URL'] ?? '',
    1,
  )
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`, { timeoutMs: WAIT_MS })
  closers.add('client', () => sluice.close())
  const publish = (dedupKey: string, dedupUntil: 'finished' | 'removed') =>
    sluice.publish('ids', 'job', { dedupKey, dedupUntil })
  await publish('completed', 'finished')
  const group = await joinGroup(sluice, 'ids')
  await eventually(async () => expect((await group.drain()).flat()).toHaveLength(1), WAIT_MS)
  const expectUnsupported = async (): Promise<void> => {
    const results = await Promise.allSettled([publish('new', 'removed'), publish('waiting', 'finished')])
    expect(results).toMatchObject([
      { reason: { code: 'UNSUPPORTED_VERSION', outcome: 'no' } },
      { status: 'fulfilled' },
    ])
  }
  const restart = async (): Promise<void> => {
    // A graceful stop flushes the keys to the database.
    await Promise.all(cluster.processes().map((one) => one.stop('SIGTERM')))
    await Promise.all(cluster.processes().map((one) => one.start(currentBuild())))
  }
  await expectUnsupported()
  await restart()
  await expectUnsupported()

  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 11 }), WAIT_MS)
  const receipts = await Promise.all(['completed', 'waiting', 'new'].map((key) => publish(key, 'removed')))
  expect(receipts.map(({ duplicate }) => duplicate === true)).toEqual([true, true, false])
  await restart()
  // A publish with only a window shows that the key has been stored with the new option.
  expect(await sluice.publish('ids', 'job', { dedupKey: 'completed' })).toMatchObject({ duplicate: true })
  expect(await publish('completed', 'finished')).not.toMatchObject({ duplicate: true })
}, 240_000)
