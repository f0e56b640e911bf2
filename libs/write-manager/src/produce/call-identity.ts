import { createHash, randomBytes } from 'node:crypto'
import { type MessageInput, readCallFacts } from '@sluice/contracts'
import type { ProducerId, RecordData } from '@sluice/domain'
import type { FastifyRequest } from 'fastify'

/** For each message in a shared id: its position, and the lengths of its key, value and headers. */
const LAYOUT_BYTES = 16

/** By what a produce call is known when it comes again. */
export interface CallIdentity {
  /** 32 hex digits. */
  readonly requestId: string
  /** The client's own id: it may send the call again at any time, here or elsewhere. Else nobody knows it but us. */
  readonly isClients: boolean
  /** The load balancer gave this call to another write manager before. */
  readonly isRetry: boolean
}

export function callIdentityOf({ headers }: Pick<FastifyRequest, 'headers'>): CallIdentity {
  const { requestId, isClientsId, isRetry } = readCallFacts(headers)
  if (requestId === undefined)
    return { requestId: randomBytes(16).toString('hex'), isClients: false, isRetry: false }
  return { requestId, isClients: isClientsId, isRetry: isRetry && !isClientsId }
}

/** The id of a message that has one of its own: the producer's, whatever call it comes with. */
export function ownRunId(producerId: ProducerId, messageId: string): string {
  return digest(`m/${producerId}/`, messageId)
}

/**
 * The id of one message of a call that the client may send again. Its content is part of it: a client
 * that uses one request id for different calls has each of them stored.
 */
export function messageRunId(requestId: string, place: number, message: MessageInput): string {
  const { value, key, headers, dedupKey = '' } = message
  return digest(`c/${requestId}/${place}/`, key ?? '', '/', value, JSON.stringify(headers ?? {}), dedupKey)
}

/** What partitions store of a dedup key. */
export function dedupKeyHash(dedupKey: string): string {
  return digest('d/', dedupKey)
}

/**
 * The id that messages of a retriable request share. It covers their positions and content, so a client that reuses an
 * idempotency key for other messages has them stored. Timestamps are left out, because a retry may bring new ones.
 */
export function sharedRunId(
  requestId: string,
  messages: readonly MessageInput[],
  { places, records }: { readonly places: readonly number[]; readonly records: readonly RecordData[] },
): string {
  // The lengths keep the fields apart. One buffer is much faster to hash than three for each message.
  const layout = new DataView(new ArrayBuffer(places.length * LAYOUT_BYTES))
  const content: Uint8Array[] = [new Uint8Array(layout.buffer)]
  for (const [i, { key, value }] of records.entries()) {
    const { headers } = messages[places[i]!]!
    const headerBytes = headers === undefined ? null : Buffer.from(JSON.stringify(headers))
    layout.setInt32(i * LAYOUT_BYTES, places[i]!)
    for (const [k, field] of [key, value, headerBytes].entries()) {
      layout.setInt32(i * LAYOUT_BYTES + 4 * (k + 1), field?.length ?? -1)
      if (field !== null) content.push(field)
    }
  }
  return digest(`s/${requestId}/${places.length}/`, Buffer.concat(content))
}

/** The id of the messages at these places of a call. @param places in order, at least one */
export function partRunId(requestId: string, places: readonly number[]): string {
  return digest(`p/${requestId}/${places[0]!}/${places.at(-1)!}/${places.length}`)
}

function digest(...parts: readonly (string | Uint8Array)[]): string {
  const hash = createHash('sha256')
  for (const part of parts) hash.update(part)
  return hash.digest('hex').slice(0, 32)
}
