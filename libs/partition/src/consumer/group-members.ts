import { BrokerError } from '@sluice/domain'

export interface MemberHeartbeat {
  readonly member: string
  /** The member's last assignment, which it keeps after a leader change. */
  readonly had: readonly number[]
  /** The session timeout, after which the member's partitions are reassigned. */
  readonly silenceMs: number
}

export interface PartitionMove {
  readonly partition: number
  /** Absent if the partition was unassigned. */
  readonly from?: string
  readonly to: string
  /** When the partition was moved, in milliseconds since the epoch. */
  readonly at: number
  readonly why: string
}

export interface MemberView {
  readonly member: string
  readonly partitions: readonly number[]
}

interface Times {
  readonly now: number
  /** The current time in milliseconds since the epoch, whereas `now` is monotonic. */
  readonly date: number
}

interface Member {
  readonly seenAt: number
  readonly silenceMs: number
}

export const GROUP_MEMBERS_MAX = 1000
const MOVES_MAX = 50
/** How long a new leader waits for heartbeats before it reassigns partitions. */
const SETTLE_MS = 2000

/**
 * Assigns a topic's partitions to the members of a consumer group that consumes in partition order. Assignment is
 * sticky: a member keeps its partitions unless another member has at least two fewer.
 *
 * The assignment is not persisted, and ordering does not depend on it: leases allow only one worker per partition at a
 * time, so a member with a stale assignment just receives no messages.
 */
export class GroupMembers {
  /** The members by name, in the order in which they joined. */
  readonly #members = new Map<string, Member>()
  readonly #owners = new Map<number, string>()
  /** Partitions whose member has left or timed out. */
  readonly #left = new Map<number, { readonly from: string; readonly why: string }>()
  #moves: readonly PartitionMove[] = []
  #settledAt = 0

  /** Removes the members that have timed out, and returns true if none is left. */
  isAbandoned(now: number): boolean {
    return this.count(now) === 0
  }

  count(now: number): number {
    this.#forgetSilent(now)
    return this.#members.size
  }

  /**
   * Records a member's heartbeat, rebalances if necessary, and returns the member's share of the topic's `partitions`.
   * @throws BrokerError OVERLOADED
   */
  show(heartbeat: MemberHeartbeat, partitions: readonly number[], times: Times): readonly number[] {
    const { member, had, silenceMs } = heartbeat
    const { now } = times
    if (this.isAbandoned(now)) this.#settledAt = had.length === 0 ? now : now + SETTLE_MS
    if (!this.#members.has(member) && this.#members.size >= GROUP_MEMBERS_MAX)
      throw new BrokerError('OVERLOADED', `a consumer group can have at most ${GROUP_MEMBERS_MAX} members`, {
        outcome: 'no',
      })
    this.#members.set(member, { seenAt: now, silenceMs })
    for (const partition of had) if (!this.#owners.has(partition)) this.#owners.set(partition, member)
    if (now >= this.#settledAt) this.#share(partitions, times)
    return this.#partitionsOf(member)
  }

  /** Removes a member. Its partitions are reassigned at another member's next heartbeat. */
  leave(member: string): void {
    this.#remove(member, `${member} left`)
  }

  view(now: number): { readonly members: readonly MemberView[]; readonly moves: readonly PartitionMove[] } {
    this.#forgetSilent(now)
    const members = Array.from(this.#members.keys(), (member) => ({
      member,
      partitions: this.#partitionsOf(member),
    }))
    return { members, moves: this.#moves }
  }

  #partitionsOf(member: string): readonly number[] {
    return [...this.#owners]
      .flatMap(([partition, owner]) => (owner === member ? [partition] : []))
      .sort(byNumber)
  }

  #forgetSilent(now: number): void {
    for (const [member, { seenAt, silenceMs }] of this.#members)
      if (now - seenAt > silenceMs)
        this.#remove(member, `${member} sent no request for ${silenceMs / 1000} s`)
  }

  #remove(member: string, why: string): void {
    this.#members.delete(member)
    for (const partition of this.#partitionsOf(member)) {
      this.#owners.delete(partition)
      this.#left.set(partition, { from: member, why })
    }
  }

  #share(partitions: readonly number[], times: Times): void {
    const existing = new Set(partitions)
    for (const partition of this.#owners.keys()) if (!existing.has(partition)) this.#owners.delete(partition)
    const shares = new Map(Array.from(this.#members.keys(), (member) => [member, [] as number[]]))
    for (const [partition, member] of this.#owners) shares.get(member)!.push(partition)
    const assign = (partition: number, to: string, move: Pick<PartitionMove, 'from' | 'why'>): void => {
      this.#owners.set(partition, to)
      this.#left.delete(partition)
      shares.get(to)!.push(partition)
      this.#moves = [...this.#moves, { partition, ...move, to, at: times.date }].slice(-MOVES_MAX)
    }
    for (const partition of partitions)
      if (!this.#owners.has(partition))
        assign(partition, smallest(shares), this.#left.get(partition) ?? { why: 'it was unassigned' })
    for (;;) {
      const [from, to] = [largest(shares), smallest(shares)]
      if (shares.get(from)!.length - shares.get(to)!.length < 2) return
      assign(shares.get(from)!.pop()!, to, { from, why: `${to} had fewer partitions` })
    }
  }
}

/** Returns the member with the fewest partitions. On a tie, that is the one that joined first. */
function smallest(shares: ReadonlyMap<string, readonly number[]>): string {
  return [...shares].reduce((best, share) => (share[1].length < best[1].length ? share : best))[0]
}

function largest(shares: ReadonlyMap<string, readonly number[]>): string {
  return [...shares].reduce((best, share) => (share[1].length > best[1].length ? share : best))[0]
}

function byNumber(a: number, b: number): number {
  return a - b
}
