import { beforeEach, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useClusterPerTest } from '../fixture.js'

const LIMIT_MS = 20_000
/** Long enough for Raft groups to quiesce, and for brokers to store their peers' marks. */
const IDLE_MS = 3000
const DETECTED = "this broker's data was rolled back"

let one: SimulatedBroker
let two: SimulatedBroker
let three: SimulatedBroker
let acknowledged: Map<string, string[]>

const startCluster = useClusterPerTest()

beforeEach(async () => {
  await startCluster()
  ;[one, two, three] = cluster.simulated.brokers as [SimulatedBroker, SimulatedBroker, SimulatedBroker]
  acknowledged = new Map()
  await publish('orders')
})

async function publish(topic: string): Promise<void> {
  const values = acknowledged.get(topic) ?? []
  acknowledged.set(topic, values)
  for (let i = 0; i < 6; i++) {
    const value = `${topic}-${values.length}`
    await sluice.publish(topic, value)
    values.push(value)
  }
}

async function restart(broker: SimulatedBroker): Promise<void> {
  await broker.stop()
  broker.start()
  await cluster.simulated.untilReady([broker])
}

async function isRecovering(broker: SimulatedBroker): Promise<boolean> {
  const status = (await (await fetch(`${broker.url}/status`)).json()) as { lostLog: unknown }
  return status.lostLog !== null
}

function storedValues({ id }: SimulatedBroker, topic: string): string[] {
  return [...cluster.storedMessages(id, topic).values()]
    .flatMap((rows) => rows.map(({ value }) => value))
    .sort()
}

/** Checks that broker 3 has every message, and can replace broker 1 in a majority. */
async function expectRepaired(detectedBy: readonly number[] = [3]): Promise<void> {
  await cluster.simulated.untilReady([one, two, three])
  await eventually(async () => {
    for (const [topic, values] of acknowledged) expect(storedValues(three, topic)).toEqual(values.toSorted())
    expect(await isRecovering(three)).toBe(false)
  }, LIMIT_MS)
  one.kill()
  for (const topic of acknowledged.keys()) await publish(topic)
  const brokers = [one, two, three].filter((broker) => cluster.logOf(broker).includes(DETECTED))
  expect(brokers.map(({ id }) => id)).toEqual(detectedBy)
}

test.each([
  ['machine', [3]],
  ['log', [3]],
  ['database', []],
] as const)(
  'a broker whose %s is reverted catches up with the topics created and deleted since',
  async (part, detectedBy) => {
    await publish('deleted')
    await until(() => storedValues(three, 'deleted').length === 6, LIMIT_MS)
    const snapshot = three.snapshot()
    await sluice.request('DELETE', '/topics/deleted')
    acknowledged.delete('deleted')
    await publish('created')
    await publish('orders')
    await delay(IDLE_MS)

    three.rollBack(snapshot, part)
    three.start()
    await publish('orders')

    await expectRepaired(detectedBy)
    await until(() => storedValues(three, 'deleted').length === 0, LIMIT_MS)
  },
)

test('a broker that is reverted past several restarts catches up in an idle cluster', async () => {
  await three.stop()
  const snapshot = three.snapshot()
  for (let i = 0; i < 3; i++) await restart(three)
  await publish('orders')
  await delay(IDLE_MS)

  three.rollBack(snapshot)
  three.start()

  await expectRepaired()
})

test('a reverted broker does not help to elect one that lacks messages, although all brokers have restarted', async () => {
  const snapshot = three.snapshot()
  await publish('orders')
  await delay(IDLE_MS)
  two.kill()
  await publish('orders')
  one.kill()

  three.rollBack(snapshot)
  two.start()
  three.start()
  await until(() => cluster.logOf(three).includes(DETECTED), LIMIT_MS)
  await delay(IDLE_MS)
  three.kill()
  three.start()
  await delay(IDLE_MS * 3)
  expect([await two.isReady(), await isRecovering(three)]).toEqual([false, true])

  one.start()
  await expectRepaired()
})

test('health names a reverted broker that cannot reach a peer, and clients are served meanwhile', async () => {
  const { network } = currentWorld()
  const snapshot = three.snapshot()
  await publish('orders')
  // Broker 1 must have seen a later position, even if broker 2 leads.
  await delay(IDLE_MS)
  const heal = network.impair(three.name, two.name, { isCut: true })

  three.rollBack(snapshot)
  three.start()
  await eventually(async () => {
    const { problems } = await cluster.api.must('GET', '/overview')
    expect(problems).toContainEqual(expect.objectContaining({ kind: 'broker_recovering', broker_id: 3 }))
  }, LIMIT_MS)
  await publish('orders')
  expect(await (await fetch(`${three.url}/metrics`)).text()).toMatch(/^sluice_log_rollbacks_total\S* 1$/m)

  heal()
  await expectRepaired()
})

test('a cluster whose stopped machines are all reverted together needs no recovery', async () => {
  const brokers = [one, two, three]
  for (const broker of brokers) await broker.stop()
  const snapshots = brokers.map((broker) => broker.snapshot())
  await cluster.up()
  await sluice.publish('other', 'discarded')
  await cluster.down()

  brokers.forEach((broker, i) => broker.rollBack(snapshots[i]!))
  await cluster.up()

  await expectRepaired([])
})
