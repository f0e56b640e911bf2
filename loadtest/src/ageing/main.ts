import { execFileSync } from 'node:child_process'
import { AgeingCluster, type LocalCluster } from '@sluice/e2e'
import { Closers, delay, median, messageOf } from '@sluice/foundation'
import { Command } from 'commander'
import { parseWhole } from '../behind/options.js'
import { processorMs } from '../cpu-meter.js'
import { interruptionSignal } from '../interruption.js'
import { residentMb } from '../storage/cluster.js'

const ROUND_SIZE = 32
const CHURN_FACTOR = 10
const GROWTH_MAX = 1.5
/** The wait for slices to be reclaimed, and for PostgreSQL's autovacuum and V8's garbage collector. */
const SETTLE_MS = 60_000
const IDLE_MS = 20_000
const RESTARTS = 3

const { rounds } = new Command('loadtest:ageing')
  .description(
    `Churns a cluster's clients, groups, topics, keys, schedules and messages, measures it, and measures it again after ${CHURN_FACTOR} times the churn. Then it replaces a broker, backs up and restores. Exits with 1 if data is wrong, or if a cost grew more than ${GROWTH_MAX} times.`,
  )
  .option('--rounds <number>', 'rounds of churn before the first measurement', parseWhole(1, 1000), 2)
  .parse()
  .opts<{ readonly rounds: number }>()
const signal = interruptionSignal()
const closers = new Closers()
try {
  const cluster = await AgeingCluster.start(closers)
  const young = await age(cluster, rounds)
  const old = await age(cluster, rounds * CHURN_FACTOR)
  for (const [name, before] of Object.entries(young)) {
    const growth = old[name]! / before
    process.stdout.write(
      `${name}: ${before.toFixed(1)}, then ${old[name]!.toFixed(1)} (${growth.toFixed(2)} times)\n`,
    )
    if (growth > GROWTH_MAX) process.exitCode = 1
  }
  await cluster.replaceBroker()
  await cluster.expectLiveData()
  await cluster.restoreFromBackup()
  await cluster.expectLiveData()
  process.stdout.write('The live data is intact after a broker replacement and a restore.\n')
} catch (error) {
  process.stderr.write(`The benchmark was aborted: ${messageOf(error)}\n`)
  process.exitCode = 1
} finally {
  await closers.closeAll()
}
// After an abort, Kafka clients would keep reconnecting.
process.exit()

/** Churns the cluster, and returns what it costs afterwards. Memory and CPU time are measured before it restarts. */
async function age(cluster: AgeingCluster, roundCount: number): Promise<Readonly<Record<string, number>>> {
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
