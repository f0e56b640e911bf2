import type { ClusterRequests, RequestOptions } from '../../requests/cluster-requests.js'
import type { Reply } from '../../requests/request.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import { type ConsumerIdentity, lagOf } from './consumer-identity.js'
import type { Cursor } from './start-at-offset.js'

/** The field `ephemeral` of a registration response. */
export interface EphemeralTerms {
  readonly expire_after_ms: number
  readonly topic_epoch: string
  readonly cursors: readonly Cursor[]
}

export type AbortableOptions = RequestOptions & { readonly signal: AbortSignal }

interface EphemeralParts {
  readonly requests: ClusterRequests
  readonly identity: ConsumerIdentity
  readonly terms: EphemeralTerms
  /** Whether the consumer continues past messages that retention has deleted. It is false with `autoOffsetReset: 'none'`. */
  readonly skipsDeleted: boolean
  /** Registers another ephemeral consumer at the oldest message. */
  readonly register: (options: AbortableOptions) => Promise<Reply>
}

const HEARTBEAT_MS_MAX = 120_000

/**
 * The registration of a consumer without a group or leases. Heartbeats keep it alive while a handler is slow. If it
 * expires anyway, a new registration continues after the last message that this process received.
 */
export class EphemeralConsumer {
  readonly #parts: EphemeralParts
  /** The offset after the last received message, by partition. */
  readonly #cursors = new Map<string, number>()
  /** How many deleted messages after the cursor have already been reported, by partition. */
  readonly #skipped = new Map<string, number>()
  readonly #closing = new AbortController()
  readonly #heartbeats: NodeJS.Timeout
  #identity: ConsumerIdentity
  #hasFetched = false

  constructor(parts: EphemeralParts) {
    this.#parts = parts
    this.#identity = parts.identity
    this.moved(parts.terms.cursors)
    const everyMs = Math.min(parts.terms.expire_after_ms / 4, HEARTBEAT_MS_MAX)
    this.#heartbeats = setInterval(() => this.#heartbeat(), everyMs).unref()
  }

  get identity(): ConsumerIdentity {
    return this.#identity
  }

  moved(cursors: readonly Cursor[]): void {
    for (const { partition, cursor } of cursors) this.#cursors.set(partition, cursor)
  }

  skipped(counts: Readonly<Record<string, number>> = {}): void {
    for (const [partition, count] of Object.entries(counts))
      this.#skipped.set(partition, (this.#skipped.get(partition) ?? 0) + count)
  }

  received(messages: readonly { readonly partition: string; readonly offset: number }[]): void {
    this.#hasFetched = true
    for (const { partition, offset } of messages) {
      this.#cursors.set(partition, offset + 1)
      if (this.#skipped.size > 0) this.#skipped.delete(partition)
    }
  }

  /**
   * Replaces the deleted registration. After a failure, the consumer must not fetch again.
   * @returns the number of unread messages that were deleted in the meantime, by partition
   * @throws SluiceError CONSUMER_NOT_FOUND if the offsets are no longer valid; OFFSET_OUT_OF_RANGE
   */
  async resume(options: AbortableOptions): Promise<Readonly<Record<string, number>>> {
    const response = await this.#parts.register(options)
    this.#identity = { ...this.#identity, consumer_id: Number(response['consumer_id']) }
    const terms = response['ephemeral'] as EphemeralTerms | undefined
    if (terms?.topic_epoch !== this.#parts.terms.topic_epoch)
      throw failure(
        'CONSUMER_NOT_FOUND',
        `The consumer is no longer registered, and cannot resume because topic ${this.#identity.topic_name} was recreated, shrunk or restored. Subscribe again.`,
      )
    for (const { partition } of terms.cursors) this.#cursors.set(partition, this.#cursors.get(partition) ?? 0)
    const skipped: Record<string, number> = {}
    for (const [partition, offset] of this.#cursors) {
      const count =
        (await this.#seek(partition, offset, options)) - offset - (this.#skipped.get(partition) ?? 0)
      if (count <= 0) continue
      if (!this.#parts.skipsDeleted)
        throw failure(
          'OFFSET_OUT_OF_RANGE',
          `${count} unread messages of ${partition} were deleted, and autoOffsetReset is 'none'.`,
        )
      skipped[partition] = count
    }
    return skipped
  }

  close(): void {
    clearInterval(this.#heartbeats)
    this.#closing.abort()
  }

  /** Seeks to an offset, or to the oldest message if that offset was deleted. Returns the new position. */
  async #seek(partition: string, offset: number, options: RequestOptions): Promise<number> {
    const seek = (target: object): Promise<Reply> =>
      this.#parts.requests.post('consumer/seek', { ...this.#identity, partition, ...target }, options)
    try {
      await seek({ offset })
      return offset
    } catch (error) {
      if (!isCode(error, 'OFFSET_OUT_OF_RANGE')) throw error
      const [{ cursor }] = (await seek({ to: 'earliest' }))['partitions'] as readonly [Cursor]
      if (cursor < offset) throw error
      return cursor
    }
  }

  #heartbeat(): void {
    const options = { deadline: 0, signal: this.#closing.signal }
    // Any request keeps the registration alive, so the lag is read only if no fetch has returned since the last heartbeat. A
    // failure is left for the next fetch to handle.
    if (!this.#hasFetched) void lagOf(this.#parts.requests, this.#identity, options).catch(() => undefined)
    this.#hasFetched = false
  }
}

function failure(code: 'CONSUMER_NOT_FOUND' | 'OFFSET_OUT_OF_RANGE', message: string): SluiceError {
  return new SluiceError(code, message, { retriable: false, outcome: 'no' })
}
