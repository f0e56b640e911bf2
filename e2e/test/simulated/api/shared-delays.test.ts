// All groups of a topic share a delayed message, and one group's request changes it for the others only if it says so.
import { describe, expect, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import type { Job, MoveOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { Queue, setDefaultBackendFactory } from 'bullmq'
import { GroupClients } from '../../kafka/group-clients.js'
import { sluice as runSluice } from '../command.js'
import { cluster, onCleanup, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { counts } from './queries.js'

const HOUR_MS = 3_600_000
const LATER = { key: 'ada', delayMs: HOUR_MS }
const SHARED = { code: 'JOB_SHARED', outcome: 'no', retriable: false }
const CLUSTER = { client: { timeoutMs: 120_000 }, topics: { prefix: 'renewals', partitions: 1 } }

const mail = () => sluice.queue(topic, { group: 'mail' })
const post = (path: string, fields: object = {}) =>
  sluice.request('POST', `/topics/${topic}/${path}`, { group: 'mail', ...fields })
const cancelPathOf = ({ id }: Job) => `jobs/${encodeURIComponent(id)}/cancel`

const MOVES: [string, (job: Job, options: MoveOptions) => Promise<unknown>][] = [
  ['promote()', (job, options) => job.promote(options)],
  ['reschedule()', (job, options) => job.reschedule({ delayMs: 0, ...options })],
  ['promoteJobs()', (_job, options) => mail().promoteJobs({ all: true, ...options })],
  ['promoteJobs() with a limit', (_job, options) => mail().promoteJobs({ key: 'ada', limit: 1, ...options })],
]
const BARE_CANCELLATIONS: [string, (job: Job) => Promise<unknown>][] = [
  ['one job', (job) => post(cancelPathOf(job))],
  ['a key', () => post('cancel-jobs', { key: 'ada' })],
]

/** Returns the job of the group `mail`. */
async function delayedIn(...groups: string[]): Promise<Job> {
  for (const group of groups) await sluice.queue(topic, { group }).create()
  return sluice.job(await sluice.publish(topic, 'renew', LATER), { group: 'mail' })
}

async function countsOf(...groups: string[]): Promise<unknown[]> {
  await delay(3000)
  return Promise.all(groups.map((group) => counts(group)))
}

describe('at the current level', () => {
  useCluster(CLUSTER)

  test("a subscriber without a group does not keep a cancelled job's dedup key", async () => {
    await mail().create()
    const watcher = sluice.subscribe(topic)
    const first = watcher.next()
    await delay(1000)
    const once = { dedupKey: 'ada' }
    await sluice.job(await sluice.publish(topic, 'old', { ...LATER, ...once }), { group: 'mail' }).cancel()
    expect((await sluice.publish(topic, 'new', { delayMs: 1000, ...once })).duplicate).toBeUndefined()
    expect((await first).value).toMatchObject({ text: 'new' })
    await watcher.return()
  })

  test.each<[string, (job: Job, options: MoveOptions) => Promise<unknown>]>([
    ['cancel()', (job, options) => job.cancel(options)],
    ['cancelJobs() of a key', (_job, options) => mail().cancelJobs({ key: 'ada', ...options })],
    ['cancelJobs() of all', (_job, options) => mail().cancelJobs({ all: true, ...options })],
  ])('%s reaches another group only with forAllGroups', async (_name, cancel) => {
    await cancel(await delayedIn('mail', 'payments'), {})
    expect(await countsOf('mail', 'payments')).toEqual([{ cancelled: 1 }, { delayed: 1 }])
    expect(await cancel(await delayedIn(), { forAllGroups: true })).toMatchObject({
      otherGroups: ['payments'],
    })
    expect((await counts('mail'))['delayed']).toBeUndefined()
    expect((await counts('payments'))['cancelled']).toBeGreaterThan(0)
  })

  test.each(BARE_CANCELLATIONS)(
    'a request that cancels %s needs for_all_groups only in a topic with several groups',
    async (_name, cancel) => {
      await cancel(await delayedIn('mail'))
      await expect(cancel(await delayedIn('payments'))).rejects.toMatchObject({
        ...SHARED,
        message: expect.stringContaining('(payments)'),
      })
      expect(await counts('mail')).toEqual({ cancelled: 1, delayed: 1 })
    },
  )

  test('a request needs no for_all_groups unless it selects a delayed job', async () => {
    const job = await delayedIn('mail', 'payments')
    const waiting = sluice.job(await sluice.publish(topic, 'now'), { group: 'mail' })
    await sluice.publish(topic, 'now', { key: 'bob' })
    expect(await post(cancelPathOf(waiting))).toHaveProperty('job.state', 'cancelled')
    expect(await post('cancel-jobs', { key: 'bob' })).toMatchObject({ cancelled: 1 })
    expect(await post(cancelPathOf(job), { delayed: false })).toHaveProperty('job.state', 'delayed')
    expect(await mail().promoteJobs({ key: 'bob' })).toEqual({ promoted: 0 })
    await expect(post('cancel-jobs', { all: true })).rejects.toMatchObject(SHARED)
    await expect(waiting.promote()).rejects.toMatchObject({ code: 'JOB_NOT_DELAYED' })
  })

  test.each(MOVES)('%s needs forAllGroups in a topic with several groups', async (_name, move) => {
    const job = await delayedIn('mail', 'payments')
    for (const options of [{}, { forAllGroups: false }])
      await expect(move(job, options)).rejects.toMatchObject({ code: 'JOB_SHARED' })
    expect(await countsOf('mail', 'payments')).toEqual([{ delayed: 1 }, { delayed: 1 }])
    await move(job, { forAllGroups: true })
    expect(await countsOf('mail', 'payments')).toEqual([{ waiting: 1 }, { waiting: 1 }])
  })

  test.each(MOVES)(
    '%s needs no option beside a replaced group, or a consumer without a group',
    async (_name, move) => {
      const job = await delayedIn('old')
      await joinGroup(sluice, topic, { group: 'mail', start: { group: 'old' } })
      await sluice.request('POST', '/consumer/register', { topic })
      await move(job, {})
      expect(await countsOf('mail')).toEqual([{ waiting: 1 }])
    },
  )

  test('a rejected promotion has ended its own backoffs, and resumes with forAllGroups', async () => {
    const member = await joinGroup(sluice, topic, { group: 'mail' })
    await sluice.publish(topic, 'now')
    await member.settle('nack', await member.take(), { delay_ms: HOUR_MS })
    await delayedIn('payments')
    let cursor: string | undefined
    const rejected = mail().promoteJobs({ all: true, onProgress: (progress) => (cursor = progress.cursor) })
    await expect(rejected).rejects.toMatchObject({ code: 'JOB_SHARED', progress: { promoted: 1 } })
    expect(await counts('payments')).toEqual({ waiting: 1, delayed: 1 })
    await mail().promoteJobs({ all: true, cursor: cursor!, forAllGroups: true })
    expect(await counts('payments')).toEqual({ waiting: 2 })
  })

  test('a Kafka group counts as another group', async () => {
    const job = await delayedIn('mail')
    const clients = new GroupClients(cluster)
    onCleanup(() => clients.close())
    await clients.join('readers', topic)
    await expect(job.promote()).rejects.toMatchObject(SHARED)
    await expect(post(cancelPathOf(job))).rejects.toThrow('(readers)')
  })

  test('the CLI moves a shared job only with --for-all-groups', async () => {
    const { id } = await delayedIn('mail', 'payments')
    for (const command of [['reschedule', '--delay', '2h'], ['promote']]) {
      const run = (...flags: string[]) =>
        runSluice(['job', ...command, topic, id, '--group', 'mail', ...flags], cluster)
      expect(await run()).toMatchObject({ code: 1, output: expect.stringContaining('--for-all-groups') })
      expect(await run('--for-all-groups')).toMatchObject({ code: 0 })
    }
    expect(await countsOf('payments')).toEqual([{ waiting: 1 }])
  })

  test("BullMQ moves another group's job only as part of an add(), and removes only its own", async () => {
    setDefaultBackendFactory((...args) => sluiceBackend(sluice)(...args))
    const queue = new Queue(topic, { connection: {} })
    onCleanup(() => queue.close())
    const add = (delayMs: number) =>
      queue.add('renew', {}, { delay: delayMs, deduplication: { id: 'ada', reschedule: true } })
    const job = await add(HOUR_MS)
    await sluice.queue(topic, { group: 'payments' }).create()
    for (const move of [() => job.promote(), () => job.changeDelay(0), () => queue.promoteJobs()])
      await expect(move()).rejects.toMatchObject({
        code: 'JOB_SHARED',
        message: expect.stringContaining('BullMQ'),
      })
    await add(3 * HOUR_MS)
    await job.remove()
    expect(await queue.getDelayedCount()).toBe(0)
    const { state, deliverAt } = await sluice.job({ topic, id: job.id! }, { group: 'payments' }).status()
    expect([state, deliverAt! > Date.now() + 2 * HOUR_MS]).toEqual(['delayed', true])
  })
})

describe('at level 11', () => {
  useCluster({ ...CLUSTER, featureLevel: 11 })

  test.each(BARE_CANCELLATIONS)(
    'a request that cancels %s without for_all_groups reaches every group',
    async (_name, cancel) => {
      await cancel(await delayedIn('mail', 'payments'))
      expect(await counts('payments')).toEqual({ cancelled: 1 })
    },
  )

  test('a request that cancels all jobs without for_all_groups skips the shared ones', async () => {
    await delayedIn('mail', 'payments')
    expect(await post('cancel-jobs', { all: true })).toMatchObject({ skipped: 1, shared_with: ['payments'] })
  })

  test.each(MOVES)('%s reaches every group, unless forAllGroups is false', async (_name, move) => {
    const job = await delayedIn('mail', 'payments')
    await expect(move(job, { forAllGroups: false })).rejects.toMatchObject({ code: 'JOB_SHARED' })
    await move(job, {})
    expect(await countsOf('payments')).toEqual([{ waiting: 1 }])
  })

  test('the raise ends that at once', async () => {
    const job = await delayedIn('mail', 'payments')
    await sluice.request('PATCH', '/settings', { feature_level: 12 })
    await expect(job.promote()).rejects.toMatchObject(SHARED)
  })
})
