import { measureSystem, type PeerSample, type PeerWorkload } from './measure.js'
import { nats } from './nats.js'
import type { PeerName } from './peer-names.js'
import { rabbitmq } from './rabbitmq.js'
import { sluice } from './sluice.js'
import type { System } from './system.js'

const PEERS: Readonly<Record<PeerName, System>> = { nats, rabbitmq }

export interface PeerRun {
  readonly samples: readonly PeerSample[]
  /** A description of each system's durability guarantee. */
  readonly meanings: readonly string[]
}

export interface PeerOptions extends PeerWorkload {
  readonly peers: readonly PeerName[]
  readonly rounds: number
  readonly say: (text: string) => void
  readonly signal: AbortSignal
}

/** Measures Sluice and its peers alternately, one at a time, so that background load affects all of them equally. */
export async function runPeers({ peers, rounds, say, signal, ...workload }: PeerOptions): Promise<PeerRun> {
  const systems = [sluice, ...peers.map((name) => PEERS[name])]
  for (const system of systems) system.checkInstalled()
  const samples: PeerSample[] = []
  for (let round = 1; round <= rounds; round++)
    for (const system of systems) {
      say(`${system.name}, round ${round} of ${rounds}`)
      samples.push(...(await measureSystem(system, workload, signal)))
    }
  const meanings = systems.map(({ name, stored }) => {
    const version = samples.find(({ system }) => system === name)?.version ?? 'unknown'
    return `${name} ${version}: ${stored}`
  })
  return { samples, meanings }
}
