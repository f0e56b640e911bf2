import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sizeOf } from '../api/queries.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'

const HOUR = 3_600_000
const DAY = 24 * HOUR
const ACCEPTED_MS = 65_000
/** The length of a dedup window, a lease and a backoff. */
const LENGTH_MS = 10_000

let consumer: { topic: string; consumer_id: unknown }

const startCluster = useClusterPerTest({ separateHosts: true, env: { SLUICE_READ_MANAGER_COUNT: '1' } })

async function start(brokers = 3): Promise<void> {
  await startCluster({ brokers })
  await sluice.createTopic('jobs', { partitions: 1, dedupWindowMs: LENGTH_MS })
  await sluice.createTopic('codes', { partitions: 1, dedupWindowMs: LENGTH_MS })
  await sluice.createTopic('orders', { partitions: 3, dedupWindowMs: HOUR, retentionMs: HOUR })
  const group = { topic: 'jobs', group: 'workers', ack: 'each', lease_ms: LENGTH_MS }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', group)
  consumer = { topic: 'jobs', consumer_id }
  await delay(3000)
}

/** Sets the clocks of the first machines. Machine 1 also runs the managers. */
function setClocks(count: number, offsetMs: number): void {
  for (const service of cluster.simulated.services) if (service.id <= count) service.clockOffsetMs = offsetMs
}

async function restart(...ids: number[]): Promise<void> {
  const brokers = cluster.simulated.brokers.filter(({ id }) => ids.includes(id))
  for (const broker of brokers) broker.kill()
  for (const broker of brokers) broker.start()
  await cluster.simulated.untilReady()
}

async function clockProblems(): Promise<string[]> {
  const { problems } = await sluice.request('GET', '/overview')
  return (problems as { kind: string; summary: string }[])
    .filter(({ kind }) => kind.startsWith('clock'))
    .map(({ summary }) => summary)
}

async function isDuplicate(topic: string, dedupKey: string): Promise<boolean> {
  return (await sluice.publish(topic, 'v', { dedupKey })).duplicate === true
}

async function lease(): Promise<string[]> {
  const { messages } = await sluice.request('POST', '/consumer/consume', { ...consumer, max_messages: 2 })
  return (messages as { ack_id: string }[]).map(({ ack_id }) => ack_id)
}

/** Checks a dedup window, a lease and a backoff just before and after their end, and the times that a job shows. */
async function expectLengths(key: string, offsetMs = 0): Promise<void> {
  const near = (inMs: number): unknown => expect.closeTo(Date.now() + offsetMs + inMs, -3.5)
  const job = sluice.job(await sluice.publish('jobs', 'failed'))
  await sluice.publish('jobs', 'leased')
  const [failed] = await lease()
  await sluice.request('POST', '/consumer/nack', { ...consumer, ack_ids: [failed], delay_ms: LENGTH_MS })
  await isDuplicate('codes', key)
  expect(await job.status()).toMatchObject({ startedAt: near(0), retryAt: near(LENGTH_MS) })
  await delay(LENGTH_MS - 700)
  expect([await lease(), await isDuplicate('codes', key)]).toEqual([[], true])
  await delay(1000)
  const ack_ids = await lease()
  expect([ack_ids.length, await isDuplicate('codes', key)]).toEqual([2, false])
  await sluice.request('POST', '/consumer/nack', { ...consumer, ack_ids: [ack_ids[0]], delay_ms: HOUR })
  await sluice.request('POST', '/consumer/ack', { ...consumer, ack_ids: [ack_ids[1]] })
  await job.cancel()
  expect(await job.status()).toMatchObject({ finishedAt: near(0) })
}

test.each([
  [2, DAY, [1, 2], 'ahead, to the clocks of brokers 1, 2'],
  [2, -DAY, [3], 'back, to the clocks of brokers 1, 2'],
  [3, DAY, [2], 'ahead, to the clocks of brokers 1, 2, 3'],
])(
  'a jump of %i clocks by %i ms is held, although brokers %j restart',
  async (count, offsetMs, ids, text) => {
    await start()
    await sluice.publish('later', 'before', { delayMs: HOUR })
    const endsAt = Date.now() + 57_000
    setClocks(count, offsetMs)
    await delay(5000)
    await restart(...ids)
    await delay(15_000)
    await sluice.publish('later', 'during', { delayMs: HOUR })
    await expectLengths('held')
    await delay(endsAt - Date.now())
    expect(await clockProblems()).toEqual([`The cluster time is about to jump 24 h ${text}`])
    setClocks(count, 0)
    await delay(5000)
    expect(await clockProblems()).toEqual([])
    expect(await sizeOf('later')).toBe(0)
  },
)

