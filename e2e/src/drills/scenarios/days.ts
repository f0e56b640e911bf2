import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { FEATURES } from '@sluice/metadata'
import type { World } from '../../simulation/world/world.js'
import type { Violation } from '../../workload/history.js'
import { episodeName, playEpisode, RECOVERY_LIMIT_MS } from '../chaos/episode.js'
import { ALL_FAULT_KINDS, factsOf, parseFaultKinds } from '../chaos/fault.js'
import { SimulatedChaosCluster } from '../chaos/simulated/cluster.js'
import { SimulatedFaultWorker } from '../chaos/simulated/fault-worker.js'
import { planSimulatedEpisodes } from '../chaos/simulated/schedule.js'
import type { Scenario } from '../simulate/scenario.js'
import { DAY_MS, type Finding, HOUR_MS, startTimedFeatures, type TimedFeature } from './timed-features.js'

const JUMP_MS_MAX = 4 * DAY_MS
/** A fault begins up to this long after a jump, and so meets the work that has become due. */
const LEAD_MS_MAX = 1000
const CATCH_UP_ROUNDS = 8
/** Longer than the interval of retention checks. */
const ROUND_MS = 12_000

/** Jumps of hours or days, each followed by faults, on a cluster with default settings. */
export const days: Scenario = async (world, { episodes: count, faults, brokers = 3, say, keepLogs }) => {
  const { random } = world
  // The checks compare with the true time, and a broker with a wrong clock may act early.
  const kinds = parseFaultKinds(
    faults,
    ALL_FAULT_KINDS.filter((kind) => factsOf(kind).family !== 'clock'),
  )
  const episodes = planSimulatedEpisodes({ random, brokerCount: brokers, kinds, count, raisesLevel: false })
  const cluster = await SimulatedChaosCluster.start(world, { brokers, featureLevel: FEATURES.max, env: {} })
  keepLogs(cluster)
  const parts = { cluster, worker: new SimulatedFaultWorker(world, cluster, say), limitMs: RECOVERY_LIMIT_MS }
  const sluice = new Sluice(cluster.ports.map((port) => `http://127.0.0.1:${port}`))
  const features = await startTimedFeatures({
    sluice,
    databases: () => cluster.brokerIds.map((id) => cluster.broker(id).database),
    random,
  })
  const violations: Violation[] = []
  let played = 0
  for (; played < count && violations.length === 0; played++) {
    const episode = episodes[played]!
    for (const feature of features) await feature.add?.(`round-${played}`)
    world.skip(random.next() ** 2 * JUMP_MS_MAX)
    await delay(random.next() ** 3 * LEAD_MS_MAX)
    say(episodeName(episode.faults))
    const { violations: unrecovered } = await playEpisode(parts, episode.faults, () => delay(episode.holdMs))
    violations.push(...(unrecovered.length > 0 ? unrecovered : await findings(features, 0)))
  }
  if (violations.length === 0) violations.push(...(await catchUp(world, features)))
  return { violations: [...cluster.checkExits(), ...violations], episodes: played }
}

/** Gives the cluster some hours without faults to do everything that is due now. */
async function catchUp(world: World, features: readonly TimedFeature[]): Promise<readonly Violation[]> {
  const dueAt = Date.now()
  for (let round = 1; ; round++) {
    await delay(ROUND_MS)
    const found = await findings(features, dueAt)
    if (found.length === 0 || found.some(({ isLate }) => !isLate) || round === CATCH_UP_ROUNDS) return found
    world.skip(HOUR_MS)
  }
}

async function findings(features: readonly TimedFeature[], dueAt: number): Promise<readonly Finding[]> {
  return (await Promise.all(features.map((feature) => feature.check(dueAt)))).flat()
}
