/** A counting semaphore that serves its waiters in order. */
export class Semaphore {
  #freeCount: number
  #newer: (() => void)[] = []
  /** The longest waiter is last, because `shift` is slow on a large array. */
  #older: (() => void)[] = []

  constructor(count: number) {
    this.#freeCount = count
  }

  async acquire(): Promise<void> {
    if (this.#freeCount > 0) this.#freeCount--
    else await new Promise<void>((resolve) => this.#newer.push(resolve))
  }

  release(): void {
    if (this.#older.length === 0) [this.#older, this.#newer] = [this.#newer.reverse(), this.#older]
    const next = this.#older.pop()
    if (next === undefined) this.#freeCount++
    else next()
  }
}
