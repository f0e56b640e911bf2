import type { BrokerStats } from '@sluice/contracts'
import type { MetadataState } from '@sluice/metadata'
import { CLOCK_TOLERANCE_MS, type ClockSync, type ClusterClock, JUMP_HOLD_MS } from '@sluice/service'
import type { Logger } from 'pino'
import type { BrokerAddress } from '../broker-address.js'
import { type ClockReading, type ClockVote, voteOnTime } from './clock-vote.js'
import type { Fitness } from './fitness.js'
import type { PeerVitals } from './peer-vitals.js'

/** When all clocks are set together, the peers' samples show it within this time. */
const GRACE_MS = 1000
/** Machines that resume together set their clocks one by one, so the majority gets this long to follow a jump forward. */
const FOLLOW_MS = 10_000
/** After a start or a jump, the peers are polled more often for this long. */
const URGENT_MS = 5000
const ROUND_TRIP_MS_MAX = 1000

export interface ClockWatchParts {
  readonly clock: ClusterClock
  readonly ntp: Pick<ClockSync, 'clock' | 'isWrong' | 'report' | 'unappliedTime'>
  readonly others: () => readonly BrokerAddress[]
  readonly state: () => Pick<MetadataState, 'healthCheck'>
  readonly peers: Pick<PeerVitals, 'samples'>
  readonly fitness: Pick<Fitness, 'impair' | 'clear'>
  readonly logger: Logger
}

interface Ballot {
  readonly vote: ClockVote | undefined
  readonly readings: readonly ClockReading[]
  /** True if every broker that is not dead has responded. */
  readonly isComplete: boolean
}

/** Keeps a broker on the cluster time, and impairs the broker while its machine's clock is outvoted (ADR 44). */
export class ClockWatch {
  readonly #parts: ClockWatchParts
  /** The monotonic time since which the machine's clock has been unconfirmed or skewed. */
  #doubtedSince: number | undefined
  /** A jump of the majority's clocks, which has not lasted long enough yet. */
  #held: { readonly sizeMs: number; readonly since: number } | undefined
  #contestedMs: number | undefined
  /** The monotonic time at which each broker's machine was last seen not to be ahead of the cluster time. */
  readonly #steadyAt = new Map<number | 'own', number>()

  constructor(parts: ClockWatchParts) {
    this.#parts = parts
  }

  get isUrgent(): boolean {
    const { clock } = this.#parts
    if (clock.isAgreed && clock.skewMs === 0) return false
    return this.#doubtedSince === undefined || clock.monotonic() - this.#doubtedSince < URGENT_MS
  }

  /** The size of the last accepted jump, while some machine's clock has not made it. That clock may be the right one. */
  get contestedMs(): number | undefined {
    return this.#contestedMs
  }

