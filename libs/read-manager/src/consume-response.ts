import type { ConsumeRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Consumed } from './consume-service.js'

/**
 * Builds the JSON of a consume response: a list if the request has `max_messages`, and otherwise a single message.
 * @throws BrokerError NO_MESSAGES if a single message was requested and there is none
 */
export function consumeResponse(
  request: ConsumeRequest,
  { consumer, messages, skipped, heldMs, leased, waitedMs }: Consumed,
): Buffer {
  const { count } = messages
  const { isPaused = false, leases } = consumer
  const lost = skipped.size === 0 ? '' : `,"skipped":${JSON.stringify(Object.fromEntries(skipped))}`
  const waited = request.waitMs > 0 && count > 0 ? `,"waited_ms":${waitedMs}` : ''
  // The fields of a single message are at the top level, where its own limit replaces the group's.
  const deliveriesMax =
    request.messagesMax === undefined && leased?.hasOwnLimit === true ? undefined : leases?.deliveriesMax
  const lease =
    leases === undefined
      ? ''
      : `,"lease_ms":${leases.leaseMs}${limitField('max_deliveries', deliveriesMax)}${waited}`
  const waits = leased?.lastWaits === true ? ',"last_attempt_waits":true' : ''
  const prefetch = leased?.avoidsPrefetch === true ? ',"avoid_prefetch":true' : ''
  const limit =
    limitField('max_stalls', leases?.stallsMax) +
    limitField('rate_limit', leases?.rateLimit) +
    limitField('key_concurrency', leases?.keyConcurrency) +
    limitField('key_rate_limit', leases?.keyRateLimit)
  if (request.messagesMax !== undefined)
    return messages.finishList(
      `{"status":"success","count":${count},"messages":[`,
      `]${lease}${limit}${lost}${waits}${prefetch}${heldMs === undefined ? '' : ',"held":true'}${isPaused ? ',"paused":true' : ''}}`,
    )
  if (count === 0)
    throw new BrokerError(
      'NO_MESSAGES',
      isPaused
        ? `consumer ${request.consumerId} is paused`
        : heldMs === undefined
          ? `nothing left in topic ${request.topic} for consumer ${request.consumerId}`
          : `the next message for consumer ${request.consumerId} is held for ${heldMs} ms ${leases?.rateLimit === undefined ? 'in case earlier ones arrive' : 'by its rate limit'}: retry with wait_ms`,
      skipped.size === 0 ? {} : { skipped: Object.fromEntries(skipped) },
    )
  // The message's fields are at the top level of the response, next to `status`.
  return messages.finishFields('{"status":"success",', `${lease}${lost}}`)
}

function limitField(name: string, limit: number | undefined): string {
  return limit === undefined ? '' : `,"${name}":${limit}`
}
