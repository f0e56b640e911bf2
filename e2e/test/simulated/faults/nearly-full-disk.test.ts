import { describe, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { joinGroup } from '../api/group-member.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'

const MIB = 2 ** 20
const HOUR_MS = 3_600_000
const CHECK_MS = 3000
const LATER = { delayMs: HOUR_MS }
const FULL = { code: 'OVERLOADED', message: expect.stringContaining('nearly full') }

const startCluster = useClusterPerTest({ client: { timeoutMs: 8000 } })

async function start(brokers: number, env = {}) {
  await startCluster({ brokers, env })
  await sluice.createTopic('mails', { partitions: 1 })
  return joinGroup(sluice, 'mails')
}

async function setFreeSpace(mebibytes: number): Promise<void> {
  for (const { disk } of cluster.simulated.brokers)
    Object.defineProperty(disk, 'freeBytes', { value: mebibytes * MIB, configurable: true })
  await delay(CHECK_MS)
}

async function restart(mebibytes: number): Promise<void> {
  for (const broker of cluster.simulated.brokers) cluster.kill(broker)
  await setFreeSpace(mebibytes)
  await delay(CHECK_MS)
}

/** Sends what an outbox's relay would. */
async function relay(position: number, messages: readonly object[], id = 'outbox') {
  const producer_id = await sluice.createProducer('mails')
  const body = { topic: 'mails', producer_id, source: { id, position }, messages }
  return sluice.request('POST', '/producer/produce', body)
}

describe.each([1, 3])('with %i nearly full disks', (brokers) => {
  test('delayed jobs can be cancelled in every way, and stay cancelled after a crash', async () => {
    const group = await start(brokers)
    const jobs = [
      await sluice.publish('mails', 'by id', LATER),
      await sluice.publish('mails', 'unique', { ...LATER, dedupKey: 'unique' }),
      await sluice.publish('mails', 'named', { ...LATER, scheduleId: 'named' }),
      await sluice.publish('mails', 'outbox', { ...LATER, scheduleId: 'outbox' }),
      await sluice.publish('mails', 'by key', { ...LATER, key: 'k' }),
      await sluice.publish('mails', 'rest', LATER),
      await sluice.publish('mails', 'waiting'),
    ].map((reference) => sluice.job(reference))
    await setFreeSpace(20)
    await jobs[0]!.cancel()
    await jobs[1]!.cancel()
    expect(await sluice.cancel('mails', 'named')).toBe(true)
    await relay(1, [{ cancel_schedule_id: 'outbox' }])
    expect(await sluice.cancelJobs('mails', { key: 'k' })).toMatchObject({ cancelled: 1 })
    expect(await sluice.cancelJobs('mails', { all: true })).toMatchObject({ cancelled: 2 })
    await restart(20)
    for (const job of jobs) expect(await job.status()).toMatchObject({ state: 'cancelled' })
    await setFreeSpace(4096)
    expect(await sluice.countJobs('mails')).toMatchObject({ delayed: { count: 0 } })
    expect(await group.take()).toEqual([])
  })

  test('schedules can be paused and deleted, while concurrent edits that add work are rejected', async () => {
    await start(brokers)
    const schedule = (id: string, value = '') => sluice.schedule('mails', id, { every: HOUR_MS }, value)
    for (const id of ['pause', 'delete', 'resume', 'change', 'same']) await schedule(id)
    await sluice.pauseSchedule('mails', 'resume')
    await setFreeSpace(20)
    const results = await Promise.allSettled([
      schedule('new'),
      schedule('change', 'changed'),
      sluice.resumeSchedule('mails', 'resume'),
      sluice.runSchedule('mails', 'same'),
      sluice.pauseSchedule('mails', 'pause'),
      sluice.unschedule('mails', 'delete'),
      schedule('same'),
    ])
    expect(results.slice(0, 4)).toMatchObject(Array.from({ length: 4 }, () => ({ reason: FULL })))
    expect(results.slice(4)).toMatchObject([{ value: { state: 'paused' } }, { value: true }, { value: {} }])
    expect((await sluice.schedules('mails')).map(({ id, state }) => `${id} ${state}`)).toEqual([
      'change active',
      'pause paused',
      'resume paused',
      'same active',
    ])
  })

  test('jobs can be settled and discarded, and groups and topics changed and deleted', async () => {
    const workers = await start(brokers)
    const group = await joinGroup(sluice, 'mails', { group: 'once', max_deliveries: 1 })
    await sluice.publishAll(
      'mails',
      ['fails', 'fails too', 'acked', 'nacked', 'waits'].map((value) => ({ value })),
    )
    await group.settle('nack', await group.take(2))
    await setFreeSpace(4096)
    await setFreeSpace(20)
    const [acked, nacked] = await group.take(2)
    await group.settle('ack', [acked!])
    await group.settle('nack', [nacked!])
    expect(await sluice.request('POST', '/topics/mails.dead/discard', { offset: 1 })).toMatchObject({
      left: 1,
    })
    await group.send('pause')
    await workers.send('seek', { to: 'latest' })
    expect(await sluice.countJobs('mails', { group: 'workers' })).toMatchObject({ waiting: { count: 0 } })
    await group.send('deregister', { force: true })
    await sluice.alterTopic('mails', { retentionMs: 1000 })
    await sluice.request('DELETE', '/topics/mails')
    await expect(sluice.describeTopic('mails')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
  })
})

test('nothing is published beside a cancellation, and no further delayed job is released', async () => {
  const group = await start(1)
  const due = await sluice.publish('mails', 'due', { delayMs: 2 * CHECK_MS })
  await sluice.publish('mails', 'named', { ...LATER, scheduleId: 'named' })
  await setFreeSpace(200)
  const mixed = [{ cancel_schedule_id: 'named' }, { message: 'new', delay_ms: HOUR_MS }]
  await expect(relay(1, mixed)).rejects.toMatchObject(FULL)
  await expect(relay(1, [{ message: 'new' }], 'scheduled:1')).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
  })
  await expect(sluice.publish('mails', 'new', LATER)).rejects.toMatchObject(FULL)
  expect(await group.take()).toEqual([])
  expect(await sluice.job(due).cancel()).toMatchObject({ state: 'cancelled' })
  expect(await sluice.countJobs('mails')).toMatchObject({ delayed: { count: 1 }, waiting: { count: 0 } })
})

