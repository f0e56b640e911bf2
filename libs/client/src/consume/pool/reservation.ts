import type { Intake } from '../intake.js'

/**
 * Keeps a pool's free handlers for the one topic whose fetch has promised that its messages start at once
 * (`starts_at_once`), until they have started. Otherwise another topic's job could take a handler, and a crash of that
 * job would fail the fetched jobs before they have run.
 *
 * In a pool with several handlers, only the topic that is next in order sends the field. A reservation lasts at most
 * one second.
 */
export class Reservation<Topic extends { readonly intake: Intake; readonly time: number }> {
  readonly #freeCount: () => number
  #holder: Topic | undefined
  #isFetching = false
  #until = 0
  #time = 0

  constructor(freeCount: () => number) {
    this.#freeCount = freeCount
  }

  get holder(): Topic | undefined {
    if (this.#holder === undefined) return undefined
    const isNeeded = this.#isFetching || this.#holder.intake.hasPrefetched
    if (!isNeeded || this.leftMs === 0) this.#holder = undefined
    return this.#holder
  }

  get leftMs(): number {
    return Math.max(this.#until - performance.now(), 0)
  }

  /** The virtual time (see `WorkerPool`) that the reserving topic had when the reservation began. */
  get time(): number {
    return this.#time
  }

  /** Reserves handlers for a topic. Returns false if a reservation is already held, or if too few handlers are free. */
  begin(topic: Topic, handlerCount: number, timeoutMs: number): boolean {
    if (this.holder !== undefined || handlerCount > this.#freeCount()) return false
    this.#holder = topic
    this.#isFetching = true
    this.#until = performance.now() + timeoutMs
    this.#time = topic.time
    return true
  }

  fetched(topic: Topic): void {
    if (topic === this.#holder) this.#isFetching = false
  }
}