test('two brokers that restart during a jump wait for the time of a slow third one', async () => {
  await start()
  await sluice.publish('later', 'before', { delayMs: HOUR })
  setClocks(2, DAY)
  const [first, second, third] = cluster.simulated.brokers
  const heals = [first!, second!].map(({ name }) =>
    currentWorld().network.impair(third!.name, name, { delayMs: 1200 }),
  )
  await Promise.all([restart(1, 2), delay(3000).then(() => heals.map((heal) => heal()))])
  await delay(10_000)
  expect(await sizeOf('later')).toBe(0)
})

test.each([
  ['ahead', DAY, ["The cluster's clock was set back by 24 h"]],
  ['back', -DAY, []],
])(
  'durations keep their length during and after a lasting jump %s of two clocks',
  async (text, offsetMs, problems) => {
    await start()
    await isDuplicate('orders', 'old')
    const old = sluice.job(await sluice.publish('jobs', 'old'))
    await old.cancel()
    const { finishedAt } = await old.status()
    setClocks(2, offsetMs)
    await delay(ACCEPTED_MS)
    await restart(3)
    await delay(20_000)
    await expectLengths('wrong', offsetMs)
    expect(await clockProblems()).toContain(
      `The cluster time has jumped 24 h ${text} with the clocks of brokers 1, 2`,
    )
    expect(await clockProblems()).not.toContainEqual(expect.stringContaining('3'))
    const { partitions } = await sluice.request('GET', '/topics/orders/partitions')
    expect(partitions).toContainEqual(expect.objectContaining({ leader: 3 }))
    expect(await isDuplicate('orders', 'old')).toBe(true)

    setClocks(2, 0)
    await delay(5000)
    await expectLengths('held', offsetMs)
    await delay(ACCEPTED_MS - LENGTH_MS)
    await expectLengths('corrected')
    expect(await clockProblems()).toEqual(problems)
    expect([await isDuplicate('orders', 'old'), await sizeOf('orders')]).toEqual([true, 1])
    expect(await old.status()).toMatchObject({ finishedAt })

    await delay(LENGTH_MS)
    await cluster.whileDown(await cluster.leaderOf('codes.1'), async () => {
      await delay(1000)
      expect(await isDuplicate('codes', 'corrected')).toBe(false)
    })
  },
)

test('an error back that follows an error ahead expires no older dedup key or result', async () => {
  await start()
  await isDuplicate('orders', 'old')
  const old = sluice.job(await sluice.publish('jobs', 'old'))
  await old.cancel()
  await delay(5000)
  for (const offsetMs of [2 * DAY, 0, -2 * DAY, 0]) {
    setClocks(2, offsetMs)
    await delay(ACCEPTED_MS)
    for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) await isDuplicate('orders', `${key} ${offsetMs}`)
    await sluice.job(await sluice.publish('jobs', 'new')).cancel()
    await delay(20_000)
    expect([await isDuplicate('orders', 'old'), (await old.status()).state]).toEqual([true, 'cancelled'])
  }
})

test('health reports a jump also while the broker whose clock has stayed is down', async () => {
  await start()
  setClocks(2, DAY)
  await delay(ACCEPTED_MS)
  cluster.simulated.brokers[2]!.kill()
  await delay(20_000)
  expect(await clockProblems()).toEqual([
    'The cluster time has jumped 24 h ahead with the clocks of brokers 1, 2',
  ])
})

test('a single broker that restarts with a corrected clock keeps durations and unique jobs', async () => {
  await start(1)
  await cluster.simulated.setClocks(DAY)
  await expectLengths('wrong', DAY)
  await cluster.down()
  setClocks(1, 0)
  await cluster.up()
  await expectLengths('corrected')

  const options = { dedupKey: 'unique', dedupUntil: 'finished', expiresInMs: HOUR } as const
  await sluice.publish('jobs', 'first', options)
  await sluice.request('POST', '/consumer/nack', { ...consumer, ack_ids: await lease(), delay_ms: LENGTH_MS })
  expect(await sluice.publish('jobs', 'second', options)).toMatchObject({ duplicate: true })
})
