import { delay, type Random, SeededRandom, stopSignal } from '@sluice/foundation'
import { Command } from 'commander'
import { BurstPacer } from '../workload/pacer.js'
import { ChaosRun } from './chaos/chaos-run.js'
import { exitSoon } from './chaos/command.js'
import { RECOVERY_LIMIT_MS } from './chaos/episode.js'
import type { Fault } from './chaos/fault.js'
import { FaultWorker, type Heal } from './chaos/fault-worker.js'
import { RealCluster } from './chaos/real-cluster.js'
import type { Episode } from './chaos/schedule.js'
import { FULL_MIX } from './chaos/workload-mix.js'
import { conclude, parseBrokers, parseCount, parseDuration, parsePositive, say } from './command-line.js'

interface Flags {
  readonly rounds: number
  readonly minutes?: number
  readonly seed: number
  readonly brokers: number
  readonly syncMs: number
}

const CUTS = ['cut-incoming', 'cut-outgoing', 'cut-both', undefined] as const
/** Long enough for a cut to outlast the brokers' start in some rounds. */
const CUT_MS_MAX = 6000
const POWER_LOSS_SHARE = 0.25
const QUIET_MS_MAX = 2000

export const restartsCommand = new Command('restarts')
  .description('kill all brokers repeatedly, with slow fsyncs and cut links, and expect leaders each time')
  .option('--rounds <count>', 'how often to kill all brokers', parsePositive, 10)
  .option('--minutes <number>', 'start no round after this time (default: no limit)', parseDuration)
  .option('--seed <number>', 'seed of the faults', parseCount, 1)
  .option('--brokers <count>', '3 or 5', parseBrokers, 3)
  .option('--sync-ms <number>', 'the longest delay that a round adds to each fsync', parseCount, 1500)
  .action((flags: Flags) => run(flags).finally(exitSoon))

async function run(flags: Flags): Promise<void> {
  const { brokers, seed, minutes = Infinity } = flags
  const stop = stopSignal(process).signal
  const cluster = await RealCluster.start({
    brokers,
    random: new SeededRandom(seed + 1),
    hasSmallDisk: false,
    mutant: '',
    // Otherwise the supervisor's backoff would take most of the time.
    env: { SLUICE_RESTART_DELAY_MS: '10' },
  })
  try {
    const random = new SeededRandom(seed)
    const { violations, spans } = await new ChaosRun({
      cluster,
      worker: new RestartWorker(cluster, flags.syncMs),
      limitMs: RECOVERY_LIMIT_MS,
      episodes: Array.from({ length: flags.rounds }, () => planRound(cluster.brokerIds, random)),
      durationMs: minutes * 60_000,
      mix: { ...FULL_MIX, clients: ['orders', 'any'], paddingLength: 8000 },
      pacer: new BurstPacer(new SeededRandom(seed + 2)),
      random: new SeededRandom(seed + 3),
      say,
      stop,
    }).run()
    const slowestMs = Math.max(0, ...spans.map(({ healedMs, wholeMs }) => wholeMs - healedMs))
    say(
      `${spans.length} rounds, ${spans.length * brokers} broker restarts; the slowest took ${(slowestMs / 1000).toFixed(1)} s`,
    )
    conclude(violations.map(({ check, detail }) => `${check}: ${detail}`))
  } finally {
    await cluster.destroy()
  }
}

function planRound(brokerIds: readonly number[], random: Random): Episode {
  const kind = random.next() < POWER_LOSS_SHARE ? 'power-loss' : 'kill-all'
  const faults: Fault[] = [{ kind, targets: brokerIds, seed: random.below(2 ** 31) }]
  const cut = CUTS[random.below(CUTS.length)]
  const targets = [brokerIds[random.below(brokerIds.length)]!]
  if (cut !== undefined) faults.push({ kind: cut, targets, seed: random.below(2 ** 31) })
  return { faults, holdMs: 0, quietMs: random.below(QUIET_MS_MAX) }
}

/** Lets faults last into the election: the disks stay slow until the next round, and a cut heals late. */
class RestartWorker extends FaultWorker {
  readonly #cluster: RealCluster
  readonly #syncMsMax: number

  constructor(cluster: RealCluster, syncMsMax: number) {
    super(cluster, say)
    this.#cluster = cluster
    this.#syncMsMax = syncMsMax
  }

  override async apply(fault: Fault): Promise<Heal> {
    const random = new SeededRandom(fault.seed)
    const heal = await super.apply(fault)
    if (fault.kind.startsWith('cut-')) return () => delay(random.below(CUT_MS_MAX)).then(heal)
    // Short delays are the most frequent, because long ones make a round slow.
    const roundMs = this.#syncMsMax * random.next() ** 3
    const delaysMs = fault.targets.map(() => Math.round(roundMs * (1 - random.next() / 2)))
    for (const [i, id] of fault.targets.entries()) this.#cluster.delaySyncs(id, delaysMs[i]!)
    say(`each fsync takes ${delaysMs.join(', ')} ms longer`)
    return heal
  }
}
