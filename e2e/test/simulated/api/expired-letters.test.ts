import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { valuesOf } from './queries.js'

const PERIOD_MS = 30_000
/** Covers the move of dead letters, a flush and a few checks. */
const SETTLE_MS = 12_000
const env = { BROKER_RETENTION_CHECK_MS: '2000', BROKER_RETENTION_ACKED_MS_MIN: String(PERIOD_MS) }
const OVERDUE = { expiresAt: new Date('2001-01-01') }

const startCluster = useClusterPerTest({ env })

async function start({ brokers = 1, topic = {} } = {}): Promise<void> {
  await startCluster({ brokers })
  await sluice.createTopic('codes', { partitions: 1, ...topic })
}

type Member = Awaited<ReturnType<typeof joinGroup>>

const join = (settings = {}) => joinGroup(sluice, 'codes', { max_deliveries: 1, ...settings })

async function expire(members: readonly Member[], count: number, value = 'late'): Promise<void> {
  await sluice.publishAll(
    'codes',
    Array.from({ length: count }, () => ({ value, ...OVERDUE })),
  )
  for (const member of members) expect(await member.take()).toEqual([])
  await delay(SETTLE_MS)
}

/** Fails a job with the error text of an expiry. */
async function fail(member: Member, value = 'failed') {
  const job = sluice.job(await sluice.publish('codes', value, { expiresInMs: 3_600_000 }))
  await member.settle('nack', await member.take(), { error: 'expired' })
  await delay(2000)
  return job
}

async function problems() {
  const { problems: all } = await sluice.request('GET', '/overview')
  return (all as { kind: string; summary: string; detail: string }[]).filter(({ kind }) =>
    /letters|failing/.test(kind),
  )
}

async function storedCounts(): Promise<readonly number[]> {
  return Promise.all(cluster.simulated.brokers.map((_, i) => cluster.countMessages(i + 1, ['codes.dead'])))
}

test('a work queue keeps the messages of expired and failed jobs', async () => {
  await start({ topic: { retentionAckedMs: 1 } })
  const member = await join({ max_deliveries: 2 })
  await expire([member], 1)
  const failed = await fail(member)
  await member.settle('nack', await member.take(), { error: 'expired' })
  await expire([member], 1)
  const tried = await sluice.publish('codes', 'tried', { expiresInMs: 1000 })
  const taken = await member.take()
  await delay(2000)
  await member.settle('nack', taken, { error: 'busy' })
  await member.take()
  await delay(PERIOD_MS + SETTLE_MS)
  expect(await valuesOf('codes')).toEqual(['late', 'failed', 'late', 'tried'])
  expect(await sluice.job(tried).status()).toMatchObject({ state: 'failed', error: 'expired' })
  const { messages } = await sluice.request('GET', '/topics/codes.dead/messages')
  const letter = (messages as { message: string; headers: Record<string, string> }[]).find(
    ({ message }) => message === 'tried',
  )
  expect(Date.parse(letter!.headers['dead-letter-expired-at']!)).toBeGreaterThan(tried.timestamp + 1000)
  await failed.retry()
  expect(await member.drain()).toEqual([['failed']])
  await sluice.request('POST', '/topics/codes.dead/redrive', {})
  expect((await member.drain()).flat()).toEqual(['late', 'late', 'tried'])
})

test('in a work queue, each group can retry an expired job until its own dead letter is deleted', async () => {
  await start({ topic: { retentionAckedMs: 1 } })
  const brief = await join({ group: 'brief', expired_retention_ms: 1000 })
  const long = await join({ group: 'long', expired_retention_ms: 5 * PERIOD_MS })
  const retried = await sluice.publish('codes', 'retried', OVERDUE)
  await expire([brief, long], 1)
  await delay(2 * PERIOD_MS)
  expect(await valuesOf('codes')).toEqual(['retried', 'late'])
  const job = sluice.job(retried, { group: 'long' })
  expect(await job.retry()).toMatchObject({ retried: true })
  expect([await long.drain(), await brief.take()]).toEqual([[['retried']], []])
  expect(await job.status()).toMatchObject({ state: 'completed' })
  await delay(5 * PERIOD_MS)
  expect(await valuesOf('codes')).toEqual([])
})

