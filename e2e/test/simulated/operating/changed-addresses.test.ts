import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { checkLoad } from '../../../src/checks/load.js'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import { cluster, useClusterPerTest } from '../fixture.js'
import { brokerRows, LIMIT_MS, startJoin, untilActive } from './growing-cluster.js'

const RETURN_MS = 15_000
const at = (port: number): string => `127.0.0.1:${port}`

let load: BackgroundLoad
let bootstrapCount: number

const startEmpty = useClusterPerTest({ env: FAULT_SETTINGS })

async function startCluster(brokers: number, addedCount: number): Promise<void> {
  bootstrapCount = brokers
  await startEmpty({ brokers })
  await cluster.api.must('POST', '/topics', { topic_name: 'kept', partitions: 3 })
  for (let i = 0; i < addedCount; i++) await startJoin(cluster)
  await untilActive(
    cluster,
    cluster.simulated.brokers.map(({ id }) => id),
  )
  await eventually(async () => {
    const response = await fetch(`${cluster.simulated.brokers[0]!.url}/status`)
    expect(((await response.json()) as { metadata: { voters: number[] } }).metadata.voters).toHaveLength(3)
  }, LIMIT_MS)
  load = await BackgroundLoad.start(cluster.api, 'kept', { lanes: 0 })
  for (let i = 0; i < 6; i++) await load.publish({})
}

/** @param seeds for each broker, the port of another one, if it is told any */
async function restartAt(
  ports: readonly number[],
  seeds: readonly (number | undefined)[] = [],
): Promise<void> {
  const { brokers, services } = cluster.simulated
  for (const service of services.toReversed()) await service.stop()
  for (const { env } of services) env['SLUICE_BROKERS'] = at(ports.at(-1)!)
  const bootstrap = ports.slice(0, bootstrapCount).map((port, i) => `${i + 1}=${at(port)}`)
  for (const [i, { env }] of brokers.entries()) {
    env['BROKER_PORT'] = String(ports[i])
    env['SLUICE_BROKERS'] = seeds[i] === undefined ? '' : at(seeds[i])
    if (i < bootstrapCount) env['SLUICE_BOOTSTRAP_BROKERS'] = bootstrap.join()
  }
  for (const service of services) service.start()
}

async function expectServiceAt(ports: readonly number[]): Promise<void> {
  const startedAt = performance.now()
  for (const port of ports)
    await eventually(
      async () => expect((await fetch(`http://${at(port)}/health/ready`)).ok).toBe(true),
      LIMIT_MS,
    )
  await eventually(async () => expect((await brokerRows(cluster)).map(({ port }) => port)).toEqual(ports))
  for (let i = 0; i < 6; i++) await load.publish({})
  expect(performance.now() - startedAt).toBeLessThan(RETURN_MS)
}

test('a grown cluster returns at new addresses if its brokers are told of each other, and otherwise says so', async () => {
  await startCluster(1, 2)
  await restartAt([7011, 7012, 7013])
  for (const broker of cluster.simulated.brokers)
    await eventually(
      () => expect(cluster.logOf(broker)).toMatch(/7002.*--join.*SLUICE_BROKERS|7001.*--join/),
      LIMIT_MS,
    )

  await restartAt([7011, 7012, 7013], [undefined, 7011, 7011])
  await expectServiceAt([7011, 7012, 7013])
  await restartAt([7021, 7022, 7023], [7022, 7023, undefined])
  await expectServiceAt([7021, 7022, 7023])
  await restartAt([7021, 7022, 7023])
  await expectServiceAt([7021, 7022, 7023])
  expect(await checkLoad(load)).toMatchObject({ faults: [], storedCount: 24 })
})

test("brokers that take each other's addresses need to be told nothing", async () => {
  await startCluster(1, 2)
  for (const ports of [
    [7002, 7003, 7001],
    [7003, 7002, 7001],
    [7011, 7003, 7002],
  ]) {
    await restartAt(ports)
    await expectServiceAt(ports)
  }
  expect(await checkLoad(load)).toMatchObject({ faults: [], storedCount: 24 })
})

test('bootstrap members and an added broker return once their shared settings have the new addresses', async () => {
  await startCluster(3, 1)
  for (const ports of [
    [7011, 7012, 7013, 7014],
    [7012, 7013, 7014, 7011],
  ]) {
    await restartAt(
      ports,
      ports.map(() => ports[0]),
    )
    await expectServiceAt(ports)
  }
  expect(await checkLoad(load)).toMatchObject({ faults: [], storedCount: 18 })
})
