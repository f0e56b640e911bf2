/** Lets callers wait for a change, with a timeout. */
export class Wakeup {
  readonly #waiters = new Set<() => void>()

  /** Resolves at the next `wakeAll()`, or when `other` settles. After the timeout, it resolves with false. */
  wait(timeoutMs: number, other?: Promise<unknown>): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (isWoken: boolean): void => {
        clearTimeout(timer)
        this.#waiters.delete(wake)
        resolve(isWoken)
      }
      const wake = (): void => end(true)
      const timer = setTimeout(end, Math.min(timeoutMs, 2 ** 31 - 1), false)
      this.#waiters.add(wake)
      void other?.then(wake, wake)
    })
  }

  wakeAll(): void {
    for (const wake of this.#waiters) wake()
  }
}
