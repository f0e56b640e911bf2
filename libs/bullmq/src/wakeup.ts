/** Lets callers wait for a change, with a timeout. */
export class Wakeup {
  readonly #waiters = new Set<() => void>()

  /** Resolves at the next `wakeAll()`, after the timeout, or when `other` settles. */
  wait(timeoutMs: number, other?: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer)
        this.#waiters.delete(wake)
        resolve()
      }
      const timer = setTimeout(wake, Math.min(timeoutMs, 2 ** 31 - 1))
      this.#waiters.add(wake)
      void other?.then(wake, wake)
    })
  }

  wakeAll(): void {
    for (const wake of this.#waiters) wake()
  }
}