test('a release that the full disk has interrupted does not hold up a cancellation', async () => {
  const group = await start(1)
  const value = 'x'.repeat(10_000)
  await sluice.publishAll(
    'mails',
    Array.from({ length: 1000 }, () => ({ value, delayMs: CHECK_MS })),
  )
  while ((await sluice.listOffsets('mails'))[0]!.end === 0) await delay(1)
  await restart(200)
  expect(await sluice.countJobs('mails')).not.toMatchObject({ delayed: { count: 0 } })
  expect(await sluice.cancelJobs('mails', { all: true })).toMatchObject({ cancelled: 1000 })
  expect(await group.take()).toEqual([])
})

test('cancellations leave the last of the disk free', async () => {
  await start(1)
  await sluice.publish('mails', 'named', { ...LATER, scheduleId: 'named' })
  await setFreeSpace(15)
  await expect(sluice.cancel('mails', 'named')).rejects.toMatchObject(FULL)
  await setFreeSpace(17)
  expect(await sluice.cancel('mails', 'named')).toBe(true)
})

test('a topic at its limit of delayed jobs accepts a cancellation from the outbox', async () => {
  await start(1, { BROKER_SCHEDULED_MESSAGES_MAX: '1' })
  const job = sluice.job(await sluice.publish('mails', 'named', { ...LATER, scheduleId: 'named' }))
  await delay(CHECK_MS)
  await expect(sluice.publish('mails', 'new', LATER)).rejects.toMatchObject({ code: 'SCHEDULE_LIMIT' })
  await relay(1, [{ cancel_schedule_id: 'named' }])
  expect(await job.status()).toMatchObject({ state: 'cancelled' })
})
