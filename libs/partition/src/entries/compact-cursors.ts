import { BrokerError } from '@sluice/domain'
import { unreachable } from '@sluice/foundation'
import type {
  CursorOperation,
  FirstCursorOperation,
  RequeueRangeOperation,
} from '../consumer/cursor-operation.js'
import { joinEntries } from './join-entries.js'
import { readRequestId, REQUEST_ID_BYTES, writeRequestId } from './request-id.js'
import { VARINT_BYTES_MAX, VarintReader, writeVarint } from './varint.js'
import { writeEntry } from './write-entry.js'

/*
 * The varint encoding of the Raft log entries that change consumers' offsets:
 *
 *     cursors : 6 | count | count × (op u8 | consumer | request 16 bytes | fields of the op)
 *               op 1, deliver: from, to, attempt      op 2, set: offset      op 3, set, forward only: offset
 *               op 4, hold: attempt                   op 5, requeue: from, attempt
 *               op 6, requeue, including an earlier attempt's delivery: from, attempt
 *               op 122, deliver as pending: like op 1
 *               op 123, confirm: count, count × offset. It has no request.
 *     requeue : 7 | consumer | request 16 bytes | from | to
 *
 * Every number is a varint, so a delivery takes 26 to 45 bytes instead of the fixed-width format's 45. This matters
 * because every consume request writes an operation to the disks of all replicas.
 */
export const COMPACT_CURSORS = 6
export const REQUEUE_RANGE = 7

const Op = {
  DELIVER: 1,
  SET: 2,
  SET_FORWARD: 3,
  HOLD: 4,
  REQUEUE: 5,
  REQUEUE_EARLIER: 6,
  DELIVER_PENDING: 122,
  CONFIRM: 123,
} as const
const OPERATION_BYTES_MAX = 1 + REQUEST_ID_BYTES + 4 * VARINT_BYTES_MAX
/** One byte for the kind, and one for a count of 1. */
const SINGLE_HEADER_BYTES = 2

export function encodeCompactCursors(operations: readonly FirstCursorOperation[]): Uint8Array {
  let bytesMax = compactCursorsBytesMax(operations.length)
  for (const operation of operations)
    if (operation.kind === 'confirm') bytesMax += operation.offsets.length * VARINT_BYTES_MAX
  return writeEntry(bytesMax, (bytes) => {
    bytes[0] = COMPACT_CURSORS
    let at = writeVarint(bytes, 1, operations.length)
    for (const operation of operations) {
      const fields = fieldsOf(operation)
      bytes[at] = fields[0]
      at = writeVarint(bytes, at + 1, operation.consumerId)
      if (operation.kind !== 'confirm') {
        writeRequestId(bytes, at, operation.requestId)
        at += REQUEST_ID_BYTES
      }
      for (let i = 1; i < fields.length; i++) at = writeVarint(bytes, at, fields[i]!)
    }
    return at
  })
}

/** Excludes the offsets of a `confirm`. */
export function compactCursorsBytesMax(count: number): number {
  return 1 + VARINT_BYTES_MAX + count * OPERATION_BYTES_MAX
}

/** Merges entries of one operation each, in order. */
export function joinCompactCursors(entries: readonly Uint8Array[]): Uint8Array {
  if (entries.length === 1) return entries[0]!
  const headerBytes = writeVarint(new Uint8Array(1 + VARINT_BYTES_MAX), 1, entries.length)
  const bytes = joinEntries(entries, SINGLE_HEADER_BYTES, headerBytes)
  bytes[0] = COMPACT_CURSORS
  writeVarint(bytes, 1, entries.length)
  return bytes
}

