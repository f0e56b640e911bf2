import type { Caller } from '../consume/caller.js'

/** Wraps the client of a stream, so that its many consecutive waits share one listener on the connection. */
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

  /** Drops the listeners of the waits that have ended. */
  forget(): void {
    this.#listeners = []
  }
}
