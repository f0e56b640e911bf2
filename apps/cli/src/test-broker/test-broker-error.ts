export type TestBrokerErrorCode = 'START_FAILED' | 'INVALID_ARGUMENT' | 'NOT_DRAINED' | 'STOPPED' | 'CRASHED'

export class TestBrokerError extends Error {
  override readonly name = 'TestBrokerError'
  readonly code: TestBrokerErrorCode

  constructor(code: TestBrokerErrorCode, message: string) {
    super(message)
    this.code = code
  }
}
