import { BrokerError } from '@sluice/domain'

/** One delivery of one message, as identified by an `ack_id`. */
export interface DeliveredMessage {
  /** Number of the partition. */
  readonly partition: number
  readonly offset: number
  readonly deliveries: number
  /** Id of the consume request that received the message, as 32 hex digits. */
  readonly requestId: string
  /** Only for a job with a deadline, so that no other nack has to read its message. */
  readonly expiry?: DeliveryExpiry
  /** For the same reason, only for a job with its own retry options. */
  readonly retry?: DeliveryRetry
}

interface DeliveryRetry {
  /** 0 if the group's limit applies. */
  readonly deliveriesMax: number
  readonly delayMs: number
}

interface DeliveryExpiry {
  /** In milliseconds since the epoch. */
  readonly deadline: number
  /** The backoff that the worker was told to expect. */
  readonly retryDelayMs: number
}

const FORM =
  /^([1-9][0-9]{0,9})\.([0-9]{1,16})\.([1-9][0-9]{0,9})\.([A-Za-z0-9_-]{22})(?:\.([0-9]{1,16})\.([0-9]{1,9}))?(?:\.r([0-9]{1,4})\.([0-9]{1,9}))?$/

/** Returns the part of an `ack_id` that all messages of one consume request share. */
export function ackIdSuffix(requestId: string): string {
  return Buffer.from(requestId, 'hex').toString('base64url')
}

/**
 * Returns the end of the `ack_id` of a job with a deadline.
 *
 * It has the deadline and the retry delay, which the read manager draws at delivery. The worker can therefore tell whether
 * a retry would be in time, and no nack has to read a message.
 */
export function expiryPartOf({ deadline, retryDelayMs }: DeliveryExpiry): string {
  return `.${deadline}.${retryDelayMs}`
}

/** Returns the end of the `ack_id` of a job with its own retry options. It follows the part for a deadline. */
export function retryPartOf({ deliveriesMax, delayMs }: DeliveryRetry): string {
  return `.r${deliveriesMax}.${delayMs}`
}

/** @throws BrokerError INVALID_REQUEST */
export function parseAckId(value: unknown, field: string): DeliveredMessage {
  const parts = typeof value === 'string' ? FORM.exec(value) : null
  if (parts === null || Math.max(Number(parts[2]), Number(parts[5] ?? 0)) >= Number.MAX_SAFE_INTEGER)
    throw new BrokerError(
      'INVALID_REQUEST',
      `${field} has a malformed ack id; send the ack_id of each message unchanged`,
      { field },
    )
  const message = {
    partition: Number(parts[1]),
    offset: Number(parts[2]),
    deliveries: Number(parts[3]),
    requestId: requestIdOf(parts[4]!),
  }
  if (parts[5] === undefined && parts[7] === undefined) return message
  return {
    ...message,
    ...(parts[5] !== undefined && { expiry: { deadline: Number(parts[5]), retryDelayMs: Number(parts[6]) } }),
    ...(parts[7] !== undefined && { retry: { deliveriesMax: Number(parts[7]), delayMs: Number(parts[8]) } }),
  }
}

/** The suffix that was decoded last. The ack ids of one request nearly always share it. */
let decoded = { suffix: '', requestId: '' }

function requestIdOf(suffix: string): string {
  if (suffix !== decoded.suffix)
    decoded = { suffix, requestId: Buffer.from(suffix, 'base64url').toString('hex') }
  return decoded.requestId
}

export function ackIdOf({
  partition,
  offset,
  deliveries,
  requestId,
  expiry,
  retry,
}: DeliveredMessage): string {
  return `${partition}.${offset}.${deliveries}.${ackIdSuffix(requestId)}${expiry ? expiryPartOf(expiry) : ''}${retry ? retryPartOf(retry) : ''}`
}

/** Removes the repetitions of a delivery. */
export function distinct(messages: readonly DeliveredMessage[]): readonly DeliveredMessage[] {
  if (ascendsByPartition(messages)) return messages
  const byDelivery = new Map<string, DeliveredMessage>()
  for (const message of messages)
    byDelivery.set(`${message.partition}.${message.offset}.${message.requestId}`, message)
  return [...byDelivery.values()]
}

/** Most requests do, and this check is much faster than a key for each delivery. */
function ascendsByPartition(messages: readonly DeliveredMessage[]): boolean {
  if (messages.length === 1) return true
  const lastOffsets = new Map<number, number>()
  for (const { partition, offset } of messages) {
    if (offset <= (lastOffsets.get(partition) ?? -1)) return false
    lastOffsets.set(partition, offset)
  }
  return true
}
