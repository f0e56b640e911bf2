import type { Closers } from '@sluice/foundation'
import type { Comparison, ComparisonPlan } from './comparison.js'
import { type Contender, startContender } from './contender.js'
import { untilMachineIsIdle } from './idle-machine.js'
import { Rounds, type RoundsOptions } from './rounds.js'
import { bullmq, bullmqPostgres } from './servers/bullmq.js'
import { nats } from './servers/nats.js'
import { pgBoss } from './servers/pg-boss.js'
import { rabbitmq } from './servers/rabbitmq.js'
import { clusterOf, single, sluice } from './servers/sluice.js'
import type { PeerName, System } from './system.js'

const PEERS: Readonly<Record<PeerName, System>> = {
  rabbitmq,
  nats,
  single,
  bullmq,
  'bullmq-postgres': bullmqPostgres,
  'pg-boss': pgBoss,
}

interface PeerOptions extends Omit<RoundsOptions, 'untilIdle'> {
  readonly peers: readonly PeerName[]
  /** The folder of another built checkout. */
  readonly baseline: string | undefined
  readonly closers: Closers
}

/** Starts Sluice and its peers, and compares them. */
export async function runPeers(plan: ComparisonPlan, options: PeerOptions): Promise<Comparison> {
  const { peers, baseline, closers, say, signal } = options
  const systems = [sluice, ...peers.map((name) => PEERS[name])]
  // Sluice runs between the baseline and the first peer, so that it is close in time to both.
  if (baseline !== undefined) systems.unshift(clusterOf('baseline', baseline))
  for (const system of systems) system.checkInstalled?.()
  const contenders: Contender[] = []
  for (const system of systems) {
    say(`${system.name}: starting`)
    contenders.push(await startContender(system, closers, signal))
  }
  return new Rounds(contenders, plan, { ...options, untilIdle: untilMachineIsIdle }).run()
}
