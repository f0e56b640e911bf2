/** How long messages beyond a worker's minimum prefetch may wait for a handler before they are released, in milliseconds. */
const SURPLUS_MS = 250

/**
 * The number of messages that a worker prefetches. It doubles while handlers wait for the network although the group has
 * a backlog, so it settles at about what they process during one fetch. It shrinks as soon as the backlog ends or the
 * handlers slow down, so that the worker does not hold messages that other workers could process.
 */
export class PrefetchWindow {
  readonly #min: number
  readonly #max: number
  readonly #onSurplus: (keptCount: number) => void
  #size: number
  #timer: NodeJS.Timeout | undefined

  /** @param onSurplus called when the worker should release all but this many prefetched messages */
  constructor(
    { min, max }: { readonly min: number; readonly max: number },
    onSurplus: (keptCount: number) => void,
  ) {
    this.#min = min
    this.#max = max
    this.#size = min
    this.#onSurplus = onSurplus
  }

  get size(): number {
    return this.#size
  }

  grow(): void {
    this.#size = Math.max(Math.min(this.#size * 2, this.#max), this.#min)
  }

  /** Reduces the window to at most this many messages, but not below its minimum. */
  shrinkTo(size: number): void {
    this.#size = Math.max(Math.min(this.#size, Math.floor(size)), this.#min)
  }

  /** Starts timing the messages of a fetch response. @param size the window's size when the fetch was sent */
  received(size: number): void {
    if (size === this.#min) return
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => {
      this.shrinkTo(0)
      this.#onSurplus(this.#min)
    }, SURPLUS_MS).unref()
  }

  close(): void {
    clearTimeout(this.#timer)
  }
}
