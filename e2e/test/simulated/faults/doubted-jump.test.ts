import { expect, test } from '@jest/globals'
import type { JobReference } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import kafkajs from 'kafkajs'
import { ntpServer } from '../../../src/simulation/node/ntp.js'
import { cluster, onCleanup, sluice, useClusterPerTest } from '../fixture.js'

const HOUR = 3_600_000
const YEAR = 365 * 24 * HOUR
/** Longer than the minute for which a jump is in doubt. */
const LIFETIME_MS = 90_000

let consumer: { topic: string; consumer_id: unknown }

const startCluster = useClusterPerTest()

async function start(brokers: number, env = {}): Promise<void> {
  await startCluster({ brokers, env: { ...env, SLUICE_READ_MANAGER_COUNT: '1' } })
  onCleanup(() => Object.assign(ntpServer, { offsetMs: 0, respondsTo: () => true }))
  await sluice.createTopic('unique', { dedupWindowMs: LIFETIME_MS })
  for (const job of ['leased', 'failed']) await sluice.publish('jobs', job)
  const group = { topic: 'jobs', group: 'workers', ack: 'each', lease_ms: LIFETIME_MS }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', group)
  consumer = { topic: 'jobs', consumer_id }
  await sluice.createTopic('reminders')
  await sluice.request('POST', '/consumer/register', { ...group, topic: 'reminders' })
}

function setClocks(offsetMs: number): void {
  for (const service of cluster.simulated.services) service.clockOffsetMs = offsetMs
}

async function lease(): Promise<{ ack_id: string }[]> {
  const { messages } = await sluice.request('POST', '/consumer/consume', { ...consumer, max_messages: 2 })
  return messages as { ack_id: string }[]
}

async function countOf(topic: string): Promise<number> {
  return (await sluice.listOffsets(topic)).reduce((sum, { end }) => sum + end, 0)
}

/** Starts a lease, a backoff, a dedup window and three delays. Returns a delayed job. */
async function startDeadlines(): Promise<JobReference> {
  const [, failed] = await lease()
  await sluice.request('POST', '/consumer/nack', {
    ...consumer,
    ack_ids: [failed!.ack_id],
    delay_ms: LIFETIME_MS,
  })
  await sluice.publish('unique', 'first', { dedupKey: 'key' })
  await sluice.publish('reminders', 'plain', { delayMs: LIFETIME_MS })
  await sluice.publish('reminders', 'named', { delayMs: LIFETIME_MS, scheduleId: 'id' })
  return sluice.publish('reminders', 'keyed', { delayMs: LIFETIME_MS, dedupKey: 'key' })
}

async function ended(): Promise<Record<'leases' | 'delays' | 'windows', number>> {
  await sluice.publish('unique', 'again', { dedupKey: 'key' })
  return {
    leases: (await lease()).length,
    delays: await countOf('reminders'),
    windows: (await countOf('unique')) - 1,
  }
}

test.each([
  ['a resume after 8 hours', 1, 8 * HOUR, 8 * HOUR],
  ['a resume after a year', 1, YEAR, YEAR],
  ['a wrong jump of 8 hours', 1, 8 * HOUR, 0],
  ['a wrong jump of a year', 1, YEAR, 0],
  ['a wrong jump back', 1, -YEAR, 0],
  ['a correction of a year back', 1, -YEAR, -YEAR],
  ['a resume of three brokers', 3, YEAR, YEAR],
])('deadlines that begin just after %s keep their duration', async (_name, brokers, jumpMs, finalMs) => {
  await start(brokers)
  setClocks(jumpMs)
  const job = await startDeadlines()
  await sluice.publish('dated', 'at a time', { deliverAt: Date.now() + finalMs + LIFETIME_MS })
  await delay(15_000)
  const { problems } = await sluice.request('GET', '/overview')
  expect(problems).not.toContainEqual(expect.objectContaining({ kind: 'clock_skew' }))
  setClocks(finalMs)
  await delay(65_000)
  expect(await ended()).toEqual({ leases: 0, delays: 0, windows: 0 })
  expect(await countOf('dated')).toBe(0)
  // After a jump back, delays start again.
  await delay(finalMs < 0 ? 105_000 : 15_000)
  expect(await ended()).toEqual({ leases: 2, delays: 3, windows: 1 })
  expect(await countOf('dated')).toBe(1)
  expect(await sluice.job(job).status()).toMatchObject({ state: 'waiting' })
})

