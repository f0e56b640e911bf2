import type { RecoveryView } from '@sluice/contracts'
import { delay, type Random } from '@sluice/foundation'
import { type Period, RESUME_MS, STALL_MS } from '../../../checks/service.js'
import { SimulatedMachine } from '../../../simulation/simulated-machine.js'
import type { Violation } from '../../../workload/history.js'
import { missingCopies } from '../../chaos/redundancy.js'
import { shuffled } from '../../chaos/schedule.js'
import type { Scenario } from '../../simulate/scenario.js'
import { checkExits, startCluster } from '../cluster-scenario.js'
import { ADMIN_KEY, Clients } from './clients.js'
import { MACHINE_FAULTS, parseMachineFaults } from './machine-faults.js'

const MACHINES = 3
const CLUSTER_SECRET = 'the-cluster-secret-of-a-simulated-cluster'
const WARM_UP_MS = 3000
/** Long enough for a median of each partition's latency. */
const MEASURE_MS = 10_000
const CONFIRM_MS = 40_000
const REPAIR_LIMIT_MS = 45_000
/** A disk that has relapsed often stays impaired for eight minutes. */
const IMPAIRED_LIMIT_MS = 600_000
/** Smaller than a topic, so that new consumers read from the databases. */
const CACHE_BYTES = String(16 * 1024)

interface Stage {
  readonly machines: readonly SimulatedMachine[]
  readonly clients: Clients
  readonly usual: Period
  readonly random: Random
  readonly say: (text: string) => void
}

/** One of three machines has one fault at a time, or two share a wrong time. Clients must be served while it lasts, and when it ends. */
export const degraded: Scenario = async (world, context) => {
  const { random } = world
  const cluster = await startCluster(world, context, {
    brokers: MACHINES,
    writeManagers: MACHINES,
    readManagers: MACHINES,
    loadBalancers: MACHINES,
    discovery: true,
    separateHosts: true,
    kafka: true,
    env: {
      SLUICE_CLUSTER_SECRET: CLUSTER_SECRET,
      SLUICE_ADMIN_KEY: ADMIN_KEY,
      BROKER_RECENT_BYTES: '1024',
      BROKER_READ_CACHE_BYTES: CACHE_BYTES,
    },
  })
  const machines = cluster.brokers.map(({ id }) => new SimulatedMachine(cluster, id))
  const clients = await Clients.start(cluster, random)
  await delay(WARM_UP_MS)
  const usual = await pass(MEASURE_MS)
  const stage = { machines, clients, usual, random, say: context.say }
  const names = shuffled(parseMachineFaults(context.faults), random)
  const violations: Violation[] = []
  let episodes = 0
  for (; episodes < context.episodes && violations.length === 0; episodes++)
    violations.push(
      ...(await runEpisode(stage, names[episodes % names.length]!)),
      ...cluster.inconsistencies(),
    )
  return { violations: [...checkExits(cluster), ...violations], episodes }
}

async function runEpisode(stage: Stage, name: string): Promise<readonly Violation[]> {
  const { clients, random, say } = stage
  const { inject, lastsMs = RESUME_MS + MEASURE_MS } = MACHINE_FAULTS[name]!
  const [machine, ...peers] = shuffled(stage.machines, random) as [SimulatedMachine, ...SimulatedMachine[]]
  const labelled = (when: string, found: readonly Violation[]): readonly Violation[] =>
    found.map(({ check, detail }) => ({
      check,
      detail: `${when} ${name} on machine ${machine.id}: ${detail}`,
    }))

  // A fault of a machine that has not regained its leaderships would test little.
  const idle = await awaitViews(stage, IMPAIRED_LIMIT_MS, (views) =>
    leadsSome(views[machine.id - 1], clients.topics[0]!) ? [] : ['it has not regained its leaderships'],
  )
  if (idle.length > 0) return labelled('before', idle)

  say(`${name} on machine ${machine.id}, whose peers are ${peers.map(({ id }) => id).join(' and ')}`)
  const heal = await inject({ machine, peers, topics: clients.topics, random })
  say('the fault has begun')
  const beganMs = performance.now()
  const during = (await Promise.all([watchService(stage, lastsMs), clients.checkReplay()])).flat()
  during.push(...(await clients.checkExpiredKey(machine.url)))
  if (during.length > 0) return labelled('during', during)

  heal?.()
  say(heal === undefined ? 'waiting for the repair' : 'the fault has ended')
  const fromMs = heal === undefined ? beganMs : performance.now()
  if (heal !== undefined) await delay(RESUME_MS + STALL_MS)
  const goals = new Map<string, number>()
  const after = [...(await awaitViews(stage, REPAIR_LIMIT_MS, (views) => missingCopies(views, goals)))]
  after.push(...(await watchService(stage, 0, fromMs)), ...(await clients.checkReplay()))
  return labelled('after', after.length > 0 ? after : await clients.checkExpiries())
}

/** A few slow packets can raise the median of a short period, so a longer one has to confirm a slowdown. */
async function watchService(
  { clients, usual }: Stage,
  ms: number,
  fromMs = performance.now(),
): Promise<readonly Violation[]> {
  const found = clients.checkService({ ...(await pass(ms)), fromMs }, usual)
  if (found.length === 0 || found.some(({ check }) => check !== 'service-slow')) return found
  return clients.checkService({ ...(await pass(CONFIRM_MS)), fromMs }, usual)
}

/** Waits until `describe` finds nothing amiss in the brokers' reports. */
async function awaitViews(
  { machines }: Stage,
  limitMs: number,
  describe: (views: readonly (RecoveryView | undefined)[]) => readonly string[],
): Promise<readonly Violation[]> {
  const endMs = performance.now() + limitMs
  for (;;) {
    const [detail] = describe(await Promise.all(machines.map((machine) => machine.recoveryView())))
    if (detail === undefined) return []
    if (performance.now() > endMs) return [{ check: 'recovery', detail }]
    await delay(STALL_MS)
  }
}

function leadsSome(view: RecoveryView | undefined, topic: string): boolean {
  return (
    view?.groups.some(({ name, leader }) => name.startsWith(`${topic}.`) && leader === view.broker_id) ===
    true
  )
}

async function pass(ms: number): Promise<Period> {
  const fromMs = performance.now()
  await delay(ms)
  return { fromMs, toMs: performance.now() }
}
