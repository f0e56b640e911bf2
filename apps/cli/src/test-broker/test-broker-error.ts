export type TestBrokerErrorCode =
  /** The test broker could not be started. */
  | 'START_FAILED'
  /** An argument is invalid. In Python, it also means that the outbox is not in a test database. */
  | 'INVALID_ARGUMENT'
  /** The group still has unfinished messages at the timeout. */
  | 'NOT_DRAINED'
  /** `stop()` has already been called. */
  | 'STOPPED'
  /** The test broker's process has exited unexpectedly. */
  | 'CRASHED'

export class TestBrokerError extends Error {
  override readonly name = 'TestBrokerError'
  readonly code: TestBrokerErrorCode

  constructor(code: TestBrokerErrorCode, message: string) {
    super(message)
    this.code = code
  }
}
