import { BinaryReader, BinaryWriter } from './binary.js'

/** Asks when messages came that a consumer was not given yet. What an earlier try of the call was given is taken back first. */
export interface ArrivalsRequest {
  readonly consumerId: number
  /** 32 hex digits. */
  readonly requestId: string
  /** The try of the call; of two tries the later one has the larger number. */
  readonly holder: number
  /** An earlier try may still be under way: it is given nothing from now on. */
  readonly isRetry: boolean
  /** How many messages the call takes at most. */
  readonly messagesMax: number
  /** Messages that came within this time are put in order. Milliseconds. */
  readonly windowMs: number
  /** Steps over messages that were deleted before the consumer read them; else that is OFFSET_OUT_OF_RANGE. */
  readonly skipDeleted: boolean
}

export interface ArrivalsCall extends ArrivalsRequest {
  readonly groupId: number
}

/** A message that the consumer can be given. Times are milliseconds since 1970. */
export interface Arrival {
  readonly offset: number
  readonly appendedAt: number
  /** Its timestamp, corrected by what its producer said of its clock. */
  readonly time: number
  /** How often it was delivered. */
  readonly deliveries: number
  /** About, bytes. */
  readonly size: number
}

export interface ArrivalsAnswer {
  /** In the order of their offsets, in which they were appended. */
  readonly arrivals: readonly Arrival[]
  /** No other message that the consumer can be given was appended before this time, or will be. */
  readonly completeTo: number
  /** The latest time of a message that the consumer was given; 0 when there is none. */
  readonly newest: number
  /** The leader's clock, by which it appends. */
  readonly now: number
  /** Retention deleted messages that the consumer was not told of. LEASE_CHOSEN without ranges reports them. Feature level 5. */
  readonly hasSkipped?: true
}

const SKIP_DELETED = 1
const IS_RETRY = 2
const ARRIVAL_BYTES = 3 * 8 + 2 * 4

export function encodeArrivalsCall(call: ArrivalsCall): Uint8Array {
  return new BinaryWriter(4 + 4 + 16 + 8 + 4 + 4 + 1)
    .u32(call.groupId)
    .u32(call.consumerId)
    .requestId(call.requestId)
    .natural(call.holder)
    .u32(call.messagesMax)
    .u32(call.windowMs)
    .u8((call.skipDeleted ? SKIP_DELETED : 0) | (call.isRetry ? IS_RETRY : 0)).bytes
}

export function decodeArrivalsCall(bytes: Uint8Array): ArrivalsCall {
  const reader = new BinaryReader(bytes)
  const fields = {
    groupId: reader.u32(),
    consumerId: reader.u32(),
    requestId: reader.requestId(),
    holder: reader.natural(),
    messagesMax: reader.u32(),
    windowMs: reader.u32(),
  }
  const flags = reader.u8()
  reader.end()
  return {
    ...fields,
    skipDeleted: (flags & SKIP_DELETED) !== 0,
    isRetry: (flags & IS_RETRY) !== 0,
  }
}

export function encodeArrivalsAnswer(answer: ArrivalsAnswer): Uint8Array {
  const { arrivals, completeTo, newest, now, hasSkipped = false } = answer
  const writer = new BinaryWriter(3 * 8 + 4 + arrivals.length * ARRIVAL_BYTES + (hasSkipped ? 1 : 0))
    .natural(completeTo)
    .natural(newest)
    .natural(now)
    .u32(arrivals.length)
  for (const { offset, appendedAt, time, deliveries, size } of arrivals)
    writer.natural(offset).natural(appendedAt).natural(time).u32(deliveries).u32(size)
  if (hasSkipped) writer.u8(1)
  return writer.bytes
}

export function decodeArrivalsAnswer(bytes: Uint8Array): ArrivalsAnswer {
  const reader = new BinaryReader(bytes)
  const [completeTo, newest, now] = [reader.natural(), reader.natural(), reader.natural()]
  const arrivals: Arrival[] = []
  for (let count = reader.u32(); count > 0; count--)
    arrivals.push({
      offset: reader.natural(),
      appendedAt: reader.natural(),
      time: reader.natural(),
      deliveries: reader.u32(),
      size: reader.u32(),
    })
  const hasSkipped = reader.remaining > 0 && reader.u8() !== 0
  reader.end()
  return { arrivals, completeTo, newest, now, ...(hasSkipped ? { hasSkipped } : {}) }
}
