import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals'
import type { ClusterClient } from '@sluice/broker-client'
import { Sluice } from '@sluice/client'
import { CLAIM_MS } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { SupervisedCluster } from '../../../src/simulation/supervised-cluster.js'
import { connectToBrokers } from '../../operating/replica-mover.js'
import { joinGroup } from './group-member.js'

const WAIT_MS = 120_000

let cluster: SupervisedCluster
let sluice: Sluice
let brokers: ClusterClient
let topic: string
let topicCount = 0

beforeAll(async () => {
  cluster = await SupervisedCluster.start({ env: { BROKER_RETENTION_CHECK_MS: '1000' } })
  sluice = new Sluice(cluster.simulated.url, { timeoutMs: WAIT_MS })
  brokers = await connectToBrokers(cluster)
})
afterAll(async () => {
  await brokers.close()
  await sluice.close({ timeoutMs: 0 })
  await cluster.destroy()
})
beforeEach(async () => {
  topic = `recorded-${++topicCount}`
  await sluice.createTopic(topic, { partitions: 1 })
})

const becomes = (read: () => unknown, expected: unknown) =>
  eventually(async () => expect(await read()).toEqual(expected), WAIT_MS)
const countOf = async (state: 'failed' | 'waiting') => (await sluice.countJobs(topic))[state].count
const textsOf = async (name: string) =>
  ((await sluice.request('GET', `/topics/${name}/messages`))['messages'] as { message: string }[]).map(
    ({ message }) => message,
  )
const redrive = (fields: object) => sluice.request('POST', `/topics/${topic}.dead/redrive`, fields)
const stateOf = async (id: string) => (await sluice.job(id).status()).state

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
      await becomes(() => textsOf(topic), [])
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
  expect(await Promise.all(ids.map(stateOf))).toEqual(
    ids.map((_, i) => (i % 2 === 1 ? 'unknown' : 'completed')),
  )
  expect((await sluice.countJobs(topic)).completed).toEqual({ count: 100, accuracy: 'exact' })
})

test('the leader removes the dead letter of a recorded discard, also after a power loss and without its message', async () => {
  const { member, ids } = await finish(4)
  await delay(5000)
  await resolve(member.consumer_id, 'discard', 1)
  await becomes(() => textsOf(`${topic}.dead`), ['0', '2', '3'])
  await resolve(member.consumer_id, 'discard', 2)
  cluster.losePower()
  await cluster.up()
  await becomes(() => textsOf(`${topic}.dead`), ['0', '3'])
  expect(await Promise.all(ids.map(stateOf))).toEqual(['failed', 'unknown', 'unknown', 'failed'])
  await sluice.request('PATCH', `/topics/${topic}`, { retention_ms: 1000 })
  await becomes(() => textsOf(topic), [])
  await resolve(member.consumer_id, 'discard', 3)
  await becomes(() => textsOf(`${topic}.dead`), ['0'])
})

test('the claim of a redrive that has crashed holds off discards only until it expires', async () => {
  const { member } = await finish(2)
  await resolve(member.consumer_id, 'claim', 0)
  expect(await sluice.queue(topic).discardJobs({ all: true })).toMatchObject({ discarded: 1, skipped: 1 })
  await delay(CLAIM_MS)
  expect(await sluice.queue(topic).discardJobs({ all: true })).toMatchObject({ discarded: 1, skipped: 0 })
})

test('a discard holds in the group that takes over, also if it reaches the old group later', async () => {
  const { member, ids } = await finish(3)
  await sluice.job(ids[0]!).discard()
  const heir = await joinGroup(sluice, topic, { group: 'new', start: { group: 'workers' } })
  expect(await resolve(member.consumer_id, 'discard', 1)).toBe('done')
  await member.send('deregister')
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
