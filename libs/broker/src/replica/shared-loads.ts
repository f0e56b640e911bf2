import { type Deferred, deferred, systemClock, toError } from '@sluice/foundation'

/** Loads many values with one query. Ids that are not found are omitted from the result. */
export type LoadAll<T> = (ids: readonly number[]) => Promise<ReadonlyMap<number, T>>

/**
 * Batches the lookups by id that start in the same event loop iteration into a single query, so that a thousand lookups
 * cost about as much as one.
 */
export class SharedLoads<T> {
  readonly #loadAll: LoadAll<T>
  #asked = new Map<number, Deferred<T | undefined>>()

  constructor(loadAll: LoadAll<T>) {
    this.#loadAll = loadAll
  }

  load(id: number): Promise<T | undefined> {
    const known = this.#asked.get(id)
    if (known !== undefined) return known.promise
    const load = deferred<T | undefined>()
    this.#asked.set(id, load)
    if (this.#asked.size === 1) systemClock.setImmediate(() => void this.#loadAsked())
    return load.promise
  }

  async #loadAsked(): Promise<void> {
    const asked = this.#asked
    this.#asked = new Map()
    try {
      const found = await this.#loadAll([...asked.keys()])
      for (const [id, load] of asked) load.resolve(found.get(id))
    } catch (error) {
      for (const load of asked.values()) load.reject(toError(error))
    }
  }
}
