import { expect, test } from '@jest/globals'
import { eventually, until } from '@sluice/foundation/testing'
import { checkLoad } from '../../../src/checks/load.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import { sluice } from '../command.js'
import { cluster, onCleanup, useClusterPerTest } from '../fixture.js'

const PARTITIONS = 9
/** The number of leadership checks during maintenance. Preferred leaders are restored once per second. */
const LOOKS = 20

interface BrokerRow {
  readonly broker_id: number
  readonly state: string
  readonly replicas: number
  readonly preferred: number
  readonly leads: number | null
  readonly leads_metadata: boolean | null
}

const startCluster = useClusterPerTest({ env: FAULT_SETTINGS })

test('a broker leads nothing during maintenance, even after a restart, and regains its leaderships afterwards', async () => {
  await startCluster()
  const { api } = cluster
  await api.must('POST', '/topics', { topic_name: 'kept', partitions: PARTITIONS })
  const load = await BackgroundLoad.start(api, 'kept', { paceMs: 50 })
  onCleanup(() => load.stop())
  const row = async (): Promise<BrokerRow> => {
    const rows = (await api.must('GET', '/brokers'))['brokers'] as BrokerRow[]
    return rows.find(({ broker_id: id }) => id === 2)!
  }
  const leads = (count: number): Promise<void> =>
    until(
      async () => (await row()).leads === count,
      60_000,
      () => `broker 2 does not come to lead ${count} partitions`,
    )
  const before = await row()
  expect(before.preferred).toBe(3)
  await leads(before.preferred)

  await api.must('POST', '/broker/2/maintenance')
  await leads(0)
  // No leadership returns, neither automatically nor when the broker is restarted, as for an upgrade.
  for (let look = 0; look < LOOKS; look++) {
    expect(await row()).toMatchObject({ state: 'maintenance', leads: 0 })
    const seen = load.count
    await until(
      () => load.count >= seen + 10,
      60_000,
      () => 'nothing is produced',
    )
  }
  const killed = cluster.process('broker', 1)
  cluster.kill(killed)
  await until(
    async () => cluster.process('broker', 1).pid !== killed.pid && (await row()).leads !== null,
    60_000,
    () => 'broker 2 does not come back',
  )
  for (let look = 0; look < LOOKS; look++) expect((await row()).leads).toBe(0)
  // It keeps its replicas, but receives no new ones.
  await expect(api.must('POST', '/topics', { topic_name: 'new', partitions: 3 })).resolves.toBeDefined()
  expect(await row()).toMatchObject({ replicas: before.replicas, preferred: before.preferred })

  await api.must('POST', '/broker/2/maintenance', { enabled: false })
  await leads(before.preferred)
  expect((await checkLoad(load)).faults).toEqual([])
})

test('the metadata leader hands over every leadership for maintenance', async () => {
  await startCluster()
  const { api } = cluster
  await api.must('POST', '/topics', { topic_name: 'kept', partitions: PARTITIONS })
  const rows = async (): Promise<BrokerRow[]> => (await api.must('GET', '/brokers'))['brokers'] as BrokerRow[]
  const leaderIds = async (): Promise<number[]> =>
    (await rows()).filter(({ leads_metadata: leads }) => leads === true).map(({ broker_id: id }) => id)
  const [id] = await leaderIds()
  await api.must('POST', `/broker/${id!}/maintenance`)
  await eventually(async () => {
    const all = await rows()
    expect(all).toContainEqual(expect.objectContaining({ broker_id: id, leads: 0, leads_metadata: false }))
    // `sluice broker maintenance --wait` relies on this sum.
    expect(all.reduce((sum, { preferred, leads }) => sum + preferred - leads!, 0)).toBe(0)
    expect(await leaderIds()).toHaveLength(1)
  }, 10_000)
})

test('the command warns that a broker must not be stopped while another is down', async () => {
  await startCluster()
  await cluster.api.must('POST', '/topics', { topic_name: 'kept', partitions: PARTITIONS })
  const begin = (id: string) => sluice(['broker', 'maintenance', id, '--wait', '1m'], cluster)
  expect(await begin('2')).toEqual({ code: 0, output: 'Broker 2 has transferred its leaderships.\n' })
  cluster.simulated.brokers[1]!.kill()
  expect(await begin('3')).toEqual({
    code: 0,
    output: expect.stringMatching(/not safe to stop broker 3 while broker 2 \(.*\) is down/),
  })
})
