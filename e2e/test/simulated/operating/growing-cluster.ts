import { expect } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import type { SupervisedCluster } from '../../../src/simulation/supervised-cluster.js'

export const LIMIT_MS = 90_000

interface BrokerRow {
  readonly broker_id: number
  readonly port: number
  readonly state: string
  readonly replicas: number
}

export async function brokerRows({ api }: SupervisedCluster): Promise<readonly BrokerRow[]> {
  return (await api.must('GET', '/brokers'))['brokers'] as BrokerRow[]
}

/** Resolves once the new broker is registered, which is before its join is complete. */
export async function startJoin(cluster: SupervisedCluster): Promise<SimulatedBroker> {
  const broker = await cluster.startExtraBroker()
  await cluster.api.must('POST', '/broker', { port: broker.port })
  return broker
}

/** Waits until the cluster consists of these brokers, and all have completed their join. */
export async function untilActive(cluster: SupervisedCluster, ids: readonly number[]): Promise<void> {
  const active = ids.map((id) => ({ broker_id: id, state: 'active' }))
  await eventually(async () => expect(await brokerRows(cluster)).toMatchObject(active), LIMIT_MS)
}
