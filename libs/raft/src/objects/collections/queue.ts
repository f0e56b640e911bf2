import { replicated } from '../definition.js'
import { ITEMS_MAX, itemsOf, partsOf } from './bounded.js'

/** A replicated FIFO queue. */
export class ReplicatedQueue<T> {
  #items: T[] = []
  #first = 0
  readonly #itemsMax: number

  constructor(itemsMax = ITEMS_MAX) {
    this.#itemsMax = itemsMax
  }

  /** Adds an item. Returns false if the queue is full. */
  @replicated put(item: T): boolean {
    if (this.full()) return false
    this.#items.push(item)
    return true
  }

  /** Removes and returns the oldest item, or returns `otherwise` if the queue is empty. */
  @replicated get(otherwise?: T): T | undefined {
    if (this.empty()) return otherwise
    const item = this.#items[this.#first]!
    this.#first++
    if (this.#first > 1000 && this.#first * 2 > this.#items.length) {
      this.#items = this.#items.slice(this.#first)
      this.#first = 0
    }
    return item
  }

  size(): number {
    return this.#items.length - this.#first
  }

  empty(): boolean {
    return this.size() === 0
  }

  full(): boolean {
    return this.size() >= this.#itemsMax
  }

  capture(): Iterable<unknown> {
    return partsOf(this.#items.slice(this.#first))
  }

  restore(parts: readonly unknown[]): void {
    this.#items = itemsOf(parts) as T[]
    this.#first = 0
  }
}
