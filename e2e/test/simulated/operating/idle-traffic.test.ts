import { beforeAll, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { untilLeading } from '../../../src/drills/scale/leaders.js'
import { type Count, countOf, TrafficMeter } from '../../../src/simulation/network/traffic-meter.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useCluster } from '../fixture.js'

const PARTITIONS = 60
/** The interval of the read managers' samples. */
const SAMPLE_MS = 10_000

let meter: TrafficMeter

beforeAll(() => {
  meter = new TrafficMeter(currentWorld().network)
})
useCluster()

async function count(kind: string): Promise<Count> {
  return countOf(await meter.during(() => delay(SAMPLE_MS)), 'broker-2', kind)
}

test('an idle broker keeps the pace of its keep-alives, and stays within its budget of RPC frames', async () => {
  await delay(SAMPLE_MS)
  const traffic = await meter.during(() => delay(3 * SAMPLE_MS))
  const perSecond = (kind: string): number => countOf(traffic, 'broker-2', kind).frames / 30
  expect(perSecond('Raft keep-alive')).toBeCloseTo(4 / 0.5, 0)
  expect(perSecond('RPC')).toBeLessThan(14.5)
  expect(perSecond('RPC FIND_DEAD')).toBeLessThan(0.5)
})

test('an idle cluster sends its frames at the half seconds of the wall clock', async () => {
  let frames = 0
  for (let count = 0; count < 20; count++) {
    await delay(550 - (Date.now() % 500))
    const traffic = await meter.during(() => delay(400))
    for (const kind of ['RPC', 'Raft']) frames += countOf(traffic, 'broker-2', kind).frames
  }
  // Only rare work, such as the statistics, has timers of its own.
  expect(frames).toBeLessThan(10)
})

test('idle partitions add no bytes to the statistics, and send nothing while a broker is down', async () => {
  await sluice.createTopic('narrow', { partitions: 3 })
  await delay(SAMPLE_MS)
  const narrow = await count('RPC STATS')
  await sluice.createTopic('wide', { partitions: PARTITIONS - 3 })
  await delay(SAMPLE_MS + 1000)
  const wide = await count('RPC STATS')
  expect([narrow.frames, wide.frames]).toEqual([4, 4])
  // Each listed partition would take 30 bytes.
  expect(wide.bytes - narrow.bytes).toBeLessThan(300)

  const [victim, ...survivors] = cluster.simulated.brokers
  const failover = await meter.during(async () => {
    victim!.kill()
    await untilLeading(survivors, PARTITIONS)
    await delay(3000)
  })
  expect(countOf(failover, 'broker-2', 'Raft partitions').frames).toBeGreaterThan(0)
  expect(await count('Raft partitions')).toEqual({ frames: 0, bytes: 0 })
})