test('deadlines that begin before a wrong clock is outvoted keep their duration', async () => {
  await start(3)
  const { id } = await cluster.leaderOf('jobs.1')
  const { services, brokers } = cluster.simulated
  for (const service of services)
    if (service.kind !== 'broker' || service === brokers[id - 1]) service.clockOffsetMs = 8 * HOUR
  await startDeadlines()
  await delay(80_000)
  expect(await ended()).toEqual({ leases: 0, delays: 0, windows: 0 })
  await delay(15_000)
  expect(await ended()).toEqual({ leases: 2, delays: 3, windows: 1 })
})

test("a short delay ends within a check of the ten seconds in which others may follow one machine's jump", async () => {
  await start(3)
  const { services, brokers } = cluster.simulated
  const machine = services.filter((service) => service.kind !== 'broker' || service === brokers[0])
  const waitsMs: number[] = []
  // The brokers compare their clocks once a second, so each jump begins in another quarter of a second.
  for (let quarter = 0; quarter < 4; quarter++) {
    await delay(4000 + 250 * quarter - (performance.now() % 1000))
    const jumpedAt = performance.now()
    for (const service of machine) service.clockOffsetMs = YEAR
    await sluice.publish('reminders', 'soon', { delayMs: 3000 })
    while ((await countOf('reminders')) === quarter) await delay(50)
    waitsMs.push(performance.now() - jumpedAt)
    setClocks(0)
  }
  expect(Math.max(...waitsMs)).toBeLessThan(11_500)
})

async function expectFullDuration(startedAt: number): Promise<void> {
  await delay(startedAt + LIFETIME_MS - 5000 - Date.now())
  expect(await ended()).toEqual({ leases: 0, delays: 0, windows: 0 })
  await delay(15_000)
  expect(await ended()).toEqual({ leases: 2, delays: 3, windows: 1 })
}

test.each([
  ['during the doubt about 8 hours', 8 * HOUR, 0],
  ['during the doubt about a year', YEAR, 0],
  ['after the doubt', YEAR, 65_000],
])('deadlines keep their duration across a restart %s', async (_name, jumpMs, waitMs) => {
  await start(1)
  setClocks(jumpMs)
  const startedAt = Date.now()
  await startDeadlines()
  await delay(waitMs)
  await cluster.down()
  await cluster.up()
  await expectFullDuration(startedAt)
})

test('deadlines keep their duration across a leader change during the doubt', async () => {
  await start(3)
  setClocks(YEAR)
  const startedAt = Date.now()
  await startDeadlines()
  await cluster.whileDown(await cluster.leaderOf('jobs.1'), () => expectFullDuration(startedAt))
})

test.each([
  ['shorter', YEAR],
  ['longer', 20_000],
])('an extension and a backoff that are %s than the jump survive a leader change', async (_name, jumpMs) => {
  await start(3)
  const [running, failed] = await lease()
  await delay(3000)
  const leader = await cluster.leaderOf('jobs.1')
  cluster.simulated.brokers[leader.id % 3]!.clockOffsetMs = jumpMs
  await delay(3000)
  await sluice.request('POST', '/consumer/extend', { ...consumer, ack_ids: [running!.ack_id] })
  await sluice.request('POST', '/consumer/nack', {
    ...consumer,
    ack_ids: [failed!.ack_id],
    delay_ms: LIFETIME_MS,
  })
  const endsAt = Date.now() + LIFETIME_MS
  cluster.losePower()
  setClocks(jumpMs)
  await cluster.up()
  expect(await lease()).toHaveLength(0)
  // The next leader must not move the deadlines again.
  cluster.kill(await cluster.leaderOf('jobs.1'))
  await delay(endsAt - 3000 - Date.now())
  expect(await lease()).toHaveLength(0)
  await delay(6000)
  expect(await lease()).toHaveLength(2)
})

test.each([
  ['during', 3000],
  ['after', 65_000],
])('the lease of a cancelled job can expire %s the doubt', async (_name, waitMs) => {
  await start(1)
  const job = sluice.job(await sluice.publish('short', 'cancelled'), { group: 'workers' })
  const group = { topic: 'short', group: 'workers', ack: 'each', lease_ms: 2000 }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', group)
  consumer = { topic: 'short', consumer_id }
  setClocks(YEAR)
  await delay(waitMs)
  expect(await lease()).toHaveLength(1)
  await job.cancel()
  await delay(4000)
  expect(await lease()).toEqual([])
  await sluice.publish('short', 'next')
  expect(await lease()).toMatchObject([{ message: 'next' }])
})

async function countAfterDuplicate(): Promise<number> {
  await sluice.publish('unique', 'again', { dedupKey: 'key' })
  return countOf('unique')
}

