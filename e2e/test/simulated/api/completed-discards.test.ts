import { expect, test } from '@jest/globals'
import type { AckOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice as command } from '../command.js'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { countOf, listed, peek, stateOf } from './queries.js'

const WAIT_MS = 120_000
const COMPLETED = { states: ['completed'] } as const

useCluster({
  env: { BROKER_RETENTION_CHECK_MS: '1000' },
  client: { timeoutMs: WAIT_MS },
  topics: { prefix: 'completed', partitions: 1 },
})

const becomes = (read: () => unknown, expected: unknown) =>
  eventually(async () => expect(await read()).toEqual(expected), WAIT_MS)

/** Publishes jobs whose values are their offsets, and leases them. */
async function lease(count: number) {
  const member = await joinGroup(sluice, topic, { deliveries_max: 1 })
  await sluice.publishAll(
    topic,
    Array.from({ length: count }, (_, i) => ({ value: String(i) })),
  )
  const jobs = await member.take()
  return { member, jobs, ids: jobs.map(({ job_id }) => job_id) }
}

/** Runs one job with a worker, and returns what `ackAndWait()` has resolved to. */
async function ackNext(options: AckOptions): Promise<boolean> {
  for await (const message of sluice.subscribe(topic, { group: 'workers' }))
    return await message.ackAndWait(options)
  return false
}

test('a completed job is discarded by its id only if the call names that state', async () => {
  const { member, jobs, ids } = await lease(4)
  await member.settle('ack', [jobs[0]!], { results: { [jobs[0]!.ack_id]: 7 } })
  await member.settle('ack', jobs.slice(1, 3))
  const [stored, acked, kept, active] = ids.map((id) => sluice.job(id))

  expect(await stored!.discard()).toMatchObject({ discarded: false, state: 'completed', result: 7 })
  expect(await active!.discard(COMPLETED)).toMatchObject({ discarded: false, state: 'active' })
  for (const job of [stored!, acked!]) {
    expect(await job.discard(COMPLETED)).toMatchObject({ discarded: true, state: 'unknown' })
    expect(await job.discard(COMPLETED)).toMatchObject({ discarded: false, state: 'unknown' })
    await expect(job.result()).rejects.toMatchObject({ code: 'JOB_UNKNOWN' })
  }

  cluster.losePower()
  await cluster.up()
  expect((await listed(topic, { state: 'completed' })).map(({ id }) => id)).toEqual([kept!.id])
  expect([await countOf('completed'), (await peek(topic)).length]).toEqual([1, 4])
})

test('a call that names only completed jobs leaves a failed one', async () => {
  const { member, jobs, ids } = await lease(1)
  await member.settle('nack', jobs)
  expect(await sluice.job(ids[0]!).discard(COMPLETED)).toMatchObject({ discarded: false, state: 'failed' })
  expect(await sluice.job(ids[0]!).discard({ states: ['completed', 'failed'] })).toMatchObject({
    discarded: true,
  })
})

test.each([[{ answer: 42 }], [undefined]])(
  'a job that its ack discards is unknown at once, and its result %j is readable for a minute',
  async (result) => {
    await sluice.queue(topic).create()
    const job = sluice.job(await sluice.publish(topic, 'question'))
    const early = job.result()

    expect(await ackNext({ result, discard: true })).toBe(true)

    const status = await job.status()
    expect([status.state, status.result, await countOf('completed')]).toEqual(['unknown', undefined, 0])
    expect(await early).toEqual(result)
    await delay(50_000)
    expect(await job.result()).toEqual(result)
    await delay(15_000)
    await expect(job.result()).rejects.toMatchObject({ code: 'JOB_UNKNOWN' })
  },
)

test('a resent ack with discard is not reported as late, but that of another delivery is', async () => {
  const { member, jobs } = await lease(1)
  await member.settle('release', jobs)
  const second = await member.take()
  const finishedOf = async (acked: typeof jobs) =>
    (await member.settle('ack', acked, { discard: true }))['already_finished']

  expect([await finishedOf(second), await finishedOf(second)]).toEqual([[], []])
  expect(await finishedOf(jobs)).toEqual([jobs[0]!.ack_id])
})

test('an ack with discard leaves a job that has failed or was cancelled as it is', async () => {
  const { member, jobs, ids } = await lease(2)
  await sluice.job(ids[1]!).cancel()
  await member.settle('nack', jobs)

  await member.settle('ack', [jobs[0]!], { discard: true })
  await expect(member.settle('ack', [jobs[1]!], { discard: true })).rejects.toMatchObject({
    code: 'LEASE_EXPIRED',
  })

  await becomes(() => Promise.all(ids.map((id) => stateOf(id))), ['failed', 'cancelled'])
})

test('the result of a job that its ack has discarded outlasts its leader and its message', async () => {
  const { member, jobs, ids } = await lease(1)
  await member.settle('ack', jobs, { discard: true, results: { [jobs[0]!.ack_id]: 7 } })
  await sluice.alterTopic(topic, { retentionMs: 1000 })
  await becomes(() => peek(topic), [])

  for (const broker of cluster.simulated.brokers) {
    broker.pause()
    expect(await sluice.job(ids[0]!).result()).toBe(7)
    broker.resume()
  }
  await expect(sluice.job(`${topic}.1:0:1`).result()).rejects.toMatchObject({ code: 'JOB_UNKNOWN' })
})

test('the dead letter of an earlier failure is removed, and does not make a discarded job failed', async () => {
  const { member, jobs, ids } = await lease(2)
  await member.settle('nack', jobs)
  await becomes(() => peek(`${topic}.dead`), ['0', '1'])
  await member.send('seek', { to: 'earliest' })
  const replayed = await member.take()

  await member.settle('ack', [replayed[0]!], { discard: true })
  await member.settle('ack', [replayed[1]!])
  await sluice.job(ids[1]!).discard(COMPLETED)

  await becomes(() => peek(`${topic}.dead`), [])
  expect(await Promise.all(ids.map((id) => stateOf(id)))).toEqual(['unknown', 'unknown'])
})

test('discarded jobs stay discarded on every replica, in a successor and after a restore, until a seek', async () => {
  const { member, jobs, ids } = await lease(300)
  await member.settle('ack', jobs.slice(0, 2))
  await member.settle('ack', jobs.slice(2, 200), { discard: true })
  await member.settle('ack', jobs.slice(200), { results: {} })
  await sluice.queue(topic).discardJobs({ ...COMPLETED, limit: 1, all: true })
  await sluice.job(ids[200]!).discard(COMPLETED)
  await sluice.queue(topic, { group: 'successor' }).create({ from: { group: 'workers' } })
  const completedIds = async () =>
    (await listed(topic, { group: 'successor', state: 'completed' })).map(({ id }) => id)
  const kept = [ids[1], ...ids.slice(201)]
  expect(await completedIds()).toEqual(kept)

  const addresses = cluster.simulated.brokers.map(({ url }) => new URL(url).host)
  expect(await command(['verify', '--topic', topic, '--broker', ...addresses], cluster)).toMatchObject({
    code: 0,
  })
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  await backups.restore(await backups.take())
  expect(await completedIds()).toEqual(kept)

  const successor = await joinGroup(sluice, topic, { group: 'successor' })
  await successor.send('seek', { to: 'earliest' })
  expect(await successor.take()).toHaveLength(300)
})
