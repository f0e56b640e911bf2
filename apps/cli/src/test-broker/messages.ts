import type { TestBrokerErrorCode } from './test-broker-error.js'

/**
 * An IPC request to wait until a consumer group has no lag in a topic. It is the only request that a test process sends
 * to its test broker: to stop the broker, it closes the IPC channel.
 */
export interface DrainedRequest {
  readonly id: number
  readonly topic: string
  readonly group: string
  readonly timeoutMs: number
}

/** The addresses at which clients reach a test broker. */
export interface BrokerAddresses {
  readonly url: string
  readonly kafkaBrokers: string[]
}

export type BrokerMessage =
  | { readonly kind: 'folder'; readonly path: string }
  | { readonly kind: 'done'; readonly id: number; readonly addresses?: BrokerAddresses }
  | {
      readonly kind: 'failed'
      readonly id: number
      readonly code: TestBrokerErrorCode
      readonly message: string
    }

/**
 * The id of the IPC message with which the test broker reports the result of its start. On success, the message carries
 * the broker's addresses.
 */
export const START_ID = 0
