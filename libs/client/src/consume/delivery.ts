import { type MessageFields, type NackOptions, ReceivedMessage } from './message.js'

/**
 * ```
 * prefetched ──▶ running ──▶ acked | nacked | lost
 *      └────────────┴──────▶ released
 * ```
 * Only `running` is an attempt. The lease is extended while a delivery is `prefetched` or `running`, and never afterwards.
 */
type DeliveryState = 'prefetched' | 'running' | 'acked' | 'nacked' | 'released' | 'lost'

/** Carries out the methods of a message. */
export interface DeliveryOwner {
  readonly topic: string
  ack(delivery: Delivery): void
  nack(delivery: Delivery, options: NackOptions): void
  release(delivery: Delivery): void
  extend(delivery: Delivery, leaseMs: number | undefined): Promise<void>
}

/** One delivery of one message to this process. */
export class Delivery {
  state: DeliveryState = 'prefetched'
  readonly owner: DeliveryOwner
  readonly message: ReceivedMessage
  /** Undefined for a consumer without leases. */
  readonly ackId: string | undefined
  /** It must run alone, because a crash of the process would dead-letter it. */
  readonly isLastAttempt: boolean
  /** When the lease may expire, in monotonic milliseconds. */
  expiresAt = Number.POSITIVE_INFINITY
  /** The extension request in flight. It never rejects. */
  extension: Promise<void> | undefined
  wasStarted = false
  /** An earlier message of its batch and partition failed, so it must be handled again after that one. */
  followsFailure = false
  /** Created on first use, because most handlers never read the signal. */
  #controller: AbortController | undefined

  constructor(owner: DeliveryOwner, fields: MessageFields, isLastAttempt: boolean) {
    this.owner = owner
    this.ackId = fields.ack_id
    this.isLastAttempt = isLastAttempt
    this.message = new ReceivedMessage(fields, this)
  }

  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal
  }

  /** Whether user code has read the signal. */
  get isWatched(): boolean {
    return this.#controller !== undefined
  }

  abort(reason: Error): void {
    ;(this.#controller ??= new AbortController()).abort(reason)
  }
}