test('a dedup window survives a power loss directly after the jump', async () => {
  await start(1)
  setClocks(YEAR)
  await sluice.publish('unique', 'first', { dedupKey: 'key' })
  cluster.losePower()
  await cluster.up()
  await expect(countAfterDuplicate()).resolves.toBe(1)
})

test('a broker and a manager that were down during a jump learn of it', async () => {
  await start(3)
  await sluice.request('PATCH', '/settings', { dead_after_ms: { producer: 10_000 } })
  const leader = await cluster.leaderOf('unique.1')
  await cluster.whileDown(leader, async () => {
    await delay(5000)
    setClocks(YEAR)
    await sluice.request('POST', '/producer/register', { topic: 'unique' })
    await sluice.publish('unique', 'first', { dedupKey: 'key' })
    await delay(63_000)
  })
  cluster.kill(cluster.simulated.services.find(({ kind }) => kind === 'write-manager')!)
  await until(async () => (await cluster.leaderOf('unique.1')).id === leader.id, 20_000)
  await delay(12_000)
  const deletion = { type: 'producer', topic: 'unique', inactive_ms: HOUR }
  expect(await sluice.request('POST', '/clients/delete', deletion)).toMatchObject({ count: 0 })
  await expect(countAfterDuplicate()).resolves.toBe(1)
})

test("a delay keeps its duration if the manager's clock is set just before the broker's", async () => {
  await start(1)
  for (const service of cluster.simulated.services)
    if (service.kind !== 'broker') service.clockOffsetMs = YEAR
  const published = sluice.publish('reminders', 'plain', { delayMs: LIFETIME_MS })
  await delay(1500)
  setClocks(YEAR)
  await published
  await delay(65_000)
  expect(await countOf('reminders')).toBe(0)
})

test('a dedup window survives restarts far behind NTP', async () => {
  await start(1, { SLUICE_NTP_SERVERS: '127.0.0.1' })
  await cluster.down()
  setClocks(-YEAR)
  await cluster.up()
  await sluice.publish('unique', 'first', { dedupKey: 'key' })
  await sluice.publish('reminders', 'plain', { delayMs: LIFETIME_MS })
  await delay(3000)
  await cluster.down()
  await cluster.up()
  setClocks(0)
  await delay(10_000)
  expect(await countOf('reminders')).toBe(0)
  await expect(countAfterDuplicate()).resolves.toBe(1)
})

test('deadlines keep their duration if the clocks are set seconds apart', async () => {
  await start(3)
  cluster.simulated.brokers[2]!.clockOffsetMs = YEAR
  await delay(4000)
  const startedAt = Date.now()
  await startDeadlines()
  setClocks(YEAR)
  await expectFullDuration(startedAt)
})

test('a delay keeps its duration after a start far behind NTP', async () => {
  await start(1, { SLUICE_NTP_SERVERS: '127.0.0.1' })
  await cluster.down()
  setClocks(-YEAR)
  await cluster.up()
  await delay(5000)
  await sluice.publish('reminders', 'plain', { delayMs: 30_000 })
  setClocks(0)
  await delay(25_000)
  expect(await countOf('reminders')).toBe(0)
  await delay(10_000)
  expect(await countOf('reminders')).toBe(1)
})

test('a moved delay with a dedup key reports its new due time, and can be cancelled', async () => {
  await start(1)
  setClocks(YEAR)
  const job = sluice.job(await startDeadlines())
  const deliverAt = expect.closeTo(Date.now() + LIFETIME_MS, -4)
  setClocks(0)
  await delay(5000)
  expect(await job.status()).toMatchObject({ state: 'delayed', deliverAt })
  const again = await sluice.publish('reminders', 'again', { delayMs: 1000, dedupKey: 'key' })
  expect(again).toMatchObject({ deliverAt })
  await job.cancel()
  await delay(LIFETIME_MS)
  expect(await job.status()).toMatchObject({ state: 'cancelled' })
  expect(await countOf('reminders')).toBe(2)
})

test('a schedule that is set after a resume has no tick from the suspension', async () => {
  await start(1)
  setClocks(YEAR)
  const hour = (new Date().getUTCHours() + 12) % 24
  await sluice.schedule('ticks', 'daily', { cron: `0 ${hour} * * *` }, 'tick')
  await delay(70_000)
  expect(await countOf('ticks')).toBe(0)
})

test('a schedule that is set during a wrong jump ticks once the clock is right', async () => {
  await start(1)
  setClocks(YEAR)
  await sluice.schedule('ticks', 'often', { cron: '*/2 * * * * *' }, 'tick')
  await delay(1000)
  setClocks(0)
  await delay(5000)
  expect(await countOf('ticks')).toBeGreaterThan(0)
})

