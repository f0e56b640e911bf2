import type { ConsumerInfo } from '@sluice/metadata'
import type { ConsumerIdentity } from '../consumer-directory.js'
import type { Caller, CallerWatch } from './caller.js'

export interface ConsumeCall extends ConsumerIdentity {
  readonly messagesMax: number
  /** How long to wait for a message when there is none, in milliseconds. */
  readonly waitMs: number
  /** The worker holds other messages, so it must not receive a last attempt. */
  readonly hasOthers?: true | undefined
  /** Later messages overtake a last attempt. */
  readonly defersLast?: true | undefined
  /** Name of the group member, where each partition has one member at a time. */
  readonly member: string | undefined
  /** 32 hex digits that are the same for all tries of a request. A broker recognises a retry by them. */
  readonly requestId: string
  /** True when another read manager may have executed this request. */
  readonly isRetry: boolean
  /** Larger than the numbers of all earlier tries; `undefined` when the caller counts no tries. */
  readonly tryNumber: number | undefined
  readonly caller: Caller
}

/** A consume request as one pass over the partitions sees it. */
export interface PassRequest extends Pick<
  ConsumeCall,
  'messagesMax' | 'hasOthers' | 'defersLast' | 'member' | 'requestId' | 'isRetry'
> {
  readonly consumer: ConsumerInfo
  readonly tryNumber: number
  readonly caller: Pick<CallerWatch, 'gone' | 'isThere'>
  /** Monotonic time at which the request arrived, in milliseconds. */
  readonly startedMs: number
}
