import { createHash, hash } from 'node:crypto'
import { type MessageInput, type ProduceRequest, readRequestFacts } from '@sluice/contracts'
import { type DedupUntil, type ProducerId, type RecordData, untilOf } from '@sluice/domain'
import { randomId, sizeOfParts } from '@sluice/foundation'
import type { FastifyRequest } from 'fastify'

/**
 * A shared idempotency key also hashes four 32-bit integers for each message: its index in the request, and the lengths
 * of its key, value and headers.
 */
const LAYOUT_BYTES = 16
/** Fields below this average size are faster to copy into one buffer than to hash one by one. */
const JOINED_BELOW_BYTES = 768

export interface RequestIdentity {
  /** 32 hex digits. */
  readonly requestId: string
  /**
   * True if the request id is the client's idempotency key, so that a retry may arrive at any time and at any write
   * manager.
   */
  readonly isClientSupplied: boolean
  /** True if the load balancer has already sent this request to another write manager. */
  readonly isRetry: boolean
  /** True if the client has declared that it never sent this request before, which only a frame can do. */
  readonly isFirstAttempt?: boolean
  /** The scope of the request's message ids, if its producer has replaced an expired one. */
  readonly originalId?: ProducerId
  /** The author in the audit trail, if the request has no producer and may therefore create its topic. */
  readonly by?: string
}

export function requestIdentityOf({ headers }: Pick<FastifyRequest, 'headers'>): RequestIdentity {
  const { requestId, isClientSupplied, isRetry } = readRequestFacts(headers)
  if (requestId === undefined) return { requestId: randomId(), isClientSupplied: false, isRetry: false }
  return { requestId, isClientSupplied, isRetry: isRetry && !isClientSupplied }
}

/**
 * Returns whether the client may retry messages through another write manager. Their partition is then chosen by
 * hashing the request id, `message_id` or `dedup_key`, so that the retry reaches the same one.
 */
export function isPlacedById({ messages }: ProduceRequest, identity: RequestIdentity): boolean {
  return identity.isClientSupplied || messages.some(hasOwnEntry)
}

/** Returns whether a message is deduplicated individually, whichever request it arrives in. */
export function hasOwnEntry({ messageId, dedupKey }: MessageInput): boolean {
  return messageId !== undefined || dedupKey !== undefined
}

export function hasDedupKey({ messages }: ProduceRequest): boolean {
  return messages.some(({ dedupKey }) => dedupKey !== undefined)
}

export function dedupUntilOf({ dedupGroup, isKeyKept }: MessageInput): DedupUntil {
  return untilOf({ group: dedupGroup, isKept: isKeyKept })
}

/** The key is scoped to the producer, not to the request. */
export function ownIdempotencyKey(producerId: ProducerId, messageId: string): string {
  return digest(`m/${producerId}/${messageId}`)
}

/**
 * The key covers the message's content, so if a client reuses a request id for different messages, all of them are
 * stored.
 */
export function messageIdempotencyKey(requestId: string, index: number, message: MessageInput): string {
  const { value, key, headers, dedupKey = '' } = message
  return digest(
    `${value === null ? 't' : 'c'}/${requestId}/${index}/`,
    key ?? '',
    '/',
    value ?? '',
    JSON.stringify(headers ?? {}),
    dedupKey,
    deliveryText(message),
  )
}

/** Returns the idempotency key of a request that cancels the delayed message or the schedule with this name. */
export function cancelIdempotencyKey(requestId: string, name: string): string {
  return digest(`x/${requestId}/`, name)
}

export function pauseIdempotencyKey(requestId: string, name: string, isPaused: boolean): string {
  return digest(`${isPaused ? 'pause' : 'resume'}/${requestId}/`, name)
}

export function runIdempotencyKey(requestId: string, scheduleId: string): string {
  return digest(`n/${requestId}/`, scheduleId)
}

/**
 * The key covers the messages' content and their indexes in the request, so if a client reuses its own key for other
 * messages, they are stored. Timestamps are omitted, because a retry may have new ones.
 */
export function sharedIdempotencyKey(
  requestId: string,
  messages: readonly MessageInput[],
  { indexes, records }: { readonly indexes: readonly number[]; readonly records: readonly RecordData[] },
): string {
  // The lengths keep the fields apart.
  const layout = new DataView(new ArrayBuffer(indexes.length * LAYOUT_BYTES))
  const content: Uint8Array[] = [new Uint8Array(layout.buffer)]
  const add = (at: number, field: Uint8Array | null): void => {
    layout.setInt32(at, field?.length ?? -1)
    if (field !== null) content.push(field)
  }
  for (let i = 0, at = 0; i < records.length; i++, at += LAYOUT_BYTES) {
    const message = messages[indexes[i]!]!
    const fields =
      (message.headers === undefined ? '' : JSON.stringify(message.headers)) +
      deliveryText(message) +
      (message.dedupKey ?? '')
    layout.setInt32(at, indexes[i]!)
    add(at + 4, records[i]!.key)
    add(at + 8, records[i]!.value)
    add(at + 12, fields === '' ? null : Buffer.from(fields))
  }
  const isSmall = sizeOfParts(content) < content.length * JOINED_BELOW_BYTES
  return digest(`s/${requestId}/${indexes.length}/`, ...(isSmall ? [Buffer.concat(content)] : content))
}

/** @param indexes the messages' indexes in the request: ascending, and at least one */
export function partIdempotencyKey(requestId: string, indexes: readonly number[]): string {
  return digest(`p/${requestId}/${indexes[0]!}/${indexes.at(-1)!}/${indexes.length}`)
}

/**
 * Replaces `messageIdempotencyKey` (for one index) and `sharedIdempotencyKey` (for a run) if the request has a unique key.
 * The two kinds must differ, because `storeUnlessUnshared` fences the first before it stores the second.
 */
export function uniqueIdempotencyKey(requestId: string, indexes: number | readonly number[]): string {
  return typeof indexes === 'number'
    ? digest(`u/${requestId}/${indexes}`)
    : partIdempotencyKey(`u/${requestId}`, indexes)
}

function deliveryText({ delay, options }: MessageInput): string {
  const text = delay === undefined ? '' : JSON.stringify(delay)
  return options === undefined ? text : text + JSON.stringify(options)
}

function digest(prefix: string, ...parts: readonly (string | Uint8Array)[]): string {
  if (parts.length === 0) return hash('sha256', prefix).slice(0, 32)
  const state = createHash('sha256').update(prefix)
  for (const part of parts) state.update(part)
  return state.digest('hex').slice(0, 32)
}
