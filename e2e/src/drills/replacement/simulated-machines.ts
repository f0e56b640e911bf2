import { Sluice } from '@sluice/client'
import { SimulatedCluster } from '../../simulation/simulated-cluster.js'
import type { World } from '../../simulation/world/world.js'
import type { BrokerStatus, Machines } from './machines.js'

export async function simulatedMachines(world: World): Promise<Machines> {
  const cluster = await SimulatedCluster.start(world, {
    readManagers: 1,
    separateHosts: true,
    env: { SLUICE_LOG_LEVEL: 'warn' },
  })
  return {
    urls: [cluster.url],
    key: undefined,
    async statusOf(brokerId) {
      const response = await fetch(`${cluster.brokers[brokerId - 1]!.url}/status`)
      return (await response.json()) as BrokerStatus
    },
    killFirst() {
      cluster.brokers[0]!.kill()
      return Promise.resolve()
    },
    async joinFourth() {
      const host = '127.0.0.4'
      const { port } = await cluster.newBroker({ BROKER_ADVERTISED_HOST: host })
      const sluice = new Sluice(cluster.url)
      await sluice.request('POST', '/broker', { host, port }).finally(() => sluice.close())
    },
  }
}
