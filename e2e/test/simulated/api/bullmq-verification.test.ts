// The backend verifies its queue: with a key that lacks `admin`, after a deletion, and after a restore.
import { describe, expect, test } from '@jest/globals'
import { sluiceBackend } from '@sluice/bullmq'
import type { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { Queue, QueueEvents, setDefaultBackendFactory, Worker } from 'bullmq'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, connect, onCleanup, sluice, useClusterPerTest } from '../fixture.js'
import { recordWarnings } from './process-warnings.js'

const connection = {}
const DAY = 86_400_000
const SUFFIXES = ['', '.bullmq-notes', '.bullmq-events', '.bullmq-logs']
const COMPLETE = [
  { retention_acked_ms: DAY, dedup_window_ms: DAY, partitions_max: 1 },
  { retention_by_key: true, partitions_max: 1 },
  { retention_ms: DAY, retention_bytes: 16 * 1024 * 1024, partitions_max: 1 },
  { retention_ms: 7 * DAY, retention_bytes: 64 * 1024 * 1024, partitions_max: 1 },
]
/** Covers a routine verification. */
const NOTICE_MS = 8000
/** The warnings about a default limit on a queue that has its group, by feature level. */
const LIMIT_WARNINGS: [number, unknown[]][] = [
  [11, [expect.stringMatching(/^SLUICE_BULLMQ_DEFAULT_RETENTION: .* in mail\.$/)]],
  [12, []],
]

const start = useClusterPerTest({
  brokers: 1,
  hasBuiltInRetries: true,
  env: { SLUICE_ADMIN_KEY: 'a'.repeat(40) },
})

/** Opens BullMQ's objects as separate processes would, and records what they report. */
function application(newClient: () => Sluice = connect) {
  const [errors, ran, completed] = [[] as Error[], [] as unknown[], [] as unknown[]]
  const opened = <One extends Queue | Worker | QueueEvents>(open: () => One): One => {
    setDefaultBackendFactory(sluiceBackend(newClient()))
    const one = open()
    ;(one as Queue).on('error', (error) => errors.push(error))
    onCleanup(() => one.close())
    return one
  }
  const run = ({ data }: { readonly data: unknown }): Promise<unknown> => {
    ran.push(data)
    return data === 'bounce' ? Promise.reject(new Error('bounced')) : Promise.resolve(data)
  }
  return {
    errors,
    ran,
    completed,
    queue: () => opened(() => new Queue('mail', { connection })),
    worker: (options = {}) => opened(() => new Worker('mail', run, { connection, ...options })),
    events: () =>
      opened(() => new QueueEvents('mail', { connection })).on('completed', ({ returnvalue }) =>
        completed.push(returnvalue),
      ),
  }
}

async function applicationWith(...scopes: string[]): Promise<ReturnType<typeof application>> {
  const { key } = await sluice.request('POST', '/access-keys', { scopes })
  return application(() => connect({ key: key as string }))
}

function settings(suffixes = SUFFIXES): Promise<object[]> {
  return Promise.all(
    suffixes.map(async (suffix) => {
      const fields = Object.entries(await sluice.request('GET', `/topics/mail${suffix}`))
      return Object.fromEntries(fields.filter(([name]) => /^(retention_|dedup_|partitions_max)/.test(name)))
    }),
  )
}

const groupSettings = async () => (await sluice.request('GET', '/topics/mail/groups/workers'))['settings']
const setDefaultLimit = () =>
  sluice.request('PATCH', '/settings', { default_retention: { retention_ms: 60_000 } })
const wipe = (suffixes = SUFFIXES) =>
  Promise.all(suffixes.map((one) => sluice.request('DELETE', `/topics/mail${one}`)))

/** Without `force`, it waits until the closed workers no longer count as active. */
async function deleteGroup({ force = false } = {}): Promise<void> {
  if (!force) await delay(15_000)
  const { consumer_id } = await sluice.request('GET', '/topics/mail/groups/workers')
  await sluice.request('POST', '/consumer/deregister', {
    consumer_id,
    topic_name: 'mail',
    ...(force ? { force } : { inactive_ms: 10_000 }),
  })
}

