import type { Caller } from '../consume/caller.js'

/**
 * Notifies a stream's consecutive long polls when its client disconnects, with only one listener on the connection for
 * all of them.
 */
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

  /** Drops the disconnect listeners of the long polls that have ended. */
  forget(): void {
    this.#listeners = []
  }
}
