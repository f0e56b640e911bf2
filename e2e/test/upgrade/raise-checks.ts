import { expect } from '@jest/globals'
import { sluice } from '../../src/harness/command.js'
import { currentBuild } from '../../src/harness/mixed/build.js'
import type { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import type { MixedLoad } from '../../src/workload/mixed-load.js'
import { allInDatabases, incompleteTables, ledBy, movesOn, TOPIC } from './mixed-checks.js'

/** What the metadata leader logs when it has raised a held cluster. */
export const RAISED = 'raised the feature level of data from an earlier version'

export async function killAll(cluster: MixedCluster): Promise<void> {
  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
}

export async function levelOf({ api }: MixedCluster): Promise<unknown> {
  return (await api.must('GET', '/settings'))['feature_level']
}

/** Counts the load's messages in a broker's database. */
export async function storedCount(cluster: MixedCluster, brokerId: number): Promise<number> {
  const text = `SELECT count(*) FROM messages WHERE topic = '${TOPIC}'`
  const [row] = await cluster.query<{ count: string }>(brokerId, text)
  return Number(row!.count)
}

/** Ends the load, and checks that each acknowledged message was delivered once, and that all replicas are equal. */
export async function expectWhole(cluster: MixedCluster, busy: MixedLoad): Promise<void> {
  await movesOn(busy, await ledBy(cluster, busy, currentBuild()))
  expect(await busy.finish()).toEqual([])
  expect(busy.delivered).toEqual([busy.acknowledged, busy.acknowledged])
  await allInDatabases(cluster, busy)
  expect(await incompleteTables(cluster, 1)).toEqual([])
  const addresses = cluster.brokers.map(({ plan }) => `127.0.0.1:${plan.port}`)
  const { output } = await sluice(['verify', '--broker', ...addresses], cluster.dataDirectory)
  expect(output).toMatch(/metadata +- +1, 2, 3 +same/)
  expect(output).not.toMatch(/DIFFERENT|DAMAGED|repaired/)
}
