import { TurnoverMap } from './turnover-map.js'

/** A power of two. */
const SLOT_COUNT = 64

/**
 * The requests in flight on one connection, by their consecutive ids. A `Map` would rebuild its hash table after every few
 * requests, so it holds only those whose slot is taken.
 */
export class RequestTable<Request extends object> {
  readonly #ids = Array.from({ length: SLOT_COUNT }, () => -1)
  readonly #slots = Array.from<Request | undefined>({ length: SLOT_COUNT })
  readonly #others = new TurnoverMap<number, Request>()

  get(id: number): Request | undefined {
    const slot = id & (SLOT_COUNT - 1)
    return this.#ids[slot] === id ? this.#slots[slot] : this.#others.get(id)
  }

  /** @param id is not negative, and not in the table */
  add(id: number, request: Request): void {
    const slot = id & (SLOT_COUNT - 1)
    if (this.#ids[slot] === -1) {
      this.#ids[slot] = id
      this.#slots[slot] = request
    } else this.#others.set(id, request)
  }

  delete(id: number): void {
    const slot = id & (SLOT_COUNT - 1)
    if (this.#ids[slot] !== id) return void this.#others.delete(id)
    this.#ids[slot] = -1
    this.#slots[slot] = undefined
  }

  /** Returns them in no particular order. */
  values(): readonly Request[] {
    return [...this.#slots.filter((request) => request !== undefined), ...this.#others.values()]
  }
}
