import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { type Published, Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { joinGroup } from '../simulated/api/group-member.js'

const WAIT_MS = 60_000
const EVERY_SECOND = { cron: '* * * * * *' }

const closers = new Closers()
let sluice: Sluice
let replacements: Record<'kept' | 'deleted' | 'narrowed', Awaited<ReturnType<typeof replace>>>

const reaches = (job: Published, state: string) =>
  eventually(async () => expect((await sluice.job(job).status()).state).toBe(state), WAIT_MS)

/** Replaces a group that has a failed and a waiting job of the keys `a` and `b`, and its own dead-letter topic. */
async function replace(topic: string, settings: object = {}) {
  const publish = (name: string) =>
    Promise.all(['a', 'b'].map((key) => sluice.publish(topic, `${key}-${name}`, { key })))
  await sluice.createTopic(topic, { partitions: 1 })
  const old = await joinGroup(sluice, topic, { dead_letter_topic: `${topic}-failed` })
  const failed = await publish('failed')
  await old.settle('nack', await old.take(), { dead_letter: true })
  for (const job of failed) await reaches(job, 'failed')
  await publish('completed')
  await old.drain()
  await publish('waiting')
  const next = await joinGroup(sluice, topic, { group: 'new', start: { group: 'workers' }, ...settings })
  return { old, next, failed }
}

async function retry(jobs: readonly Published[]): Promise<void> {
  for (const job of jobs) {
    await reaches(job, 'failed')
    expect(await sluice.job(job).retry()).toMatchObject({ retried: true })
  }
}

const ranBy = async (member: Awaited<ReturnType<typeof joinGroup>>) => (await member.drain()).flat().sort()

beforeAll(async () => {
  const cluster = await MixedCluster.start(
    releasedBuild('0.6.0'),
    process.env['SLUICE_TEST_POSTGRES_URL'] ?? '',
    1,
  )
  closers.add('cluster', () => cluster.destroy())
  sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`, { timeoutMs: WAIT_MS })
  closers.add('client', () => sluice.close())
  const [kept, deleted, narrowed] = await Promise.all([
    replace('kept'),
    replace('deleted'),
    replace('narrowed', { filter: { key: 'a' } }),
  ])
  replacements = { kept, deleted, narrowed }
  expect(await ranBy(narrowed.next)).toEqual(['a-waiting'])
  await deleted.old.send('deregister')
  for (const job of deleted.failed) await reaches(job, 'unknown')
  await sluice.schedule('ticks', 'old', EVERY_SECOND)
  await expect(sluice.schedule('ticks', 'old', { ...EVERY_SECOND, limit: 1 })).rejects.toThrow('limit')
  const [listed] = await sluice.schedules('ticks', { id: 'old' })
  expect(await sluice.schedule('ticks', 'old', listed!)).toMatchObject({ changed: false })
  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await cluster.up(currentBuild())
}, 240_000)
afterAll(() => closers.closeAll())

test('failed jobs stay retriable when a group that 0.6.0 replaced is deleted at level 7', async () => {
  const { old, next, failed } = replacements.kept
  await old.send('deregister')
  await retry(failed)
  expect(await ranBy(next)).toEqual(['a-failed', 'a-waiting', 'b-failed', 'b-waiting'])
}, 120_000)

test("the upgrade guide's remedy recovers the failed jobs of a group that 0.6.0 deleted", async () => {
  const { next, failed } = replacements.deleted
  for (const name of ['deleted-failed', 'deleted.dead'])
    await sluice.request('PATCH', '/groups/new', { topic: 'deleted', dead_letter_topic: name })
  await retry(failed)
  expect(await ranBy(next)).toEqual(['a-failed', 'a-waiting', 'b-failed', 'b-waiting'])
}, 120_000)

test('a group that 0.6.0 replaced with a narrower one can be split at level 8', async () => {
  const { old, next, failed } = replacements.narrowed
  const split = () =>
    joinGroup(sluice, 'narrowed', {
      group: 'rest',
      start: { group: 'workers' },
      filter: { key: { not: 'a' } },
    })
  await expect(old.send('deregister')).rejects.toMatchObject({ code: 'GROUP_NOT_EMPTY' })
  await expect(split()).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 8 }), WAIT_MS)
  const rest = await split()
  await old.send('deregister')
  await retry(failed)
  expect([await ranBy(next), await ranBy(rest)]).toEqual([['a-failed'], ['b-failed', 'b-waiting']])
}, 120_000)

test('a schedule that 0.6.0 set records its runs and can be paused at level 8', async () => {
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 8 }), WAIT_MS)
  await eventually(
    async () => expect((await sluice.schedules('ticks'))[0]).toHaveProperty('lastRun'),
    WAIT_MS,
  )
  await sluice.pauseSchedule('ticks', 'old')
  expect(await sluice.schedule('ticks', 'old', EVERY_SECOND)).toMatchObject({
    changed: false,
    state: 'paused',
  })
}, 120_000)
