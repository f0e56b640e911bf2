import { beforeAll, expect, jest, test } from '@jest/globals'
import { type Published, Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'
import { stateOf } from './queries.js'

const WAIT_MS = 60_000
/** Long enough for several checks of failures and retention. */
const SETTLED_MS = 6000

let backups: SimulatedBackups

useCluster({
  env: { BROKER_RETENTION_CHECK_MS: '500', BROKER_RETENTION_ACKED_MS_MIN: '1000' },
  client: { timeoutMs: WAIT_MS },
})
beforeAll(async () => {
  backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  await sluice.request('PATCH', '/settings', { dead_after_ms: { consumer: 5000 } })
})

const join = (topic: string, settings?: object) => joinGroup(sluice, topic, settings)
const replace = (topic: string, group: string, type?: unknown, from = 'workers') =>
  join(topic, { group, start: { group: from }, filter: type === undefined ? null : { headers: { type } } })
/** A value's first letter is its type. */
const publish = (topic: string, value: string, options = {}) =>
  sluice.publish(topic, value, { headers: { type: value[0]! }, ...options })
const run = async (...args: string[]) => (await runSluice(args, cluster)).output
const ranBy = async (member: Awaited<ReturnType<typeof join>>) => (await member.drain()).flat().sort()

async function withFailures(topic: string, values: readonly string[]) {
  await sluice.request('POST', '/topics', { topic, partitions: 1, retention_acked_ms: 1000 })
  const old = await join(topic, { dead_letter_topic: `${topic}-failed` })
  const failed = await Promise.all(values.map((value) => publish(topic, value, { key: value.slice(1) })))
  await old.settle('nack', await old.take(), { dead_letter: true })
  for (const job of failed) await eventually(async () => expect(await stateOf(job)).toBe('failed'), WAIT_MS)
  return { old, failed }
}

/** Returns the old group's member, for which one job waits. */
async function abandon(topic: string, pause?: 'before' | 'after') {
  await publish(topic, 'running')
  const old = await join(topic)
  const running = await old.take()
  if (pause === 'before') await old.send('pause')
  await expect(replace(topic, 'new')).rejects.toMatchObject({ code: 'GROUP_NOT_EMPTY' })
  if (pause === 'after') await old.send('pause')
  await old.settle('ack', running)
  await publish(topic, 'next')
  return old
}

async function problemsIn(topic: string): Promise<string> {
  const { groups } = await sluice.request('GET', '/group-stats')
  return JSON.stringify((groups as readonly { topic: string }[]).filter((one) => one.topic === topic))
}

test.each(['deleted', 'pruned'])(
  'a failed job stays retriable after its replaced group is %s',
  async (how) => {
    const topic = how
    const { failed } = await withFailures(topic, ['a1'])
    const next = await replace(topic, 'new')
    await eventually(async () => {
      await next.take()
      const command =
        how === 'deleted' ? ['group', 'delete', 'workers'] : ['client', 'prune', '--include-groups']
      expect(await run(...command, '--topic', topic)).toContain(`Group workers is deleted in ${topic}.`)
    }, WAIT_MS)
    await delay(SETTLED_MS)
    expect(await sluice.job(failed[0]!).retry()).toMatchObject({ retried: true })
    expect(await ranBy(next)).toEqual(['a1'])
  },
)

test('a narrower filter reports the jobs that it leaves behind, and only an explicit deletion drops them', async () => {
  const topic = 'narrow'
  const { old, failed } = await withFailures(topic, ['a1', 'b1'])
  const left = await publish(topic, 'b2')
  await old.settle('release', await old.take())
  for (const value of ['a2', 'b3']) await publish(topic, value)
  for (const value of ['a4', 'b4']) await publish(topic, value, { delayMs: 3_600_000 })
  const next = await replace(topic, 'a', 'a')
  expect(next.response).toMatchObject({
    left_behind: { delayed: 1, waiting: 2, failed: 1, accuracy: 'exact' },
    warnings: [{ code: 'JOBS_LEFT_BEHIND' }],
  })
  expect(await ranBy(next)).toEqual(['a2'])
  await delay(2 * SETTLED_MS)
  expect([await stateOf(left), await stateOf(failed[1]!), await stateOf(failed[1]!, 'a')]).toEqual([
    'waiting',
    'failed',
    'unknown',
  ])
  expect(await sluice.countJobs(topic)).toMatchObject({ waiting: { count: 2 }, failed: { count: 2 } })
  await expect(sluice.job(failed[1]!).retry()).rejects.toThrow('left behind')
  expect(await problemsIn(topic)).toContain('only partly replaced')
  expect(await run('group', 'describe', 'workers')).toContain(
    `${topic}: Replaced by a. Left behind: 1 delayed, 2 waiting`,
  )
  // A dead group is kept for the duration of its leases.
  await delay(30_000)
  expect(await run('client', 'prune', '--include-groups', '--dry-run', '--topic', topic)).toMatch(
    /^Group a would.*\nclients/,
  )
  await expect(old.send('deregister')).rejects.toMatchObject({ code: 'GROUP_NOT_EMPTY' })
  expect(await run('group', 'delete', 'workers', '--topic', topic, '--discard-jobs')).toContain(
    'Discarded 1 delayed, 2 waiting and 1 failed job. The delayed messages stay scheduled',
  )
})

test('a resume in several topics keeps a replacement that happens after it has listed the groups', async () => {
  const [topic, group] = ['raced', 'listed']
  for (const name of [topic, 'unraced']) {
    await publish(name, 'a1')
    await (await join(name, { group })).send('pause')
  }
  const request = sluice.request.bind(sluice)
  const spy = jest.spyOn(Sluice.prototype, 'request').mockImplementation(async (method, path, body) => {
    if (path === '/consumer/resume') await replace(topic, 'new', undefined, group)
    return request(method, path, body)
  })
  expect(await run('group', 'resume', group).finally(() => spy.mockRestore())).toContain(
    `is active in unraced.\n${topic}: The group stays paused because of its replacement by new.`,
  )
  expect(await ranBy(await join(topic, { group }))).toEqual([])
  expect(await ranBy(await join('unraced', { group }))).toEqual(['a1'])
})

test('a resume without force leaves a replacement in place', async () => {
  const topic = 'kept-replacement'
  await publish(topic, 'a1')
  const old = await join(topic)
  await (await replace(topic, 'new')).drain()
  await expect(old.send('resume')).rejects.toMatchObject({ code: 'GROUP_MISMATCH' })
  expect(await run('group', 'resume', 'workers', '--topic', topic)).toContain('would run jobs twice')
  expect(await run('group', 'resume', 'workers', '--force')).toContain('--force needs --topic')
  expect(await ranBy(old)).toEqual([])
})

test('health names the group of an abandoned replacement, and the remedy', async () => {
  const topic = 'health'
  await abandon(topic)
  expect(await problemsIn(topic)).toContain(`sluice group resume workers --topic ${topic}`)
})

test('each job is counted once after a split, and after a successor has replayed it', async () => {
  await publish('counted', 'a1')
  await (await join('counted')).drain()
  await sluice.job(await publish('counted', 'b1')).cancel()
  const a = await replace('counted', 'a', 'a')
  await replace('counted', 'b', { not: 'a' })
  const expectCounts = async (waiting: number, completed: number) => {
    const exact = (count: number) => ({ count, accuracy: 'exact' })
    expect(await sluice.countJobs('counted')).toMatchObject({
      waiting: exact(waiting),
      completed: exact(completed),
      cancelled: exact(1),
    })
  }
  await expectCounts(0, 1)
  await a.send('seek', { to: 'earliest' })
  await expectCounts(1, 0)
  await a.drain()
  await expectCounts(0, 1)
})

test('a job is unknown once a successor has cleared its cancellation and skipped it', async () => {
  const job = await publish('cleared', 'a1')
  await join('cleared')
  await sluice.job(job).cancel()
  const second = await replace('cleared', 'second')
  await second.send('seek', { to: 'latest' })
  expect(await stateOf(job)).toBe('cancelled')
  await second.send('seek', { to: 'earliest', clear_cancellations: true })
  await second.send('seek', { to: 'latest' })
  await expect(sluice.job(job).cancel()).rejects.toMatchObject({ code: 'JOB_UNKNOWN' })
  const third = await replace('cleared', 'third', undefined, 'second')
  expect(await stateOf(job)).toBe('unknown')
  await second.send('deregister', { force: true })
  expect(await stateOf(job)).toBe('unknown')
  expect(await sluice.countJobs('cleared')).toMatchObject({ cancelled: { count: 0 } })
  await third.send('seek', { to: 'earliest' })
  expect(await ranBy(third)).toEqual(['a1'])
})

test('a failed job stays retriable through 18 replacements', async () => {
  const { old, failed } = await withFailures('long-chain', ['a1'])
  let last = old
  for (let n = 1; n <= 18; n++) {
    const next = await replace('long-chain', `g${n}`, undefined, String(last.response['group']))
    await last.send('deregister', { force: true })
    last = next
  }
  await delay(SETTLED_MS)
  await sluice.job(failed[0]!).retry()
  expect(await ranBy(last)).toEqual(['a1'])
})

test('the old workers continue after an abandoned replacement, unless an operator has paused them', async () => {
  const members = await Promise.all([
    abandon('plain'),
    abandon('before', 'before'),
    abandon('after', 'after'),
    abandon('finished'),
  ])
  await replace('finished', 'new')
  await delay(35_000)
  expect(await Promise.all(members.map(ranBy))).toEqual([['next'], [], [], []])
})

test.each(['kept', 'deleted'])(
  'after a split, requests reach the matching group while the old one is %s',
  async (fate) => {
    const topic = `split-${fate}`
    const { old, failed } = await withFailures(topic, ['a1', 'b1', 'a2', 'b2', 'a3', 'b3'])
    const both = (name: string, options: (type: string) => object = () => ({})) =>
      Promise.all(['a', 'b'].map((type) => publish(topic, type + name, options(type))))
    const unique = () =>
      both('-unique', (dedupKey) => ({ dedupKey, dedupUntil: 'finished', dedupGroup: 'workers' }))
    const [early, late] = [await both('-early'), await both('-late')]
    await both('-keyed', () => ({ key: 'gone' }))
    await both('-delayed', () => ({ key: 'gone', delayMs: 3_600_000 }))
    const a = await replace(topic, 'a', 'a')
    const held = await unique()
    for (const job of early) expect(await sluice.job(job).cancel()).toMatchObject({ state: 'cancelled' })
    await expect(replace(topic, 'b', ['a', 'b'])).rejects.toThrow('do not overlap')
    const b = await replace(topic, 'b', { not: 'a' })
    if (fate === 'deleted') await old.send('deregister', { force: true })
    await delay(SETTLED_MS)

    const listed = async (group: string) =>
      (await sluice.request('GET', `/topics/${topic}/jobs?state=failed&group=${group}`))[
        'jobs'
      ] as readonly Leased[]
    expect((await Promise.all(['workers', 'a', 'b'].map(listed))).map(({ length }) => length)).toEqual([
      6, 3, 3,
    ])
    expect((await unique()).map(({ duplicate }) => duplicate)).toEqual([true, true])
    for (const job of late) await sluice.job(job).cancel()
    expect(await sluice.cancelJobs(topic, { key: 'gone' })).toEqual({ cancelled: 4, cancelling: 0 })
    for (const job of failed.slice(0, 2))
      expect(await sluice.job(job).retry()).toMatchObject({ retried: true })
    expect(await sluice.retryJobs(topic, { key: '2' })).toMatchObject({ retried: 2 })
    expect(await sluice.request('POST', `/topics/${topic}-failed/redrive`, {})).toMatchObject({
      moved: 2,
      republished: 0,
    })
    const results = Promise.all(held.map((job) => sluice.job(job).result()))
    expect(await ranBy(a)).toEqual(['a-unique', 'a1', 'a2', 'a3'])
    expect((await unique()).map(({ duplicate }) => duplicate)).toEqual([undefined, true])
    expect(await ranBy(b)).toEqual(['b-unique', 'b1', 'b2', 'b3'])
    await results
  },
)

test('a wider filter may add other jobs, but not those that were left behind', async () => {
  const topic = 'rest'
  await publish(topic, 'b1')
  await join(topic, { filter: { headers: { type: ['a', 'b'] } } })
  await replace(topic, 'a', 'a')
  await expect(replace(topic, 'all', undefined, 'a')).rejects.toThrow('left behind in group workers')
  await replace(topic, 'ac', ['a', 'c'], 'a')
  expect(await ranBy(await replace(topic, 'b', 'b'))).toEqual(['b1'])
})

test('after a narrower group is deleted, the rest stays protected, and a rerun is reported', async () => {
  const topic = 'orphaned'
  await publish(topic, 'b1')
  const old = await join(topic)
  await (await replace(topic, 'a', 'a')).send('deregister', { force: true })
  await expect(old.send('deregister')).rejects.toThrow('1 waiting')
  expect(await sluice.countJobs(topic)).toMatchObject({ waiting: { count: 1 } })
  const again = await replace(topic, 'a', 'a')
  expect(again.response).toMatchObject({ warnings: [{ code: 'JOBS_RERUN' }, { code: 'JOBS_LEFT_BEHIND' }] })
  await again.send('deregister', { force: true })
  expect(await run('group', 'delete', 'workers', '--topic', topic, '--discard-jobs')).toContain('1 waiting')
})

test('the parts of a split cannot be widened to overlap, even at the same time', async () => {
  const topic = 'overlap'
  await publish(topic, 'a1')
  const old = await join(topic)
  const a = await replace(topic, 'a', 'a')
  await replace(topic, 'b', 'b')
  await old.send('deregister', { force: true })
  await expect(replace(topic, 'all', undefined, 'a')).rejects.toThrow('would also run jobs of b')
  expect(await ranBy(a)).toEqual(['a1'])
  const results = await Promise.allSettled(
    ['a', 'b'].map((type) => replace(topic, `${type}c`, [type, 'c'], type)),
  )
  expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
})

test.each([
  ['split', async (topic: string) => (await replace(topic, 'b', 'b')).drain()],
  ['other-group', async (topic: string) => (await join(topic, { group: 'other' })).drain()],
  ['cancellation', (_: string, job: Published) => sluice.job(job).cancel()],
  ['deletion', (topic: string) => run('group', 'delete', 'workers', '--topic', topic, '--discard-jobs')],
])('a left-behind job keeps its unique key until it ends: %s', async (name, end) => {
  const topic = `unique-${name}`
  const unique = () => publish(topic, 'b1', { dedupKey: 'b', dedupUntil: 'finished' })
  const job = await unique()
  await join(topic)
  await replace(topic, 'a', 'a')
  await delay(1000)
  expect((await unique()).duplicate).toBe(true)
  await end(topic, job)
  await delay(1000)
  expect((await unique()).duplicate).toBeUndefined()
})

test('a deletion in several topics that fails half way reports each', async () => {
  for (const topic of ['first', 'second', 'third']) {
    await publish(topic, 'b1')
    await join(topic, { group: 'shared' })
  }
  await replace('second', 'a', 'a', 'shared')
  expect(await runSluice(['group', 'delete', 'shared'], cluster)).toEqual({
    code: 1,
    output: expect.stringContaining(
      'pass --topic or --all-topics; group shared consumes first, second, third',
    ),
  })
  expect(await runSluice(['group', 'delete', 'shared', '--all-topics'], cluster)).toEqual({
    code: 1,
    output: expect.stringMatching(
      /^Group shared is deleted in first.\nsecond: Failed: .*\nthird: Not attempted/m,
    ),
  })
})

test('consumers that are created throughout a backup neither fail it, nor replay their topic after a restore', async () => {
  const topic = 'late'
  await publish(topic, 'old')
  const early = await join(topic, { group: 'early', ack: 'auto', start: 'latest' })
  const late: Awaited<ReturnType<typeof join>>[] = []
  const directory = await backups.take({
    async beforeRequest(path) {
      if (!path.includes('commits/pause')) return
      for (const settings of [{ group: `late-${late.length}` }, { group: undefined, ephemeral: true }])
        late.push(await join(topic, { start: 'latest', ...settings }))
    },
  })
  await backups.restore(directory)
  await publish(topic, 'new')
  expect(await early.take()).toMatchObject([{ message: 'new' }])
  expect(late).not.toEqual([])
  for (const one of late) await expect(one.take()).rejects.toMatchObject({ code: 'CONSUMER_NOT_FOUND' })
})

test('a backup restores exactly the unfinished jobs, whenever a replacement happens during it', async () => {
  const steps = ['part=consumers', 'commits/pause', 'part=producers']
  const topics = steps.map((_, i) => `backup-${i}`)
  for (const topic of topics) {
    await publish(topic, 'completed')
    await (await join(topic)).drain()
    await sluice.job(await publish(topic, 'cancelled')).cancel()
    await publish(topic, 'waiting')
  }
  const unfinished = await abandon('backup-abandoned')
  const directories: string[] = []
  for (const [i, step] of steps.entries()) {
    let replaced: Promise<unknown> | undefined
    const beforeRequest = async (path: string): Promise<void> => {
      if (path.includes(step)) await (replaced ??= replace(topics[i]!, 'new'))
    }
    directories.push(await backups.take({ beforeRequest }))
    expect(replaced).toBeDefined()
  }
  for (const [i, directory] of directories.entries()) {
    await backups.restore(directory)
    expect(await ranBy(await replace(topics[i]!, 'new'))).toEqual(['waiting'])
  }
  await delay(35_000)
  expect(await ranBy(unfinished)).toEqual(['next'])
})
