/**
 * The most changed keys that are recorded between two calls of `take`. Beyond it, recording stops, because this broker
 * has probably lost the leadership and will not read them.
 */
const KEYS_MAX = 100_000

/**
 * Records which keys' leases have changed, for one reader: the leader's `KeyRotation`. All copies of a lease index
 * share one instance.
 */
export class ChangedKeys {
  #reader: symbol | undefined
  #keys: Set<number> | undefined
  /** The key that was added last. It saves a lookup, because one operation changes the same key several times in a row. */
  #newest: number | undefined

  add(key: number | undefined): void {
    if (this.#keys === undefined || key === undefined || key === this.#newest) return
    this.#newest = key
    if (this.#keys.add(key).size > KEYS_MAX) this.#keys = undefined
  }

  /** Returns the changes since the reader's previous call, or `undefined` if any key may have changed. */
  take(reader: symbol): ReadonlySet<number> | undefined {
    const keys = reader === this.#reader ? this.#keys : undefined
    this.#reader = reader
    this.#newest = undefined
    if (keys?.size !== 0) this.#keys = new Set()
    return keys
  }
}
