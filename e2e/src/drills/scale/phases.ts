import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { countOf, type Traffic, TrafficMeter } from '../../simulation/network/traffic-meter.js'
import type { SimulatedBroker } from '../../simulation/simulated-broker.js'
import { SimulatedCluster } from '../../simulation/simulated-cluster.js'
import type { World } from '../../simulation/world/world.js'
import { countLed, untilLeading } from './leaders.js'

export interface ScaleSettings {
  readonly brokers: number
  readonly partitions: number
}

export interface Phase {
  readonly title: string
  /** The names of the brokers that ran throughout. */
  readonly brokers: readonly string[]
  readonly traffic: Traffic
  /** The idle traffic of an equally long time, which is subtracted. */
  readonly baseline?: Traffic
  /** The number of seconds or messages that share the traffic. */
  readonly divisor: number
}

interface Rig {
  readonly cluster: SimulatedCluster
  readonly meter: TrafficMeter
}

const TOPIC_PARTITIONS = 60
/** The publish phases need a topic with one partition, and a full one. */
export const PARTITIONS_MIN = 1 + TOPIC_PARTITIONS
const WINDOW_SECONDS = 10
const WINDOW_MS = WINDOW_SECONDS * 1000
/** Long enough for the Raft groups to quiesce, and for the next sample of statistics to report the changes. */
const SETTLE_MS = 11_000
/** Long enough for a worker to drain the topic, and for the Raft groups to quiesce. */
const PAUSE_MS = 3000
const MESSAGE_COUNT = 1000
const VALUE = 'x'.repeat(100)

/** Simulates machines that each run a broker and one manager of each kind, behind one load balancer. */
export async function* measurePhases(world: World, settings: ScaleSettings): AsyncGenerator<Phase> {
  const meter = new TrafficMeter(world.network)
  const cluster = await startMachines(world, settings)
  const brokers = cluster.brokers.map(({ name }) => name)
  const idle = await meter.during(() => delay(WINDOW_MS))
  yield { title: 'idle, per second', brokers, traffic: idle, divisor: WINDOW_SECONDS }
  for await (const phase of measureMessages({ cluster, meter }))
    yield { ...phase, brokers, baseline: idle, divisor: MESSAGE_COUNT }
  yield* measureFailover({ cluster, meter }, metadataLeaderOf(cluster, idle), settings)
}

async function startMachines(
  world: World,
  { brokers, partitions }: ScaleSettings,
): Promise<SimulatedCluster> {
  const cluster = await SimulatedCluster.start(world, {
    brokers,
    writeManagers: brokers,
    readManagers: brokers,
    followsOwnBroker: true,
    env: { SLUICE_LOG_LEVEL: 'warn' },
  })
  const sluice = new Sluice(cluster.url)
  await sluice.createTopic('single', { partitions: 1, replicationFactor: 3 })
  for (let topic = 0, left = partitions - 1; left > 0; topic++, left -= TOPIC_PARTITIONS)
    await sluice.createTopic(`wide-${topic}`, {
      partitions: Math.min(left, TOPIC_PARTITIONS),
      replicationFactor: 3,
    })
  await sluice.close()
  await untilLeading(cluster.brokers, partitions)
  await delay(SETTLE_MS)
  return cluster
}

async function* measureMessages({ cluster, meter }: Rig): AsyncGenerator<Pick<Phase, 'title' | 'traffic'>> {
  const sluice = new Sluice(cluster.url)
  const publish = async (topic: string): Promise<Traffic> => {
    await sluice.publish(topic, VALUE)
    return meter.during(async () => {
      const publishes: Promise<unknown>[] = []
      while (publishes.length < MESSAGE_COUNT) {
        publishes.push(sluice.publish(topic, VALUE))
        await delay(WINDOW_MS / MESSAGE_COUNT)
      }
      await Promise.all(publishes)
    })
  }
  yield { title: 'per publish, 1 partition', traffic: await publish('single') }
  yield { title: `per publish, ${TOPIC_PARTITIONS} partitions`, traffic: await publish('wide-0') }
  const working = sluice.work('wide-0', { group: 'workers' }, () => undefined)
  await delay(PAUSE_MS)
  yield { title: 'the same with a worker', traffic: await publish('wide-0') }
  await sluice.close()
  await working
  await delay(PAUSE_MS)
}

async function* measureFailover(
  { cluster, meter }: Rig,
  victim: SimulatedBroker,
  { partitions }: ScaleSettings,
): AsyncGenerator<Phase> {
  const survivors = cluster.brokers.filter((broker) => broker !== victim)
  const brokers = survivors.map(({ name }) => name)
  const ledCount = await countLed([victim])
  const inTotal = async (name: string, action: () => Promise<void>): Promise<Phase> => {
    const startedAt = performance.now()
    const traffic = await meter.during(action)
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
    return { title: `${name}, total in ${seconds} s`, brokers, traffic, divisor: 1 }
  }
  yield await inTotal('failover', () => {
    victim.kill()
    return untilLeading(survivors, partitions)
  })
  await delay(SETTLE_MS)
  const traffic = await meter.during(() => delay(WINDOW_MS))
  yield { title: 'idle with a broker down, per second', brokers, traffic, divisor: WINDOW_SECONDS }
  yield await inTotal('return', async () => {
    victim.start()
    await cluster.untilReady([victim])
    await untilLeading([victim], ledCount)
  })
}

/** The metadata leader receives the other brokers' heartbeats. */
function metadataLeaderOf({ brokers }: SimulatedCluster, idle: Traffic): SimulatedBroker {
  const heartbeats = ({ name }: SimulatedBroker): number => countOf(idle, name, 'RPC ACTIVITY').frames
  return brokers.reduce((most, broker) => (heartbeats(broker) > heartbeats(most) ? broker : most))
}
