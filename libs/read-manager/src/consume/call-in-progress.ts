import type { ConsumerIdentity } from '../consumer-directory.js'
import type { Caller, CallerWatch } from './caller.js'

export interface ConsumeCall extends ConsumerIdentity {
  readonly messagesMax: number
  /** How long to wait for a message when there is none. Milliseconds. */
  readonly waitMs: number
  /** Name of the reader, in a group whose partitions have one reader at a time. */
  readonly member: string | undefined
  /** 32 hex digits, different for every call; the same for a call that is sent again elsewhere. */
  readonly requestId: string
  /** True when another read manager may have carried out this call. */
  readonly isRetry: boolean
  /** Larger than those of all earlier tries of the call; `undefined` when the caller counts no tries. */
  readonly tryNumber: number | undefined
  readonly caller: Caller
}

/** The same for all rounds of a call. */
export interface CallInProgress {
  readonly call: ConsumeCall
  readonly caller: CallerWatch
  readonly tryNumber: number
  readonly startedMs: number
}
