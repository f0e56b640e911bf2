import { BrokerError } from '@sluice/domain'
import { type DeliveredMessage, parseAckId } from './ack-id.js'
import { CONSUMER_CALL_FIELDS, type ConsumerCall, consumerCallOf, memberOf } from './consumer-call.js'
import { CONSUMED_MESSAGES_MAX } from './consumer-requests.js'
import { LEASE_MS, RETRY_DELAY_MS_MAX } from './lease-terms.js'
import { RequestFields, shown } from './request-fields.js'

/** About messages that one reader has. */
export interface SettleMessagesRequest extends ConsumerCall {
  readonly messages: readonly DeliveredMessage[]
}

export interface NackRequest extends SettleMessagesRequest {
  /** Absent: as the consumer was registered. Milliseconds. */
  readonly delayMs: number | undefined
  /** What went wrong; it is kept with the message. */
  readonly error: string
  /** The stack trace of the error. It is kept only for the final attempt. */
  readonly stack: string
  /** The messages get no further attempt. */
  readonly isDeadLetter: boolean
}

export interface ExtendRequest extends SettleMessagesRequest {
  /** From now on; absent: as the consumer was registered. Milliseconds. */
  readonly leaseMs: number | undefined
  /** See `ConsumeRequest`. */
  readonly member: string | undefined
}

const NACK_ERROR_MAX = 200
const NACK_STACK_MAX = 4000
const ACK_FIELDS: ReadonlySet<string> = new Set([...CONSUMER_CALL_FIELDS, 'ack_ids'])
const NACK_FIELDS: ReadonlySet<string> = new Set([...ACK_FIELDS, 'delay_ms', 'error', 'stack', 'dead_letter'])
const EXTEND_FIELDS: ReadonlySet<string> = new Set([...ACK_FIELDS, 'lease_ms', 'member'])

/** Parses an ack or a release. */
export function parseAckMessages(body: unknown): SettleMessagesRequest {
  return messagesOf(new RequestFields(body, ACK_FIELDS))
}

export function parseNack(body: unknown): NackRequest {
  const fields = new RequestFields(body, NACK_FIELDS)
  const error = truncatedString(fields, 'error', NACK_ERROR_MAX)
  return {
    ...messagesOf(fields),
    delayMs: fields.integer('delay_ms', { min: 0, max: RETRY_DELAY_MS_MAX }),
    error,
    stack: truncatedString(fields, 'stack', NACK_STACK_MAX),
    isDeadLetter: fields.boolean('dead_letter'),
  }
}

export function parseExtend(body: unknown): ExtendRequest {
  const fields = new RequestFields(body, EXTEND_FIELDS)
  return { ...messagesOf(fields), leaseMs: fields.integer('lease_ms', LEASE_MS), member: memberOf(fields) }
}

function messagesOf(fields: RequestFields): SettleMessagesRequest {
  const ids = fields.value('ack_ids')
  if (!Array.isArray(ids) || ids.length < 1 || ids.length > CONSUMED_MESSAGES_MAX)
    throw new BrokerError('INVALID_REQUEST', `ack_ids must be a list of 1 to ${CONSUMED_MESSAGES_MAX} ids`, {
      field: 'ack_ids',
    })
  return { ...consumerCallOf(fields), messages: ids.map((id) => parseAckId(id, 'ack_ids')) }
}

/** Returns the start of an optional string, without splitting a surrogate pair. */
function truncatedString(fields: RequestFields, field: string, lengthMax: number): string {
  const text = fields.value(field) ?? ''
  if (typeof text !== 'string')
    throw new BrokerError('INVALID_REQUEST', `${field} must be a string, not ${shown(text)}`, { field })
  const cut = text.slice(0, lengthMax)
  return /[\uD800-\uDBFF]$/.test(cut) ? cut.slice(0, -1) : cut
}
