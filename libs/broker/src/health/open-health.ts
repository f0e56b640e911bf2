import type { Vitals } from '@sluice/contracts'
import type { MetadataState } from '@sluice/metadata'
import type { Metrics } from '@sluice/service'
import type { BackgroundTask } from '../background-tasks.js'
import type { BrokerPeers } from '../broker-peers.js'
import type { MemberParts } from '../member-parts.js'
import { Fitness } from './fitness.js'
import { PeerVitals, VITALS_MS } from './peer-vitals.js'
import { StorageLatency, type StorageLatencyParts } from './storage-latency.js'

interface Needs extends StorageLatencyParts, Pick<MemberParts, 'brokerId' | 'brokers' | 'clock' | 'logger'> {
  readonly peers: BrokerPeers
  readonly state: () => MetadataState
}

/** Compares this broker's machine with its peers, to decide whether it is fit to lead. */
export interface Health {
  readonly fitness: Fitness
  readonly storage: StorageLatency
  readonly tasks: readonly BackgroundTask[]
  readonly vitals: () => Vitals
  readonly describe: (metrics: Metrics) => void
}

export function openHealth(needs: Needs): Health {
  const { brokerId, clock, logger } = needs
  const peers = new PeerVitals(needs)
  const fitness = new Fitness({ self: brokerId, peers, logger })
  const peerIds = (): readonly number[] => {
    const known = needs.state().brokers()
    return (known.length > 0 ? known : needs.brokers).map(({ id }) => id).filter((id) => id !== brokerId)
  }
  const storage = new StorageLatency({ ...needs, fitness, peers, peerIds })
  return {
    fitness,
    storage,
    tasks: [
      { name: 'storage latency', everyMs: VITALS_MS, run: () => storage.round() },
      { name: 'vitals of peers', everyMs: VITALS_MS, run: () => peers.poll(peerIds()) },
    ],
    vitals: () => ({
      machineTime: clock.now(),
      impairments: [...new Set([...fitness.impairments, ...storage.doubts])],
      storage: storage.vitals,
    }),
    describe: (metrics) => fitness.describe(metrics),
  }
}