test('the retention deletes expired jobs from every database, around a failure and across crashes', async () => {
  await start({ brokers: 3 })
  const member = await join({ expired_retention_ms: 1000 })
  await expire([member], 100)
  const failed = await fail(member)
  await expire([member], 300)
  expect(await valuesOf('codes.dead')).toHaveLength(401)
  const late = await sluice.publish('codes', 'late', OVERDUE)
  await member.take()
  for (const broker of cluster.simulated.brokers) {
    cluster.kill(broker)
    await delay(SETTLE_MS)
  }
  await delay(PERIOD_MS)
  expect(await storedCounts()).toEqual([1, 1, 1])
  await expire([member], 1, 'young')
  expect(await valuesOf('codes.dead')).toEqual(['failed', 'young'])
  expect(await sluice.job(late).status()).toMatchObject({ state: 'unknown' })
  expect(await sluice.countJobs('codes')).toMatchObject({ failed: { count: 2 } })
  await failed.retry()
  expect(await member.drain()).toEqual([['failed']])
  await delay(PERIOD_MS)
  expect(await sluice.listOffsets('codes.dead')).toMatchObject([{ start: 403, end: 403 }])
})

test('groups that share a dead-letter topic have their own retention, which also applies to a backlog', async () => {
  await start()
  const members = [
    await join({ group: 'forever' }),
    await join({ group: 'long', expired_retention_ms: 3 * PERIOD_MS }),
    await join({ group: 'short', expired_retention_ms: PERIOD_MS }),
  ]
  await expire(members, 10)
  const counts = [await storedCounts()]
  for (const waitMs of [PERIOD_MS, 2 * PERIOD_MS]) counts.push(await delay(waitMs).then(storedCounts))
  await sluice.request('PATCH', '/groups/forever', { expired_retention_ms: PERIOD_MS })
  counts.push(await delay(SETTLE_MS).then(() => valuesOf('codes.dead').then(({ length }) => [length])))
  expect(counts).toEqual([[30], [20], [10], [0]])
})

test('the retention of a new group applies to the expired jobs that it has taken over', async () => {
  await start()
  const old = await join()
  await fail(old)
  await expire([old], 10)
  const stop = new AbortController()
  const options = { group: 'next', from: { group: 'workers' }, expiredRetentionMs: 1000, signal: stop.signal }
  const working = sluice.work('codes', options, () => undefined)
  await delay(2 * PERIOD_MS)
  stop.abort()
  await working
  expect(await valuesOf('codes.dead')).toEqual(['failed'])
})

test('health reports expired jobs once they add up, and never advises running them', async () => {
  await start()
  const member = await join()
  await expire([member], 999)
  expect(await problems()).toEqual([])
  await expire([member], 2001)
  const expired = {
    kind: 'expired_letters',
    summary: 'codes.dead keeps the dead letters of 3,000 expired jobs forever',
    detail: expect.stringContaining('"sluice group alter workers --topic codes --expired-retention 1d"'),
  }
  expect(await problems()).toMatchObject([expired])
  await fail(member)
  await expire([member], 1)
  const failure = {
    kind: 'dead_letters',
    summary: 'codes.dead has 1 dead letter, besides 3,001 expired jobs',
    detail: expect.stringMatching(/^Group workers in codes .* retry only the jobs that did not expire/),
  }
  expect(await problems()).toMatchObject([failure, { kind: 'expired_letters' }])
  const { groups } = await sluice.request('GET', '/group-stats')
  expect(groups).toMatchObject([{ dead_letters: 3002, expired_letters: 3001 }])
  await sluice.request('PATCH', '/groups/workers', { expired_retention_ms: 86_400_000 })
  await delay(SETTLE_MS)
  expect(await problems()).toMatchObject([failure])
})
