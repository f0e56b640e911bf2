import { RUNNING_LEVELS } from '@sluice/metadata'
import type { World } from '../../simulation/world/world.js'
import { BurstPacer } from '../../workload/pacer.js'
import { LOW_LIMITS } from '../chaos/chaos-cluster.js'
import { ChaosRun } from '../chaos/chaos-run.js'
import { MUTANT_LIMIT_MS, RECOVERY_LIMIT_MS } from '../chaos/episode.js'
import { ALL_FAULT_KINDS, type FaultKind, parseFaultKinds } from '../chaos/fault.js'
import { SimulatedChaosCluster } from '../chaos/simulated/cluster.js'
import { SimulatedFaultWorker } from '../chaos/simulated/fault-worker.js'
import { planSimulatedEpisodes } from '../chaos/simulated/schedule.js'
import { drawMix, type WorkloadMix } from '../chaos/workload-mix.js'
import { checkProgress } from '../progress/trial.js'
import type { Scenario, ScenarioContext, ScenarioResult } from '../simulate/scenario.js'
import { BackupOperator } from './backup-operator.js'

const KIB = 1024
const MIB = 1024 * KIB
const BROKER_COUNTS = [3, 3, 3, 5]
const FIRST_LEVELS = [RUNNING_LEVELS.max, RUNNING_LEVELS.min]
/** Every nth seed also has jobs with their own options, and ends with the check of progress. None of them is the recorded seed of a mutant. */
const JOB_OPTIONS_EVERY = 7
const KINDS_AT_HIGHEST_LEVEL = ALL_FAULT_KINDS.filter((kind) => kind !== 'level-raised')
/** Each seed draws one value of each setting. A light load must reach the low ones. */
const SETTINGS = {
  SLUICE_PARTITION_MESSAGES_MAX: [150, 100_000],
  BROKER_LOG_BYTES: [MIB, 2048 * MIB],
  BROKER_LOG_CACHE_BYTES: [MIB, 32 * MIB],
  BROKER_RECENT_BYTES: [KIB, 16 * KIB, 32 * MIB],
  BROKER_READ_CACHE_BYTES: [16 * KIB, 32 * MIB],
  BROKER_UNMATERIALISED_MEMORY_BYTES: [KIB, 16 * KIB, 32 * MIB],
  SLUICE_PRODUCE_TIMEOUT_MS: [2000, 10_000],
  SLUICE_CONSUME_TIMEOUT_MS: [2000, 10_000],
}

/**
 * The chaos run, with settings, clients and a feature level that the seed draws.
 *
 * Half of the seeds start at the feature level of the previous release, which a fault then raises.
 */
export const chaos: Scenario = (world, context) =>
  runChaos(world, context, chaosMix(world, context), ALL_FAULT_KINDS)

/** The chaos run with the transactional clients, at the highest feature level. */
export const transactions: Scenario = (world, context) =>
  runChaos(world, context, transactionMix(world), KINDS_AT_HIGHEST_LEVEL)

/** The same with online backups, each of which is restored at the end. */
export const backups: Scenario = (world, context) =>
  runChaos(world, context, transactionMix(world), KINDS_AT_HIGHEST_LEVEL, { takesBackups: true })

function chaosMix({ random }: World, { seed }: ScenarioContext): WorkloadMix {
  const mix = drawMix(random)
  return (seed + 1) % JOB_OPTIONS_EVERY === 0 ? { ...mix, clients: [...mix.clients, 'urgent'] } : mix
}

function transactionMix({ random }: World): WorkloadMix {
  return { ...drawMix(random), clients: ['transactions'], hasLongTransactions: true }
}

/**
 * Returns the feature level at which a run starts, and whether the run raises it.
 * @param drawnLevel undefined if the run's faults do not include `level-raised`
 */
function planLevel(
  { faults, featureLevel: chosen }: ScenarioContext,
  drawnLevel: number | undefined,
): { readonly featureLevel: number; readonly raisesLevel: boolean } {
  if (drawnLevel === undefined || (chosen !== undefined && faults === ''))
    return { featureLevel: chosen ?? RUNNING_LEVELS.max, raisesLevel: false }
  // A run that names the fault must start below the highest level.
  const featureLevel = chosen ?? (faults === '' ? drawnLevel : RUNNING_LEVELS.min)
  return { featureLevel, raisesLevel: featureLevel < RUNNING_LEVELS.max }
}

async function runChaos(
  world: World,
  context: ScenarioContext,
  mix: WorkloadMix,
  possibleKinds: readonly FaultKind[],
  { takesBackups = false } = {},
): Promise<ScenarioResult> {
  const { episodes: count, faults, mutant, say, keepLogs } = context
  const draw = (values: readonly number[]): number => values[world.random.below(values.length)]!
  const kinds = parseFaultKinds(faults, possibleKinds)
  const env = Object.fromEntries(
    Object.entries(SETTINGS).map(([name, values]) => [name, String(draw(values))]),
  )
  const { featureLevel, raisesLevel } = planLevel(
    context,
    kinds.includes('level-raised') ? draw(FIRST_LEVELS) : undefined,
  )
  const brokers = context.brokers ?? draw(BROKER_COUNTS)
  const options = { brokers, featureLevel, env: { ...LOW_LIMITS, ...env } }
  say(JSON.stringify({ ...options, ...mix }))
  const episodes = planSimulatedEpisodes({
    random: world.newRandom(),
    brokerCount: brokers,
    kinds,
    count,
    raisesLevel,
  })
  const cluster = await SimulatedChaosCluster.start(world, options)
  keepLogs(cluster)
  const worker = new SimulatedFaultWorker(world, cluster, say)
  const pacer = new BurstPacer(world.newRandom())
  const { kafkaBrokers } = cluster
  const operator = takesBackups
    ? new BackupOperator({
        backups: cluster.openBackups(),
        kafkaBrokers,
        pacer,
        random: world.newRandom(),
        say,
      })
    : undefined
  const { violations, spans, history } = await new ChaosRun({
    cluster,
    worker,
    limitMs: mutant === undefined ? RECOVERY_LIMIT_MS : MUTANT_LIMIT_MS,
    episodes,
    durationMs: Infinity,
    mix,
    pacer,
    random: world.newRandom(),
    say,
  }).run()
  say(`checked ${history.sent.length} messages and ${history.transactions?.sent.length ?? 0} transactions`)
  const restored = (await operator?.check(history.transactions!.sent)) ?? []
  const checksProgress = violations.length === 0 && mix.clients.includes('urgent')
  const starved = checksProgress
    ? await checkProgress(world, `http://127.0.0.1:${cluster.ports[0]}`, context)
    : []
  return {
    violations: [...cluster.checkExits(), ...violations, ...restored, ...starved],
    episodes: spans.length,
  }
}
