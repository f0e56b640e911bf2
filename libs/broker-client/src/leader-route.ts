import { type BrokerAddress, isSameAddress } from './broker-address.js'

/**
 * Chooses the broker to try as the leader of one Raft group: the last one that responded as the leader, else the latest
 * leader hint, else the members in round-robin order. The first member is the preferred leader.
 */
export class LeaderRoute {
  #leader: BrokerAddress | undefined
  #turn = 0

  pick(members: readonly BrokerAddress[]): BrokerAddress | undefined {
    if (this.#leader !== undefined) {
      for (const member of members) if (isSameAddress(member, this.#leader)) return member
      this.#leader = undefined
    }
    return members.length === 0 ? undefined : members[this.#turn % members.length]
  }

  succeeded(member: BrokerAddress): void {
    this.#leader = member
    this.#turn = 0
  }

  /** Notes the leader that a member has named without a failed attempt. */
  reported(leader: BrokerAddress): void {
    this.#leader = leader
  }

  /** Returns true if `hint`, the leader according to `member`, is another broker, which can be tried without backoff. */
  failed(member: BrokerAddress, hint: BrokerAddress | undefined): boolean {
    const hinted = hint !== undefined && !isSameAddress(hint, member)
    this.#leader = hinted ? hint : undefined
    this.#turn++
    return hinted
  }
}
