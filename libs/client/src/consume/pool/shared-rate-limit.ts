import { randomInt } from 'node:crypto'
import type { RequestOptions } from '../../requests/cluster-requests.js'
import type { Reply } from '../../requests/request.js'
import { SluiceError } from '../../sluice-error.js'
import type { Consumer } from '../consumer.js'
import { endsWithin } from '../ends-within.js'
import { MESSAGES_MAX } from '../options.js'
import { CLEANUP_MS, cleanupOptions } from '../registration/registration.js'

/**
 * The bounds of the pause after a request got no permit. The maximum can end a pause before the time that the cluster
 * named, because other workers may return permits.
 */
const PAUSE_MS = { min: 5, max: 1000 } as const
/** The most that is randomly added to a pause. Without jitter, the worker with the lowest latency would get every permit. */
const JITTER_MS = 10

interface SharedRateLimitParts {
  /** One for each of the worker's topics. */
  readonly consumers: readonly Consumer[]
  readonly perSecond: number
  readonly batchSize: number
  readonly onChange: () => void
}

/** Takes the permits with which a worker starts handlers under `sharedRateLimit`, and returns the unused ones. */
export class SharedRateLimit {
  readonly #parts: SharedRateLimitParts
  readonly #closing = new AbortController()
  #batchCount = 0
  #unusedCount = 0
  #inFlight: Promise<void> | undefined
  #pause: NodeJS.Timeout | undefined

  constructor(parts: SharedRateLimitParts) {
    this.#parts = parts
  }

  /** The number of handler calls that may start now. */
  get batchCount(): number {
    return this.#batchCount
  }

  get isThrottled(): boolean {
    return this.#pause !== undefined
  }

  startBatch(messageCount: number): void {
    this.#batchCount--
    this.#unusedCount -= messageCount
  }

  /**
   * Sends the unused permits back to the cluster, and asks for enough permits for `batchCount` handler calls. It does
   * nothing during a pause, or while a request is in flight.
   */
  request(batchCount: number): void {
    if (this.#inFlight !== undefined || this.isThrottled) return
    if (batchCount === 0 && this.#unusedCount === 0) return
    const { batchSize, onChange } = this.#parts
    const count = Math.min(batchCount, Math.floor(MESSAGES_MAX / batchSize)) * batchSize
    this.#inFlight = this.#take(count).then(onChange)
  }

  async close(): Promise<void> {
    if (this.#inFlight !== undefined) await endsWithin(this.#inFlight, CLEANUP_MS)
    this.#closing.abort()
    clearTimeout(this.#pause)
    // A failure to return the unused permits is ignored, because a lost permit only delays a message.
    if (this.#unusedCount > 0) await this.#send(0, cleanupOptions()).catch(() => undefined)
  }

  async #take(count: number): Promise<void> {
    const { signal } = this.#closing
    try {
      // The deadline of 0 prevents retries, so that the worker pauses and releases its messages during an outage.
      const response = await this.#send(count, { deadline: 0, signal })
      this.#unusedCount = Number(response['permits'])
      this.#batchCount = this.#unusedCount / this.#parts.batchSize
      if (count > 0 && this.#batchCount === 0) this.#pauseFor(Number(response['retry_after_ms']))
    } catch (error) {
      if (signal.aborted) return
      this.#pauseFor(PAUSE_MS.max)
      if (!(error instanceof SluiceError && error.retriable))
        for (const consumer of this.#parts.consumers) consumer.stopWith(error)
    } finally {
      this.#inFlight = undefined
    }
  }

  #send(count: number, options: RequestOptions): Promise<Reply> {
    const { consumers, perSecond, batchSize } = this.#parts
    const [first, ...others] = consumers
    const { requests, identity } = first!.registration
    const fields = {
      ...identity,
      other_topics: others.length === 0 ? undefined : others.map(({ topic }) => topic),
      per_second: perSecond,
      max_permits: count,
      batch_size: batchSize,
      unused: this.#unusedCount,
    }
    this.#batchCount = 0
    this.#unusedCount = 0
    return requests.request('POST', 'consumer/permits', fields, options)
  }

  #pauseFor(waitMs: number): void {
    const pauseMs = Math.min(Math.max(waitMs, PAUSE_MS.min), PAUSE_MS.max) + randomInt(JITTER_MS + 1)
    this.#pause = setTimeout(() => {
      this.#pause = undefined
      this.#parts.onChange()
    }, pauseMs)
  }
}
