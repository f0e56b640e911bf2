import type { Pushed } from '@sluice/broker-client'
import type { ConsumerInfo } from '@sluice/metadata'
import type { ConsumerIdentity } from '../consumer-directory.js'
import type { Caller, CallerWatch } from './caller.js'

export interface ConsumeInFlight extends ConsumerIdentity {
  readonly messagesMax: number
  /** The size at which the response ends, if it is below the read manager's limit. */
  readonly bytesMax?: number
  readonly waitMs: number
  /** The worker is processing other messages, so it must not receive a last attempt that has to run alone. */
  readonly hasOthers?: true | undefined
  /** A busy worker may receive later messages ahead of such a last attempt, if the consumer's ordering allows it. */
  readonly defersLast?: true | undefined
  /** A last attempt is delivered alone only after an expired lease. */
  readonly sharesLast?: true | undefined
  /** Every message of the response goes straight to a free handler. */
  readonly startsAtOnce?: true | undefined
  /** Only used with `order: partition`. */
  readonly member: string | undefined
  readonly worker?: string | undefined
  /** 32 hex digits, the same for all attempts of a request. */
  readonly requestId: string
  /** True when another read manager may have executed this request. */
  readonly isRetry: boolean
  /** Higher than all earlier attempts. Undefined if the caller does not number them. */
  readonly attempt: number | undefined
  readonly caller: Caller
  /** True if the messages' values follow the response's JSON as raw bytes. */
  readonly isBinary?: boolean
}

export interface PassRequest extends Pick<
  ConsumeInFlight,
  | 'messagesMax'
  | 'hasOthers'
  | 'defersLast'
  | 'sharesLast'
  | 'startsAtOnce'
  | 'member'
  | 'worker'
  | 'requestId'
  | 'isRetry'
  | 'isBinary'
> {
  readonly consumer: ConsumerInfo
  readonly attempt: number
  readonly caller: Pick<CallerWatch, 'gone' | 'isThere'>
  /** The monotonic time at which the request arrived. */
  readonly startedMs: number
  /**
   * The result of the subscription with which the request has just waited. If set, the pass reads only the partitions
   * that reported messages, so it cannot prove that the topic is empty. A full pass therefore follows when `wait_ms` expires.
   */
  readonly pushed: PushResult | undefined
}

export interface PushResult extends Pushed {
  /** The consumer's lease settings when the subscription began. */
  readonly terms: ConsumerInfo['leases']
  /** The number of partitions that the subscription covered. */
  readonly partitionCount: number
}

export interface FetchIdentity {
  readonly consumerId: number
  readonly requestId: string
  readonly attempt: number
  readonly skipDeleted: boolean
}

export function identityOf({ consumer, requestId, attempt }: PassRequest): FetchIdentity {
  const skipDeleted = consumer.autoOffsetReset !== 'none'
  return { consumerId: consumer.id, requestId, attempt, skipDeleted }
}