/** Sets the clocks 8 hours ahead while NTP is unreachable, and starts the deadlines 50 seconds later. Returns their start. */
async function startWithoutNtp(brokers: number, trueJumpMs: number): Promise<number> {
  await start(brokers, { SLUICE_NTP_SERVERS: '127.0.0.1' })
  await delay(6000)
  Object.assign(ntpServer, { offsetMs: trueJumpMs, respondsTo: () => false })
  setClocks(8 * HOUR)
  await delay(50_000)
  const startedAt = Date.now()
  await startDeadlines()
  await delay(15_000)
  return startedAt
}

test.each([
  ['confirms', 8 * HOUR],
  ['rejects', 0],
])('deadlines keep their duration if NTP %s a jump after an outage', async (_name, trueJumpMs) => {
  const startedAt = await startWithoutNtp(1, trueJumpMs)
  ntpServer.respondsTo = () => true
  await delay(30_000)
  expect(await countOf('reminders')).toBe(0)
  setClocks(trueJumpMs)
  await expectFullDuration(startedAt)
})

test('deadlines keep their duration if an NTP outage ends for one broker first', async () => {
  const startedAt = await startWithoutNtp(3, 8 * HOUR)
  const { id } = await cluster.leaderOf('reminders.1')
  ntpServer.respondsTo = (client) => client === cluster.simulated.brokers[id - 1]!.process
  await delay(35_000)
  ntpServer.respondsTo = () => true
  await delay(25_000)
  expect(await countOf('reminders')).toBe(0)
  await expectFullDuration(startedAt)
})

test('if an NTP outage never ends, deadlines are late until a restart', async () => {
  await startWithoutNtp(1, 8 * HOUR)
  await delay(LIFETIME_MS)
  expect(await ended()).toEqual({ leases: 0, delays: 0, windows: 1 })
  await cluster.down()
  await cluster.up()
  await delay(15_000)
  expect(await ended()).toEqual({ leases: 2, delays: 3, windows: 1 })
})

test.each([8, -8])('timestamp bounds allow both times during a jump of %i hours', async (hours) => {
  await start(1)
  const topic = 'bounded'
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  const admin = kafka.admin()
  const producer = kafka.producer()
  await Promise.all([admin.connect(), producer.connect()])
  const configEntries = [{ name: 'message.timestamp.difference.max.ms', value: String(HOUR) }]
  await admin.createTopics({ topics: [{ topic, configEntries }] })
  setClocks(hours * HOUR)
  const statuses: string[][] = []
  for (const share of [-0.5, 0, 1, 1.5]) {
    const timestamp = Date.now() + share * hours * HOUR
    const results = await Promise.allSettled([
      sluice.publish(topic, 'v', { timestamp }),
      producer.send({ topic, messages: [{ value: 'v', timestamp: String(timestamp) }] }),
    ])
    statuses.push(results.map(({ status }) => status))
  }
  await Promise.all([admin.disconnect(), producer.disconnect()])
  expect(statuses).toEqual(['rejected', 'fulfilled', 'fulfilled', 'rejected'].map((one) => [one, one]))
})

test('a delayed job that is published during the doubt keeps its id in a retry', async () => {
  await start(1)
  const { producer_id } = await sluice.request('POST', '/producer/register', { topic: 'reminders' })
  const body = JSON.stringify({
    topic: 'reminders',
    producer_id,
    message: 'v',
    dedup_key: 'k',
    delay_ms: HOUR,
  })
  const publish = async (): Promise<unknown> =>
    (await cluster.api.raw('POST', '/producer/produce', body, { 'idempotency-key': 'one' })).body['job_id']
  setClocks(YEAR)
  const id = await publish()
  expect(id).toEqual(expect.any(String))
  expect(await publish()).toBe(id)
})

test('a retried delay reports its original due time during and after the doubt', async () => {
  await start(1)
  const topic = 'reminders'
  const { producer_id } = await sluice.request('POST', '/producer/register', { topic })
  const publish = (message_id: string): Promise<Record<string, unknown>> =>
    sluice.request('POST', '/producer/produce', {
      topic,
      producer_id,
      message_id,
      message: 'v',
      delay_ms: HOUR,
    })
  const before = await publish('before')
  await delay(2000)
  setClocks(30_000)
  const originals = [before, await publish('during')].map(({ deliver_at }) => ({
    deliver_at: expect.closeTo(Number(deliver_at), -2),
    duplicate: true,
  }))
  const during = [await publish('before'), await publish('during')]
  await delay(65_000)
  const after = [await publish('before'), await publish('during')]
  expect({ during, after }).toMatchObject({ during: originals, after: originals })
})
