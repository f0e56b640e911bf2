import type { LogIndex, Term } from '../core/types.js'

interface Write {
  readonly index: LogIndex
  readonly done: () => void
}

/**
 * Callbacks that wait for log entries to become durable on the Raft leader's own disk, whether or not the entries are
 * committed.
 */
export class WaitingWrites {
  readonly #term: Term
  #writes: Write[] = []

  /** @param term the Raft term in which the awaited log entries were proposed */
  constructor(term: Term) {
    this.#term = term
  }

  get term(): Term {
    return this.#term
  }

  add(write: Write): void {
    this.#writes.push(write)
  }

  /** Runs the callbacks that wait for Raft log entries up to `index`, which are now durable. */
  persistedTo(index: LogIndex): void {
    const isOnDisk = (write: Write): boolean => write.index <= index
    const written = this.#writes.filter(isOnDisk)
    if (written.length === 0) return
    this.#writes = this.#writes.filter((write) => !isOnDisk(write))
    for (const { done } of written) done()
  }
}
