import type { Message } from '@sluice/client'
import { BUILD_VERSION } from '@sluice/foundation'
import { messageFields } from '../consume/message-format.js'
import type { Endpoint } from './endpoint.js'
import { isMediaType } from './media-type.js'
import { type IdScope, webhookHeaders } from './signature.js'

export interface EndpointRequest {
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
}

/** Version 00 of W3C Trace Context, in which neither id may be zero. */
const TRACEPARENT = /^00-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}$/

/**
 * Builds the request for one attempt. Only a valid `traceparent` or media type of a message becomes an HTTP header.
 * @param now in milliseconds since the epoch
 */
export function requestOf(
  message: Message,
  { endpoint, group, origin, now }: IdScope & { readonly endpoint: Endpoint; readonly now: number },
): EndpointRequest {
  const body = endpoint.isRaw ? message.bytes : Buffer.from(envelopeOf(message))
  const traceparent = headerOf(message, 'traceparent')
  return {
    body,
    headers: {
      'user-agent': `sluice/${BUILD_VERSION}`,
      'content-type': endpoint.isRaw ? mediaTypeOf(message, endpoint) : 'application/json',
      'content-length': String(body.length),
      ...(TRACEPARENT.test(traceparent) && { traceparent }),
      ...(message.isLastAttempt && { 'sluice-last-attempt': 'true' }),
      ...endpoint.headers,
      ...webhookHeaders({ group, origin, jobId: message.jobId, body, now }, endpoint.signingKeys),
    },
  }
}

function envelopeOf(message: Message): string {
  return JSON.stringify({
    topic: message.topic,
    job_id: message.jobId,
    receipt_id: message.receiptId === message.jobId ? undefined : message.receiptId,
    ...messageFields(message, 'message'),
    delivery_count: message.deliveryCount,
    previous_lease_expired: message.previousLeaseExpired || undefined,
    is_last_attempt: message.isLastAttempt || undefined,
    late: message.isLate || undefined,
  })
}

function mediaTypeOf(message: Message, { contentType }: Endpoint): string {
  const type = headerOf(message, 'content-type')
  return isMediaType(type) ? type : contentType
}

function headerOf({ headers }: Message, lowercaseName: string): string {
  return Object.entries(headers).find(([name]) => name.toLowerCase() === lowercaseName)?.[1] ?? ''
}
