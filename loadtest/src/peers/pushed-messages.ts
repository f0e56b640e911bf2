import { once } from 'node:events'

const WAIT_MS = 1000

/** Counts the messages that a server pushes, until the consumer takes them. */
export class PushedMessages<Message> {
  readonly #arrivals = new EventTarget()
  #count = 0
  #last: Message | undefined

  add(message: Message): void {
    this.#count += 1
    this.#last = message
    if (this.#count === 1) this.#arrivals.dispatchEvent(new Event('message'))
  }

  /** Waits up to a second for a message, acknowledges all received messages cumulatively, and returns their number. */
  async take(acknowledge: (last: Message) => void): Promise<number> {
    if (this.#count === 0)
      await once(this.#arrivals, 'message', { signal: AbortSignal.timeout(WAIT_MS) }).catch(() => undefined)
    const count = this.#count
    if (count > 0) acknowledge(this.#last!)
    this.#count = 0
    return count
  }
}
