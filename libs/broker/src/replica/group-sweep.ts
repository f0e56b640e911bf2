interface SweptHost<Group> {
  groups(): Iterator<Group>
  awakeGroups(): Iterable<Group>
}

/** Each run visits this many Raft groups in rotation, in addition to all active ones. */
export const GROUPS_PER_ROUND = 256

/**
 * Selects the Raft groups for each run of a background task: all active groups, plus a rotating share of the idle ones.
 * The cost of a run is therefore independent of the number of idle groups.
 */
export class GroupSweep<Group> {
  readonly #host: SweptHost<Group>
  /** A live Map iterator, so it reflects Raft groups that are opened or closed between runs. */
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
