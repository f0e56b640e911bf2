import type { LeaseOperation } from './leases/lease-operation.js'

/** What an entry does to the cursor of one consumer. */
export type CursorOperation = FirstCursorOperation | ReturnOperation | LeaseOperation

/** Those that brokers know which run at feature level 3 or lower. */
export type FirstCursorOperation =
  | {
      readonly kind: 'grant'
      readonly consumerId: number
      readonly requestId: string
      readonly from: number
      readonly to: number
      /** Who has the messages and answers the caller: see `CursorGrant`. */
      readonly holder: number
    }
  /** The same request came again by another holder, who has what it was given from now on. */
  | {
      readonly kind: 'hold'
      readonly consumerId: number
      readonly requestId: string
      readonly holder: number
    }
  /** What the request was given reached nobody, from this offset on: the next who ask get it. */
  | {
      readonly kind: 'release'
      readonly consumerId: number
      readonly requestId: string
      readonly from: number
      readonly holder: number
      /** Also when an earlier holder has it; never when a later one has. */
      readonly orEarlier: boolean
    }
  | {
      readonly kind: 'set'
      readonly consumerId: number
      readonly requestId: string
      readonly offset: number
      /** An acknowledgement: never moves the cursor back. */
      readonly forwardOnly: boolean
    }

/** Messages that a delivery had which the partition has forgotten reached nobody: the next who ask get them. */
export interface ReturnOperation {
  readonly kind: 'return'
  readonly consumerId: number
  readonly requestId: string
  readonly from: number
  readonly to: number
}
