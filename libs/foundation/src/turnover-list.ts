/**
 * An unordered collection for thousands of short-lived objects, such as waiting callers. With a `Set`, V8 would keep
 * removed objects in memory until the next full garbage collection, as `TurnoverMap` explains.
 */
export class TurnoverList<T extends object> {
  readonly #items: (T | undefined)[] = []
  readonly #free: number[] = []

  get size(): number {
    return this.#items.length - this.#free.length
  }

  /** Adds an item, and returns a function that removes it. */
  add(item: T): () => void {
    const place = this.#free.pop() ?? this.#items.length
    this.#items[place] = item
    return () => {
      // The slot may have been reused for another item.
      if (this.#items[place] !== item) return
      this.#items[place] = undefined
      this.#free.push(place)
    }
  }

  /** Iterates in no particular order. Items that are removed during the iteration are skipped. */
  *[Symbol.iterator](): Generator<T> {
    for (const item of this.#items) if (item !== undefined) yield item
  }
}
