/** A connection that holds the bytes of requests. */
export interface MemoryHolder {
  /** Called when the connection may read again. */
  resume(): void
  close(reason: string): void
}

/** How long the oldest holder may keep the others from reading, in milliseconds. */
const STALL_MS = 10_000

/**
 * Bounds the request bytes of all connections together. Above the limit, only the connection that has held bytes the
 * longest may read. It can therefore complete its request, even if all the memory is in incomplete ones.
 */
export class RequestMemory {
  readonly #bytesMax: number
  /** In the order in which the holders got their bytes. */
  readonly #held = new Map<MemoryHolder, number>()
  readonly #paused = new Set<MemoryHolder>()
  #usedBytes = 0
  #stall: NodeJS.Timeout | undefined

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Records that a connection has received bytes. */
  add(holder: MemoryHolder, bytes: number): void {
    this.#usedBytes += bytes
    this.#held.set(holder, (this.#held.get(holder) ?? 0) + bytes)
  }

  /** Records that a request has ended, or with `Infinity`, that the connection has closed. */
  release(holder: MemoryHolder, bytes: number): void {
    const wasOldest = this.#paused.size > 0 && this.#oldest() === holder
    const held = this.#held.get(holder) ?? 0
    this.#held.delete(holder)
    if (held > bytes) this.#held.set(holder, held - bytes)
    this.#usedBytes -= Math.min(held, bytes)
    if (this.#paused.size === 0 || (!wasOldest && this.#usedBytes > this.#bytesMax)) return
    clearTimeout(this.#stall)
    this.#stall = undefined
    const paused = [...this.#paused]
    this.#paused.clear()
    for (const one of paused) one.resume()
  }

  /** Returns whether a connection may read more. If not, its `resume` is called later. */
  mayRead(holder: MemoryHolder): boolean {
    if (this.#usedBytes <= this.#bytesMax || this.#oldest() === holder) return true
    this.#paused.add(holder)
    this.#stall ??= setTimeout(() => {
      this.#oldest()?.close('it stalled while other clients were waiting for memory')
    }, STALL_MS).unref()
    return false
  }

  #oldest(): MemoryHolder | undefined {
    return this.#held.keys().next().value
  }
}
