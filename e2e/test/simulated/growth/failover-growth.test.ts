import { describe, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { simulatedRig } from '../../../src/drills/failover/rigs.js'
import { type FailoverPlan, runFailover } from '../../../src/drills/failover/run.js'
import { untilLeading } from '../../../src/drills/scale/leaders.js'
import { countOf, type Traffic, TrafficMeter } from '../../../src/simulation/network/traffic-meter.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { joinGroup } from '../api/group-member.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'

test.each(['kill', 'pause'] as const)(
  'after a %s, every job runs, and the frames grow at most linearly with the partitions',
  async (fault) => {
    const framesOf = async (plan: FailoverPlan): Promise<number> => {
      const rig = await simulatedRig()
      const { faults, ranAfterMs, work } = await runFailover(rig, plan).finally(() => rig.cluster.destroy())
      expect(faults).toEqual([])
      expect(ranAfterMs.at(-1)).toBeLessThan(6000)
      return work.values().reduce((sum, frames) => sum + frames)
    }
    const few = await framesOf({ queues: 4, partitions: 6, fault })
    const many = await framesOf({ queues: 24, partitions: 6, fault })
    expect(many).toBeLessThan(6 * few)
  },
)

describe('with a leader that responds 1.5 s late', () => {
  const startCluster = useClusterPerTest()

  test('a long poll that finds nothing costs one lease request, as it does without the delay', async () => {
    const { network } = currentWorld()
    const meter = new TrafficMeter(network)
    await startCluster({ env: { SLUICE_READ_MANAGER_COUNT: '1' } })
    await sluice.createTopic('jobs', { partitions: 1 })
    const member = await joinGroup(sluice, 'jobs')
    const { name } = await cluster.leaderOf('jobs.1')
    const poll = (): Promise<unknown> => member.send('consume', { wait_ms: 1000, max_messages: 1 })
    const countLeases = async (): Promise<number> =>
      countOf(await meter.during(poll), name, 'RPC LEASE').frames / 2
    await poll()
    expect(await countLeases()).toBe(1)
    const heal = network.impair(name, 'read-manager-1', { delayMs: 1500 })
    expect(await countLeases().finally(heal)).toBe(1)
  })
})

describe('with a publish waiting for each of 240 partitions', () => {
  const TOPICS = ['a', 'b', 'c', 'd']
  const PARTITIONS = 240
  const startCluster = useClusterPerTest()

  async function start(): Promise<TrafficMeter> {
    const meter = new TrafficMeter(currentWorld().network)
    await startCluster()
    for (const topic of TOPICS) await sluice.createTopic(topic, { partitions: PARTITIONS / TOPICS.length })
    await untilLeading(cluster.simulated.brokers, PARTITIONS)
    await publishToAll()
    await delay(2000)
    return meter
  }

  async function publishToAll(): Promise<void> {
    await Promise.all(
      Array.from({ length: PARTITIONS }, (_, i) =>
        sluice.publish(TOPICS[i % TOPICS.length]!, 'job', { partition: Math.floor(i / TOPICS.length) + 1 }),
      ),
    )
  }

  function requestsOf(traffic: Traffic, kind: string): number {
    return (countOf(traffic, 'broker-2', kind).frames + countOf(traffic, 'broker-3', kind).frames) / 2
  }

  test('a slow broker causes a few requests to each other broker, and none per partition', async () => {
    const meter = await start()
    const heal = currentWorld().network.impair('broker-1', 'write-manager-1', { delayMs: 2500 })
    const traffic = await meter.during(publishToAll).finally(heal)
    expect(requestsOf(traffic, 'RPC OFFSETS')).toBe(0)
    expect(requestsOf(traffic, 'RPC LEADERS')).toBeGreaterThan(0)
    expect(requestsOf(traffic, 'RPC LEADERS')).toBeLessThan(PARTITIONS / 4)
  })

  test('three seconds without leaders cost a few retries each, and the publishes follow the elections at once', async () => {
    const meter = await start()
    const { network } = currentWorld()
    const [victim, ...survivors] = cluster.simulated.brokers
    const heal = network.impair('broker-2', 'broker-3', { isCut: true })
    victim!.kill()
    let lateMs = Infinity
    const traffic = await meter.during(async () => {
      const published = publishToAll()
      await delay(3000)
      heal()
      await untilLeading(survivors, PARTITIONS)
      const electedAt = performance.now()
      await published
      lateMs = performance.now() - electedAt
    })
    expect(requestsOf(traffic, 'RPC PRODUCE') / PARTITIONS).toBeLessThan(12)
    expect(lateMs).toBeLessThan(300)
  })
})
