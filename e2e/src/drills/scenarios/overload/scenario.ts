import { Sluice } from '@sluice/client'
import { delay, invariant } from '@sluice/foundation'
import type { Violation } from '../../../workload/history.js'
import { shuffled } from '../../chaos/schedule.js'
import type { Scenario } from '../../simulate/scenario.js'
import { checkExits, startCluster } from '../cluster-scenario.js'
import {
  checkOverload,
  checkRecovery,
  fits,
  IDLE_PERIOD_MS,
  type Measurement,
  OVERLOAD_FACTOR,
} from './checks.js'
import { awaitCalm, readLeaders } from './leaders.js'
import { Ledger } from './ledger.js'
import { type Load, LOADS, parseLoads, type Stage } from './loads.js'
import { Queues } from './queues.js'
import { countTraffic, describeRound, type Round, runRound, type Traffic, trafficSince } from './round.js'

export const DEFAULT_PARTITIONS = 2000
const STEP_MS = 2000
/** The requests in flight then take up to ten more seconds. */
const OVERLOAD_MS = 5000
const CALM_LIMIT_MS = 60_000
/** A burst of periodic work can slow one short round down. */
const RECOVERY_ROUNDS = 2
const QUIET_TOPIC = 'quiet'
const QUIET_PAUSE_MS = 100

interface Rig extends Stage {
  readonly traffic: Readonly<Traffic>
  readonly idle: Readonly<Traffic>
  readonly say: (text: string) => void
}

/**
 * Thousands of queues have a waiting worker each, and CPU time costs. Each episode doubles one kind of load for as long
 * as it fits, and then offers ten times as much.
 */
export const overload: Scenario = async (world, context) => {
  const traffic = countTraffic(world.network)
  const cluster = await startCluster(world, context, { readManagers: 1 })
  const admin = new Sluice(cluster.url)
  const ledger = new Ledger()
  const queues = new Queues(cluster.url, ledger, context.partitions ?? DEFAULT_PARTITIONS)
  await admin.createTopic(QUIET_TOPIC, { partitions: cluster.brokers.length })
  await queues.create(admin)
  queues.startWorkers(queues.names, IDLE_PERIOD_MS)
  await delay(IDLE_PERIOD_MS)
  const before = { ...traffic }
  await delay(IDLE_PERIOD_MS)
  const idle = trafficSince(before, traffic)
  for (const service of cluster.services) service.limitCpu(1)

  const names = shuffled(parseLoads(context.faults), world.random)
  const violations: Violation[] = []
  let episodes = 0
  for (; episodes < context.episodes && violations.length === 0; episodes++) {
    const name = names[episodes % names.length]!
    const say = (text: string): void => context.say(`${name}: ${text}`)
    const found = await runEpisode({ world, cluster, admin, ledger, queues, traffic, idle, say }, name)
    violations.push(
      ...found.map(({ check, detail }) => ({ check, detail: `${name}: ${detail}` })),
      ...cluster.inconsistencies(),
    )
  }
  for (const service of cluster.services) service.limitCpu(0)
  return { violations: [...checkExits(cluster), ...violations], episodes }
}

async function runEpisode(rig: Rig, name: string): Promise<readonly Violation[]> {
  const { cluster, admin, ledger } = rig
  const load = await LOADS[name]!(rig)
  invariant(await awaitCalm(cluster.brokers, CALM_LIMIT_MS), 'an idle cluster keeps its leaders')
  const steps = await findFit(rig, load)
  const fitting = steps.findLast(fits)
  if (fitting === undefined)
    return [
      { check: 'nothing-fits', detail: `${steps[0]!.clientCount} clients had ${describeRound(steps[0]!)}` },
    ]
  const peakThroughput = Math.max(...steps.map(({ throughput }) => throughput))
  const violations = await offerOverload(rig, load, { fitting, peakThroughput })
  if (violations.length > 0) return violations
  violations.push(...(await recover(rig, load, fitting)), ...(load.violations ?? []))
  await load.release?.()
  violations.push(...(await ledger.check(cluster.brokers)))
  if (violations.length === 0)
    for (const topic of load.topics ?? []) await admin.request('DELETE', `/topics/${topic}`)
  return violations
}

async function findFit(rig: Rig, load: Load): Promise<readonly Measurement[]> {
  const { clientsMin, clientsMax = Infinity } = load
  const steps: Measurement[] = []
  for (let count = Math.round(clientsMin * (1 + rig.world.random.next())); ; count *= 2) {
    const step = await measure(rig, load, Math.min(count, clientsMax), STEP_MS)
    steps.push(step)
    if (!fits(step) || count >= clientsMax) return steps
  }
}

async function offerOverload(
  rig: Rig,
  load: Load,
  usual: { readonly fitting: Measurement; readonly peakThroughput: number },
): Promise<Violation[]> {
  const { brokers } = rig.cluster
  const before = await readLeaders(brokers)
  load.victim?.kill()
  const [measured, bystander] = await Promise.all([
    measure(rig, load, OVERLOAD_FACTOR * usual.fitting.clientCount, OVERLOAD_MS),
    load.delaysOthers === true ? undefined : publishQuietly(rig),
  ])
  const electionCount = (await readLeaders(brokers)).termSum - before.termSum
  const lostLeaderCount = [...before.brokers.values()].filter((broker) => broker === load.victim).length
  rig.say(`${electionCount} elections for ${lostLeaderCount} lost leaders`)
  return checkOverload({ ...usual, measured, bystander, idle: rig.idle, electionCount, lostLeaderCount })
}

async function publishQuietly({ admin, ledger, say }: Rig): Promise<Round> {
  const round = await runRound([() => ledger.publish(admin, QUIET_TOPIC)], OVERLOAD_MS, QUIET_PAUSE_MS)
  say(`another topic: ${describeRound(round)}`)
  return round
}

/** The resource stays scarce, so a cluster that keeps itself busy fails. */
async function recover(rig: Rig, load: Load, fitting: Measurement): Promise<readonly Violation[]> {
  const { cluster } = rig
  load.victim?.start()
  await cluster.untilReady()
  if (!(await awaitCalm(cluster.brokers, CALM_LIMIT_MS)))
    return [
      { check: 'no-recovery', detail: `the leaders have not settled ${CALM_LIMIT_MS} ms after the load` },
    ]
  for (let round = 1; ; round++) {
    const violations = checkRecovery(fitting, await measure(rig, load, fitting.clientCount, STEP_MS))
    if (violations.length === 0 || round === RECOVERY_ROUNDS) return violations
  }
}

async function measure(
  { traffic, say }: Rig,
  load: Load,
  clientCount: number,
  offerMs: number,
): Promise<Measurement> {
  const before = { ...traffic }
  const clients = load.connect(clientCount)
  const round = await runRound(clients.requests, offerMs, clients.pauseMs)
  if (round.stuckCount === 0) await clients.close?.()
  const requestCount = round.completedCount + (clients.workerCount ?? 0)
  const used = trafficSince(before, traffic)
  say(`${clientCount} clients: ${describeRound(round)}; ${used.frames} frames, ${used.bytes} bytes`)
  return { ...round, clientCount, requestCount, traffic: used }
}
