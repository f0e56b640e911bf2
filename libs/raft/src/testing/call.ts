import type { LogIndex } from '../core/types.js'

export type CallKind = 'write' | 'swap' | 'read'

/** The outcome of a call. `unknown` means that it may have taken effect, or still may. */
export type CallOutcome = 'pending' | 'done' | 'refused' | 'unknown'

/** A client's call to one register of a group, and its outcome. */
export interface Call {
  /** Unique id of the call. It is also the value that a write or swap stores. */
  readonly serial: number
  readonly kind: CallKind
  readonly key: number
  /** The value that a swap (compare-and-set) expects in the register. */
  readonly expected: number
  /** The event count when the call started. */
  readonly invokedAt: number
  outcome: CallOutcome
  /** The event count when the call completed. */
  answeredAt: number
  /** The register's previous value, or the value that was read. 0 means empty. Only valid if the outcome is `done`. */
  previous: number
  /** Log index of a write or swap. For a read, the index of the entry that wrote the value. */
  index: LogIndex
  /** The applied index of the state machine that served the call. */
  applied: LogIndex
}