  get stats(): Pick<BrokerStats, 'heldJumpMs' | 'contestedJumpMs'> {
    return {
      ...(this.#held && { heldJumpMs: this.#held.sizeMs }),
      ...(this.#contestedMs !== undefined && { contestedJumpMs: this.#contestedMs }),
    }
  }

  /** Evaluates the peers' latest samples. */
  check(): void {
    const { clock, ntp, peers, fitness } = this.#parts
    const isFirst = !clock.isAgreed
    if (isFirst) this.#takeFirstTime(this.#ballot())
    const ballot = this.#ballot()
    const { vote } = ballot
    if (clock.isAgreed) this.#follow(ballot)
    const heldMs = this.#held?.sizeMs ?? 0
    const { isCompared, offsetMs } = ntp.report
    clock.judge({
      isDismissed: isFirst || this.#dismisses(vote),
      reportedMs: Math.max(this.#suggestedJumpMs(), heldMs) || heldMs,
      contestedMs: this.#contestedMs ?? 0,
      awaitsNtp: isCompared && offsetMs === null,
    })
    for (const { vitals } of peers.samples.values()) clock.adopt(vitals.jumps ?? [])
    const { skewMs } = clock
    const now = clock.monotonic()
    this.#doubtedSince = clock.isAgreed && skewMs === 0 ? undefined : (this.#doubtedSince ?? now)
    if (ntp.isWrong) fitness.impair('clock', 'severe', { ntpOffsetMs: offsetMs })
    else if (skewMs === 0 || this.#hasStayed(ntp.clock.now())) fitness.clear('clock')
    else if (vote?.basis === 'majority' && (isFirst || now - this.#doubtedSince! >= GRACE_MS))
      fitness.impair('clock', 'mild', { skewMs })
  }

  /** Returns how far the cluster time is behind NTP, or behind a machine whose clock has just jumped. */
  #suggestedJumpMs(): number {
    const { clock, ntp, others, peers } = this.#parts
    if (!clock.isAgreed) return 0
    const [now, monotonic] = [clock.now(), clock.monotonic()]
    const sampled = others().map(
      (peer) =>
        [peer.id, this.#readingOf(peer)?.machineTime, peers.samples.get(peer.id)?.receivedAt] as const,
    )
    let latest = ntp.unappliedTime ?? now
    for (const [id, at] of this.#steadyAt) if (monotonic - at > FOLLOW_MS) this.#steadyAt.delete(id)
    for (const [id, time, seenAt = monotonic] of [['own', ntp.clock.now(), monotonic] as const, ...sampled]) {
      if (time === undefined) continue
      // The gap between the two thresholds keeps a drifting clock from counting as a jump.
      if (time - now <= CLOCK_TOLERANCE_MS / 2) this.#steadyAt.set(id, seenAt)
      else if (this.#steadyAt.has(id)) latest = Math.max(latest, time)
    }
    return latest - now > CLOCK_TOLERANCE_MS ? Math.ceil(latest - now) : 0
  }

  /** Returns whether a deviation of the machine's clock from the cluster time is no longer in doubt. */
  #dismisses(vote: ClockVote | undefined): boolean {
    const { clock, ntp } = this.#parts
    const { jump, skewMs } = clock
    if (this.#held !== undefined && skewMs !== 0) return false
    if (jump === undefined || (skewMs === 0 && ntp.isWrong)) return true
    // NTP has confirmed this jump or has yet to check it. The peers' corrected clocks show it only once they reach NTP.
    if (jump.isOwn && jump.sizeMs > 0 && ntp.report.lastSuccess !== null && !ntp.isWrong) return false
    const isOutvoted = vote?.basis === 'majority' && skewMs !== 0
    return clock.monotonic() - jump.since >= (isOutvoted ? GRACE_MS : JUMP_HOLD_MS)
  }

  #takeFirstTime({ vote, isComplete }: Ballot): void {
    const { clock, ntp } = this.#parts
    if (vote === undefined) return
    // A broker that has yet to respond may be holding a jump to this time.
    const mayBeHeld = vote.basis === 'new-time' && !isComplete && isNear(vote.timeMs, ntp.clock.now())
    if (mayBeHeld && this.isUrgent) return
    clock.set(vote.timeMs, vote.errorMs)
    this.#contestedMs = this.#contestedByPeers()
  }

  /** Sets the cluster time to the majority's, unless that is a jump which must be held. */
  #follow({ vote, readings, isComplete }: Ballot): void {
    const { clock, ntp, logger } = this.#parts
    if (vote === undefined) {
      // One of the machines that have jumped may be restarting.
      if (this.#held !== undefined && clock.monotonic() - this.#held.since >= JUMP_HOLD_MS)
        this.#held = undefined
      return
    }
    const { basis, timeMs, errorMs } = vote
    const sizeMs = Math.round(timeMs - clock.now())
    const isJump = Math.abs(sizeMs) > CLOCK_TOLERANCE_MS + errorMs
    const isByNtp = ntp.report.lastSuccess !== null && isNear(timeMs, ntp.clock.now())
    if (isJump && basis === 'new-time' && !isByNtp && !this.#hasLasted(sizeMs)) return
    clock.set(timeMs, errorMs)
    if (isJump) {
      logger.warn({ sizeMs }, 'the cluster time has jumped')
      this.#steadyAt.clear()
      // Without a hold, only this broker's time may have been wrong, as after its machine was suspended.
      this.#contestedMs = this.#held === undefined ? this.#contestedByPeers() : sizeMs
    }
    this.#held = undefined
    if ((isJump || isComplete) && !readings.some(({ machineTime }) => this.#hasStayed(machineTime)))
      this.#contestedMs = undefined
  }

  #hasLasted(sizeMs: number): boolean {
    const { clock, logger } = this.#parts
    if (this.#held === undefined || !isNear(sizeMs, this.#held.sizeMs)) {
      this.#held = { sizeMs, since: clock.monotonic() }
      logger.warn(
        { sizeMs, holdMs: JUMP_HOLD_MS },
        'the clock has jumped on most machines; waiting to see whether it lasts',
      )
    }
    return clock.monotonic() - this.#held.since >= JUMP_HOLD_MS
  }

  #hasStayed(machineTime: number): boolean {
    return this.#contestedMs !== undefined && isNear(machineTime + this.#contestedMs, this.#parts.clock.now())
  }

  #contestedByPeers(): number | undefined {
    return Array.from(this.#parts.peers.samples.values(), ({ vitals }) => vitals.contestedJumpMs).find(
      (ms) => ms !== undefined,
    )
  }

  #ballot(): Ballot {
    const { clock, ntp } = this.#parts
    const state = this.#parts.state()
    const own = {
      machineTime: ntp.clock.now(),
      clusterTime: clock.isAgreed ? clock.now() : undefined,
      errorMs: 0,
    }
    const readings: ClockReading[] = []
    let brokerCount = 1
    let recordedAt = 0
    for (const peer of this.#parts.others()) {
      const reading = this.#readingOf(peer)
      const check = state.healthCheck('broker', peer.id)
      if (reading !== undefined) readings.push(reading)
      if (reading !== undefined || check?.status !== 'dead') brokerCount++
      recordedAt = Math.max(recordedAt, check?.lastSeenAt ?? 0)
    }
    return {
      vote: voteOnTime(own, readings, { brokerCount, recordedAt }),
      readings: [own, ...readings],
      isComplete: readings.length + 1 === brokerCount,
    }
  }

  #readingOf({ id }: BrokerAddress): ClockReading | undefined {
    const { clock, peers } = this.#parts
    const sample = peers.samples.get(id)
    if (sample === undefined || sample.receivedAt - sample.sentAt > ROUND_TRIP_MS_MAX) return undefined
    const { vitals, sentAt, receivedAt } = sample
    const ageMs = clock.monotonic() - (sentAt + receivedAt) / 2
    return {
      machineTime: vitals.machineTime + ageMs,
      clusterTime: vitals.clusterTime === undefined ? undefined : vitals.clusterTime + ageMs,
      errorMs: (receivedAt - sentAt) / 2,
    }
  }
}

function isNear(aMs: number, bMs: number): boolean {
  return Math.abs(aMs - bMs) <= CLOCK_TOLERANCE_MS
}
