/** The options of `outbox()`. */
export interface OutboxOptions {
  /**
   * Called when the relay fails and will retry, moves a message to `sluice.outbox_failed`, or finds that the database was
   * restored. Default: logs to standard error.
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
  /** Returns the relay's metrics in the Prometheus text format. It queries the database. */
  metrics(): Promise<string>
}
