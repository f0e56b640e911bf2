/** More records than Sluice's reordering window holds. An offset that is missing for this long was deleted. */
const AHEAD_MAX = 20_000

/** Tracks where a stream must resume to miss no record, although timestamp order permutes the offsets. */
export class StreamPosition {
  #next: number
  readonly #ahead = new Set<number>()

  constructor(start: number) {
    this.#next = start
  }

  /** The lowest offset that the stream has not passed. */
  get next(): number {
    return this.#next
  }

  pass(offset: number): void {
    if (offset >= this.#next) this.#ahead.add(offset)
    if (this.#ahead.size > AHEAD_MAX) this.#next = Math.min(...this.#ahead)
    while (this.#ahead.delete(this.#next)) this.#next++
  }
}
