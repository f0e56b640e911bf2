import { expect, test } from '@jest/globals'
import type { ResponseOf } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { checkLoad } from '../../../src/checks/load.js'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import { cluster, connect, onCleanup, sluice, useClusterPerTest } from '../fixture.js'
import { LIMIT_MS, startJoin, untilActive } from './growing-cluster.js'

const PARTITIONS = 40
const MESSAGES = 400
const ACKED = 150

const startCluster = useClusterPerTest({ brokers: 1, env: { SLUICE_READ_MANAGER_COUNT: '1' } })

test('a restored broker grows to three, which continue without it', async () => {
  await startCluster()
  await sluice.createTopic('orders', { partitions: PARTITIONS })
  const values = Array.from({ length: MESSAGES }, (_, n) => `order ${n}`)
  await sluice.publishAll(
    'orders',
    values.map((value) => ({ key: value, value })),
  )
  await sluice.publish('orders', 'delayed', { delayMs: 3_600_000, scheduleId: 'later' })
  const processed: string[] = []
  for await (const message of sluice.subscribe('orders', { group: 'billing' })) {
    message.ack()
    if (processed.push(message.text) === ACKED) break
  }
  await sluice.close()
  await delay(5000)
  const stored = cluster.storedMessages(1, 'orders')
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  await backups.restore(await backups.take())

  const client = connect()
  await client.createTopic('live', { partitions: 3 })
  const load = await BackgroundLoad.start(cluster.api, 'live', { lanes: 2, paceMs: 250 })
  onCleanup(() => load.stop())
  await startJoin(cluster)
  await untilActive(cluster, [1, 2])
  await startJoin(cluster)
  await untilActive(cluster, [1, 2, 3])
  await eventually(async () => {
    const sizes = [...(await cluster.replicas()).values()].map(({ length }) => length)
    expect(new Set(sizes)).toEqual(new Set([3]))
    expect((await client.request('GET', '/overview')) as ResponseOf<'getOverview'>).toMatchObject({
      problems: [],
    })
  }, LIMIT_MS)
  expect(stored.size).toBe(PARTITIONS)
  for (const id of [1, 2, 3]) expect(cluster.storedMessages(id, 'orders')).toEqual(stored)

  cluster.simulated.brokers[0]!.kill()
  await delay(10_000)
  for await (const message of client.subscribe('orders', { group: 'billing' })) {
    message.ack()
    if (processed.push(message.text) === MESSAGES) break
  }
  expect(processed.toSorted()).toEqual(values.toSorted())
  expect(await client.cancel('orders', 'later')).toBe(true)
  expect((await checkLoad(load)).faults).toEqual([])
})
