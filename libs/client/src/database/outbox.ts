/// <reference lib="esnext.disposable" preserve="true" />

/** The options of `outbox()`. */
export interface OutboxOptions {
  /** The topics whose messages this relay publishes. Default: all topics of the client's outbox. */
  readonly topics?: readonly string[] | undefined
  /**
   * Called when the relay fails and will retry, moves a message to `sluice.outbox_failed`, or finds that the database
   * (`SOURCE_BEHIND`) or the cluster (`SOURCE_AHEAD`) was restored. Default: logs to standard error.
   */
  readonly onError?: ((error: unknown) => void) | undefined
}

/** A relay, which publishes the committed messages of an outbox table exactly once. Any number can run at a time. */
export interface Outbox {
  /**
   * Starts the relay, and resolves once it has found the outbox table. From then on it retries every failure.
   * @throws SluiceError SCHEMA_MISSING; or the error of the database library, if the database cannot be reached
   */
  start(): Promise<void>
  /** Stops the relay after the request in flight. Unpublished messages stay in the table. `close()` also stops it. */
  stop(): Promise<void>
  /** Calls `stop()` at the end of the scope of an `await using` declaration. */
  [Symbol.asyncDispose](): Promise<void>
  /**
   * Resolves when the outbox has no committed message left for this relay's topics, whichever relay published them. It is
   * meant for tests, and needs real timers.
   * @param options `timeoutMs` defaults to 30,000
   * @throws SluiceError NOT_DRAINED at the timeout, or as soon as `sluice.outbox_failed` has a row for these topics
   */
  drained(options?: { readonly timeoutMs?: number | undefined }): Promise<void>
  /** Returns the relay's metrics in the Prometheus text format. It queries the database. */
  metrics(): Promise<string>
}
