import { endedWithin, toError } from '@sluice/foundation'
import type { Payloads } from './payloads.js'

/** Verifies that workers handle each of the published messages, which are numbered from 0. */
export class DeliveryCheck {
  /** The time at which each message first reached a handler, from `performance.now()`, or 0 if it has not yet. */
  readonly handledAt: Float64Array
  readonly #payloads: Payloads
  readonly #keys: number | undefined
  readonly #ended = Promise.withResolvers<undefined>()
  #handled = 0
  #failure: Error | undefined

  /** @param keys if set, message `n` has the key `n % keys`, and each key must be handled in order */
  constructor(payloads: Payloads, published: number, keys?: number) {
    this.#payloads = payloads
    this.handledAt = new Float64Array(published)
    this.#keys = keys
  }

  /** Records a delivery. A redelivery is allowed, and does not count. */
  readonly handle = (body: string): void => {
    const sequence = this.#payloads.sequenceOf(body) ?? -1
    const handledAt = this.handledAt[sequence]
    if (handledAt === undefined)
      this.onError(new Error(`a handler received a message that was not published: ${body.slice(0, 100)}`))
    else if (this.#keys !== undefined && this.handledAt[sequence - this.#keys] === 0)
      this.onError(new Error(`message ${sequence} was handled before an earlier message with the same key`))
    else if (handledAt === 0) {
      this.handledAt[sequence] = performance.now()
      if (++this.#handled === this.handledAt.length) this.#ended.resolve(undefined)
    }
  }

  readonly onError = (error: unknown): void => {
    this.#failure ??= toError(error)
    this.#ended.resolve(undefined)
  }

  /** Waits until every message has been handled. @throws Error after a failure, or `stallMs` without progress */
  async untilHandled(stallMs: number): Promise<void> {
    const published = this.handledAt.length
    for (;;) {
      const before = this.#handled
      await endedWithin([this.#ended.promise], stallMs)
      this.throwIfFailed()
      if (this.#handled === published) return
      if (this.#handled === before)
        throw new Error(`${published} publishes were acknowledged, but ${before} were handled`)
    }
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure
  }
}
