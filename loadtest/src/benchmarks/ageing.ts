import { execFileSync } from 'node:child_process'
import { AgeingCluster, type LocalCluster } from '@sluice/e2e'
import { delay, median } from '@sluice/foundation'
import { processorMs } from '../cpu-meter.js'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'
import { residentMb } from '../storage/cluster.js'

const ROUND_SIZE = sized(32, 4)
const CHURN_FACTOR = sized(10, 1)
const GROWTH_MAX = 1.5
/** The wait for slices to be reclaimed, and for PostgreSQL's autovacuum and V8's garbage collector. */
const SETTLE_MS = sized(60_000, 0)
const IDLE_MS = sized(20_000, 100)
const RESTARTS = sized(3, 1)

export async function run(
  { rounds }: { readonly rounds: number },
  { closers, signal }: RunContext,
): Promise<boolean> {
  const cluster = await AgeingCluster.start(closers)
  const young = await age(cluster, rounds, signal)
  const old = await age(cluster, rounds * CHURN_FACTOR, signal)
  for (const [name, before] of Object.entries(young)) {
    const growth = old[name]! / before
    print(
      `${name}: ${before.toFixed(1)}, then ${old[name]!.toFixed(1)} (${growth.toFixed(2)} times, limit ${GROWTH_MAX})`,
    )
    reportGoal(growth <= GROWTH_MAX)
  }
  await cluster.replaceBroker()
  await cluster.expectLiveData()
  await cluster.restoreFromBackup()
  await cluster.expectLiveData()
  print('The live data is intact after a broker replacement and a restore.')
  return true
}

/** Churns the cluster, and returns what it costs afterwards. Memory and CPU time are measured before it restarts. */
async function age(
  cluster: AgeingCluster,
  roundCount: number,
  signal: AbortSignal,
): Promise<Readonly<Record<string, number>>> {
  for (let round = 0; round < roundCount; round++) {
    signal.throwIfAborted()
    await cluster.churn(ROUND_SIZE)
  }
  await cluster.expectNoLeftovers()
  await delay(SETTLE_MS, signal)
  const { local } = cluster
  const sum = (measure: (pid: number) => number): number =>
    local.processes().reduce((total, { pid }) => total + measure(pid), 0)
  const cpuMs = sum(processorMs)
  await delay(IDLE_MS, signal)
  const costs = {
    'idle CPU, % of a core': ((sum(processorMs) - cpuMs) / IDLE_MS) * 100,
    'memory, MB': sum(residentMb),
    'disk, MB': parseInt(execFileSync('du', ['-sm', local.dataDirectory], { encoding: 'utf8' }), 10),
    'restart, s': await restartSeconds(local),
  }
  await cluster.expectLiveData()
  return costs
}

async function restartSeconds(local: LocalCluster): Promise<number> {
  const seconds: number[] = []
  while (seconds.length < RESTARTS) {
    await local.down()
    const startedAt = performance.now()
    await local.up()
    seconds.push((performance.now() - startedAt) / 1000)
  }
  return median(seconds)
}
