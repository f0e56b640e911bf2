import { GroupMembers } from '@sluice/partition'

/** Groups remembered; those without members are forgotten first. */
const GROUPS_MAX = 10_000

/** The members of groups whose topics begin with a partition that this broker leads. */
export class GroupMemberships {
  readonly #groups = new Map<string, GroupMembers>()

  of(
    { groupId, consumerId }: { readonly groupId: number; readonly consumerId: number },
    now: number,
  ): GroupMembers {
    const key = `${groupId}/${consumerId}`
    const known = this.#groups.get(key)
    if (known !== undefined) return known
    if (this.#groups.size >= GROUPS_MAX) this.#makeRoom(now)
    const members = new GroupMembers()
    this.#groups.set(key, members)
    return members
  }

  #makeRoom(now: number): void {
    for (const [key, members] of this.#groups) if (members.isAbandoned(now)) this.#groups.delete(key)
    // One that is forgotten is shared out anew, and its members keep what they had.
    if (this.#groups.size >= GROUPS_MAX) this.#groups.delete(this.#groups.keys().next().value!)
  }
}
