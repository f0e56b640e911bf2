import type { TestBrokerErrorCode } from './test-broker-error.js'

export interface DrainedRequest {
  readonly topic: string
  readonly group: string
  readonly timeoutMs: number
}

/** An IPC request to a test broker. To stop it, the test process closes the channel. */
export type BrokerRequest =
  | ({ readonly kind: 'drained' } & DrainedRequest)
  | { readonly kind: 'relay'; readonly rows: string }
  | { readonly kind: 'schema' }

export interface BrokerAddresses {
  readonly url: string
  readonly kafkaBrokers: string[]
}

/** The addresses at the start, and the SQL for `schema`. */
export type BrokerResult = BrokerAddresses | string | undefined

export type BrokerMessage =
  | { readonly kind: 'folder'; readonly path: string }
  | { readonly kind: 'done'; readonly id: number; readonly result: BrokerResult }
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
