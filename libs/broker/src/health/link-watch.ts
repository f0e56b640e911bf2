import type { BrokerStats, Vitals } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import type { Metrics } from '@sluice/service'
import type { BrokerPeers } from '../broker-peers.js'
import type { Fitness } from './fitness.js'
import { type PeerVitals, VITALS_MS } from './peer-vitals.js'

/** Older vitals prove nothing, because their broker may have stopped since. */
const FRESH_MS = 1.5 * VITALS_MS
/** Brokers notice at different times that a peer has stopped or returned, so evidence must last this many checks. */
const CONFIRM_CHECKS = 3
/** An impairment outlasts its cause by this long, so that a flapping link does not move leaders back and forth. */
const HOLD_MS = 15_000

interface Suspicion {
  /** True if the peer cannot connect to this broker, and false if this broker cannot reach the peer. */
  readonly isInbound: boolean
  readonly count: number
}

interface Parts {
  readonly self: number
  readonly peerIds: () => readonly number[]
  readonly peers: {
    link(
      peer: number,
    ): Pick<NonNullable<ReturnType<BrokerPeers['link']>>, 'connected' | 'isSilent'> | undefined
  }
  readonly vitals: Pick<PeerVitals, 'samples'>
  readonly fitness: Pick<Fitness, 'impair' | 'clear'>
  readonly clock: Pick<Clock, 'monotonic'>
}

/**
 * Finds this broker's broken links. A link is broken if one end cannot connect to the other, although both are running.
 * Both ends then give up their leaderships, so that every broker and manager can reach the leaders. A peer that no
 * broker reaches is down, and impairs no other broker.
 *
 * A peer counts as running if a third broker reaches it.
 */
export class LinkWatch {
  readonly #parts: Parts
  /** For how many checks in a row each link has looked broken, by peer. */
  #suspicions = new Map<number, Suspicion>()
  #broken: readonly number[] = []
  #isDoubtful = false
  #impairedAt = -Infinity

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get vitals(): NonNullable<Vitals['links']> {
    const ids = this.#parts.peerIds()
    return {
      reached: ids.filter((id) => this.#freshVitals(id) !== undefined),
      lost: ids.filter((id) => !this.#isConnected(id)),
    }
  }

  get stats(): NonNullable<BrokerStats['links']> {
    const { peerIds, peers } = this.#parts
    return { broken: this.#broken, silent: peerIds().filter((id) => peers.link(id)?.isSilent === true) }
  }

  /**
   * True from one check before a link can count as broken. Peers must learn of that before they receive this broker's
   * leaderships, or they would transfer them back.
   */
  get isDoubtful(): boolean {
    return this.#isDoubtful
  }

  /** Call it every `VITALS_MS`. */
  check(): void {
    const { self, peerIds, fitness, clock } = this.#parts
    const ids = peerIds()
    const reports = new Map(ids.map((id) => [id, this.#freshVitals(id)] as const))
    const witnessed = new Set([...reports.values()].flatMap((report) => report?.links?.reached ?? []))
    const suspects = ids.filter((id) => {
      const report = reports.get(id)
      return report === undefined ? witnessed.has(id) : report.links?.lost.includes(self)
    })
    this.#suspicions = new Map(
      suspects.map((id) => {
        const isInbound = reports.get(id) !== undefined
        const before = this.#suspicions.get(id)
        // In a rolling restart, a peer can stop just after it has reconnected to this broker. Those do not add up.
        return [id, { isInbound, count: before?.isInbound === isInbound ? before.count + 1 : 1 }]
      }),
    )
    // Under load, vitals can be late on a working link, but the connection stays open.
    this.#broken = suspects.filter(
      (id) =>
        this.#suspicions.get(id)!.count >= CONFIRM_CHECKS &&
        (reports.get(id) !== undefined || !this.#isConnected(id)),
    )
    // A peer that reaches no broker is itself at fault.
    const impairs = (id: number): boolean => reports.get(id)?.links?.reached.length !== 0
    this.#isDoubtful = suspects.some(
      (id) => impairs(id) && this.#suspicions.get(id)!.count >= CONFIRM_CHECKS - 1,
    )
    const peers = this.#broken.filter(impairs)
    if (peers.length > 0) {
      this.#impairedAt = clock.monotonic()
      fitness.impair('network', 'severe', { peers })
    } else if (clock.monotonic() - this.#impairedAt < HOLD_MS) fitness.impair('network', 'mild')
    else fitness.clear('network')
  }

  describe(metrics: Metrics): void {
    metrics.gauge(
      'sluice_broker_link_broken',
      '1 if the network link to a running peer broker is broken, 0 otherwise',
      () => this.#parts.peerIds().map((id) => [{ peer: String(id) }, Number(this.#broken.includes(id))]),
    )
  }

  #isConnected(id: number): boolean {
    return this.#parts.peers.link(id)?.connected === true
  }

  #freshVitals(id: number): Vitals | undefined {
    const { vitals, clock } = this.#parts
    const sample = vitals.samples.get(id)
    const isFresh = sample !== undefined && clock.monotonic() - sample.receivedAt < FRESH_MS
    return isFresh && this.#isConnected(id) ? sample.vitals : undefined
  }
}
