import { expect, test } from '@jest/globals'
import { eventually, until } from '@sluice/foundation/testing'
import { checkLoad } from '../../../src/checks/load.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import { cluster, onCleanup, useCluster } from '../fixture.js'

const PARTITIONS = 6
const DEAD_AFTER_MS = 3000

interface BrokerRow {
  readonly broker_id: number
  readonly status: string
  readonly replicas: number
}

useCluster({
  brokers: 4,
  env: { ...FAULT_SETTINGS, SLUICE_DEAD_AFTER_MS: String(DEAD_AFTER_MS) },
})

test("a dead broker's replicas are rebuilt on others, and it drops them when it returns", async () => {
  await cluster.api.must('POST', '/topics', { topic_name: 'rebuild', partitions: PARTITIONS })
  const load = await BackgroundLoad.start(cluster.api, 'rebuild', { paceMs: 80 })
  onCleanup(() => load.stop())
  const brokers = async (): Promise<BrokerRow[]> =>
    (await cluster.api.must('GET', '/brokers'))['brokers'] as BrokerRow[]
  await load.progress(100)
  const victim = (await brokers()).find(({ broker_id: id, replicas }) => id > 1 && replicas > 0)!.broker_id
  const dying = cluster.processes().find(({ kind, id }) => kind === 'broker' && id === victim)!

  let rows: BrokerRow[] = []
  let plan: Record<string, unknown> = {}
  await cluster.whileDown(dying, () =>
    until(
      async () => {
        rows = await brokers()
        plan = (await cluster.api.get('/rebalance')).body
        return rows.find((row) => row.broker_id === victim)?.replicas === 0 && plan['state'] === 'done'
      },
      60_000,
      () => `not rebuilt: ${JSON.stringify(rows)} ${JSON.stringify(plan)}`,
    ),
  )
  expect(plan).toMatchObject({ reason: 'broker-dead', broker_id: victim })
  expect(rows.find((row) => row.broker_id === victim)).toMatchObject({ status: 'dead' })
  expect(rows.reduce((sum, row) => sum + row.replicas, 0)).toBe(PARTITIONS * 3)

  await until(
    async () => (await brokers()).find((row) => row.broker_id === victim)?.status === 'alive',
    60_000,
    () => 'the broker does not return',
  )
  await eventually(() => expect([...cluster.storedMessages(victim, 'rebuild').keys()]).toEqual([]), 60_000)
  expect((await checkLoad(load)).faults).toEqual([])
})
