import type { Clock } from '@sluice/foundation'
import type { LogIndex, NodeId } from '../core/types.js'

export interface CompactionRules {
  readonly minEntries: number
  readonly minMs: number
  /** If true, each Raft node takes its snapshots in its own time window, so that only one is slowed down at a time. */
  readonly split: boolean
}

/**
 * Fraction of a Raft node's snapshot time slot in which it may start a snapshot. The rest of the slot is for finishing
 * the snapshot.
 */
const WINDOW = 0.3
/**
 * A Raft log with this many times `minEntries` entries is snapshotted and truncated even outside the node's time window
 * for snapshots, to bound its size.
 */
const OVERFULL = 4
/** Delay before a failed snapshot is retried. The usual cause is a full disk. */
const RETRY_MS = 10_000

/** Decides when a node takes a snapshot and truncates its Raft log. */
export class CompactionPolicy {
  readonly #rules: CompactionRules
  readonly #clock: Clock
  #lastAt: number
  #forced = false
  #notBefore = 0

  constructor(rules: CompactionRules, clock: Clock) {
    this.#rules = rules
    this.#clock = clock
    this.#lastAt = clock.monotonic()
  }

  /** Makes a snapshot due at the next `isDue` call, if the Raft log has an entry to truncate. */
  force(): void {
    this.#forced = true
  }

  /**
   * Returns true if the node should now take a snapshot and truncate its Raft log.
   * @param log.entryCount number of applied entries that are still in the log
   * @param log.members all members of the Raft group, which each get a time window for snapshots. If `self` is not
   * among them, no time window applies.
   */
  isDue(log: {
    readonly entryCount: number
    readonly self: NodeId
    readonly members: readonly NodeId[]
  }): boolean {
    const { minEntries, minMs, split } = this.#rules
    if (log.entryCount === 0) {
      this.#forced = false
      return false
    }
    if (this.#forced) return true
    if (this.#clock.monotonic() < this.#notBefore) return false
    const isOld = this.#clock.monotonic() - this.#lastAt >= minMs
    if (log.entryCount < minEntries && !isOld) return false
    if (!split || log.entryCount >= OVERFULL * minEntries) return true
    return isInWindow(this.#clock.now(), { periodMs: minMs, self: log.self, members: log.members })
  }

  /**
   * Returns the index up to which the Raft log is truncated after a snapshot at `snapshotIndex`. If a member is
   * lagging, up to `minEntries / 2` entries are kept, because catching up from a few entries is cheaper than a snapshot
   * transfer.
   */
  dropTo(log: { readonly snapshotIndex: LogIndex; readonly heldByAll: LogIndex }): LogIndex {
    const { snapshotIndex, heldByAll } = log
    const kept = Math.floor(this.#rules.minEntries / 2)
    return Math.min(snapshotIndex, Math.max(heldByAll, snapshotIndex - kept))
  }

  /** Records that a snapshot has started, which restarts the interval until the next one is due. */
  done(): void {
    this.#forced = false
    this.#lastAt = this.#clock.monotonic()
  }

  /** Records a failed snapshot, and delays the next attempt. */
  failed(): void {
    this.#notBefore = this.#clock.monotonic() + RETRY_MS
  }
}

/**
 * Returns true if this node may start a snapshot now. The snapshot period is divided into one time slot per node, in id
 * order, and a node may start in the first part of its slot.
 */
function isInWindow(
  nowMs: number,
  share: { readonly periodMs: number; readonly self: NodeId; readonly members: readonly NodeId[] },
): boolean {
  const order = [...share.members].sort((a, b) => a - b)
  const position = order.indexOf(share.self)
  if (position < 0) return true
  const slotMs = share.periodMs / order.length
  const sinceSlotMs = (nowMs % share.periodMs) - position * slotMs
  return sinceSlotMs >= 0 && sinceSlotMs < WINDOW * slotMs
}
