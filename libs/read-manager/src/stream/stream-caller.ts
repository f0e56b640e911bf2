import type { Caller } from '../consume/caller.js'

/** The client of a stream, which waits many times: its connection has one listener for all of them. */
export class StreamCaller implements Caller {
  readonly #client: Caller
  #listeners: (() => void)[] = []

  constructor(client: Caller) {
    this.#client = client
    client.onGone(() => {
      for (const listener of this.#listeners) listener()
    })
  }

  get gone(): boolean {
    return this.#client.gone
  }

  onGone(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** The waits until now are over. */
  forget(): void {
    this.#listeners = []
  }
}
