import { GroupMembers } from '@sluice/partition'
import { consumerKey } from '../ids.js'

/** How many groups a broker tracks. Groups without members are evicted first. */
const GROUPS_MAX = 10_000

/**
 * The members of the consumer groups that this broker coordinates, kept only in memory. A consumer group is coordinated
 * by the leader of its topic's first partition.
 */
export class GroupMemberships {
  readonly #groups = new Map<string, GroupMembers>()

  of(
    { raftGroupId, consumerId }: { readonly raftGroupId: number; readonly consumerId: number },
    now: number,
  ): GroupMembers {
    const key = consumerKey(raftGroupId, consumerId)
    const known = this.#groups.get(key)
    if (known !== undefined) return known
    if (this.#groups.size >= GROUPS_MAX) this.#makeRoom(now)
    const members = new GroupMembers()
    this.#groups.set(key, members)
    return members
  }

  /** Counts a group's live members, without starting to track the group. */
  count(
    { raftGroupId, consumerId }: { readonly raftGroupId: number; readonly consumerId: number },
    now: number,
  ): number {
    return this.#groups.get(consumerKey(raftGroupId, consumerId))?.count(now) ?? 0
  }

  largestCount(now: number): number {
    let largest = 0
    for (const members of this.#groups.values()) largest = Math.max(largest, members.count(now))
    return largest
  }

  #makeRoom(now: number): void {
    for (const [key, members] of this.#groups) if (members.isAbandoned(now)) this.#groups.delete(key)
    // An evicted group is rebuilt from its members' next heartbeats, and they keep their partitions.
    if (this.#groups.size >= GROUPS_MAX) this.#groups.delete(this.#groups.keys().next().value!)
  }
}
