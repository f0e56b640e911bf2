import type { LeaseOperation } from './lease-operation.js'

/** An operation on one consumer's cursor or leases. */
export type CursorOperation = FirstCursorOperation | ReturnOperation | LeaseOperation

/** The cursor operations that exist at feature level 3 and below. */
export type FirstCursorOperation =
  | {
      readonly kind: 'deliver'
      readonly consumerId: number
      readonly requestId: string
      readonly from: number
      readonly to: number
      /** The attempt that receives the messages and responds to the client. See `CursorDelivery`. */
      readonly attempt: number
    }
  /** Transfers a request's delivery to a later attempt of the same request. */
  | {
      readonly kind: 'hold'
      readonly consumerId: number
      readonly requestId: string
      readonly attempt: number
    }
  /** Requeues the messages of a request's delivery from offset `from`, because they never reached the client. */
  | {
      readonly kind: 'release'
      readonly consumerId: number
      readonly requestId: string
      readonly from: number
      readonly attempt: number
      /** If true, an earlier attempt's delivery is also requeued. A later attempt's never is. */
      readonly orEarlier: boolean
    }
  | {
      readonly kind: 'set'
      readonly consumerId: number
      readonly requestId: string
      readonly offset: number
      /** True for an acknowledgement, which never moves the cursor backwards. */
      readonly forwardOnly: boolean
    }

/** Requeues a failed delivery that the partition no longer tracks. */
export interface ReturnOperation {
  readonly kind: 'return'
  readonly consumerId: number
  readonly requestId: string
  readonly from: number
  readonly to: number
}
