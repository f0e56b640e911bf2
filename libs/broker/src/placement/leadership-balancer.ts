import type { NodeId, RaftGroup } from '@sluice/raft'

/**
 * Time between rounds. It is longer than a heartbeat interval, and shorter than the time after which a woken Raft group
 * is idle again.
 */
export const LEADERSHIP_ROUND_MS = 500
/** Number of transfers to one broker in the first round, and after a round in which a transfer did not complete. */
const WINDOW_MIN = 4
/** Replaces `WINDOW_MIN` on an unfit broker, whose partitions serve clients badly until they have moved. */
const WINDOW_MIN_UNFIT = 32
/** Maximum number of transfers to one broker in a round. */
const WINDOW_MAX = 128
/** Rounds before a failed transfer is retried. A partition rejects writes during each attempt. */
const RETRY_ROUNDS = 6

export interface BalancedReplica {
  /** The brokers that hold the partition, with the preferred leader first. */
  readonly info: { readonly replicas: readonly number[] }
  readonly group: Pick<
    RaftGroup,
    'isLeader' | 'isQuiesced' | 'state' | 'commit' | 'progress' | 'transferLeadership' | 'wake'
  >
}

export interface LeadershipBalancerParts {
  readonly self: number
  readonly mayLead: (brokerId: number) => boolean
  /** An unfit broker gives up its leaderships if a fit one can take over. */
  readonly isFit: (brokerId: number) => boolean
  /** An unfit broker receives a leadership only if no replica is fit, and it is less impaired than this broker. */
  readonly isLessImpaired: (brokerId: number) => boolean
  readonly replicas: () => Iterable<BalancedReplica>
}

interface Transfers {
  readonly window: number
  readonly groups: BalancedReplica['group'][]
  wokenCount: number
}

/**
 * Transfers each partition's leadership to its preferred leader, if that broker is reachable and caught up. If the
 * preferred leader may not lead, for example during maintenance, the next eligible replica is used.
 *
 * Each transfer is an election, so the receiving broker sets the pace, as in TCP's slow start. The number of transfers
 * to a broker doubles after a round in which it won every election, and falls back to the minimum otherwise.
 */
export class LeadershipBalancer {
  readonly #parts: LeadershipBalancerParts
  /** The transfers of the previous round, by the id of the receiving broker. */
  #previous: ReadonlyMap<number, Transfers> = new Map()
  readonly #lastAttempts = new WeakMap<BalancedReplica['group'], number>()
  #round = 0

  constructor(parts: LeadershipBalancerParts) {
    this.#parts = parts
  }

  /**
   * Starts the next transfers. Called every `LEADERSHIP_ROUND_MS`.
   * @param sample the replicas to check. All others are checked only while there is leadership to transfer.
   */
  round(sample: readonly BalancedReplica[]): void {
    this.#round++
    if (this.#previous.size === 0 && sample.every((replica) => this.#successorOf(replica) === undefined))
      return
    const started = new Map<number, Transfers>()
    for (const replica of awakeFirst(this.#parts.replicas())) {
      const successor = this.#successorOf(replica)
      if (successor === undefined) continue
      const transfers = started.get(successor) ?? {
        window: this.#nextWindow(successor),
        groups: [],
        wokenCount: 0,
      }
      started.set(successor, transfers)
      this.#advance(replica, successor, transfers)
    }
    this.#previous = started
  }

  #advance({ group }: BalancedReplica, successor: number, transfers: Transfers): void {
    if (this.#round - (this.#lastAttempts.get(group) ?? -RETRY_ROUNDS) < RETRY_ROUNDS) return
    if (isCaughtUp(group, successor) && transfers.groups.length < transfers.window) {
      if (!group.transferLeadership(successor as NodeId)) return
      transfers.groups.push(group)
      this.#lastAttempts.set(group, this.#round)
    } else if (group.isQuiesced && transfers.wokenCount < 2 * transfers.window) {
      // Its heartbeats will show by the next round whether the successor responds.
      group.wake()
      transfers.wokenCount++
    }
  }

  #nextWindow(brokerId: number): number {
    const groups = this.#previous.get(brokerId)?.groups ?? []
    const windowMin = this.#parts.isFit(this.#parts.self) ? WINDOW_MIN : WINDOW_MIN_UNFIT
    if (groups.some(({ state }) => state.leader !== brokerId)) return windowMin
    return Math.min(WINDOW_MAX, Math.max(windowMin, 2 * groups.length))
  }

  /** Returns the broker that should take over a partition from this one, if there is one that may be ready to. */
  #successorOf({ info, group }: BalancedReplica): number | undefined {
    if (!group.isLeader) return undefined
    const { self, mayLead, isFit, isLessImpaired } = this.#parts
    const eligible = info.replicas.filter((id) => mayLead(id))
    const candidates = mayLead(self) && isFit(self) ? eligible.slice(0, 1) : eligible
    const fit = candidates.filter((id) => isFit(id))
    const successors = fit.length > 0 ? fit : candidates.filter((id) => isLessImpaired(id))
    if (successors[0] === self) return undefined
    return (
      successors.find((id) => isCaughtUp(group, id)) ??
      // An idle group sends no heartbeats, so it cannot tell whether a connected peer responds.
      successors.find((id) => group.isQuiesced && group.progress(id as NodeId)?.isLost === false)
    )
  }
}

/** Clients are waiting only for the partitions that are awake, so those must not queue behind thousands of idle ones. */
function* awakeFirst(replicas: Iterable<BalancedReplica>): Generator<BalancedReplica> {
  const quiesced: BalancedReplica[] = []
  for (const replica of replicas)
    if (replica.group.isQuiesced) quiesced.push(replica)
    else yield replica
  yield* quiesced
}

function isCaughtUp(group: BalancedReplica['group'], peer: number): boolean {
  const progress = group.progress(peer as NodeId)
  return progress?.recentActive === true && progress.match >= group.commit && group.commit > 0
}
