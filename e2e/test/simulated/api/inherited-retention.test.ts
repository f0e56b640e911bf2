// The limits that a topic copies from the cluster's default keep unfinished and failed jobs.
import { expect, test } from '@jest/globals'
import type { Job } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'
import { joinGroup } from './group-member.js'

const HOUR = 3_600_000
const AGE = { retention_ms: 5000 }
/** Covers the default age, a flush and a few checks. */
const DELETION_MS = 20_000
const VALUES = ['a', 'b', 'c', 'd', 'e', 'f']

const startCluster = useClusterPerTest({ brokers: 1, env: { BROKER_RETENTION_CHECK_MS: '1000' } })

async function start(limits: object = AGE, options?: Parameters<typeof startCluster>[0]): Promise<void> {
  await startCluster(options)
  await sluice.request('PATCH', '/settings', { default_retention: limits })
  await sluice.createTopic('orders', { partitions: 1 })
}

const join = (settings: object = {}) => joinGroup(sluice, 'orders', { lease_ms: HOUR, ...settings })

/** Stores each message in a batch of its own, and returns the jobs. */
async function publish(keys = VALUES): Promise<Job[]> {
  const jobs: Job[] = []
  for (const [i, key] of keys.entries())
    jobs.push(sluice.job(await sluice.publish('orders', VALUES[i], { key })))
  return jobs
}

/** Returns the values that are left once retention has had time to delete. */
async function stored(topic = 'orders'): Promise<string> {
  await delay(DELETION_MS)
  const { messages } = await sluice.request('GET', `/topics/${topic}/messages?partition=1&offset=0`)
  return (messages as { message: string }[]).map(({ message }) => message).join('')
}

async function holders(): Promise<string[]> {
  const { problems } = await sluice.request('GET', '/overview')
  return (problems as { kind: string; summary: string }[])
    .filter(({ kind }) => kind === 'deletion_held')
    .map(({ summary }) => summary.replace('Deletion in orders is held back by ', ''))
}

/** Fails the second job, and completes the others. */
async function failSecond(member: Awaited<ReturnType<typeof join>>): Promise<void> {
  const jobs = await member.take()
  await member.settle('nack', [jobs[1]!])
  await member.settle('ack', jobs.toSpliced(1, 1))
}

test.each([
  [AGE, ''],
  [{ retention_bytes: 1 }, 'f'],
  [{ retention_messages: 2 }, 'ef'],
])(
  '%j deletes only finished jobs, and health names the group that holds the others',
  async (limits, rest) => {
    await start(limits)
    const member = await join()
    await publish()
    expect([await stored(), await holders()]).toEqual(['abcdef', ['group workers']])
    await member.settle('ack', await member.take(2))
    expect([await stored(), await holders()]).toEqual(['cdef', ['group workers']])
    expect(await member.drain()).toEqual([['c', 'd', 'e', 'f']])
    expect([await stored(), await holders()]).toEqual([rest, []])
  },
)

test('an active job, one that backs off, and a delayed one stay', async () => {
  await start()
  const member = await join()
  await publish()
  const [a, b, c, d, ...rest] = await member.take()
  await member.settle('ack', [a!, c!, ...rest])
  await member.settle('nack', [d!], { delay_ms: 3 * DELETION_MS })
  await sluice.publish('orders', 'g', { delayMs: 1.5 * DELETION_MS })
  expect(await stored()).toBe('bcdef')
  await member.settle('ack', [b!])
  expect(await stored()).toBe('defg')
  expect(await stored()).toBe('defg')
  await delay(1000)
  expect((await member.drain()).flat()).toEqual(['d', 'g'])
})

test('a job that more urgent ones have overtaken stays until it is cancelled', async () => {
  await start()
  const member = await join()
  const job = sluice.job(await sluice.publish('orders', 'a'))
  await sluice.publish('orders', 'b', { priority: 5 })
  await member.settle('ack', await member.take(1))
  expect(await stored()).toBe('ab')
  await job.cancel()
  expect(await stored()).toBe('')
})

test('a paused group keeps its jobs until it is deleted, whatever the others have finished', async () => {
  await start()
  const [member, paused] = [await join(), await join({ group: 'billing' })]
  await sluice.queue('orders', { group: 'billing' }).pause()
  await publish()
  await member.drain()
  expect([await stored(), await holders()]).toEqual(['abcdef', ['group billing']])
  await paused.send('deregister', { force: true })
  expect([await stored(), await holders()]).toEqual(['', []])
})

test('a replaced group leaves its jobs to its successor', async () => {
  await start()
  await sluice.queue('orders').create()
  await publish()
  await sluice.queue('orders', { group: 'next' }).create({ from: { group: 'workers' } })
  expect([await stored(), await holders()]).toEqual(['abcdef', ['group next']])
  await (await join({ group: 'next' })).drain()
  expect([await stored(), await holders()]).toEqual(['', []])
})

