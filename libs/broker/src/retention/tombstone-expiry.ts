import type { Tombstone, TombstonePolicy, TombstoneReport } from '@sluice/partition'
import { type AppendLead, toClusterTime } from '../replica/append-clock.js'

/** Tombstones expire in steps of this fraction of their retention time, which bounds the number of holds. */
const STEP_FRACTION = 0.1
const STEP_MIN_MS = 60_000
const HOLDS_MAX = 32

/** Keeps the tombstones from an offset on, because a consumer may have just read a value that they delete. */
interface Hold {
  readonly from: number
  /** When the deleted values were removed, in milliseconds since the epoch. Infinite if they cannot be removed. */
  readonly since: number
}

/**
 * Decides which tombstones of a partition have expired, for one term of its leader. A tombstone expires only after an
 * earlier round of compaction in the same term has removed all older messages of its key.
 */
export class TombstoneExpiry {
  /** The tombstones before this offset have no older message of their key left, unless they are on hold forever. */
  #clearedTo = 0
  #holds: readonly Hold[] = []
  #firstKept: Tombstone | undefined

  isDue(now: number, retentionMs: number, lead?: AppendLead): boolean {
    return this.#firstKept !== undefined && this.policy(now, retentionMs, lead).isExpired(this.#firstKept)
  }

  policy(now: number, retentionMs: number, lead?: AppendLead): Omit<TombstonePolicy, 'newest'> {
    const holds = this.#holds.filter(({ since }) => since + retentionMs > now)
    const end = Math.min(this.#clearedTo, ...holds.map(({ from }) => from))
    return {
      stepMs: stepOf(retentionMs),
      isExpired: ({ offset, arrivedAt }) =>
        offset < end && toClusterTime(arrivedAt, lead) + retentionMs <= now,
    }
  }

  /** Records a complete round of compaction, which covered the partition up to offset `to`. */
  recordRound(report: TombstoneReport, to: number, now: number, retentionMs: number): void {
    this.#clearedTo = to
    this.#firstKept = report.firstKept
    const holds = this.#holds.filter(({ since }) => since + retentionMs > now)
    const stepMs = stepOf(retentionMs)
    if (report.clearedFrom !== undefined)
      holds.push({ from: report.clearedFrom, since: Math.ceil(now / stepMs) * stepMs })
    if (report.blockedFrom !== undefined) holds.push({ from: report.blockedFrom, since: Infinity })
    this.#holds = merged(holds)
  }
}

function stepOf(retentionMs: number): number {
  return Math.max(Math.ceil(retentionMs * STEP_FRACTION), STEP_MIN_MS)
}

/** Joins the holds that end together, and the newest ones if there are too many. No tombstone is released earlier. */
function merged(holds: readonly Hold[]): readonly Hold[] {
  const result: Hold[] = []
  for (const hold of holds.toSorted((a, b) => Math.sign(a.since - b.since) || 0)) {
    const last = result.at(-1)
    if (last === undefined || (last.since !== hold.since && result.length < HOLDS_MAX)) result.push(hold)
    else result[result.length - 1] = { from: Math.min(last.from, hold.from), since: hold.since }
  }
  return result
}