function fieldsOf(operation: FirstCursorOperation): [op: number, ...numbers: number[]] {
  switch (operation.kind) {
    case 'deliver':
      return [
        operation.isPending === true ? Op.DELIVER_PENDING : Op.DELIVER,
        operation.from,
        operation.to,
        operation.attempt,
      ]
    case 'confirm':
      return [Op.CONFIRM, operation.offsets.length, ...operation.offsets]
    case 'set':
      return [operation.forwardOnly ? Op.SET_FORWARD : Op.SET, operation.offset]
    case 'hold':
      return [Op.HOLD, operation.attempt]
    case 'requeue':
      return [operation.orEarlier ? Op.REQUEUE_EARLIER : Op.REQUEUE, operation.from, operation.attempt]
    default:
      return unreachable(operation)
  }
}

export function encodeRequeueRange({ consumerId, requestId, from, to }: RequeueRangeOperation): Uint8Array {
  return writeEntry(OPERATION_BYTES_MAX, (bytes) => {
    bytes[0] = REQUEUE_RANGE
    let at = writeVarint(bytes, 1, consumerId)
    writeRequestId(bytes, at, requestId)
    at += REQUEST_ID_BYTES
    for (const number of [from, to]) at = writeVarint(bytes, at, number)
    return at
  })
}

/** @throws BrokerError CORRUPT_BATCH */
export function decodeRequeueRange(bytes: Uint8Array): RequeueRangeOperation {
  const reader = new VarintReader(bytes, 1)
  const consumerId = reader.number()
  const requestId = readRequestId(bytes, reader.skip(REQUEST_ID_BYTES))
  const [from, to] = [reader.number(), reader.number()]
  if (!reader.isAtEnd || from >= to)
    throw new BrokerError(
      'CORRUPT_BATCH',
      `a partition log entry of ${bytes.length} bytes that requeues offsets ${from} to ${to} is malformed`,
    )
  return { kind: 'requeue-range', consumerId, requestId, from, to }
}

/** @throws BrokerError CORRUPT_BATCH */
export function decodeCompactCursors(bytes: Uint8Array): readonly CursorOperation[] {
  const reader = new VarintReader(bytes, 1)
  const count = reader.number()
  const operations: CursorOperation[] = []
  while (operations.length < count) operations.push(readOperation(bytes, reader))
  if (!reader.isAtEnd)
    throw new BrokerError(
      'CORRUPT_BATCH',
      `a partition log entry of ${bytes.length} bytes has the wrong size for ${count} consumer offset operations`,
    )
  return operations
}

function readOperation(bytes: Uint8Array, reader: VarintReader): CursorOperation {
  const op = reader.u8()
  const consumerId = reader.number()
  if (op === Op.CONFIRM) {
    const count = reader.number()
    const offsets: number[] = []
    while (offsets.length < count) offsets.push(reader.number())
    return { kind: 'confirm', consumerId, offsets }
  }
  const requestId = readRequestId(bytes, reader.skip(REQUEST_ID_BYTES))
  switch (op) {
    case Op.DELIVER_PENDING:
      return {
        kind: 'deliver',
        consumerId,
        requestId,
        from: reader.number(),
        to: reader.number(),
        attempt: reader.number(),
        isPending: true,
      }
    case Op.DELIVER:
      return {
        kind: 'deliver',
        consumerId,
        requestId,
        from: reader.number(),
        to: reader.number(),
        attempt: reader.number(),
      }
    case Op.SET:
    case Op.SET_FORWARD:
      return {
        kind: 'set',
        consumerId,
        requestId,
        offset: reader.number(),
        forwardOnly: op === Op.SET_FORWARD,
      }
    case Op.HOLD:
      return { kind: 'hold', consumerId, requestId, attempt: reader.number() }
    case Op.REQUEUE:
    case Op.REQUEUE_EARLIER: {
      const [from, attempt] = [reader.number(), reader.number()]
      return { kind: 'requeue', consumerId, requestId, from, attempt, orEarlier: op === Op.REQUEUE_EARLIER }
    }
    default:
      throw new BrokerError(
        'CORRUPT_BATCH',
        `a partition log entry has a consumer offset operation of unknown kind ${op}`,
      )
  }
}
