import type { OffsetRange } from '../outcomes/outcome-window.js'
import type { LeaseOperation } from './lease-operation.js'

export type CursorOperation = FirstCursorOperation | RequeueRangeOperation | LeaseOperation

/** The operations that an entry of cursor operations can hold. */
export type FirstCursorOperation =
  | {
      readonly kind: 'deliver'
      readonly consumerId: number
      readonly requestId: string
      readonly from: number
      readonly to: number
      /** The number of the request's attempt that sends the messages to the client. */
      readonly attempt: number
      /** The delivery awaits a `confirm`. */
      readonly isPending?: true
    }
  /** Records that the responses of pending deliveries have been sent. */
  | {
      readonly kind: 'confirm'
      readonly consumerId: number
      /** The first offset of each delivery. */
      readonly offsets: readonly number[]
    }
  /** Transfers a request's delivery to a retry of that request, so that an earlier attempt cannot requeue it. */
  | {
      readonly kind: 'hold'
      readonly consumerId: number
      readonly requestId: string
      readonly attempt: number
    }
  /** Requeues the request's messages from offset `from` on, because they never reached the client. */
  | {
      readonly kind: 'requeue'
      readonly consumerId: number
      readonly requestId: string
      readonly from: number
      readonly attempt: number
      /** Also requeues the messages if an earlier attempt of the request holds them, but never if a later one does. */
      readonly orEarlier: boolean
    }
  | {
      readonly kind: 'set'
      readonly consumerId: number
      readonly requestId: string
      readonly offset: number
      /** True for an acknowledgement, which never moves the cursor backwards. */
      readonly forwardOnly: boolean
      /** Only for a seek: the cancelled jobs from `offset` on are delivered too. */
      readonly clearsCancellations?: true
      /**
       * Only for a seek: ascending ranges from `offset` on that have no messages. Their jobs
       * keep their results and failures.
       */
      readonly gaps?: readonly OffsetRange[]
    }

export type SetOperation = Extract<FirstCursorOperation, { readonly kind: 'set' }>

/** Requeues a failed delivery that the partition no longer tracks. */
export interface RequeueRangeOperation {
  readonly kind: 'requeue-range'
  readonly consumerId: number
  readonly requestId: string
  readonly from: number
  readonly to: number
}
