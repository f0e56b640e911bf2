import type { PartitionSnapshot, PartitionState } from '@sluice/partition'

/** Waits for a moment at which the database should have exactly the state that a replica had in memory. */
export class FlushedState {
  readonly #result = Promise.withResolvers<PartitionSnapshot>()
  #snapshot: PartitionSnapshot | undefined

  get promise(): Promise<PartitionSnapshot> {
    return this.#result.promise
  }

  capture(state: PartitionState): void {
    this.#snapshot = state.snapshot((name) => name !== 'storedTickets')
  }

  /** Returns true once the wait has ended. */
  flushed(index: number, state: PartitionState): boolean {
    if (state.appliedIndex === index) this.capture(state)
    if (this.#snapshot?.appliedIndex !== index) return false
    this.#result.resolve(this.#snapshot)
    return true
  }
}
