import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { countOf, type Traffic, TrafficMeter } from '../../../src/simulation/network/traffic-meter.js'
import type { SimulatedService } from '../../../src/simulation/simulated-service.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'

const QUEUE_COUNT = 20
const LONG_POLL_MS = 20_000

const start = useClusterPerTest()

test('workers that start at different times renew their long polls together, and commit their activity every 5 s', async () => {
  const meter = new TrafficMeter(currentWorld().network)
  await start()
  const ran: string[] = []
  for (let index = 0; index < QUEUE_COUNT; index++) {
    await sluice.queue(`mail-${index}`).create()
    void sluice.work(`mail-${index}`, (message) => void ran.push(message.json<string>()))
    await delay(LONG_POLL_MS / QUEUE_COUNT)
  }
  await delay(2 * LONG_POLL_MS)
  const seconds: Traffic[] = []
  for (let second = 0; second < LONG_POLL_MS / 1000; second++)
    seconds.push(await meter.during(() => delay(1000)))
  const framesOf = (kind: string): number[] =>
    seconds.map((traffic) =>
      cluster.simulated.brokers.reduce((sum, { name }) => sum + countOf(traffic, name, kind).frames, 0),
    )
  const total = (kind: string): number => framesOf(kind).reduce((sum, count) => sum + count)
  const busySeconds = (kind: string): number => framesOf(kind).filter((count) => count > 0).length
  // A request and its response for each worker.
  expect(total('RPC SUBSCRIBE')).toBe(2 * QUEUE_COUNT)
  expect(busySeconds('RPC SUBSCRIBE')).toBeLessThanOrEqual(2)
  expect(busySeconds('Raft partitions')).toBeLessThanOrEqual(3)
  // Each of three managers polls every 2 s, and once more after each of at most five commits.
  expect(total('RPC META_FOLLOW')).toBeLessThanOrEqual(2 * 3 * (10 + 5))

  await sluice.publish('mail-7', JSON.stringify('now'))
  await delay(20)
  expect(ran).toEqual(['now'])
})

const FAULTS: Record<string, (leader: SimulatedService) => () => void> = {
  hangs(leader) {
    leader.pause()
    return () => leader.resume()
  },
  'is cut off from the other brokers'({ name }) {
    const { network } = currentWorld()
    const heals = cluster.simulated.brokers
      .filter((other) => other.name !== name)
      .flatMap((other) => [
        network.impair(name, other.name, { isCut: true }),
        network.impair(other.name, name, { isCut: true }),
      ])
    return () => heals.forEach((heal) => heal())
  },
}

test.each(Object.keys(FAULTS))(
  'an idle worker and an idle subscription find the new leader within seven seconds if theirs %s',
  async (fault) => {
    await start()
    await sluice.queue('mail').create()
    const received: string[] = []
    void sluice.work('mail', () => void received.push('worker'))
    const subscribed = sluice.subscribe('mail')[Symbol.asyncIterator]().next()
    void subscribed.then(() => received.push('subscription'))
    await delay(LONG_POLL_MS + 3000)
    const { partition } = (await sluice.listOffsets('mail'))[0]!
    const heal = FAULTS[fault]!(cluster.service(await cluster.leaderOf(partition)))
    try {
      const published = sluice.publish('mail', 'job')
      await eventually(() => expect(received.toSorted()).toEqual(['subscription', 'worker']), 7000)
      await published
    } finally {
      heal()
    }
  },
)

test('a waiting worker stays alive if consumers count as dead after three seconds', async () => {
  await start({ brokers: 1 })
  await sluice.request('PATCH', '/settings', { dead_after_ms: { consumer: 3000 } })
  await sluice.queue('mail').create()
  void sluice.work('mail', () => undefined)
  for (let second = 0; second < 15; second++) {
    await delay(1000)
    const { health_checks: checks } = await sluice.request('GET', '/health-checks?type=consumer')
    expect(checks).toMatchObject([{ status: 'alive' }])
  }
})
