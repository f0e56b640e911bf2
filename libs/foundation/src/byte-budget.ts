/** Counts the bytes that many requests hold against one limit. */
export class ByteBudget {
  readonly bytesMax: number
  #usedBytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  hasRoom(bytes: number): boolean {
    return this.#usedBytes + bytes <= this.bytesMax
  }

  /** Returns false, and reserves nothing, if the total would exceed the limit. */
  take(bytes: number): boolean {
    if (!this.hasRoom(bytes)) return false
    this.#usedBytes += bytes
    return true
  }

  release(bytes: number): void {
    this.#usedBytes -= bytes
  }
}
