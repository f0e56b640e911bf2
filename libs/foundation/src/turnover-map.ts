/**
 * A map for thousands of short-lived objects, such as requests in flight.
 *
 * V8 reallocates the hash table of a `Map` or `Set` whenever it is full, counting deleted slots, and the old table
 * keeps pointing to its entries and to the new table. Once one table has been promoted to the old generation, the
 * scavenger treats all of its successors as live, so nearly every value survives until the next full garbage
 * collection. With 64 requests in flight, that made collections ten times as long. This map keeps only indexes in the
 * hash table, and the objects in an array.
 */
export class TurnoverMap<K extends number | string | bigint, V extends object> {
  readonly #places = new Map<K, number>()
  readonly #values: (V | undefined)[] = []
  readonly #free: number[] = []

  get size(): number {
    return this.#places.size
  }

  has(key: K): boolean {
    return this.#places.has(key)
  }

  get(key: K): V | undefined {
    const place = this.#places.get(key)
    return place === undefined ? undefined : this.#values[place]
  }

  set(key: K, value: V): void {
    let place = this.#places.get(key)
    if (place === undefined) {
      place = this.#free.pop() ?? this.#values.length
      this.#places.set(key, place)
    }
    this.#values[place] = value
  }

  /** Deletes a key, and returns its value. */
  delete(key: K): V | undefined {
    const place = this.#places.get(key)
    if (place === undefined) return undefined
    const value = this.#values[place]
    this.#places.delete(key)
    this.#values[place] = undefined
    this.#free.push(place)
    return value
  }

  clear(): void {
    this.#places.clear()
    this.#values.length = 0
    this.#free.length = 0
  }

  /** Iterates in insertion order. Entries that are deleted during the iteration are skipped. */
  *[Symbol.iterator](): Generator<readonly [K, V]> {
    for (const [key, place] of this.#places) yield [key, this.#values[place]!]
  }

  *values(): Generator<V> {
    for (const place of this.#places.values()) yield this.#values[place]!
  }
}
