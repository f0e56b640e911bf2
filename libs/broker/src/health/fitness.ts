import type { Metrics } from '@sluice/service'
import type { Logger } from 'pino'
import type { PeerVitals } from './peer-vitals.js'

const IMPAIRMENTS = ['clock', 'database', 'disk', 'network'] as const

/** A fault of a broker's machine that makes the broker a poor leader. */
export type Impairment = (typeof IMPAIRMENTS)[number]

/** A mildly impaired leader serves every request, though perhaps slowly. A severely impaired one fails some. */
export type Severity = 'mild' | 'severe'

/**
 * Tracks which brokers are fit to lead. An impaired broker remains a follower and a voter. It transfers its leaderships
 * to fit brokers, and starts an election only if no other replica wins one. If no broker is fit, a mildly impaired one
 * takes over from the severely impaired ones.
 */
export class Fitness {
  readonly #self: number
  readonly #peers: Pick<PeerVitals, 'samples'>
  readonly #logger: Logger
  readonly #impairments = new Map<Impairment | 'stopping', Severity>()

  constructor(parts: {
    readonly self: number
    readonly peers: Pick<PeerVitals, 'samples'>
    readonly logger: Logger
  }) {
    this.#self = parts.self
    this.#peers = parts.peers
    this.#logger = parts.logger
  }

  get impairments(): readonly (Impairment | 'stopping')[] {
    return [...this.#impairments.keys()]
  }

  get isImpaired(): boolean {
    return this.#impairments.size > 0
  }

  get isSeverelyImpaired(): boolean {
    return this.isImpaired && this.#impairments.values().some((severity) => severity === 'severe')
  }

  /** True if this broker should leave elections to others. */
  get isReluctant(): boolean {
    return (
      this.isSeverelyImpaired || (this.isImpaired && this.#peers.samples.keys().some((id) => this.isFit(id)))
    )
  }

  /** A peer that does not respond is not fit. */
  isFit(brokerId: number): boolean {
    if (brokerId === this.#self) return !this.isImpaired
    return this.#peers.samples.get(brokerId)?.vitals.impairments.length === 0
  }

  /** True if a peer is impaired, but less than this broker. */
  isLessImpaired(brokerId: number): boolean {
    return this.isSeverelyImpaired && this.#peers.samples.get(brokerId)?.vitals.isMildlyImpaired === true
  }

  /** Starts an impairment, or changes its severity. @param evidence fields for the log */
  impair(impairment: Impairment, severity: Severity, evidence: Readonly<Record<string, unknown>> = {}): void {
    if (!this.#impairments.has(impairment))
      this.#logger.warn({ impairment, ...evidence }, 'this broker is impaired, and gives up its leaderships')
    this.#impairments.set(impairment, severity)
  }

  /** Keeps the peers from returning leaderships to this broker while it drains. */
  markStopping(): void {
    this.#impairments.set('stopping', 'severe')
  }

  clear(impairment: Impairment): void {
    if (this.#impairments.delete(impairment)) this.#logger.info({ impairment }, 'an impairment has ended')
  }

  describe(metrics: Metrics): void {
    metrics.gauge(
      'sluice_broker_impaired',
      '1 while the broker avoids leading because of a fault of its machine, by cause',
      () => IMPAIRMENTS.map((cause) => [{ cause }, Number(this.#impairments.has(cause))]),
    )
  }
}
