import { BrokerError } from '@sluice/domain'
import { BinaryReader, BinaryWriter } from './binary.js'

/** Messages of one partition that a call was given: [from, to). */
export interface LeasedRange {
  /** 32 hex digits of the call. */
  readonly requestId: string
  readonly from: number
  readonly to: number
}

/** What becomes of messages under lease. */
export type Settlement =
  /** Nobody is given them again. */
  | { readonly kind: 'acknowledge' }
  /** Their reader has them for this long from now on. Milliseconds. */
  | { readonly kind: 'extend'; readonly forMs: number }
  /** Others are given them after this time. Milliseconds. */
  | { readonly kind: 'return'; readonly afterMs: number; readonly error: string }
  /** No user code saw them: they are free at once, and this delivery does not count. Needs `DELIVERY_STATES_LEVEL`. */
  | { readonly kind: 'release' }
  /** They failed and get no further attempt: LEASE_DEAD returns them at once. Needs `DELIVERY_STATES_LEVEL`. */
  | { readonly kind: 'reject'; readonly error: string; readonly stack: string }
  /** They are in the dead-letter topic, and block their key or partition until RESOLVE_DEAD. Needs `DELIVERY_STATES_LEVEL`. */
  | { readonly kind: 'park' }

export interface SettleRequest {
  readonly consumerId: number
  readonly settlement: Settlement
  readonly messages: readonly LeasedRange[]
}

export interface SettleCall extends SettleRequest {
  readonly groupId: number
}

const SETTLEMENTS = ['acknowledge', 'extend', 'return', 'release', 'reject', 'park'] as const

export function encodeSettleCall({ groupId, consumerId, settlement, messages }: SettleCall): Uint8Array {
  const error = Buffer.from('error' in settlement ? settlement.error : '')
  const stackBytes = settlement.kind === 'reject' ? 4 + Buffer.byteLength(settlement.stack) : 0
  const writer = new BinaryWriter(17 + error.length + stackBytes + rangesBytes(messages))
    .u32(groupId)
    .u32(consumerId)
    .u8(SETTLEMENTS.indexOf(settlement.kind))
    .u32(millisecondsOf(settlement))
    .u32(error.length)
    .raw(error)
  if (settlement.kind === 'reject') writer.text(settlement.stack)
  writeRanges(writer, messages)
  return writer.bytes
}

function millisecondsOf(settlement: Settlement): number {
  if (settlement.kind === 'extend') return settlement.forMs
  return settlement.kind === 'return' ? settlement.afterMs : 0
}

export function decodeSettleCall(bytes: Uint8Array): SettleCall {
  const reader = new BinaryReader(bytes)
  const ids = { groupId: reader.u32(), consumerId: reader.u32() }
  const kind = SETTLEMENTS[reader.u8()]
  const ms = reader.u32()
  const error = Buffer.from(reader.bytes(reader.u32())).toString('utf8')
  const stack = kind === 'reject' ? reader.text() : ''
  const messages = readRanges(reader)
  reader.end()
  switch (kind) {
    case 'extend':
      return { ...ids, messages, settlement: { kind, forMs: ms } }
    case 'return':
      return { ...ids, messages, settlement: { kind, afterMs: ms, error } }
    case 'reject':
      return { ...ids, messages, settlement: { kind, error, stack } }
    case 'acknowledge':
    case 'release':
    case 'park':
      return { ...ids, messages, settlement: { kind } }
    default:
      throw new BrokerError('INVALID_REQUEST', 'leases are settled in an unknown way')
  }
}

/** The answer of SETTLE: messages that the calls do not have under lease any more, and that are not done. */
export function encodeRanges(messages: readonly LeasedRange[]): Uint8Array {
  const writer = new BinaryWriter(rangesBytes(messages))
  writeRanges(writer, messages)
  return writer.bytes
}

export function decodeRanges(bytes: Uint8Array): readonly LeasedRange[] {
  const reader = new BinaryReader(bytes)
  const messages = readRanges(reader)
  reader.end()
  return messages
}

function rangesBytes(messages: readonly LeasedRange[]): number {
  return 4 + messages.length * 32
}

function writeRanges(writer: BinaryWriter, messages: readonly LeasedRange[]): void {
  writer.u32(messages.length)
  for (const { requestId, from, to } of messages) writer.requestId(requestId).natural(from).natural(to)
}

function readRanges(reader: BinaryReader): readonly LeasedRange[] {
  const messages: LeasedRange[] = []
  for (let count = reader.u32(); count > 0; count--)
    messages.push({ requestId: reader.requestId(), from: reader.natural(), to: reader.natural() })
  return messages
}
