export interface NackOptions {
  /** Delay before the message is redelivered, up to 24 hours, in milliseconds. Default: the group's retry delay. */
  readonly delayMs?: number | undefined
  /** Why the attempt failed, for the dead letter. An `UnrecoverableError` dead-letters the message at once. */
  readonly error?: unknown
}

export interface ExtendOptions {
  /** How long the lease lasts from now, up to 24 hours, in milliseconds. Default and minimum: the group's `leaseMs`. */
  readonly leaseMs?: number | undefined
}

/** A received message. Of `ack`, `nack` and `release`, only the first call has an effect. */
export interface Message {
  readonly topic: string
  /** Name of its partition, such as `orders.1`. */
  readonly partition: string
  readonly offset: number
  /** Milliseconds since 1970. */
  readonly timestamp: number
  /** Bytes when it is no text; absent for a message without a key. */
  readonly key?: string | Uint8Array
  /** The `dedupKey` that the message was published with. */
  readonly dedupKey?: string
  readonly headers: Readonly<Record<string, string>>
  /** The value as text. Throws a SluiceError when it is no text: then there are only `bytes`. */
  readonly text: string
  readonly bytes: Uint8Array
  /** The number of this attempt, starting at 1. Always 1 without a group. */
  readonly deliveryCount: number
  /** With `order: 'time'`: messages with later times came before. */
  readonly isLate: boolean
  /** The value, parsed. Throws a SluiceError when it is not JSON. */
  // eslint-disable-next-line @typescript-eslint/no-unnecessary-type-parameters -- callers say what they published
  json<Value = unknown>(): Value
  /**
   * Aborts when the lease is lost, or when the timeout of `close()` expires. The message is then redelivered, whatever the
   * handler returns.
   */
  readonly signal: AbortSignal
  /**
   * Acknowledges the message, so that it is not redelivered. A handler that returns, and a loop that asks for the next message,
   * do so automatically: call it before `break` and `return`.
   */
  ack(): void
  /** Fails this attempt. The message is redelivered, or dead-lettered after its last attempt. Needs a group. */
  nack(options?: NackOptions): void
  /** Returns a message that was not processed to the group, without using up an attempt. Needs a group. */
  release(): void
  /**
   * Extends the lease now. Leases are extended automatically, so await this only before code that blocks the event loop for
   * more than half a lease.
   * @throws SluiceError LEASE_EXPIRED when the lease is already lost
   */
  extend(options?: ExtendOptions): Promise<void>
}
