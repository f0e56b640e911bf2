import { type BrokerAddress, addressText } from './broker-address.js'

/**
 * Chooses the broker to try as the leader of one Raft group: the last one that responded as the leader, else the latest
 * leader hint, else the members in round-robin order. The first member is the preferred leader.
 */
export class LeaderRoute {
  #leader: string | undefined
  #turn = 0

  /** Returns the member of the Raft group to try next as its leader, or undefined if there are no members. */
  pick(members: readonly BrokerAddress[]): BrokerAddress | undefined {
    if (this.#leader !== undefined) {
      for (const member of members) if (addressText(member) === this.#leader) return member
      this.#leader = undefined
    }
    return members.length === 0 ? undefined : members[this.#turn % members.length]
  }

  /** Records that `member` responded as the leader. */
  succeeded(member: BrokerAddress): void {
    this.#leader = addressText(member)
    this.#turn = 0
  }

  /**
   * Records that `member` did not respond as the leader.
   * @param hint the leader according to `member`
   * @returns true if the hint names another broker, which can be tried without backoff
   */
  failed(member: BrokerAddress, hint: BrokerAddress | undefined): boolean {
    const hinted = hint !== undefined && addressText(hint) !== addressText(member)
    this.#leader = hinted ? addressText(hint) : undefined
    this.#turn++
    return hinted
  }
}
