import { beforeEach, expect, test } from '@jest/globals'
import type { Queue } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, onCleanup, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { countOf } from './queries.js'

const HOUR_MS = 3_600_000
const WAIT_MS = 120_000

let queue: Queue
let group: Awaited<ReturnType<typeof joinGroup>>

const step = (fields: object) =>
  sluice.request('POST', `/topics/${topic}/promote-jobs`, { all: true, ...fields })

/** Publishes jobs in the reverse of their due order, and returns their values in due order. */
async function addDelayed(length: number): Promise<readonly string[]> {
  const jobs = Array.from({ length }, (_, i) => ({
    value: `job ${i}`,
    deliverAt: Date.now() + HOUR_MS + i * 1000,
  }))
  await sluice.publishAll(topic, jobs.toReversed())
  return jobs.map(({ value }) => value)
}

async function addRetrying(options = {}): Promise<void> {
  await sluice.publish(topic, 'retrying', options)
  await group.settle('nack', await group.take(), { delay_ms: 30_000 })
}

/** Without latency between the brokers, a release takes no virtual time. */
function slowReleases(): void {
  const names = cluster.simulated.brokers.map(({ name }) => name)
  for (const from of names)
    for (const to of names) onCleanup(currentWorld().network.impair(from, to, { delayMs: 15 }))
}

async function drain(): Promise<readonly string[]> {
  await delay(2000)
  return (await group.drain()).flat()
}

useCluster({ client: { timeoutMs: WAIT_MS }, topics: { prefix: 'promoted', partitions: 1 } })
beforeEach(async () => {
  group = await joinGroup(sluice, topic)
  queue = sluice.queue(topic)
})

test('a promoted job keeps its deadline', async () => {
  const expiresAt = Date.now() + 60_000
  await addRetrying({ expiresAt })
  await sluice.publish(topic, 'delayed', { expiresAt, delayMs: 50_000 })
  expect(await queue.promoteJobs({ all: true })).toEqual({ promoted: 2 })
  await delay(61_000)
  expect(await drain()).toEqual([])
  await eventually(async () => expect(await countOf('failed')).toBe(2), WAIT_MS)
})

test('a promotion takes states, a dry run and a limit, which goes to the retrying jobs first', async () => {
  await addRetrying()
  await addDelayed(4)
  await sluice.schedule(topic, 'yearly', { cron: '@yearly' }, 'tick')
  for (const [states, promoted] of [
    [['retrying'], 1],
    [['delayed'], 4],
    [['delayed', 'retrying'], 5],
  ] as const)
    expect(await queue.promoteJobs({ all: true, states, dryRun: true })).toEqual({ promoted })
  expect(await drain()).toEqual([])
  expect(await queue.promoteJobs({ all: true, limit: 3 })).toEqual({ promoted: 3 })
  expect(await drain()).toEqual(['retrying', 'job 0', 'job 1'])
  expect(await queue.promoteJobs({ text: 'job 3' })).toEqual({ promoted: 1 })
  expect(await drain()).toEqual(['job 3'])
})

test.each([{}, { limit: 20 }])(
  'the jobs of a promotion with %j are waiting once it returns',
  async (options) => {
    slowReleases()
    const promote = async () => {
      await addDelayed(20)
      expect(await queue.promoteJobs({ all: true, ...options })).toEqual({ promoted: 20 })
    }
    await promote()
    expect(await queue.cancelJobs({ all: true, states: ['waiting'] })).toMatchObject({ cancelled: 20 })
    await promote()
    expect(await countOf('waiting')).toBe(20)
  },
)

/** Runs overlapping reads from before 20 jobs become due until after their release, and returns the distinct results. */
async function whileDue<Result>(read: () => Promise<Result>): Promise<ReadonlySet<Result>> {
  const deliverAt = Date.now() + 5000
  await sluice.publishAll(
    topic,
    Array.from({ length: 20 }, (_, value) => ({ value, deliverAt })),
  )
  slowReleases()
  await delay(deliverAt - Date.now() - 600)
  const reads = Array.from({ length: 40 }, (_, i) => delay(20 * i).then(read))
  return new Set(await Promise.all(reads))
}

test('a job that becomes due is counted exactly once', async () => {
  const counts = await whileDue(async () => {
    const { delayed, waiting } = await queue.countJobs()
    return `${delayed.count} delayed (${delayed.accuracy}), ${waiting.count} waiting`
  })
  expect(counts).toEqual(new Set(['20 delayed (exact), 0 waiting', '0 delayed (exact), 20 waiting']))
})

test('a job that becomes due is in every list', async () => {
  const counts = await whileDue(async () => {
    const ids = new Set<string | undefined>()
    for await (const { receiptId } of queue.jobs()) ids.add(receiptId)
    return ids.size
  })
  expect(counts).toEqual(new Set([20]))
})

test('a resent request has the same count, and newer jobs stay delayed', async () => {
  const values = await addDelayed(3)
  const { promoted, next: after } = await step({})
  expect(promoted).toBe(0)
  await sluice.publish(topic, 'newer', { delayMs: HOUR_MS })
  for (let attempt = 0; attempt < 2; attempt++)
    expect(await step({ after })).toEqual({ status: 'success', promoted: 3 })
  await expect(queue.cancelJobs({ all: true, cursor: after as string })).rejects.toThrow(
    'to the same request',
  )
  expect(await drain()).toEqual(values)
})

test('a promotion keeps the due order and its count while the read managers crash', async () => {
  const values = await addDelayed(3000)
  const promoting = queue.promoteJobs({ all: true })
  while ((await queue.countJobs()).waiting.count === 0);
  for (const process of cluster.processes()) if (process.kind === 'read-manager') cluster.kill(process)
  expect(await promoting).toEqual({ promoted: values.length })
  expect(await drain()).toEqual(values)
})
