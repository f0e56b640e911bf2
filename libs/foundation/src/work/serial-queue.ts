/**
 * Runs calls one at a time, in the order of their arrival. A failure affects only its own call, and no result stays in memory.
 * The queue has no limit, so its owner must bound the callers.
 */
export class SerialQueue<Key = never> {
  readonly #startsAtOnce: boolean
  /** The end of each key's newest call, until that has ended. These promises never reject. */
  readonly #ends = new Map<Key | undefined, Promise<void>>()

  /** With `startsAtOnce`, a call that need not wait starts synchronously. By default, it starts in a microtask. */
  constructor({ startsAtOnce = false }: { readonly startsAtOnce?: boolean } = {}) {
    this.#startsAtOnce = startsAtOnce
  }

  run<T>(work: () => T | Promise<T>): Promise<T> {
    return this.#enqueue(undefined, work)
  }

  /** Like `run`, but waits only for the calls with the same key. */
  runFor<T>(key: Key, work: () => T | Promise<T>): Promise<T> {
    return this.#enqueue(key, work)
  }

  /** Resolves when the calls of `run` so far have succeeded or failed. It is `undefined` if they already have. */
  get pending(): Promise<void> | undefined {
    return this.#ends.get(undefined)
  }

  /** Resolves when no key has a call, including those that arrive meanwhile. */
  async idle(): Promise<void> {
    while (this.#ends.size > 0) await Promise.all(this.#ends.values())
  }

  #enqueue<T>(key: Key | undefined, work: () => T | Promise<T>): Promise<T> {
    const previous = this.#ends.get(key)
    const result =
      previous === undefined && this.#startsAtOnce ? start(work) : (previous ?? Promise.resolve()).then(work)
    const forget = (): void => {
      if (this.#ends.get(key) === end) this.#ends.delete(key)
    }
    const end = result.then(forget, forget)
    this.#ends.set(key, end)
    return result
  }
}

async function start<T>(work: () => T | Promise<T>): Promise<T> {
  return await work()
}
