import type { LogIndex } from '../../core/types.js'

export interface StateAt {
  /** Fingerprint of the last applied entry. */
  readonly fingerprint: number
  readonly stateHash: number
}

/** Records the states of a group's state machines, by applied index. */
export class StateLedger {
  readonly #states: StateAt[] = []

  at(index: LogIndex): StateAt | undefined {
    return this.#states[index]
  }

  /** Records a state, and returns the first one that was recorded for the index. */
  record(index: LogIndex, found: StateAt): StateAt {
    return (this.#states[index] ??= found)
  }
}
