/** A token bucket that limits the combined send rate of all snapshot transfers. It is refilled on every timer tick. */
export class ByteBudget {
  readonly #bytesPerTick: number
  readonly #bytesMax: number
  #available: number

  /**
   * Creates a full token bucket.
   * @param bounds `bytesMax`, the bucket's capacity, must be at least the largest amount that is ever requested
   */
  constructor(bounds: { readonly bytesPerTick: number; readonly bytesMax: number }) {
    this.#bytesPerTick = bounds.bytesPerTick
    this.#bytesMax = Math.max(bounds.bytesPerTick, bounds.bytesMax)
    this.#available = this.#bytesMax
  }

  tick(): void {
    this.give(this.#bytesPerTick)
  }

  /** Takes bytes from the token bucket. Returns false, and takes nothing, if there are not enough. */
  take(bytes: number): boolean {
    if (bytes > this.#available) return false
    this.#available -= bytes
    return true
  }

  /** Puts bytes that were taken but not sent back into the token bucket. */
  give(bytes: number): void {
    this.#available = Math.min(this.#available + bytes, this.#bytesMax)
  }
}
