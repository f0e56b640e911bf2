// The previous release's backend shares a queue with the current one, on that release's cluster and after its upgrade.
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import * as currentBackend from '@sluice/bullmq'
import * as currentClient from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import {
  type Job,
  type JobsOptions,
  Queue,
  QueueEvents,
  setDefaultBackendFactory,
  Worker,
  type WorkerOptions,
} from 'bullmq'
import { FEATURES } from '@sluice/metadata'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { POSTGRES_URL } from './mixed-checks.js'

type Version = 'old' | 'new'

const RELEASE = '0.10.0'
const connection = {}
const TOKEN = 'token'
const WAIT_MS = 120_000
const PAIRS: [Version, Version][] = [
  ['old', 'new'],
  ['new', 'old'],
]

let cluster: MixedCluster
let factories: Record<Version, () => ReturnType<typeof currentBackend.sluiceBackend>>
let clients: Record<Version, currentClient.Sluice>
let name: string
let queueCount = 0
const opened: { close(): Promise<void> }[] = []

beforeAll(async () => {
  const load = <Module>(library: string): Promise<Module> =>
    import(
      pathToFileURL(path.join(releasedBuild(RELEASE).root, 'libs', library, 'dist/index.js')).href
    ) as Promise<Module>
  const [client, backend] = [
    await load<typeof currentClient>('client'),
    await load<typeof currentBackend>('bullmq'),
  ]
  cluster = await MixedCluster.start(releasedBuild(RELEASE), POSTGRES_URL, 1)
  const url = `http://127.0.0.1:${cluster.loadBalancer.plan.port}`
  clients = { old: new client.Sluice(url), new: new currentClient.Sluice(url) }
  factories = {
    old: () => backend.sluiceBackend(clients.old),
    new: () => currentBackend.sluiceBackend(clients.new),
  }
}, WAIT_MS)
beforeEach(() => {
  name = `mail-${++queueCount}`
})
afterEach(() => Promise.all(opened.splice(0).map((one) => one.close())), WAIT_MS)
afterAll(async () => {
  await Promise.all([clients.old.close(), clients.new.close()])
  await cluster.destroy()
}, WAIT_MS)

/** Opens one of BullMQ's objects as a separate process of this version would. */
function openIn<One extends (typeof opened)[number]>(version: Version, open: () => One): One {
  setDefaultBackendFactory(factories[version]())
  const one = open()
  opened.push(one)
  return one
}

const queueOf = (version: Version): Queue => openIn(version, () => new Queue(name, { connection }))
const workerOf = (version: Version, options: Partial<WorkerOptions> = {}): Worker =>
  openIn(version, () => new Worker(name, null, { connection, ...options }))

async function complete(
  queue: Queue,
  worker: Worker,
  jobId: string,
  options: JobsOptions = {},
): Promise<Job> {
  const added = await queue.add('send', {}, { jobId, ...options })
  const job = await eventually(async () => {
    const next = await worker.getNextJob(TOKEN)
    expect(next).toMatchObject({ id: jobId })
    return next
  }, WAIT_MS / 4)
  await job.moveToCompleted(`${jobId} sent`, TOKEN, false)
  return added
}

/** Checks that both versions show exactly these completed jobs, and that the broker then has no other. */
async function expectCompleted(ids: string, gone: string): Promise<void> {
  for (const version of ['old', 'new', 'old'] as const) {
    const queue = queueOf(version)
    for (const id of gone) expect(await queue.getJobState(id)).toBe('unknown')
    expect(await queue.getCompletedCount()).toBe(ids.length)
    expect((await queue.getCompleted()).map(({ id }) => id).join('')).toBe(ids)
  }
  expect((await clients.new.queue(name).countJobs()).completed.count).toBe(ids.length)
}

async function upgrade(): Promise<void> {
  await cluster.stop()
  await cluster.up(currentBuild())
  await eventually(() => cluster.api.must('PATCH', '/settings', { feature_level: FEATURES.max }), WAIT_MS)
}

describe.each([
  [`a cluster of ${RELEASE}`, () => Promise.resolve()],
  ['an upgraded cluster', upgrade],
])('on %s,', (_, prepare) => {
  beforeAll(prepare, 2 * WAIT_MS)

  test('the new library moves a delayed job for every group, and cancels it for one', async () => {
    const [mail, audit] = ['mail', 'audit'].map((group) => clients.new.queue(name, { group }))
    for (const queue of [mail!, audit!]) await queue.create()
    const add = async () =>
      clients.new.job(await clients.new.publish(name, '', { delayMs: 3_600_000 }), { group: 'mail' })
    const forAllGroups = true
    const moved = await add()
    await moved.reschedule({ delayMs: 7_200_000, forAllGroups })
    await moved.promote({ forAllGroups })
    await add()
    expect(await mail!.promoteJobs({ all: true, forAllGroups })).toEqual({ promoted: 1 })
    expect(await (await add()).cancel()).toMatchObject({ state: 'cancelled' })
    await eventually(async () => {
      expect(await audit!.countJobs()).toMatchObject({ waiting: { count: 2 }, delayed: { count: 1 } })
    }, WAIT_MS)
  })

  test.each(PAIRS)(
    'with the %s producer and the %s worker, a removed job is gone and frees its id, and a kept one keeps it',
    async (producer, consumer) => {
      const [queue, worker] = [queueOf(producer), workerOf(consumer)]
      await complete(queue, worker, 'a')
      for (let count = 0; count < 2; count++) await complete(queue, worker, 'b', { removeOnComplete: true })
      await expectCompleted('a', 'b')
      await complete(queue, worker, 'c', { removeOnComplete: true })
      await worker.close()
      await expectCompleted('a', 'bc')
      for (const version of ['old', 'new'] as const) await queueOf(version).add('send', {}, { jobId: 'a' })
      expect(await queue.getWaitingCount()).toBe(0)
    },
    WAIT_MS,
  )

  test.each(PAIRS)(
    'what the %s process removes, cleans and trims is gone for the %s one, which can use its ids',
    async (remover, other) => {
      const [queue, otherQueue, worker] = [queueOf(remover), queueOf(other), workerOf(remover)]
      for (const id of 'abcd') await complete(queue, worker, id)
      expect([await queue.clean(0, 1), await queue.remove('c')]).toEqual([['a'], 1])
      await complete(otherQueue, worker, 'c')
      await expectCompleted('cdb', 'a')
      await complete(queue, worker, 'e', { removeOnComplete: 2 })
      await complete(otherQueue, worker, 'b')
      await worker.close()
      await expectCompleted('bec', 'ad')
    },
    WAIT_MS,
  )

  test.each(PAIRS)(
    "the jobs that the %s worker's rule has removed stay gone when the %s worker has another rule",
    async (first, second) => {
      const [queue, removing] = [queueOf('new'), workerOf(first, { removeOnComplete: { count: 0 } })]
      for (const id of 'aba') await complete(queue, removing, id)
      await removing.close()
      await complete(queue, workerOf(second), 'c')
      await expectCompleted('c', 'ab')
    },
    WAIT_MS,
  )

  test.each(PAIRS)(
    'the %s waitUntilFinished() returns the result of a job that the %s worker has removed',
    async (waiter, consumer) => {
      const events = openIn(waiter, () => new QueueEvents(name, { connection }))
      await events.waitUntilReady()
      const job = await complete(queueOf(waiter), workerOf(consumer), 'a', { removeOnComplete: true })
      expect(await job.waitUntilFinished(events)).toBe('a sent')
    },
    WAIT_MS,
  )
})
