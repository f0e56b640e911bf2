import type { LogIndex } from '../../core/types.js'

export interface StateAt {
  /** Fingerprint of the last applied entry. */
  readonly fingerprint: number
  readonly stateHash: number
}

/** Records the states of a Raft group's state machines, by applied log index. */
export class StateLedger {
  readonly #states: StateAt[] = []

  at(index: LogIndex): StateAt | undefined {
    return this.#states[index]
  }

  /**
   * Records a state machine's state at a log index, unless one is recorded already. Returns the state that was recorded
   * first.
   */
  record(index: LogIndex, found: StateAt): StateAt {
    return (this.#states[index] ??= found)
  }
}
