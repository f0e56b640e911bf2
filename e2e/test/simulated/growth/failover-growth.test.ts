import { describe, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { simulatedRig } from '../../../src/drills/failover/rigs.js'
import { type FailoverPlan, runFailover } from '../../../src/drills/failover/run.js'
import { untilLeading } from '../../../src/drills/scale/leaders.js'
import { countOf, type Traffic, TrafficMeter } from '../../../src/simulation/network/traffic-meter.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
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

describe('with a publish waiting for each of 240 partitions', () => {
  const PARTITIONS = 240
  const startCluster = useClusterPerTest({ env: { SLUICE_TOPIC_PARTITIONS_MAX: String(PARTITIONS) } })

  async function start(): Promise<TrafficMeter> {
    const meter = new TrafficMeter(currentWorld().network)
    await startCluster()
    await sluice.createTopic('wide', { partitions: PARTITIONS })
    await untilLeading(cluster.simulated.brokers, PARTITIONS)
    await publishToAll()
    await delay(2000)
    return meter
  }

  async function publishToAll(): Promise<void> {
    await Promise.all(
      Array.from({ length: PARTITIONS }, (_, i) => sluice.publish('wide', 'job', { partition: i + 1 })),
    )
  }

  function requestsOf(traffic: Traffic, kind: string): number {
    return (countOf(traffic, 'broker-2', kind).frames + countOf(traffic, 'broker-3', kind).frames) / 2
  }

  test('a slow broker causes a few requests to each other broker, and none per partition', async () => {
    const meter = await start()
    const heal = currentWorld().network.impair('broker-1', 'write-manager-1', { delayMs: 2500 })
    const traffic = await meter.during(publishToAll).finally(heal)
    expect(requestsOf(traffic, 'RPC') - requestsOf(traffic, 'RPC PRODUCE')).toBeLessThan(PARTITIONS / 2)
    expect(requestsOf(traffic, 'RPC LEADERS')).toBeGreaterThan(0)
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
    console.log(requestsOf(traffic, 'RPC PRODUCE') / PARTITIONS, lateMs, network && '')
    expect(requestsOf(traffic, 'RPC PRODUCE') / PARTITIONS).toBeLessThan(8)
    expect(lateMs).toBeLessThan(300)
  })
})
