import { beforeAll, expect, test } from '@jest/globals'
import type { ClusterClient } from '@sluice/broker-client'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { connectToBrokers } from '../../operating/replica-mover.js'
import { cluster, onCleanup, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { countOf, peek, stateOf } from './queries.js'

const WAIT_MS = 120_000

let brokers: ClusterClient

useCluster({
  env: { BROKER_RETENTION_CHECK_MS: '1000' },
  client: { timeoutMs: WAIT_MS },
  topics: { prefix: 'recorded', partitions: 1 },
})
beforeAll(async () => {
  brokers = await connectToBrokers(cluster)
  onCleanup(() => brokers.close())
})

const becomes = (read: () => unknown, expected: unknown) =>
  eventually(async () => expect(await read()).toEqual(expected), WAIT_MS)
const redrive = (fields: object) => sluice.request('POST', `/topics/${topic}.dead/redrive`, fields)

/** Publishes jobs whose values are their offsets, fails the selected ones, and completes the others. */
async function finish(count: number, isFailed = (_offset: number) => true) {
  const member = await joinGroup(sluice, topic, { deliveries_max: 1 })
  await sluice.publishAll(
    topic,
    Array.from({ length: count }, (_, i) => ({ value: String(i), key: i < count / 2 ? 'good' : 'wrong' })),
  )
  const jobs = await member.take()
  const [failed, completed] = [jobs.filter((_, i) => isFailed(i)), jobs.filter((_, i) => !isFailed(i))]
  if (completed.length > 0) await member.settle('ack', completed)
  await member.settle('nack', failed)
  await becomes(() => countOf('failed'), failed.length)
  return { member, ids: jobs.map(({ job_id }) => job_id) }
}

/** Sends only one step of a read manager that then crashes or stalls. */
async function resolve(consumerId: unknown, action: 'discard' | 'claim' | 'redrive', offset: number) {
  await brokers.metadata.refresh()
  const { groupId } = brokers.metadata.state.partitionsOf(topic)[0]!
  const request = {
    consumerId: Number(consumerId),
    action,
    letters: [{ offset, attemptAt: 0 }],
    reportsEndings: true,
  }
  return (await brokers.leaseClient.resolveFailures(groupId, request, { timeoutMs: WAIT_MS }))[0]
}

test.each([
  ['reopens', {}, false],
  ['republishes', { to: 'topic' }, false],
  ['republishes deleted messages', {}, true],
])(
  'a redrive that %s does not run the jobs that were discarded after it read them',
  async (_, fields, isDeleted) => {
    const { member, ids } = await finish(20)
    if (isDeleted) {
      await sluice.request('PATCH', `/topics/${topic}`, { retention_ms: 1000 })
      await becomes(() => peek(topic), [])
      await sluice.request('PATCH', `/topics/${topic}`, { retention_ms: 3_600_000 })
    }
    const redriving = redrive({ group: 'workers', rate: 2, ...fields })
    await eventually(async () => expect(await countOf('waiting')).toBeGreaterThan(0), WAIT_MS)
    await sluice.request('POST', `/topics/${topic}.dead/discard`, { offset: 10 })
    for (const id of ids.slice(11)) expect(await sluice.job(id).discard()).toMatchObject({ discarded: true })
    expect(await redriving).toMatchObject({ moved: 10, left: 0 })
    expect((await member.drain()).flat()).toEqual(Array.from({ length: 10 }, (_, i) => String(i)))
  },
)

test.each(['retry', 'republish'])('beside a %s, a job is either discarded or runs', async (rival) => {
  const { member, ids } = await finish(30)
  const kept: string[] = []
  for (const [offset, id] of ids.entries()) {
    const [{ discarded }] = await Promise.all([
      delay(Math.max(offset - 15, 0) * 3).then(() => sluice.job(id).discard()),
      delay(Math.max(15 - offset, 0) * 3).then(async () => {
        if (rival === 'retry') await sluice.job(id).retry()
        else await Promise.allSettled([redrive({ offset, to: 'topic' })])
      }),
    ])
    if (!discarded) kept.push(String(offset))
  }
  expect((await member.drain()).flat()).toEqual(kept)
  expect([kept.length > 0, kept.length < ids.length]).toEqual([true, true])
})

test.each([
  ['discards', () => sluice.queue(topic).discardJobs({ all: true })],
  ['deleted dead letters', () => sluice.request('PATCH', `/topics/${topic}.dead`, { retention_ms: 1000 })],
  ['republished dead letters', () => redrive({ to: 'topic' })],
])('100 scattered %s leave the other jobs completed', async (_, end) => {
  const { ids } = await finish(200, (offset) => offset % 2 === 1)
  await end()
  await becomes(() => countOf('failed'), 0)
  expect(await Promise.all(ids.map((id) => stateOf(id)))).toEqual(
    ids.map((_, i) => (i % 2 === 1 ? 'unknown' : 'completed')),
  )
  expect((await sluice.countJobs(topic)).completed).toEqual({ count: 100, accuracy: 'exact' })
})

test('the leader removes the dead letter of a recorded discard, also after a power loss and without its message', async () => {
  const { member, ids } = await finish(4)
  await delay(5000)
  await resolve(member.consumer_id, 'discard', 1)
  await becomes(() => peek(`${topic}.dead`), ['0', '2', '3'])
  await resolve(member.consumer_id, 'discard', 2)
  cluster.losePower()
  await cluster.up()
  await becomes(() => peek(`${topic}.dead`), ['0', '3'])
  expect(await Promise.all(ids.map((id) => stateOf(id)))).toEqual(['failed', 'unknown', 'unknown', 'failed'])
  await sluice.request('PATCH', `/topics/${topic}`, { retention_ms: 1000 })
  await becomes(() => peek(topic), [])
  await resolve(member.consumer_id, 'discard', 3)
  await becomes(() => peek(`${topic}.dead`), ['0'])
})

test('the jobs of a redrive that stalls between two copies are not discarded, however long it stalls', async () => {
  const { member } = await finish(20)
  const [stalled, other] = cluster.simulated.readManagers
  const [redriver, operator] = [new Sluice(stalled!.url), new Sluice(other!.url)]
  const redriving = Promise.allSettled([
    redriver.request('POST', `/topics/${topic}.dead/redrive`, { to: 'topic' }),
  ])
  while ((await peek(topic)).length === 20) await delay(1)
  stalled!.pause()
  currentWorld().skip(120_000)
  await delay(3000)
  const counts = await operator.queue(topic).discardJobs({ all: true })
  stalled!.resume()
  await redriving
  await cluster.simulated.untilReady()
  await redrive({ to: 'topic' })
  await Promise.all([redriver.close(), operator.close()])
  expect(counts).toMatchObject({ discarded: 0, skipped: 20 })
  expect((await member.drain()).flat()).toEqual(Array.from({ length: 20 }, (_, i) => String(i)))
})

test('the claim of a crashed redrive outlasts a restart and its message, until the redrive is repeated', async () => {
  const { member } = await finish(2)
  const discardAll = () => sluice.queue(topic).discardJobs({ all: true })
  await resolve(member.consumer_id, 'claim', 0)
  expect(await discardAll()).toMatchObject({ discarded: 1, skipped: 1 })
  await sluice.request('PATCH', `/topics/${topic}`, { retention_ms: 1000 })
  await becomes(() => peek(topic), [])
  await sluice.request('PATCH', `/topics/${topic}`, { retention_ms: 3_600_000 })
  cluster.losePower()
  await cluster.up()
  await delay(10_000)
  // Other marks are forgotten 10 minutes after their messages.
  currentWorld().skip(11 * 60_000)
  await delay(10_000)
  expect(await discardAll()).toMatchObject({ discarded: 0, skipped: 1 })
  expect(await redrive({ to: 'topic' })).toMatchObject({ moved: 1, left: 0 })
  expect([await member.drain(), await countOf('failed')]).toEqual([[['0']], 0])
})

test('the discard of a dead letter fails if its job was redelivered first', async () => {
  const { member } = await finish(1)
  expect(await resolve(member.consumer_id, 'redrive', 0)).toBe('done')
  await expect(sluice.request('POST', `/topics/${topic}.dead/discard`, { offset: 0 })).rejects.toMatchObject({
    code: 'OFFSET_OUT_OF_RANGE',
    outcome: 'no',
    message: expect.stringContaining('has already been redelivered'),
  })
  expect(await member.drain()).toEqual([['0']])
})

test("a deleted group's dead letter is either discarded or republished", async () => {
  const { member } = await finish(150)
  await sluice.request('POST', '/consumer/deregister', {
    topic,
    consumer_id: member.consumer_id,
    force: true,
  })
  // Two read managers can move dead letters at once, so their offsets need not be those of the jobs.
  const letters = await peek(`${topic}.dead`)
  expect(new Set(letters).size).toBe(150)
  const redriving = redrive({ to: 'topic', rate: 50 })
  while ((await sluice.listOffsets(topic))[0]!.end === 150) await delay(1)
  const discards = await Promise.allSettled(
    Array.from({ length: 150 }, (_, offset) =>
      sluice.request('POST', `/topics/${topic}.dead/discard`, { offset }),
    ),
  )
  const { moved } = await redriving
  const kept = letters.filter((_, offset) => discards[offset]!.status === 'rejected')
  const successor = await joinGroup(sluice, topic, { group: 'successor' })
  expect((await successor.drain()).flat().slice(150)).toEqual(kept)
  expect(moved).toBe(kept.length)
  expect(kept.length).toBeLessThan(150)
})

test("a redrive that skips a deleted group's dead letters does not bring back the discarded ones", async () => {
  const { member } = await finish(90)
  const other = await joinGroup(sluice, topic, { group: 'other', deliveries_max: 1 })
  const [last, ...rest] = (await other.take()).toReversed()
  await other.settle('ack', rest)
  await other.settle('nack', [last!])
  await sluice.request('POST', '/consumer/deregister', {
    topic,
    consumer_id: member.consumer_id,
    force: true,
  })
  const discards = Promise.allSettled(
    Array.from({ length: 90 }, (_, offset) =>
      delay(2 * offset).then(() => sluice.request('POST', `/topics/${topic}.dead/discard`, { offset })),
    ),
  )
  await delay(20)
  await redrive({})
  const kept = (await discards).flatMap(({ status }, offset) => (status === 'rejected' ? String(offset) : []))
  expect([kept.length > 0, kept.length < 90]).toEqual([true, true])
  expect(await peek(`${topic}.dead`)).toEqual(kept)
})

test("a claim outlasts its job's group, but not its topic", async () => {
  const { member } = await finish(20)
  const [stalled, other] = cluster.simulated.readManagers
  const [redriver, operator] = [new Sluice(stalled!.url), new Sluice(other!.url)]
  const discard = () => operator.request('POST', `/topics/${topic}.dead/discard`, { offset: 19 })
  const redriving = Promise.allSettled([
    redriver.request('POST', `/topics/${topic}.dead/redrive`, { to: 'topic' }),
  ])
  while ((await sluice.listOffsets(topic))[0]!.end === 20) await delay(1)
  stalled!.pause()
  await operator.request('POST', '/consumer/deregister', {
    topic,
    consumer_id: member.consumer_id,
    force: true,
  })
  const [first] = await Promise.allSettled([discard()])
  await sluice.request('DELETE', `/topics/${topic}`)
  const [second] = await Promise.allSettled([discard()])
  stalled!.resume()
  await redriving
  await cluster.simulated.untilReady()
  await Promise.all([redriver.close(), operator.close()])
  expect([first, second]).toMatchObject([
    { reason: { code: 'OFFSET_OUT_OF_RANGE' } },
    { status: 'fulfilled' },
  ])
})

test('a dead letter that a failed redrive may have republished keeps its claim when the next one skips it', async () => {
  const { member } = await finish(20)
  const other = await joinGroup(sluice, topic, { group: 'other', deliveries_max: 1 })
  const [last, ...rest] = (await other.take()).toReversed()
  await other.settle('ack', rest)
  await other.settle('nack', [last!])
  await sluice.request('POST', '/consumer/deregister', {
    topic,
    consumer_id: member.consumer_id,
    force: true,
  })
  await brokers.metadata.refresh()
  const { groupId } = brokers.metadata.state.partitionsOf(`${topic}.dead`)[0]!
  await brokers.metadata.propose(
    { kind: 'claim-letters', at: 1, groupId, offsets: [3, 4], logStart: 0, isDiscard: false },
    { timeoutMs: WAIT_MS, retriable: true },
  )
  expect(await redrive({})).toMatchObject({ moved: 1, skipped: 20, left: 20 })
  for (let offset = 0; offset < 45; offset++)
    await Promise.allSettled([sluice.request('POST', `/topics/${topic}.dead/discard`, { offset })])
  expect(await peek(`${topic}.dead`)).toEqual(['3', '4'])
  expect(await redrive({ to: 'topic' })).toMatchObject({ moved: 2, left: 0 })
})

const SPLIT = [{ key: 'good' }, { key: 'wrong' }]
test.each([
  ['a group', [], false],
  ['a replaced group', [undefined], false],
  ['a split group', SPLIT, false],
  ['a group that was split without the messages', SPLIT, true],
])('overlapping bulk discards in %s count each job once', async (_, filters, isDeleted) => {
  await finish(40)
  if (isDeleted) {
    await sluice.request('PATCH', `/topics/${topic}`, { retention_ms: 1000 })
    await becomes(() => peek(topic), [])
  }
  for (const [i, filter] of filters.entries())
    await joinGroup(sluice, topic, { group: `${topic}-${i}`, start: { group: 'workers' }, filter })
  const results = await Promise.all(
    [0, 0, 2, 5, 10].map((ms) => delay(ms).then(() => sluice.queue(topic).discardJobs({ all: true }))),
  )
  expect(results.reduce((sum, { discarded }) => sum + discarded, 0)).toBe(40)
  expect(await peek(`${topic}.dead`)).toEqual([])
})

test('a discard holds in the group that takes over, also if it reaches the old group later', async () => {
  const { member, ids } = await finish(3)
  await sluice.job(ids[0]!).discard()
  const heir = await joinGroup(sluice, topic, { group: 'new', start: { group: 'workers' } })
  expect(await resolve(member.consumer_id, 'discard', 1)).toBe('done')
  await member.send('deregister', { force: true })
  const results = []
  for (const offset of [0, 1, 2]) results.push(await resolve(heir.consumer_id, 'redrive', offset))
  expect([results, await heir.drain()]).toEqual([['discarded', 'discarded', 'done'], [['2']]])
})

test('a seek replays a discarded job, which can then fail and be retried', async () => {
  const { member, ids } = await finish(1)
  const job = sluice.job(ids[0]!)
  await job.discard()
  await member.send('seek', { to: 'earliest' })
  await member.settle('nack', await member.take())
  await becomes(() => countOf('failed'), 1)
  expect(await job.retry()).toMatchObject({ retried: true })
  expect([await member.drain(), await stateOf(job.id)]).toEqual([[['0']], 'completed'])
})
