import type { TestBrokerErrorCode } from './test-broker-error.js'

/** The only request that a test process sends to its broker. To stop the broker, it closes the IPC channel. */
export interface DrainedRequest {
  readonly id: number
  readonly topic: string
  readonly group: string
  readonly timeoutMs: number
}

export type BrokerMessage =
  | { readonly kind: 'folder'; readonly path: string }
  | { readonly kind: 'done'; readonly id: number; readonly value: string }
  | {
      readonly kind: 'failed'
      readonly id: number
      readonly code: TestBrokerErrorCode
      readonly message: string
    }

/** The id under which the broker reports its start, with its URL as the value. */
export const START_ID = 0
