import type { LogIndex } from '../core/types.js'

export type CallKind = 'write' | 'swap' | 'read'

/** The outcome of a simulated client operation. `unknown` means that it may have taken effect, or still may. */
export type CallOutcome = 'pending' | 'done' | 'refused' | 'unknown'

/** A simulated client's read, write or compare-and-set on one register of a Raft group, and its outcome. */
export interface Call {
  /** Unique id of the client operation. It is also the value that a write or compare-and-set stores. */
  readonly serial: number
  readonly kind: CallKind
  readonly key: number
  /** The value that a swap (compare-and-set) expects in the register. */
  readonly expected: number
  /** The number of simulation events that had run when the client operation started. */
  readonly invokedAt: number
  outcome: CallOutcome
  /** The number of simulation events that had run when the client operation completed. */
  answeredAt: number
  /** The register's previous value, or the value that was read. 0 means empty. Only valid if the outcome is `done`. */
  previous: number
  /** Raft log index of a write or compare-and-set. For a read, the index of the entry that wrote the value. */
  index: LogIndex
  /** The last Raft log index that the state machine had applied when it served the read. */
  applied: LogIndex
}
