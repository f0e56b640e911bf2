import { BrokerError, type Deadline, timelinessOf, timeOfDeadline } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import { type ConsumerLeases, type HeldKey, isExpired, type LeaderProjection } from '@sluice/partition'
import { toClusterTime } from './append-clock.js'
import type { LedReplica } from './led-replica.js'

/** A key is `unread` if its state depends on a message, an outcome or a commit that the leader lacks, and `undecided` if on an unconfirmed time. */
export type KeyState = 'held' | 'free' | 'unread' | 'undecided'

export interface HoldingLeader {
  readonly replica: LedReplica
  readonly projection: Pick<LeaderProjection, 'cursorIndex'>
  proposedLeases(consumerId: number): ConsumerLeases
}

const KEY_STATES = { 'in-time': 'held', late: 'free', undecided: 'undecided' } as const

/** Decides whether the deadline of an unfinished unique job has freed its key. It has, if the job is not running and cannot start. */
export class HeldDeadlines {
  readonly #leader: HoldingLeader
  readonly #clock: Clock
  readonly #known = new WeakMap<HeldKey, Deadline | undefined>()

  constructor(leader: HoldingLeader, clock: Clock) {
    this.#leader = leader
    this.#clock = clock
  }

  record(row: HeldKey, deadline: Deadline | undefined): void {
    this.#known.set(row, deadline)
  }

  /** @param group a group that has not finished the job, or `undefined` if the job is waiting for its group to be created */
  stateIn(row: HeldKey, group: ConsumerInfo | undefined): KeyState {
    if (!this.#leader.replica.heldKeys.mayHaveDeadlinesFrom(row.offset)) return 'held'
    if (group === undefined) return this.#stateFrom(row, 0)
    // A group without per-message acknowledgement receives every message.
    if (group.ack !== 'each') return 'held'
    // During a takeover, the job is still in a replaced group.
    if ([group, ...(group.predecessors ?? [])].some(({ id }) => this.#outlastsDeadline(row, id)))
      return 'held'
    const leases = this.#leader.proposedLeases(group.id)
    const lease = leases.find(row.offset, row.key)
    if (lease === undefined || lease.state === 'blocked') return this.#stateFrom(row, 0)
    if (lease.hasExpired === true) return 'free'
    const isBackingOff = lease.state === 'backing-off' && !isExpired(lease.until, leases.now)
    return this.#stateFrom(
      row,
      isBackingOff ? toClusterTime(lease.until, this.#leader.replica.appendLead) : 0,
    )
  }

  /** Includes uncommitted operations, because a job that was leased in time runs even if its lease is committed late. */
  #outlastsDeadline({ offset, key }: HeldKey, consumerId: number): boolean {
    const leases = this.#leader.proposedLeases(consumerId)
    const lease = leases.find(offset, key)
    if (lease === undefined || lease.state === 'blocked' || lease.isDead === true) return false
    return lease.ignoresDeadline === true || (lease.state === 'leased' && !isExpired(lease.until, leases.now))
  }

  #stateFrom(row: HeldKey, notBefore: number): KeyState {
    if (!this.#known.has(row)) return 'unread'
    const deadline = this.#known.get(row)
    if (deadline === undefined) return 'held'
    return KEY_STATES[timelinessOf(timeOfDeadline(deadline, this.#clock), notBefore, this.#clock)]
  }
}

/** Dropping the new message could lose a job, and storing it could run two. */
export function undecidedHolder(partition: string): BrokerError {
  return new BrokerError(
    'OVERLOADED',
    `The previous job with this dedup key in ${partition} may have expired, but the cluster time is unconfirmed. Retry later.`,
    { component: 'broker', outcome: 'no' },
  )
}
