import { replicated } from '../definition.js'
import { ArgumentError, checkRoom, ITEMS_MAX, itemsOf, MissingError, partsOf } from './bounded.js'

/** A replicated list. Negative indexes count from the end. */
export class ReplicatedList<T> {
  #items: T[] = []
  readonly #itemsMax: number

  constructor(itemsMax = ITEMS_MAX) {
    this.#itemsMax = itemsMax
  }

  @replicated reset(items: readonly T[] = []): void {
    checkRoom(0, items.length, this.#itemsMax)
    this.#items = [...items]
  }

  /** @throws MissingError if the index is out of range */
  @replicated set(index: number, item: T): void {
    this.#items[this.#position(index)] = item
  }

  @replicated append(item: T): void {
    checkRoom(this.#items.length, 1, this.#itemsMax)
    this.#items.push(item)
  }

  @replicated extend(items: readonly T[]): void {
    checkRoom(this.#items.length, items.length, this.#itemsMax)
    for (const item of items) this.#items.push(item)
  }

  /** Inserts an item before `index`, or at the nearest end if the index is out of range. */
  @replicated insert(index: number, item: T): void {
    checkRoom(this.#items.length, 1, this.#itemsMax)
    if (!Number.isInteger(index)) throw new ArgumentError('the index must be an integer')
    this.#items.splice(index, 0, item)
  }

  /**
   * Removes the first list item that equals `item`.
   * @throws MissingError
   */
  @replicated remove(item: T): void {
    this.#items.splice(this.index(item), 1)
  }

  /**
   * Removes and returns the item at `index`, by default the last one.
   * @throws MissingError
   */
  @replicated pop(index = -1): T {
    return this.#items.splice(this.#position(index), 1)[0]!
  }

  /** Sorts numbers or strings in place. The sort is stable. */
  @replicated sort(reverse = false): void {
    const sign = reverse ? -1 : 1
    this.#items.sort((a, b) => (a < b ? -sign : a > b ? sign : 0))
  }

  /**
   * Returns the index of the first list item that equals `item`.
   * @throws MissingError
   */
  index(item: T): number {
    const at = this.#items.findIndex((candidate) => Object.is(candidate, item))
    if (at < 0) throw new MissingError('the list has no such item')
    return at
  }

  count(item: T): number {
    return this.#items.filter((candidate) => Object.is(candidate, item)).length
  }

  /** @throws MissingError if the index is out of range */
  get(index: number): T {
    return this.#items[this.#position(index)]!
  }

  size(): number {
    return this.#items.length
  }

  /** Returns a shallow copy of the list. */
  toArray(): T[] {
    return [...this.#items]
  }

  capture(): Iterable<unknown> {
    return partsOf([...this.#items])
  }

  restore(parts: readonly unknown[]): void {
    this.#items = itemsOf(parts) as T[]
  }

  #position(index: number): number {
    const at = index < 0 ? this.#items.length + index : index
    if (!Number.isInteger(at) || at < 0 || at >= this.#items.length)
      throw new MissingError(`index ${index} is out of range for a list of ${this.#items.length} items`)
    return at
  }
}
