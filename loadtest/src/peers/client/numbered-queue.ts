import { closedLoop, type LoopResult } from '../../closed-loop.js'
import { BULK_IN_FLIGHT } from '../workloads.js'
import type { Queue } from './driver.js'
import type { Payloads } from './payloads.js'

const BULK_BYTES_MAX = 4_000_000

/** Publishes messages that are numbered from 0, so that a worker can verify them. */
export class NumberedQueue {
  readonly queue: Queue
  readonly payloads: Payloads
  readonly #keys: number | undefined
  #published = 0

  /** @param keys if set, message `n` has the key `n % keys` */
  constructor(queue: Queue, payloads: Payloads, keys?: number) {
    this.queue = queue
    this.payloads = payloads
    this.#keys = keys
  }

  get published(): number {
    return this.#published
  }

  publish(): Promise<unknown> {
    const key = this.#keys === undefined ? undefined : String(this.#published % this.#keys)
    return this.queue.publish(this.#nextBody(), key)
  }

  publishFor(seconds: number, inFlight: number): Promise<LoopResult> {
    return loop(seconds, inFlight, () => this.publish())
  }

  /** Publishes in the fastest way that the library has. */
  fillFor(seconds: number): Promise<LoopResult> {
    const length = Math.min(BULK_IN_FLIGHT, Math.ceil(BULK_BYTES_MAX / this.payloads.bytes))
    const insert = this.queue.insert?.bind(this.queue)
    if (insert === undefined) return this.publishFor(seconds, length)
    return loop(seconds, 1, () => insert(Array.from({ length }, () => this.#nextBody())))
  }

  async untilFlushed(): Promise<void> {
    await this.queue.untilFlushed?.(this.#published)
  }

  #nextBody(): string {
    return this.payloads.bodyOf(this.#published++)
  }
}

async function loop(seconds: number, inFlight: number, publish: () => Promise<unknown>): Promise<LoopResult> {
  const result = await closedLoop({ inFlight, seconds }, publish)
  const [failure] = Object.keys(result.failures)
  if (failure !== undefined) throw new Error(`a publish failed: ${failure}`)
  return result
}