test('a paused worker keeps its group from being deleted as idle', async () => {
  await start()
  const app = application()
  await app.queue().add('send', 'once')
  const worker = app.worker()
  await eventually(() => expect(app.ran).toEqual(['once']))
  await worker.pause()
  await delay(60_000)
  await expect(deleteGroup()).rejects.toMatchObject({ code: 'GROUP_NOT_EMPTY' })
  await worker.resume()
  await delay(NOTICE_MS)
  expect([app.ran, app.errors]).toEqual([['once'], []])
})

describe('with a key that lacks admin', () => {
  test('a process adds duplicates to a new queue, and its own worker then starts at once', async () => {
    await start()
    recordWarnings()
    const { key } = await sluice.request('POST', '/access-keys', {
      scopes: ['publish:mail*', 'consume:mail*'],
    })
    setDefaultBackendFactory(sluiceBackend(connect({ key: key as string })))
    const queue = new Queue('mail', { connection })
    onCleanup(() => queue.close())
    for (const opts of [{ jobId: 'a' }, { deduplication: { id: 'b' } }]) {
      const { id } = await queue.add('send', 'first', opts)
      await delay(100)
      expect((await queue.add('send', 'second', opts)).id).toBe(id)
      await queue.addBulk([1, 2].map((data) => ({ name: 'send', data, opts })))
    }
    const [ran, errors] = [[] as unknown[], [] as Error[]]
    const worker = new Worker('mail', ({ data }) => Promise.resolve(ran.push(data)), { connection })
    worker.on('error', (error) => errors.push(error))
    onCleanup(() => worker.close())
    await delay(2000)
    expect([ran, errors]).toEqual([['first', 'first'], []])
  })

  test('a wait can begin before the first worker, and rejects if the key may not read its job', async () => {
    await start()
    recordWarnings()
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    const [job, events] = [await app.queue().add('send', 'first'), app.events()]
    const result = job.waitUntilFinished(events)
    await delay(NOTICE_MS)
    app.worker()
    expect(await result).toBe('first')
    const unread = await (
      await applicationWith('publish:mail*', 'consume:mail.*')
    )
      .queue()
      .add('send', 'second', { delay: DAY })
    await expect(unread.waitUntilFinished(events)).rejects.toThrow('Cannot wait for job')
  })

  test('obliterate() works without failed jobs, and otherwise removes nothing', async () => {
    await start()
    await application().queue().add('send', 'first')
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    const queue = app.queue()
    await queue.obliterate()
    expect([await queue.getWaitingCount(), await queue.isPaused()]).toEqual([0, false])
    await queue.add('send', 'bounce')
    const worker = app.worker()
    await eventually(async () => expect(await queue.getFailedCount()).toBe(1))
    await worker.close()
    await queue.add('send', 'second')
    await expect(queue.obliterate()).rejects.toThrow(/has paused queue mail.*admin.*Call resume/)
    expect(await queue.getWaitingCount()).toBe(1)
  })

  test('a missing queue works with a warning, and creating it later repairs it', async () => {
    await start()
    const warnings = recordWarnings()
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    await app.queue().add('send', 'first')
    expect(warnings()).toEqual([expect.stringMatching(/^SLUICE_BULLMQ_INCOMPLETE: .*admin:mail\*/)])
    app.worker()
    await eventually(() => expect(app.ran).toEqual(['first']))
    await application().queue().waitUntilReady()
    expect(await settings()).toEqual(COMPLETE)
    expect(app.errors).toEqual([])
  })

  test('a worker and a reader leave the creation to a key with admin', async () => {
    await start()
    recordWarnings()
    await setDefaultLimit()
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    app.worker()
    await app.queue().waitUntilReady()
    await delay(NOTICE_MS)
    await expect(sluice.describeTopic('mail')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
    expect(app.errors.length).toBeLessThan(20)
    await application().queue().add('send', 'first')
    await delay(NOTICE_MS)
    expect(app.ran).toEqual(['first'])
    expect((await settings())[0]).toEqual(COMPLETE[0])
  })

  test('a producer creates no group, so a key with admin gives it its period', async () => {
    await start()
    recordWarnings()
    await (await applicationWith('publish:mail*', 'consume:mail*')).queue().add('send', 'first')
    await expect(groupSettings()).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
    await sluice.queue('mail', { group: 'audit' }).create({ retentionAckedMs: 60_000 })
    await application().queue().waitUntilReady()
    expect(await groupSettings()).toMatchObject({ deliveries_max: 1, retention_acked_ms: DAY })
    expect(await settings()).toEqual(COMPLETE)
  })

  test("in the backend's topic, a group that came first gets BullMQ's defaults", async () => {
    await start()
    recordWarnings()
    await (await applicationWith('publish:mail*', 'consume:mail*')).queue().add('send', 'first')
    await sluice.queue('mail').create({ leaseMs: 5000 })
    await application().queue().waitUntilReady()
    const asOnRedis = { deliveries_max: 1, retry_delay_ms: 0, retry_jitter: false }
    expect(await groupSettings()).toMatchObject({ ...asOnRedis, lease_ms: 5000 })
  })

  test("in a native topic, the backend leaves the group's default retries", async () => {
    await start()
    await sluice.queue('mail').create()
    await application().queue().waitUntilReady()
    expect(await groupSettings()).toMatchObject({ deliveries_max: 10, retry_delay_ms: 1000 })
  })

  test.each([{}, { retention_ms: 60 * DAY }])(
    'a repair keeps a default period, beside the limits %j',
    async (limits) => {
      await start()
      recordWarnings()
      await sluice.request('PATCH', '/settings', {
        default_retention: { retention_acked_ms: 30 * DAY, ...limits },
      })
      const app = await applicationWith('publish:mail*', 'consume:mail*')
      await Promise.allSettled([app.queue().add('send', 'first')])
      await app.worker().waitUntilReady()
      await application().worker().waitUntilReady()
      await delay(NOTICE_MS)
      expect((await settings())[0]).toEqual({ ...COMPLETE[0], retention_acked_ms: 30 * DAY })
    },
  )

  test('a repair leaves what a request has set, also if that is no limit or a default', async () => {
    await start()
    recordWarnings()
    await (await applicationWith('publish:mail*', 'consume:mail*')).queue().add('send', 'first')
    await sluice.alterTopic('mail', { retentionMs: 30 * DAY, dedupWindowMs: null })
    await sluice.alterTopic('mail.bullmq-events', { retentionMs: null })
    await sluice.queue('mail').create({ maxDeliveries: 5 })
    await application().worker().waitUntilReady()
    const one = { partitions_max: 1 }
    expect(await settings()).toEqual([{ retention_ms: 30 * DAY, ...one }, COMPLETE[1], one, COMPLETE[3]])
    expect(await groupSettings()).toMatchObject({ deliveries_max: 5 })
  })

  test('add() fails while a default limit could delete the job', async () => {
    await start()
    recordWarnings()
    await setDefaultLimit()
    const queue = (await applicationWith('publish:mail*', 'consume:mail*')).queue()
    await expect(queue.add('send', 'lost')).rejects.toMatchObject({ code: 'FORBIDDEN', outcome: 'no' })
    await expect(groupSettings()).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
    await application().queue().waitUntilReady()
    await queue.add('send', 'kept')
    expect((await settings(['']))[0]).not.toHaveProperty('retention_ms')
    expect(await queue.getWaiting()).toMatchObject([{ data: 'kept' }])
  })

  test('once the queue has its group, add() fails under a default limit only until the raise to level 12', async () => {
    await start({ featureLevel: 11 })
    recordWarnings()
    await setDefaultLimit()
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    const queue = app.queue()
    await expect(queue.add('send', 'lost')).rejects.toMatchObject({ code: 'FORBIDDEN' })
    const worker = app.worker()
    await worker.waitUntilReady()
    await worker.close()
    await expect(queue.add('send', 'lost')).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await sluice.request('PATCH', '/settings', { feature_level: 12 })
    await queue.add('send', 'kept')
    await (await applicationWith('publish:mail*')).queue().add('send', 'also kept')
    await delay(90_000)
    app.worker()
    await eventually(() => expect(app.ran).toEqual(['kept', 'also kept']))
  })

  test.each(['mail*', 'mail'])(
    'after a key for %s has created the main topic, every process rejects jobs until the repair',
    async (pattern) => {
      await start()
      recordWarnings()
      if (pattern === 'mail*') {
        const first = application().queue()
        await first.waitUntilReady()
        await first.close()
        await wipe([''])
      }
      await setDefaultLimit()
      const app = await applicationWith(`publish:${pattern}`, `consume:${pattern}`)
      const publisher = await applicationWith(`publish:${pattern}`)
      for (const one of [app, app, publisher])
        await expect(one.queue().add('send', 'lost')).rejects.toMatchObject({ code: 'FORBIDDEN' })
      await application().queue().add('send', 'kept')
      expect(await settings()).toEqual(COMPLETE)
    },
  )

  test.each([{ retentionAckedMs: null }, { retentionMs: 30 * DAY }])(
    "a repair before the first worker adds no period to an operator's %j",
    async (change) => {
      await start()
      recordWarnings()
      await (await applicationWith('publish:mail*', 'consume:mail*')).queue().add('send', 'first')
      await sluice.alterTopic('mail', change)
      await application().queue().waitUntilReady()
      expect((await settings())[0]).not.toHaveProperty('retention_acked_ms')
    },
  )

  test.each([{ delay: 1000 }, {}])(
    'add(%j) fails as soon as another process has created the topic again under a default limit',
    async (options) => {
      await start()
      recordWarnings()
      const owner = application().queue()
      await owner.waitUntilReady()
      await owner.close()
      await setDefaultLimit()
      const queue = (await applicationWith('publish:mail*', 'consume:mail*')).queue()
      await queue.add('send', 'first')
      await wipe([''])
      const other = connect()
      other.declareTopicPurpose('mail', 'bullmq')
      await other.publishAll('mail', [{ value: 1 }, { value: 2 }])
      await expect(queue.add('send', 'lost', options)).rejects.toMatchObject({ code: 'FORBIDDEN' })
    },
  )

  test('a scheduler that is created again before the first worker runs its new first job', async () => {
    await start()
    recordWarnings()
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    const queue = app.queue()
    await queue.upsertJobScheduler('s', { every: DAY }, { data: 'old' })
    await queue.removeJobScheduler('s')
    await queue.upsertJobScheduler('s', { every: DAY }, { data: 'new' })
    app.worker()
    await eventually(() => expect(app.ran).toEqual(['old', 'new']))
  })

  test('a queue accepts jobs, and keeps everything, after an operator has removed the default limit', async () => {
    await start()
    recordWarnings()
    await setDefaultLimit()
    const queue = (await applicationWith('publish:mail*', 'consume:mail*')).queue()
    await expect(queue.add('send', 'lost')).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await sluice.alterTopic('mail', { retentionMs: null })
    await queue.add('send', 'kept')
    await application().queue().waitUntilReady()
    expect(await settings()).toEqual([{ dedup_window_ms: DAY, partitions_max: 1 }, ...COMPLETE.slice(1)])
  })

  test('a repair adds no period once a worker has the group, and an operator keeps everything', async () => {
    await start()
    recordWarnings()
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    await app.queue().add('send', 'first')
    await app.worker().waitUntilReady()
    await sluice.alterTopic('mail', { retentionMs: null })
    await application().queue().waitUntilReady()
    expect(await settings([''])).toEqual([{ dedup_window_ms: DAY, partitions_max: 1 }])
  })

  test('a running producer accepts the topic that an operator creates', async () => {
    await start()
    recordWarnings()
    await setDefaultLimit()
    const queue = (await applicationWith('publish:mail*', 'consume:mail*')).queue()
    await queue.waitUntilReady()
    await sluice.createTopic('mail')
    await queue.add('send', 'first')
    expect(await sluice.listOffsets('mail')).toMatchObject([{ end: 1 }])
  })

  test('a topic that a publish has created is repaired after a restore', async () => {
    await start({ env: { SLUICE_READ_MANAGER_COUNT: '1' } })
    await setDefaultLimit()
    const client = connect()
    client.declareTopicPurpose('mail', 'bullmq')
    await client.publish('mail', 'job')
    const backups = new SimulatedBackups(currentWorld(), cluster.simulated, '/simulated/half')
    await backups.restore(await backups.take())
    await application().queue().waitUntilReady()
    expect(await settings()).toEqual(COMPLETE)
  })

  test.each(LIMIT_WARNINGS)(
    'at level %i, a native queue accepts jobs from a key that may only publish',
    async (featureLevel, expected) => {
      await start({ featureLevel })
      const warnings = recordWarnings()
      await setDefaultLimit()
      await sluice.queue('mail').create()
      await (await applicationWith('publish:mail*')).queue().add('send', 'first')
      expect(await sluice.listOffsets('mail')).toMatchObject([{ end: 1 }])
      expect(warnings().filter((text) => text.startsWith('SLUICE_BULLMQ_DEFAULT_RETENTION'))).toEqual(
        expected,
      )
    },
  )

  test('a producer adds no group to a native topic, and a worker adds one with the native defaults', async () => {
    await start()
    recordWarnings()
    await sluice.queue('mail', { group: 'audit' }).create()
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    await app.queue().add('send', 'first')
    await expect(groupSettings()).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
    app.worker()
    await eventually(() => expect(app.ran).toEqual(['first']))
    const { settings: native } = await sluice.request('GET', '/topics/mail/groups/audit')
    expect(await groupSettings()).toMatchObject({
      deliveries_max: (native as { deliveries_max: number }).deliveries_max,
    })
    expect(await settings([''])).toEqual([{}])
  })

  test.each(['native program', 'backend'])(
    "a worker keeps the period of a deleted group in a %s's queue",
    async (creator) => {
      await start()
      recordWarnings()
      if (creator === 'backend') await application().queue().waitUntilReady()
      await sluice.queue('mail').create({ retentionAckedMs: 30 * DAY })
      const app = await applicationWith('publish:mail*', 'consume:mail*')
      await deleteGroup()
      app.worker()
      await delay(NOTICE_MS)
      await sluice.queue('mail', { group: 'audit' }).create({ retentionAckedMs: 60_000 })
      expect(await groupSettings()).toMatchObject({ retention_acked_ms: 30 * DAY })
      expect((await settings(['']))[0]).toMatchObject({ retention_acked_ms: 30 * DAY })
    },
  )

  test('updateData() fails while a default limit could delete the new data', async () => {
    await start()
    recordWarnings()
    await setDefaultLimit()
    await sluice.queue('mail').create({ retentionAckedMs: DAY })
    const job = await (await applicationWith('publish:mail*', 'consume:mail*')).queue().add('send', 'old')
    await expect(job.updateData('lost')).rejects.toMatchObject({ code: 'FORBIDDEN', outcome: 'no' })
    await application().queue().waitUntilReady()
    await job.updateData('kept')
  })

  test("a limit that the topic's owner has chosen does not fail add(), even with only the scope publish", async () => {
    await start()
    const warnings = recordWarnings()
    await application().queue().waitUntilReady()
    await sluice.alterTopic('mail', { retentionMs: DAY })
    await (await applicationWith('publish:mail*')).queue().add('send', 'first')
    expect(await sluice.listOffsets('mail')).toMatchObject([{ end: 1 }])
    expect(warnings()).toEqual([])
  })

  test('the first add() after a wipe fails if a default limit could delete the job', async () => {
    await start()
    recordWarnings()
    await application().queue().waitUntilReady()
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    const [used, unused] = [app.queue(), app.queue()]
    await Promise.all([used.add('send', 'before'), unused.waitUntilReady(), setDefaultLimit()])
    await wipe()
    for (const queue of [used, unused])
      await expect(queue.add('send', 'after')).rejects.toMatchObject({ code: 'FORBIDDEN' })
  })

  test.each([{ count: 1 }, { age: 1 }])(
    'add() fails for the id of a job that removeOnFail: %j has not kept',
    async (removeOnFail) => {
      await start()
      recordWarnings()
      await application().queue().waitUntilReady()
      const app = await applicationWith('publish:mail*', 'consume:mail*')
      const queue = app.queue()
      app.worker()
      for (const jobId of 'ab')
        await queue.add('send', 'bounce', { jobId, removeOnFail }).then(() => delay(2000))
      await expect(queue.add('send', 'again', { jobId: 'a' })).rejects.toMatchObject({ code: 'FORBIDDEN' })
      await queue.add('send', 'again', { jobId: 'b' })
      expect(await queue.getJobCounts('failed', 'waiting')).toMatchObject({ failed: 2, waiting: 0 })
    },
  )

  test('removeOnFail keeps the job with a warning, and the worker emits failed', async () => {
    await start()
    const warnings = recordWarnings()
    await application().queue().waitUntilReady()
    const app = await applicationWith('publish:mail*', 'consume:mail*')
    const failed: unknown[] = []
    app.worker().on('failed', (job) => failed.push(job?.name))
    const queue = app.queue()
    await queue.add('removed', 'bounce', { removeOnFail: true, jobId: 'a' })
    await queue.add('trimmed', 'bounce', { removeOnFail: 1 })
    await delay(5000)
    expect({ failed, errors: app.errors }).toEqual({ failed: ['removed', 'trimmed'], errors: [] })
    expect(warnings()).toEqual([expect.stringMatching(/^SLUICE_BULLMQ_JOBS_KEPT: /)])
    await expect(queue.add('again', 1, { jobId: 'a' })).rejects.toMatchObject({ code: 'FORBIDDEN' })
  })
})

test('a native queue accepts jobs, and keeps its settings', async () => {
  await start()
  await setDefaultLimit()
  await sluice.queue('mail').create()
  // A key without `admin` left such a topic in version 0.9.0.
  await sluice.publish('mail.bullmq-logs', 'row')
  recordWarnings()
  const before = await groupSettings()
  const app = application()
  await app.queue().add('send', 'first')
  app.worker()
  await delay(NOTICE_MS)
  expect(app.ran).toEqual(['first'])
  expect(await groupSettings()).toEqual({ ...(before as object), max_stalls: 2, lease_ms: 30_000 })
  expect((await settings())[0]).toEqual({ retention_ms: 60_000 })
})

test.each(LIMIT_WARNINGS)(
  'at level %i, a main topic that a native worker has created again keeps its limit',
  async (featureLevel, expected) => {
    await start({ featureLevel })
    const warnings = recordWarnings()
    const first = application().queue()
    await first.waitUntilReady()
    await first.close()
    await Promise.all([wipe(['']), setDefaultLimit()])
    await sluice.createTopic('mail')
    await sluice.request('POST', '/consumer/register', { topic_name: 'mail', group: 'workers', ack: 'each' })
    await application().queue().add('send', 'first')
    expect((await settings())[0]).toEqual({ retention_ms: 60_000 })
    expect(warnings()).toEqual(expected)
  },
)

test.each([
  { request: 'publish', send: (client: Sluice) => client.publish('mail', 'job') },
  { request: 'schedule', send: (client: Sluice) => client.schedule('mail', 'daily', { cron: '@daily' }) },
  { request: 'rate limit', send: (client: Sluice) => client.queue('mail').create({ rateLimit: 1 }) },
  {
    request: 'worker',
    send: (client: Sluice) => client.work('mail', { signal: AbortSignal.timeout(500) }, () => undefined),
  },
])("a later process repairs a topic that the backend's $request has created", async ({ send }) => {
  await start()
  await setDefaultLimit()
  const client = connect()
  const [closed, open] = [application(() => client).queue(), application(() => client).queue()]
  await Promise.all([closed.waitUntilReady(), open.waitUntilReady()])
  await closed.close()
  await wipe([''])
  await send(client)
  await open.close()
  expect((await settings())[0]).toEqual({ retention_ms: 60_000 })
  await application().queue().waitUntilReady()
  expect(await settings()).toEqual(COMPLETE)
  await wipe([''])
  const publish = (): Promise<unknown> => send(client)
  await publish().catch(publish)
  expect(await sluice.request('GET', '/topics/mail')).toMatchObject({ purpose: null })
})

test('an invalid purpose is rejected, and creates no topic', async () => {
  await start()
  expect(() => sluice.declareTopicPurpose('mail', 'Bull MQ')).toThrow(/lowercase letters/)
  const creation = sluice.request('POST', '/topics', { topic_name: 'mail', topic_purpose: 'Bull MQ' })
  await expect(creation).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  await expect(sluice.describeTopic('mail')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
})

test('a native queue keeps its settings when a key without admin creates its events topic again', async () => {
  await start()
  recordWarnings()
  await setDefaultLimit()
  await sluice.queue('mail').create()
  const first = application().queue()
  await first.waitUntilReady()
  await first.close()
  await wipe(['.bullmq-events'])
  await (await applicationWith('publish:mail*', 'consume:mail*')).queue().add('send', 'first')
  await application().queue().waitUntilReady()
  expect((await settings())[0]).toEqual({ retention_ms: 60_000 })
})

test('a deleted group keeps its period when a new process creates it again', async () => {
  await start()
  await application().queue().waitUntilReady()
  await sluice.queue('mail').create({ retentionAckedMs: 30 * DAY })
  await deleteGroup()
  application().worker()
  await delay(NOTICE_MS)
  expect(await groupSettings()).toMatchObject({ deliveries_max: 1 })
  expect((await settings())[0]).toMatchObject({ retention_acked_ms: 30 * DAY })
})

test('a repair keeps the period of a deleted group that a key without admin has replaced', async () => {
  await start()
  recordWarnings()
  const app = await applicationWith('publish:mail*', 'consume:mail*')
  await app.queue().add('send', 'first')
  await sluice.queue('mail').create({ retentionAckedMs: 30 * DAY })
  await deleteGroup()
  app.worker()
  await delay(NOTICE_MS)
  await application().queue().waitUntilReady()
  expect((await settings())[0]).toMatchObject({ retention_acked_ms: 30 * DAY })
})

test('a new queue needs room for only three topics', async () => {
  await start({ env: { SLUICE_CLUSTER_PARTITIONS_MAX: '3' } })
  recordWarnings()
  await application().queue().add('send', 'first')
  expect(await sluice.listOffsets('mail')).toMatchObject([{ end: 1 }])
})

test('a process that now only adds jobs leaves a deleted group deleted', async () => {
  await start()
  const queue = application().queue()
  const worker = new Worker('mail', null, { connection })
  await Promise.all([queue.add('send', 'before'), worker.waitUntilReady()])
  await worker.close()
  await deleteGroup()
  await delay(NOTICE_MS)
  await queue.add('send', 'after')
  await expect(groupSettings()).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
})

test('a group that was deleted by force stays deleted until it is given a start, and runs no job again', async () => {
  await start()
  const app = application()
  app.worker()
  await app.queue().add('send', 'before')
  await eventually(() => expect(app.ran).toEqual(['before']))
  await deleteGroup({ force: true })
  await delay(NOTICE_MS)
  await application().queue().add('send', 'while deleted')
  await expect(groupSettings()).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
  expect(app.errors).toContainEqual(expect.objectContaining({ code: 'START_REQUIRED' }))
  expect(app.errors.length).toBeLessThan(50)
  await sluice.queue('mail').create({ from: 'latest' })
  await app.queue().add('send', 'after')
  await eventually(() => expect(app.ran).toEqual(['before', 'after']), 60_000)
})

test('a queue without a logs topic works at the partition limit', async () => {
  await start({ env: { SLUICE_CLUSTER_PARTITIONS_MAX: '100' } })
  recordWarnings()
  const app = application()
  for (const suffix of SUFFIXES.slice(0, 3)) await sluice.createTopic(`mail${suffix}`, { partitions: 1 })
  await sluice.createTopic('filler', { partitions: 50 })
  await sluice.createTopic('rest', { partitions: 47 })
  await app.queue().add('send', 'first')
  app.worker()
  await eventually(() => expect(app.ran).toEqual(['first']))
  await expect(sluice.describeTopic('mail.bullmq-logs')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
})

test('a topic whose group acknowledges automatically accepts jobs', async () => {
  await start()
  await sluice.createTopic('mail')
  await sluice.request('POST', '/consumer/register', { topic_name: 'mail', group: 'workers', ack: 'auto' })
  await application().queue().add('send', 'first')
  expect(await sluice.listOffsets('mail')).toMatchObject([{ end: 1 }])
})

test.each([
  { what: 'all topics', remove: () => wipe() },
  { what: 'the main topic', remove: () => wipe(['']) },
  { what: 'the notes', remove: () => wipe(['.bullmq-notes']) },
  { what: 'the events', remove: () => wipe(['.bullmq-events']) },
])('an application continues after the deletion of $what', async ({ remove }) => {
  await start()
  await setDefaultLimit()
  const app = application()
  const queue = app.queue()
  await Promise.all([
    app.worker({ limiter: { max: 50, duration: 1000 } }).waitUntilReady(),
    app.events().waitUntilReady(),
  ])
  await queue.add('send', 'before')
  await eventually(() => expect(app.completed).toEqual(['before']))
  await remove()
  await queue.add('send', 'after')
  await delay(NOTICE_MS)
  expect(app.ran.filter((data) => data === 'after')).toEqual(['after'])
  expect(app.completed.at(-1)).toBe('after')
  expect(await settings()).toEqual(COMPLETE)
  expect(await groupSettings()).toMatchObject({ deliveries_max: 1, rate_limit: 50 })
  expect(await queue.getWorkersCount()).toBe(1)
  expect(app.errors).toEqual([])
})

test.each([0, 1])(
  'jobs that are the first requests after a wipe keep their order, after %i earlier jobs',
  async (count) => {
    await start()
    await setDefaultLimit()
    const app = application()
    const queue = app.queue()
    await queue.waitUntilReady()
    if (count > 0) await queue.add('send', 'before')
    await delay(100)
    await wipe()
    const numbers = Array.from({ length: 50 }, (_, n) => n)
    await queue.addBulk(numbers.map((data) => ({ name: 'send', data })))
    expect(await settings()).toEqual(COMPLETE)
    app.worker()
    await eventually(() => expect(app.ran).toEqual(numbers))
  },
)

test('a Queue reads no notes of a deleted queue, even if the new notes are longer', async () => {
  await start()
  const [stale, other] = [application().queue(), application().queue()]
  await stale.setGlobalRateLimit(1, 1000)
  expect(await stale.getGlobalRateLimit()).toEqual({ max: 1, duration: 1000 })
  await wipe()
  expect(await other.getJobCounts('waiting')).toEqual({ waiting: 0 })
  for (let count = 0; count < 10; count++) await other.rateLimit(1)
  expect(await stale.getGlobalRateLimit()).toBeNull()
})

test.each(['older', 'newer'])(
  'an application continues after the restore of a backup that is %s than its queue',
  async (age) => {
    await start({ env: { SLUICE_READ_MANAGER_COUNT: '1' } })
    const backups = new SimulatedBackups(currentWorld(), cluster.simulated, `/simulated/${age}`)
    const older = age === 'older' ? await backups.take() : undefined
    const app = application()
    const queue = app.queue()
    await Promise.all([app.worker().waitUntilReady(), app.events().waitUntilReady()])
    await queue.add('send', 'first')
    await delay(NOTICE_MS)
    const backup = older ?? (await backups.take())
    await queue.setGlobalRateLimit(100, 1000)
    await queue.add('send', 'second')
    await eventually(() => expect(app.completed).toEqual(['first', 'second']))
    expect(await queue.getGlobalRateLimit()).not.toBeNull()
    await backups.restore(backup)
    await queue.add('send', 'third')
    await delay(NOTICE_MS)
    expect(app.ran).toEqual(['first', 'second', 'third'])
    expect(app.completed).toEqual(app.ran)
    expect(await queue.getGlobalRateLimit()).toBeNull()
    expect(await settings()).toEqual(COMPLETE)
    expect(app.errors.length).toBeLessThan(5)
  },
)

test("a wait for a job that a restore has lost does not return an earlier job's result", async () => {
  await start({ env: { SLUICE_READ_MANAGER_COUNT: '1' } })
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated, '/simulated/waits')
  const factory = sluiceBackend(connect())
  const [queue, events] = [
    new Queue('mail', { connection }, factory),
    new QueueEvents('mail', { connection }, factory),
  ]
  onCleanup(() => Promise.all([queue.close(), events.close()]))
  await events.on('error', () => undefined).waitUntilReady()
  const add = (day: string) => queue.add('send', day, { jobId: 'a', removeOnComplete: true })
  const worker = application().worker()
  expect(await (await add('Monday')).waitUntilFinished(events)).toBe('Monday')
  await worker.close()
  const backup = await backups.take()
  const job = await add('Tuesday')
  const early = job.waitUntilFinished(events).catch((error: unknown) => error)
  await delay(1000)
  await backups.restore(backup)
  expect(await early).toBeInstanceOf(Error)
})

test('a queue without a recorded purpose gets its logs topic with its first row, and causes no warning without it', async () => {
  await start()
  const first = application(() =>
    Object.assign(connect(), { declareTopicPurpose: () => () => undefined }),
  ).queue()
  await first.waitUntilReady()
  await first.close()
  await wipe(['.bullmq-logs'])
  const warnings = recordWarnings()
  await (await applicationWith('publish:mail*', 'consume:mail*')).queue().add('send', 'first')
  const job = await application().queue().add('send', 'second')
  await expect(sluice.describeTopic('mail.bullmq-logs')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  await job.log('sending')
  expect([await settings(), warnings()]).toEqual([COMPLETE, []])
})
