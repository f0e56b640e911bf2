import { until } from '@sluice/foundation/testing'
import { Command } from 'commander'
import { checkLoad } from '../checks/load.js'
import type { Cluster, StartCluster } from '../harness/cluster.js'
import { LocalCluster } from '../harness/local-cluster.js'
import { BackgroundLoad } from '../workload/background-load.js'
import { conclude, parseCount } from './command-line.js'

export interface LossRun {
  readonly acks: 'leader' | 'quorum'
  readonly acknowledged: number
  /** The messages acknowledged with `"durability": "leader"`. Only these may be lost. */
  readonly leaderOnly: number
  readonly lost: number
  readonly faults: readonly string[]
}

/** The number of acknowledgements to wait for before each kill, and after the last one. */
export const BETWEEN_KILLS = 100
const LIMIT_MS = 60_000

export const leaderLossCommand = new Command('leader-loss')
  .description('kill leaders under load, and count the lost messages with acks: leader and acks: quorum')
  .option('--kills <count>', 'number of kills for each setting', parseCount, 5)
  .action(async (flags: { kills: number }) => {
    const runs = await runLeaderLoss(LocalCluster.start, flags)
    for (const { acks, acknowledged, leaderOnly, lost } of runs)
      console.log(
        `acks ${acks}: ${acknowledged} messages acknowledged (${leaderOnly} by the leader only), ${lost} lost`,
      )
    conclude(runs.flatMap(({ faults }) => faults))
  })

export async function runLeaderLoss(
  startCluster: StartCluster,
  { kills }: { readonly kills: number },
): Promise<readonly LossRun[]> {
  const cluster = await startCluster({ env: { SLUICE_READ_MANAGER_COUNT: '1' } })
  try {
    return [await killLeaders(cluster, 'leader', kills), await killLeaders(cluster, 'quorum', kills)]
  } finally {
    await cluster.destroy()
  }
}

async function killLeaders(cluster: Cluster, acks: LossRun['acks'], kills: number): Promise<LossRun> {
  const topic = `acks-${acks}`
  await cluster.api.must('POST', '/topics', { name: topic, partitions: 1, acks })
  const load = await BackgroundLoad.start(cluster.api, topic)
  const areAllUp = (): boolean => cluster.processes().filter(({ kind }) => kind === 'broker').length === 3
  try {
    await load.progress(BETWEEN_KILLS)
    for (let kill = 0; kill < kills; kill++) {
      await until(areAllUp, LIMIT_MS, () => 'a broker was not restarted')
      cluster.kill(await cluster.leaderOf(`${topic}.1`))
      await load.progress(BETWEEN_KILLS)
    }
  } finally {
    await load.stop()
  }
  const acknowledged = load.count
  // Once a majority has stored this marker, it also has every earlier message that survived.
  await load.publish({ acks: 'quorum' })
  const { faults, lostCount } = await checkLoad(load, acks)
  const leaderOnly = load.sent.filter((message) => message.acknowledged?.isLeaderOnly === true).length
  return { acks, acknowledged, leaderOnly, lost: lostCount, faults }
}
