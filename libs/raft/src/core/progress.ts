import { InflightWindow } from './inflight-window.js'
import type { LogIndex, NodeId } from './types.js'

/**
 * How the Raft leader currently replicates its log to one peer:
 *
 *     probe ──── an append is acknowledged ────▶ replicate
 *       ▲ ◀── an append is rejected, or the link broke ─┘
 *       └──▶ snapshot: the peer needs truncated entries; ends on an acknowledgement or a failed transfer
 *
 * In `probe` the leader sends one append and waits. In `replicate` it pipelines appends, up to the in-flight limits.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot'

export interface PeerProgress {
  readonly match: LogIndex
  readonly next: LogIndex
  readonly state: ProgressState
  /** True if the peer has responded since the leader last checked that a quorum is reachable. */
  readonly recentActive: boolean
  /** True if the connection to the peer broke and no message has arrived from it since. */
  readonly isLost: boolean
  /** The number of snapshots that the leader has tried to send since the peer last acknowledged an entry. */
  readonly snapshotAttempts: number
}

/** A peer that keeps rejecting the same append is probed after 2, 4, … and at most this many heartbeats. */
const BACKOFF_HEARTBEATS_MAX = 32

/** Created anew in every term. */
export class Progress implements PeerProgress {
  readonly id: NodeId
  readonly inflight: InflightWindow
  state: ProgressState = 'probe'
  /**
   * Highest log index known to be durable on the peer and to match the leader's log. Decreases only if the peer loses
   * data.
   */
  match: LogIndex = 0
  /** Always greater than `match`. */
  next: LogIndex
  recentActive = false
  /** The length of the quorum checks in a row in which the peer has not responded. */
  silentTicks = 0
  commitSent: LogIndex = 0
  /** The last read round that the peer has acknowledged. */
  readRound = 0
  /** True while a probe is in flight. No append is sent until it gets a response or counts as lost. */
  paused = false
  /** Requests an empty append, which detects whether the in-flight appends were lost. */
  nudged = false
  isLost = false
  /** Log index that a learner must reach within an election timeout to count as caught up (Raft thesis §4.2.1). */
  roundTarget: LogIndex = 0
  roundTicks = 0
  /** A recovering peer gets no entries until enough other voters have the entry at `rejoinIndex`. */
  isHeldBack = false
  /**
   * Log index that a peer that lost its data must reach before it votes again, or 0 if it has not lost data in this
   * term.
   */
  rejoinIndex: LogIndex = 0
  /** The id of the peer's last recovery request, or 0. */
  recovery = 0
  snapshotAttempts = 0
  #backoffHeartbeats = 0
  #heartbeatsToWait = 0
  /** True if appends to the peer were in flight at the last two heartbeats, and none was acknowledged in between. */
  #stalled = false
  #matchAtHeartbeat: LogIndex = 0
  #waitedAtHeartbeat = false

  constructor(
    id: NodeId,
    next: LogIndex,
    window: { readonly messagesMax: number; readonly bytesMax: number },
  ) {
    this.id = id
    this.next = next
    this.inflight = new InflightWindow(window)
  }

  get maySend(): boolean {
    if (this.state === 'replicate') return !this.inflight.isFull
    return this.state === 'probe' && !this.paused
  }

  sent(last: LogIndex, bytes: number): void {
    if (this.state === 'replicate') {
      this.inflight.add(last, bytes)
      this.next = last + 1
    } else {
      this.paused = true
    }
  }

  /** A stale acknowledgement is ignored. */
  acknowledge(index: LogIndex): void {
    if (index < this.match || (index === this.match && this.state === 'snapshot')) return
    this.match = index
    this.#endBackoff()
    this.next = Math.max(this.next, index + 1)
    if (this.state === 'replicate') this.inflight.freeTo(index)
    else this.#replicate()
  }

  /**
   * Returns true if the rejection is not stale and the leader should resend.
   * @param rejected the index that precedes the rejected append's entries
   * @param agreement the highest index at which the two logs may match
   */
  recordRejection(rejected: LogIndex, agreement: LogIndex): boolean {
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false
      this.probe()
      return true
    }
    if (this.state !== 'probe' || this.next - 1 !== rejected) return false
    if (this.match > 0 && rejected === this.match) {
      // The peer rejects an entry that it has acknowledged. Unless the rejection is stale, resending cannot succeed.
      this.#backoffHeartbeats = Math.min(2 * Math.max(1, this.#backoffHeartbeats), BACKOFF_HEARTBEATS_MAX)
      this.#heartbeatsToWait = this.#backoffHeartbeats
      return false
    }
    this.next = Math.max(Math.min(rejected, agreement + 1), this.match + 1)
    this.paused = false
    return true
  }

  probe(): void {
    this.state = 'probe'
    this.next = this.match + 1
    this.#clearFlight()
  }

  needSnapshot(): void {
    this.state = 'snapshot'
    this.snapshotAttempts++
    this.#clearFlight()
  }

  /** The earlier acknowledgements of a peer that lost its data no longer count. */
  recovers(recovery: number, { rejoinIndex, next }: { rejoinIndex: LogIndex; next: LogIndex }): void {
    this.recovery = recovery
    this.rejoinIndex = rejoinIndex
    this.isHeldBack = true
    this.match = 0
    this.readRound = 0
    this.commitSent = 0
    this.#endBackoff()
    this.probe()
    this.next = next
  }

  heard(): void {
    this.recentActive = true
    this.isLost = false
  }

  /** Treats the in-flight appends as lost, and pauses replication until the peer responds. */
  lostLink(): void {
    if (this.state === 'replicate') this.probe()
    this.paused = true
    this.isLost = true
    this.#stalled = true
    // Mark the peer as already stalled, so that its response to the next heartbeat resumes replication.
    this.#waitedAtHeartbeat = true
    this.#matchAtHeartbeat = this.match
  }

  heartbeatSent(): void {
    if (this.#heartbeatsToWait > 0) this.#heartbeatsToWait--
    const waits = this.#waits
    this.#stalled = waits && this.#waitedAtHeartbeat && this.match === this.#matchAtHeartbeat
    this.#waitedAtHeartbeat = waits
    this.#matchAtHeartbeat = this.match
  }

  /** Returns true if replication to the peer had stalled and should be retried. */
  heartbeatAcknowledged(): boolean {
    this.heard()
    if (!this.#stalled || this.#heartbeatsToWait > 0) return false
    this.#stalled = false
    this.paused = false
    this.nudged = this.state === 'replicate'
    return true
  }

  get #waits(): boolean {
    return this.state === 'replicate' ? this.match < this.next - 1 : this.paused
  }

  #replicate(): void {
    this.state = 'replicate'
    this.next = this.match + 1
    this.#clearFlight()
  }

  #endBackoff(): void {
    this.snapshotAttempts = 0
    this.#backoffHeartbeats = 0
    this.#heartbeatsToWait = 0
  }

  #clearFlight(): void {
    this.inflight.clear()
    this.paused = false
    this.nudged = false
    this.#stalled = false
    this.#waitedAtHeartbeat = false
  }
}
