import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sizeOf } from '../api/queries.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'

const DAY = 86_400_000
const SERVICE_LIMIT_MS = 10_000
const DELAYED_TOPICS = ['a', 'b', 'c']

const startCluster = useClusterPerTest()

/** Stores what a wrong clock could delete, release or stop. */
async function start(brokers: number): Promise<void> {
  await startCluster({ brokers, env: { SLUICE_READ_MANAGER_COUNT: '1' } })
  await sluice.createTopic('orders', { partitions: 3, retentionMs: 7 * DAY })
  await publishEverywhere()
  await sluice.publish('unique', 'first', { dedupKey: 'key' })
  for (const topic of DELAYED_TOPICS) await sluice.publish(topic, 'tomorrow', { delayMs: DAY })
  await sluice.schedule('ticks', 'often', { cron: '*/2 * * * * *' }, 'tick')
}

async function publishEverywhere(): Promise<void> {
  for (const partition of [1, 2, 3]) await sluice.publish('orders', 'order', { partition })
}

async function leaders(): Promise<number[]> {
  const { partitions } = await sluice.request('GET', '/topics/orders/partitions')
  return (partitions as { leader: number }[]).map(({ leader }) => leader).sort()
}

/** Publishes three more orders, and checks that nothing was deleted, released early, misdated or stopped. */
async function expectUnharmed(orderCount: number): Promise<void> {
  await publishEverywhere()
  await sluice.publish(DELAYED_TOPICS[0]!, 'in an hour', { delayMs: 3_600_000 })
  const tickCount = await sizeOf('ticks')
  await delay(12_000)
  expect([5, 6, 7]).toContain((await sizeOf('ticks')) - tickCount)
  const ages: number[] = []
  for await (const { timestamp } of sluice.subscribe('orders', { follow: false }))
    ages.push(Date.now() - timestamp)
  expect(ages).toHaveLength(orderCount)
  expect(ages.filter((ageMs) => ageMs < 0 || ageMs > 600_000)).toEqual([])
  expect(await Promise.all(DELAYED_TOPICS.map(sizeOf))).toEqual([0, 0, 0])
  await sluice.publish('unique', 'second', { dedupKey: 'key' })
  expect(await sizeOf('unique')).toBe(1)
}

/** Sets the clock of a machine that runs broker 1, the managers and the load balancer. */
function setClock(offsetMs: number): void {
  const { services, brokers } = cluster.simulated
  for (const service of services)
    if (service.kind !== 'broker' || service === brokers[0]) service.clockOffsetMs = offsetMs
}

async function restart(): Promise<void> {
  await cluster.down()
  await cluster.up()
}

test.each([
  ['jumps 30 days ahead', 30 * DAY, false, 'ahead of'],
  ['jumps 30 days back', -30 * DAY, false, 'behind'],
  ['starts 30 days ahead', 30 * DAY, true, 'ahead of'],
])(
  'a machine whose clock %s harms nothing, is named, and leads nothing',
  async (_name, offsetMs, restarts, direction) => {
    await start(3)
    setClock(offsetMs)
    if (restarts) await restart()
    await publishEverywhere()
    await eventually(async () => expect(await leaders()).not.toContain(1), SERVICE_LIMIT_MS)
    await delay(60_000)
    await expectUnharmed(9)
    expect(await leaders()).not.toContain(1)
    const { problems } = await sluice.request('GET', '/overview')
    expect((problems as { kind: string }[]).filter(({ kind }) => kind === 'clock_skew')).toMatchObject([
      { broker_id: 1, summary: expect.stringContaining(direction) },
    ])

    setClock(0)
    await eventually(async () => expect(await leaders()).toEqual([1, 2, 3]), SERVICE_LIMIT_MS)
    await expectUnharmed(12)
  },
)

test('with one broker down, the wrong clock of a second one harms nothing', async () => {
  await start(3)
  const [first, , third] = cluster.simulated.brokers
  await cluster.whileDown(third!, async () => {
    await cluster.whileDown(first!, () => {
      setClock(30 * DAY)
      return Promise.resolve()
    })
    await delay(SERVICE_LIMIT_MS)
    await expectUnharmed(6)
  })
})

test.each([30 * DAY, -30 * DAY])(
  'two brokers that restart with clocks %i ms apart use the right one',
  async (offsetMs) => {
    await start(2)
    setClock(offsetMs)
    await restart()
    await delay(SERVICE_LIMIT_MS)
    await expectUnharmed(6)
    const { problems } = await sluice.request('GET', '/overview')
    expect((problems as { kind: string }[]).filter(({ kind }) => kind === 'clock_skew')).toMatchObject([
      { summary: expect.stringContaining('no majority') },
    ])
  },
)

test('a single broker ignores a short jump, and accepts one that lasts', async () => {
  await start(1)
  setClock(30 * DAY)
  await expectUnharmed(6)
  setClock(0)
  await expectUnharmed(9)
  await cluster.simulated.setClocks(2 * DAY)
  expect(await sizeOf(DELAYED_TOPICS[1]!)).toBe(1)

  await cluster.simulated.setClocks(0)
  const tickCount = await sizeOf('ticks')
  await eventually(async () => expect(await sizeOf('ticks')).toBeGreaterThan(tickCount), SERVICE_LIMIT_MS)
})

test('a consume request that went through a load balancer with a wrong clock can be retried through another', async () => {
  await startCluster({ env: { SLUICE_LOAD_BALANCER_COUNT: '2' } })
  const { loadBalancers } = cluster.simulated
  await sluice.publish('orders', 'order')
  const { consumer_id } = await sluice.request('POST', '/consumer/register', { topic: 'orders' })
  await cluster.whileDown(loadBalancers[0]!, () =>
    Promise.resolve(void (loadBalancers[0]!.clockOffsetMs = DAY)),
  )
  await delay(2000)
  for (const { url } of [...loadBalancers, ...loadBalancers]) {
    const response = await fetch(`${url}/consumer/consume`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': 'retried' },
      body: JSON.stringify({ topic: 'orders', consumer_id }),
    })
    expect(await response.json()).toMatchObject({ message: 'order' })
    await delay(2000)
  }
})
