import type { Writable } from 'node:stream'

/** Text that is written at once. */
const TOGETHER_LENGTH = 64 * 1024

/** Writes messages to a stream whose reader may leave at any time, as that of `| head` does. */
export class MessageOutput {
  readonly #stream: Writable
  readonly #closed = new AbortController()
  readonly #onError = (error: NodeJS.ErrnoException): void => {
    if (error.code !== 'EPIPE') this.#failure = error
    this.#closed.abort()
  }
  #text = ''
  #failure: Error | undefined
  #isScheduled = false

  constructor(stream: Writable) {
    this.#stream = stream
    stream.on('error', this.#onError)
  }

  /** Aborts when the reader has left, or writing failed. */
  get closed(): AbortSignal {
    return this.#closed.signal
  }

  /** Nobody reads any more. */
  close(): void {
    this.#closed.abort()
  }

  /** What is written in one turn of the event loop travels together. */
  async write(message: string | Uint8Array): Promise<void> {
    if (typeof message === 'string') this.#text += message
    else {
      await this.flush()
      await this.#send(message)
    }
    if (this.#text.length >= TOGETHER_LENGTH) await this.flush()
    else if (!this.#isScheduled) {
      this.#isScheduled = true
      setImmediate(() => {
        this.#isScheduled = false
        void this.flush()
      })
    }
  }

  /** Resolves once the system has everything, or will never have it: then `closed` is aborted. */
  async flush(): Promise<void> {
    const text = this.#text
    this.#text = ''
    if (text !== '') await this.#send(text)
  }

  /** @throws what writing failed with, unless the reader has left */
  async end(): Promise<void> {
    await this.flush()
    this.#stream.off('error', this.#onError)
    if (this.#failure !== undefined) throw this.#failure
  }

  #send(data: string | Uint8Array): Promise<void> {
    if (this.closed.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      this.#stream.write(data, (error) => {
        if (error) this.#onError(error)
        resolve()
      })
    })
  }
}