test('a replaced group keeps the jobs that a narrower filter has left behind', async () => {
  await start()
  await sluice.queue('orders').create()
  await publish()
  const next = await join({ group: 'next', start: { group: 'workers' }, filter: { key: 'a' } })
  expect(await next.drain()).toEqual([['a']])
  expect([await stored(), await holders()]).toEqual(['abcdef', ['group workers']])
})

test('a failed job can be retried, although the finished jobs around it are deleted', async () => {
  await start()
  const member = await join({ max_deliveries: 1 })
  const jobs = await publish()
  await failSecond(member)
  expect([await stored(), await stored('orders.dead'), await holders()]).toEqual(['b', 'b', []])
  await jobs[1]!.retry()
  expect(await stored()).toBe('b')
  expect(await member.drain()).toEqual([['b']])
  expect(await stored()).toBe('')
})

test('the message of a failed job is deleted after its discard', async () => {
  await start()
  const member = await join({ max_deliveries: 1 })
  const jobs = await publish()
  await failSecond(member)
  expect(await stored()).toBe('b')
  await jobs[1]!.discard()
  expect(await stored()).toBe('')
})

test('the jobs that a dead letter blocks stay', async () => {
  await start()
  const member = await join({ max_deliveries: 1, order: 'key', on_dead_letter: 'block' })
  await publish(['a', 'b', 'c', 'b', 'e', 'f'])
  await failSecond(member)
  expect([await stored(), await holders()]).toEqual(['bd', ['group workers']])
  await sluice.request('POST', '/topics/orders.dead/redrive', {})
  expect((await member.drain()).flat()).toEqual(['b', 'd'])
})

test('a consumer without jobs holds nothing, and is told of every message that it has missed', async () => {
  await start()
  const reader = await join({ group: 'audit', ack: 'manual', lease_ms: undefined })
  const member = await join({ max_deliveries: 1 })
  await publish()
  await failSecond(member)
  expect([await stored(), await holders()]).toEqual(['bcdef', ['a failed job of group workers']])
  expect(await reader.send('consume', { max_messages: 10 })).toMatchObject({ skipped: { 'orders.1': 1 } })
  await reader.send('seek', { to: 'latest' })
  expect([await stored(), await holders()]).toEqual(['b', []])
})

test('a topic without a worker group loses its unread messages', async () => {
  await start()
  await join({ ack: 'manual', lease_ms: undefined })
  await publish()
  expect([await stored(), await holders()]).toEqual(['', []])
})

test("a topic's own limit deletes unfinished jobs, also if it repeats the default", async () => {
  await start()
  await join()
  await publish()
  await sluice.alterTopic('orders', { retentionMessages: 4 })
  expect([await stored(), await holders()]).toEqual(['cdef', ['group workers']])
  await sluice.alterTopic('orders', { retentionMs: AGE.retention_ms })
  expect([await stored(), await holders()]).toEqual(['', []])
})

test('a limit that is removed deletes nothing that had exceeded it', async () => {
  await start({ ...AGE, retention_messages: 100 })
  const member = await join()
  await publish()
  expect(await stored()).toBe('abcdef')
  await sluice.alterTopic('orders', { retentionMs: null })
  await member.drain()
  expect([await stored(), await holders()]).toEqual(['abcdef', []])
})

test('a dead-letter topic keeps failed jobs, although it had a default limit beside its own', async () => {
  await start()
  await sluice.createTopic('failures', { partitions: 1 })
  await sluice.alterTopic('failures', { retentionBytes: 2 ** 30 })
  const member = await join({ max_deliveries: 1, dead_letter_topic: 'failures' })
  await publish()
  await failSecond(member)
  expect(await stored('failures')).toBe('b')
})

test('a new leader keeps the same jobs', async () => {
  await start(AGE, { brokers: 3 })
  const member = await join({ max_deliveries: 1 })
  await publish()
  const [a, b, c] = await member.take(3)
  await member.settle('ack', [a!, c!])
  await member.settle('nack', [b!])
  await delay(1000)
  cluster.kill(await cluster.leaderOf('orders.1'))
  await delay(DELETION_MS)
  expect(await stored()).toBe('bdef')
  await eventually(async () => expect(await holders()).toEqual(['group workers']))
})

test('the jobs are kept from the raise to feature level 12 on', async () => {
  await start(AGE, { featureLevel: 11 })
  await join()
  await publish()
  expect(await stored()).toBe('')
  await sluice.request('PATCH', '/settings', { feature_level: 12 })
  await publish()
  expect(await stored()).toBe('abcdef')
})
