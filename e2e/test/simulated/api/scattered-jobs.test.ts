import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { SPANNING_LISTS_MAX } from '@sluice/partition'
import { sluice, topic, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'
import { listed } from './queries.js'

useCluster({
  brokers: 1,
  env: { BROKER_RETENTION_ACKED_MS_MIN: '1000' },
  topics: { prefix: 'scattered', partitions: 1 },
})

const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i)

/** Checks both orders of a list, and returns its values. */
async function valuesIn(state: 'waiting' | 'completed'): Promise<number[]> {
  const [oldest, newest] = await Promise.all(
    (['oldest', 'newest'] as const).map(async (order) =>
      (await listed(topic, { state, order })).map(({ messagePreview }) => Number(messagePreview)),
    ),
  )
  expect(newest!.toReversed()).toEqual(oldest)
  return oldest!
}

async function heldProblems(): Promise<readonly { readonly detail: string }[]> {
  const { problems } = await sluice.request('GET', '/overview')
  return (problems as { kind: string; detail: string }[]).filter(({ kind }) => kind === 'deletion_held')
}

test.each([
  ['a few', 7],
  ['more than a search examines', SPANNING_LISTS_MAX + 50],
])('lists and dry runs find every job that its key blocks, with %s keys', async (_name, keyCount) => {
  const member = await joinGroup(sluice, topic, { order: 'key', lease_ms: 3_600_000 })
  const all = range(Math.max(3 * keyCount + 100, 2000))
  const isFree = (i: number): boolean => i % 101 === 100
  await sluice.publishAll(
    topic,
    all.map((i) => ({ value: String(i), key: isFree(i) ? `free-${i}` : `key-${i % keyCount}` })),
  )
  const taken: Leased[] = []
  while (taken.length < keyCount + all.filter(isFree).length) taken.push(...(await member.take(10_000)))
  await member.settle(
    'ack',
    taken.filter(({ message }) => isFree(Number(message))),
  )
  const started = new Set(taken.map(({ message }) => Number(message)))
  const waiting = all.filter((i) => !started.has(i))
  expect(await valuesIn('waiting')).toEqual(waiting)
  expect(await valuesIn('completed')).toEqual(all.filter(isFree))
  const dryRun = await sluice.queue(topic).cancelJobs({ all: true, dryRun: true })
  expect(dryRun.cancelled).toBe(waiting.length)
})

test('lists find the single jobs between long runs of prioritised and of cancelled ones', async () => {
  const member = await joinGroup(sluice, topic)
  const all = range(3000)
  const isUrgent = (i: number): boolean => [0, 31, 32, 700, 1023, 1024, 2999].includes(i)
  const isDoomed = (i: number): boolean => i > 1500 && i !== 2222 && !isUrgent(i)
  await sluice.publishAll(
    topic,
    all.map((i) => ({ value: String(i), key: String(isDoomed(i)), priority: isUrgent(i) ? 2 : 1 })),
  )
  await member.settle('ack', await member.take(7))
  await sluice.queue(topic).cancelJobs({ key: 'true' })
  expect(await valuesIn('completed')).toEqual(all.filter(isUrgent))
  expect(await valuesIn('waiting')).toEqual(all.filter((i) => !isUrgent(i) && !isDoomed(i)))
})

test('health names the job of low priority that retains many finished ones, until it is cancelled', async () => {
  await sluice.alterTopic(topic, { retentionAckedMs: 1000 })
  const member = await joinGroup(sluice, topic)
  const low = sluice.job(await sluice.publish(topic, 'digest', { priority: -1 }))
  const finish = async (count: number): Promise<void> => {
    for (let done = 0; done < count; done += 5000) {
      await sluice.publishAll(
        topic,
        range(5000).map(() => ({ value: 'x'.repeat(20) })),
      )
      await member.settle('ack', await member.take(5000))
    }
    await delay(30_000)
  }
  await finish(5000)
  expect(await heldProblems()).toEqual([])
  await finish(95_000)
  const [problem] = await heldProblems()
  expect(problem?.detail).toContain(`Job ${low.id} is`)
  expect(problem?.detail).toMatch(
    /retains 100,000 finished messages, about [34] MiB\. Let it finish, or cancel it/,
  )
  await low.cancel()
  await delay(30_000)
  expect(await heldProblems()).toEqual([])
})
