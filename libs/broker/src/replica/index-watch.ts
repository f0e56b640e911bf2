import { endedWithin } from '@sluice/foundation'

/** Reads a state machine between two log entries. */
export class IndexWatch {
  readonly #appliedIndex: () => number
  #waiting: readonly { readonly index: number; readonly end: () => void }[] = []

  constructor(appliedIndex: () => number) {
    this.#appliedIndex = appliedIndex
  }

  /**
   * Calls `read` while `index` is the last applied entry. Returns `undefined` if that moment has passed, or does not come
   * within `waitMs`.
   */
  async at<T>(index: number, waitMs: number, read: () => Promise<T>): Promise<T | undefined> {
    let result: Promise<T> | undefined
    const ended = Promise.withResolvers<undefined>()
    const end = (): void => {
      if (this.#appliedIndex() === index) result = read()
      ended.resolve(undefined)
    }
    this.#waiting = [...this.#waiting, { index, end }]
    this.advance()
    await endedWithin([ended.promise], waitMs)
    this.#waiting = this.#waiting.filter((waiter) => waiter.end !== end)
    return result
  }

  /** Call it after each entry. */
  advance(): void {
    if (this.#waiting.length === 0) return
    const due = this.#waiting.filter(({ index }) => index <= this.#appliedIndex())
    this.#waiting = this.#waiting.filter((waiter) => !due.includes(waiter))
    for (const { end } of due) end()
  }
}
