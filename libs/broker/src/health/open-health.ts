import type { Vitals } from '@sluice/contracts'
import { endedWithin } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { Metrics } from '@sluice/service'
import type { BackgroundTask } from '../background-tasks.js'
import type { BrokerAddress } from '../broker-address.js'
import type { BrokerPeers } from '../broker-peers.js'
import type { MemberParts } from '../member-parts.js'
import { ClockWatch } from './clock-watch.js'
import { Fitness } from './fitness.js'
import { JumpFile } from './jump-file.js'
import { LinkWatch } from './link-watch.js'
import { PeerVitals, VITALS_MS } from './peer-vitals.js'
import { StorageLatency, type StorageLatencyParts } from './storage-latency.js'

const URGENT_VITALS_MS = 200
/** How long a starting broker waits for its peers' clocks. */
const FIRST_VITALS_MS = 1000

interface Needs
  extends
    StorageLatencyParts,
    Pick<MemberParts, 'config' | 'brokerId' | 'brokers' | 'clock' | 'time' | 'logger'> {
  readonly peers: BrokerPeers
  readonly state: () => MetadataState
}

/** Compares this broker's machine with its peers, to decide whether it is fit to lead. */
export interface Health {
  readonly fitness: Fitness
  readonly clocks: Pick<ClockWatch, 'stats'>
  readonly links: Pick<LinkWatch, 'stats'>
  readonly storage: StorageLatency
  /** Compares the clocks for the first time. Call it before any Raft group opens. */
  readonly start: () => Promise<void>
  readonly tasks: readonly BackgroundTask[]
  readonly vitals: () => Vitals
  readonly describe: (metrics: Metrics) => void
}

export function openHealth(needs: Needs): Health {
  const { brokerId, clock, time, logger } = needs
  const peers = new PeerVitals(needs)
  const fitness = new Fitness({ self: brokerId, peers, logger })
  const others = (): readonly BrokerAddress[] => {
    const state = needs.state()
    const known = state.broker(brokerId) === undefined ? needs.brokers : state.brokers()
    return known.filter(({ id }) => id !== brokerId)
  }
  const peerIds = (): readonly number[] => others().map(({ id }) => id)
  const clocks = new ClockWatch({
    clock: time.clusterClock,
    ntp: time,
    others,
    state: needs.state,
    peers,
    fitness,
    logger,
  })
  const jumps = new JumpFile(needs.config.dataDirectory, time.clusterClock)
  // Does not wait for the responses, so that a silent peer delays nothing.
  const round = (): void => {
    clocks.check()
    void peers.poll(peerIds())
  }
  const storage = new StorageLatency({ ...needs, fitness, peers, peerIds })
  const links = new LinkWatch({ self: brokerId, peerIds, peers: needs.peers, vitals: peers, fitness, clock })
  const impairmentVitals = (): Pick<Vitals, 'impairments' | 'isMildlyImpaired'> => {
    const doubts = links.isDoubtful ? [...storage.doubts, 'network'] : storage.doubts
    const impairments = [...new Set([...fitness.impairments, ...doubts])]
    const isMild = impairments.length > 0 && !fitness.isSeverelyImpaired && !links.isDoubtful
    return { impairments, ...(isMild && { isMildlyImpaired: true }) }
  }
  return {
    fitness,
    clocks,
    links,
    storage,
    async start() {
      await jumps.load(logger)
      await endedWithin(peers.poll(peerIds()), FIRST_VITALS_MS)
      clocks.check()
    },
    tasks: [
      { name: 'storage latency', everyMs: VITALS_MS, run: () => storage.round() },
      { name: 'vitals of peers', everyMs: VITALS_MS, run: round },
      { name: 'links to peers', everyMs: VITALS_MS, run: () => links.check() },
      { name: 'clock jumps', everyMs: VITALS_MS, run: () => jumps.save() },
      {
        name: 'clock check',
        everyMs: URGENT_VITALS_MS,
        isDeferrable: () => !clocks.isUrgent,
        run: () => (clocks.isUrgent ? round() : undefined),
      },
    ],
    vitals: () => ({
      machineTime: time.clock.now(),
      ...(time.clusterClock.isAgreed && { clusterTime: clock.now() }),
      ...(time.clusterClock.acceptedJumps.length > 0 && { jumps: time.clusterClock.acceptedJumps }),
      ...(clocks.contestedMs !== undefined && { contestedJumpMs: clocks.contestedMs }),
      ...impairmentVitals(),
      storage: storage.vitals,
      links: links.vitals,
    }),
    describe: (metrics) => {
      fitness.describe(metrics)
      links.describe(metrics)
    },
  }
}
