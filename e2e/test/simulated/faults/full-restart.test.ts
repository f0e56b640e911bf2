import { rm } from 'node:fs/promises'
import { beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { poll } from '../../../src/drills/chaos/poll.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice } from '../command.js'
import { cluster, useCluster } from '../fixture.js'

const LIMIT_MS = 60_000
const NO_LEADER = 'Raft groups have no leader'

useCluster({ env: { SLUICE_READ_MANAGER_COUNT: '1' } })
beforeAll(async () => {
  await publish('before')
})

async function publish(text: string): Promise<void> {
  const client = new Sluice(cluster.simulated.url, { timeoutMs: LIMIT_MS })
  await client.publish('orders', text).finally(() => client.close())
}

function untilLogged(brokerId: number, text: string): Promise<void> {
  const { logs } = cluster.simulated.brokers[brokerId - 1]!
  const from = logs.length
  return poll(
    () => Promise.resolve(logs.slice(from).some((line) => line.includes(text))),
    LIMIT_MS,
    () => `broker ${brokerId} did not log "${text}"`,
  )
}

test('a cluster whose fsyncs take longer than an election timeout accepts messages after a full restart', async () => {
  const { brokers } = cluster.simulated
  for (const broker of brokers) {
    broker.disk.latencyMs = 1500
    cluster.kill(broker)
  }

  await expect(publish('slow')).resolves.toBeUndefined()

  for (const { disk } of brokers) disk.latencyMs = 1
})

test('a broker without a quorum logs whom it cannot hear, and logs when it has leaders again', async () => {
  const { network } = currentWorld()
  const heals = [2, 3].map((id) => network.impair(`broker-${id}`, 'broker-1', { isCut: true }))
  cluster.kill(cluster.simulated.brokers[0]!)

  await untilLogged(1, 'it receives no Raft messages from brokers 2, 3')

  for (const heal of heals) heal()
  await untilLogged(1, 'no Raft group is waiting for a leader any more')
  expect(cluster.logOf(cluster.simulated.brokers[1]!)).not.toContain('"cause":"no_quorum"')
})

test('when two brokers have lost their logs, doctor explains the missing leader without any manager', async () => {
  const { brokers, services } = cluster.simulated
  cluster.losePower()
  for (const { dataDirectory } of brokers.slice(1)) await rm(`${dataDirectory}/log`, { recursive: true })
  for (const service of services) service.start()
  await Promise.all(brokers.map(({ id }) => untilLogged(id, NO_LEADER)))

  const addresses = brokers.map(({ url }) => new URL(url).host)
  const { code, output } = await sluice(['doctor', '--broker', ...addresses], cluster)

  expect(code).toBe(1)
  expect(output).toMatch(/Broker 1 has known no leader of the metadata .* it hears brokers 2, 3, but neither/)
  expect(output).toMatch(
    /Broker 2 has known no leader of the metadata .* lost Raft state.* from broker 3\..*\[leader-missing\]\n.*sluice recover plan/,
  )
})
