interface SweptHost<Group> {
  groups(): Iterator<Group>
  awakeGroups(): Iterable<Group>
}

/** A round looks at so many groups beside those that are awake. */
const GROUPS_PER_ROUND = 256

/**
 * Chooses the groups for the rounds of one background task, so that a round costs the same however many are idle: all
 * groups that are awake, and some of the others in turn.
 */
export class GroupSweep<Group> {
  readonly #host: SweptHost<Group>
  /** The iterator of a map, which sees the groups that are opened and closed meanwhile. */
  #turns: Iterator<Group> | undefined

  constructor(host: SweptHost<Group>) {
    this.#host = host
  }

  nextRound(): ReadonlySet<Group> {
    const groups = new Set(this.#host.awakeGroups())
    this.#turns ??= this.#host.groups()
    for (let count = 0; count < GROUPS_PER_ROUND; count++) {
      const turn = this.#turns.next()
      if (turn.done === true) {
        this.#turns = undefined
        break
      }
      groups.add(turn.value)
    }
    return groups
  }
}
