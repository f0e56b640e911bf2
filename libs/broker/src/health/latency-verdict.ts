import type { DeviceVitals } from '@sluice/contracts'
import type { LatencyBounds } from './latency-meter.js'

/** A device is slow if a majority of all brokers is this many times faster. */
const SLOW_RATIO = 3
/** A slow device has recovered below this ratio. */
const RECOVERED_RATIO = 2
/** The assumed throughput of a modest disk, which explains latency on a broker that writes more than its peers. */
const BYTES_PER_SECOND = 32 * 1024 * 1024
/** A slow round adds 1 to the score, and any other round subtracts `DECAY`. */
const SCORE = { doubtful: 2, slow: 4 }
/** A device that is slow in more than a fifth of the rounds eventually reaches the score. */
const DECAY = 0.25
/** A broker reports its highest latency in this many rounds, which covers the delay until a peer compares it. */
const REPORTED_ROUNDS = 3
/** Rounds for which the brokers probe their devices after real work was slow. */
const SUSPECT_ROUNDS = 6
/** Rounds for which a device must be fast again. The number doubles with each relapse. */
const PROBATION_ROUNDS = { min: 30, max: 480 }
/** A fault is no relapse after this many rounds without one. */
const RELAPSE_ROUNDS = 600

export interface Period {
  readonly bounds: LatencyBounds | undefined
  readonly bytesPerSecond: number
}

/** The latency that made a device slow, and the highest latency in the majority that it was compared with. */
export interface SlowLatency {
  readonly latencyMs: number
  readonly peersMs: number
}

type Finding = ({ readonly kind: 'slow' } & SlowLatency) | { readonly kind: 'fast' | 'unknown' }

/**
 * Decides, in rounds of one second, whether a broker's disk or database is slow in comparison with those of its peers.
 * The comparison is biased towards no action: it uses this broker's lower bound and the peers' upper bounds.
 */
export class LatencyVerdict {
  readonly #floorMs: number
  /** The newest is last. */
  #periods: readonly Period[] = []
  #round = 0
  #score = 0
  #suspectUntil = 0
  #slow: SlowLatency | undefined
  #probationRounds = PROBATION_ROUNDS.min
  #slowRound = 0
  #recoveredRound = -Infinity

  /** @param floorMs a lower latency is never slow */
  constructor(floorMs: number) {
    this.#floorMs = floorMs
  }

  /** `undefined` unless the device is slow, or has not completed its probation. */
  get slow(): SlowLatency | undefined {
    return this.#slow
  }

  /** True from two rounds before the device can be declared slow. */
  get isDoubtful(): boolean {
    return this.#slow !== undefined || this.#score >= SCORE.doubtful
  }

  /** True while the verdict needs measurements of every broker's device, even in an idle cluster. */
  get isSuspect(): boolean {
    return this.#slow !== undefined || this.#round < this.#suspectUntil
  }

  /** @param current the bounds since the last round */
  vitals(current: LatencyBounds | undefined): DeviceVitals {
    const known = [current, ...this.#periods.map(({ bounds }) => bounds)].flatMap((one) => one?.upperMs ?? [])
    return {
      ...(known.length > 0 && { latencyMs: Math.max(...known) }),
      bytesPerSecond: this.#bytesPerSecond,
      isSuspect: this.isSuspect,
    }
  }

  /**
   * Judges the previous period, because the peers' vitals do not cover this one yet.
   * @param peers one element for each other broker: its vitals from after the previous period, if they are known
   */
  round(period: Period, peers: readonly (DeviceVitals | undefined)[]): void {
    this.#round++
    const finding = this.#compare(this.#periods.at(-1)?.bounds, peers)
    this.#periods = [...this.#periods, period].slice(-REPORTED_ROUNDS)
    const { bounds } = period
    if (bounds !== undefined && !bounds.isProbe && bounds.lowerMs >= this.#floorMs)
      this.#suspectUntil = this.#round + SUSPECT_ROUNDS
    if (finding.kind === 'slow') this.#countSlow(finding)
    else if (finding.kind === 'fast' || !this.isSuspect) this.#score = Math.max(0, this.#score - DECAY)
    if (this.#slow !== undefined && finding.kind === 'fast') this.#endProbation()
  }

  get #bytesPerSecond(): number {
    return this.#periods.reduce((sum, { bytesPerSecond }) => sum + bytesPerSecond, 0) / REPORTED_ROUNDS
  }

  #compare(bounds: LatencyBounds | undefined, peers: readonly (DeviceVitals | undefined)[]): Finding {
    if (bounds === undefined) return { kind: 'unknown' }
    const latencyMs = bounds.lowerMs
    if (latencyMs < this.#floorMs) return { kind: 'fast' }
    // Only a majority without this broker can commit faster.
    const majority = Math.floor((peers.length + 1) / 2) + 1
    if (peers.length < majority) return { kind: 'fast' }
    const peersMs = peers.map((peer) => this.#underOwnLoad(peer)).sort((a, b) => a - b)[majority - 1]!
    if (peersMs === Infinity) return { kind: 'unknown' }
    const ratio = this.#slow === undefined ? SLOW_RATIO : RECOVERED_RATIO
    return latencyMs > ratio * peersMs ? { kind: 'slow', latencyMs, peersMs } : { kind: 'fast' }
  }

  /** Estimates a peer's latency if it wrote as much as this broker. Returns Infinity if there is no estimate. */
  #underOwnLoad(peer: DeviceVitals | undefined): number {
    if (peer?.latencyMs === undefined) return Infinity
    const extraShare = Math.max(0, this.#bytesPerSecond - peer.bytesPerSecond) / BYTES_PER_SECOND
    return extraShare >= 1 ? Infinity : peer.latencyMs / (1 - extraShare)
  }

  #countSlow({ latencyMs, peersMs }: SlowLatency): void {
    this.#score = Math.min(SCORE.slow, this.#score + 1)
    if (this.#slow === undefined) {
      if (this.#score < SCORE.slow) return
      const isRelapse = this.#round - this.#recoveredRound < RELAPSE_ROUNDS
      this.#probationRounds = isRelapse
        ? Math.min(PROBATION_ROUNDS.max, 2 * this.#probationRounds)
        : PROBATION_ROUNDS.min
    }
    // An isolated slow round does not restart the probation.
    if (this.#score < SCORE.doubtful) return
    this.#slow = { latencyMs, peersMs }
    this.#slowRound = this.#round
  }

  #endProbation(): void {
    if (this.#round - this.#slowRound < this.#probationRounds) return
    this.#slow = undefined
    this.#recoveredRound = this.#round
  }
}
