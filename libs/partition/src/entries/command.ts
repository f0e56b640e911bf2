import { BrokerError, type SourcePosition } from '@sluice/domain'
import { asBuffer, BUILD_VERSION, invariant, unboxed, unwrittenBytes } from '@sluice/foundation'
import {
  COMPACT_CURSORS,
  decodeCompactCursors,
  decodeRequeueRange,
  REQUEUE_RANGE,
} from './compact-cursors.js'
import type { CursorOperation } from '../consumer/cursor-operation.js'
import type { HeldKeysChange } from '../dedup/held-keys.js'
import type { OffsetSpan } from '../offset-span.js'
import { decodeLeases, LEASE, LEASES } from './lease-entry.js'
import { readRequestId, REQUEST_ID_BYTES as ID_BYTES, unpackIds, writeRequestId } from './request-id.js'
import { decodeTransactionStep, TRANSACTION } from './transaction-entry.js'
import type { TransactionStep } from '../transactions/transaction-step.js'

/**
 * A command in a partition's Raft log. The first byte is the kind:
 *
 *     append  : 1 | one record batch, base offset and leader epoch filled in
 *     trim    : 3 | log start f64
 *     cursors : 4 | count u32 | count × (op u8 | consumer u32 | request 16 bytes | a f64 | b f64 | attempt f64)
 *               op 1, deliver: a = from, b = to      op 2, set: a = offset, b = 1 if forward only
 *               op 3, hold: a and b are unused       op 4, requeue: a = from, b = 1 if for this attempt only
 *     fence   : 5 | idempotency keys to fence, 16 bytes each
 *     cursors : 2 | like 4 without attempt numbers, ops 1 and 2 only
 *     cursors : 6 | the operations of 4 in a compact encoding, see `compact-cursors.ts`
 *     requeue : 7 | requeues a delivery that is no longer tracked, see `compact-cursors.ts`
 *     lease   : 8 | one operation for a consumer with per-message acknowledgement, see `lease-entry.ts`
 *     compact : 9 | one record batch, which replaces all batches in its offset range
 *     leases  : 10 | several lease operations
 *     source  : 11 | the id of a source whose position is removed, UTF-8
 *     keys    : 12 | a change to the held dedup keys, JSON
 *     source  : 13 | the position of a source's batch that had only duplicates, JSON
 *     txn     : 14 | begins or ends a Kafka transaction, see `transaction-entry.ts`
 *     close   : 16 | no fields
 *     aborts  : 17 | end f64
 *     append  : 18 | length u8 | the principal of a Kafka producer, UTF-8 | one record batch, as in 1
 *     keys    : 19 | the offset ranges whose dedup keys are removed, JSON
 *     append  : 20 | one record batch, as in 1, in which a message has a priority
 *
 * Numbers are little endian. Kinds 2 and 4 are no longer written, but stored logs may have them.
 */
export type PartitionCommand =
  | {
      readonly kind: 'append'
      readonly batch: Uint8Array
      readonly principal?: string
      readonly hasPriority?: true
    }
  /** Replaces all record batches in an offset range with one batch that is compacted by key. */
  | { readonly kind: 'compact'; readonly batch: Uint8Array }
  | { readonly kind: 'cursors'; readonly operations: readonly CursorOperation[] }
  /** Deletes all messages before `logStart`, at the same log position on every replica. */
  | { readonly kind: 'trim'; readonly logStart: number }
  /** A message with one of these idempotency keys that is not stored yet will never be stored in this partition. */
  | { readonly kind: 'fence'; readonly ids: readonly string[] }
  | { readonly kind: 'remove-source'; readonly id: string }
  | { readonly kind: 'advance-source'; readonly source: SourcePosition }
  | { readonly kind: 'held-keys'; readonly change: HeldKeysChange }
  | { readonly kind: 'remove-keys'; readonly spans: readonly OffsetSpan[] }
  | { readonly kind: 'transaction'; readonly step: TransactionStep }
  /** Removes the aborted ranges that end before `end`. Earlier entries have replaced their batches. */
  | { readonly kind: 'remove-aborts'; readonly end: number }
  /** Permanently closes the partition to new messages. */
  | { readonly kind: 'close' }

const APPEND = 1
const CURSORS_WITHOUT_ATTEMPT = 2
const TRIM = 3
const CURSORS = 4
const FENCE = 5
const COMPACT = 9
const REMOVE_SOURCE = 11
const HELD_KEYS = 12
const ADVANCE_SOURCE = 13
const CLOSE = 16
const REMOVE_ABORTS = 17
const OWNED_APPEND = 18
const REMOVE_KEYS = 19
const PRIORITISED_APPEND = 20
const DELIVER = 1
const SET = 2
const HOLD = 3
const REQUEUE = 4
const OPERATION_BYTES_WITHOUT_ATTEMPT = 1 + 4 + 16 + 8 + 8
const OPERATION_BYTES = OPERATION_BYTES_WITHOUT_ATTEMPT + 8
const CURSORS_HEADER_BYTES = 5
const OFFSET_COMMAND_BYTES = 1 + 8

const APPEND_HEADER_BYTES = 1
const PRINCIPAL_AT = 2
const IN_PLACE_BYTES_MIN = 16 * 1024
const IN_PLACE_SHARE_MIN = 0.9

/** The batch is copied, so the caller may reuse its buffer. */
export function encodeAppend(batch: Uint8Array, principal?: string): Uint8Array {
  if (principal !== undefined) return encodeOwnedAppend(batch, principal)
  const command = unwrittenBytes(APPEND_HEADER_BYTES + batch.length)
  command[0] = APPEND
  command.set(batch, APPEND_HEADER_BYTES)
  return command
}

/**
 * Like `encodeAppend`, but takes over the batch's memory and the byte before it. It copies a batch that is small, or that
 * would keep a much larger buffer in memory.
 */
export function encodeAppendInPlace(batch: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = batch
  if (length < IN_PLACE_BYTES_MIN || byteOffset === 0 || length < buffer.byteLength * IN_PLACE_SHARE_MIN)
    return encodeAppend(batch)
  const command = new Uint8Array(buffer, byteOffset - APPEND_HEADER_BYTES, APPEND_HEADER_BYTES + length)
  command[0] = APPEND
  return command
}

/** Changes an append command in place, so that replicas need not search its batch for priorities. */
export function markPrioritised(command: Uint8Array): Uint8Array {
  invariant(command[0] === APPEND, "a Kafka producer's batch has no priorities")
  command[0] = PRIORITISED_APPEND
  return command
}

function encodeOwnedAppend(batch: Uint8Array, principal: string): Uint8Array {
  const length = Buffer.byteLength(principal)
  invariant(length <= 0xff, "a principal's id has at most 255 bytes")
  const command = unwrittenBytes(PRINCIPAL_AT + length + batch.length)
  command[0] = OWNED_APPEND
  command[1] = length
  asBuffer(command).write(principal, PRINCIPAL_AT)
  command.set(batch, PRINCIPAL_AT + length)
  return command
}

function decodeOwnedAppend(bytes: Uint8Array): PartitionCommand {
  const batch = batchOf(bytes)
  if (batch.length === 0) throw unreadable(OWNED_APPEND)
  const principal = asBuffer(bytes).toString('utf8', PRINCIPAL_AT, bytes.length - batch.length)
  return { kind: 'append', batch, principal }
}

/** The batch is copied. */
export function encodeCompacted(batch: Uint8Array): Uint8Array {
  const command = unwrittenBytes(APPEND_HEADER_BYTES + batch.length)
  command[0] = COMPACT
  command.set(batch, APPEND_HEADER_BYTES)
  return command
}

/** Returns a view of an append command's memory. */
export function batchOf(command: Uint8Array): Uint8Array {
  return command.subarray(
    command[0] === OWNED_APPEND ? PRINCIPAL_AT + (command[1] ?? 0) : APPEND_HEADER_BYTES,
  )
}

interface OperationFields {
  readonly op: number
  readonly a: number
  readonly b: number
  readonly attempt: number
}

export function encodeTrim(logStart: number): Uint8Array {
  return encodeOffset(TRIM, logStart)
}

export function encodeRemoveAborts(end: number): Uint8Array {
  return encodeOffset(REMOVE_ABORTS, end)
}

function encodeOffset(kind: number, offset: number): Uint8Array {
  const command = new Uint8Array(OFFSET_COMMAND_BYTES)
  const view = new DataView(command.buffer)
  view.setUint8(0, kind)
  view.setFloat64(1, offset, true)
  return command
}

export function encodeFence(ids: readonly string[]): Uint8Array {
  const command = new Uint8Array(1 + ids.length * ID_BYTES)
  command[0] = FENCE
  const bytes = asBuffer(command)
  for (const [i, id] of ids.entries()) writeRequestId(bytes, 1 + i * ID_BYTES, id)
  return command
}

export function encodeRemoveSource(id: string): Uint8Array {
  return Buffer.concat([Uint8Array.of(REMOVE_SOURCE), Buffer.from(id)])
}

export function encodeAdvanceSource({ id, position, token }: SourcePosition): Uint8Array {
  return encodeJson(ADVANCE_SOURCE, { id, position, token })
}

export function encodeHeldKeys(change: HeldKeysChange): Uint8Array {
  return encodeJson(HELD_KEYS, change)
}

export function encodeRemoveKeys(spans: readonly OffsetSpan[]): Uint8Array {
  return encodeJson(REMOVE_KEYS, spans)
}

function encodeJson(kind: number, fields: object): Uint8Array {
  return Buffer.concat([Uint8Array.of(kind), Buffer.from(JSON.stringify(fields))])
}

function decodeJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes.subarray(1)).toString())
  } catch (cause) {
    throw new BrokerError('CORRUPT_BATCH', `a partition command of kind ${bytes[0]!} is not JSON`, { cause })
  }
}

export function encodeClose(): Uint8Array {
  return Uint8Array.of(CLOSE)
}

/** @throws BrokerError CORRUPT_BATCH if it is not a valid command */
export function decodePartitionCommand(bytes: Uint8Array): PartitionCommand {
  if (bytes.length < 1) throw new BrokerError('CORRUPT_BATCH', 'a partition command cannot be empty')
  if (bytes[0] === APPEND) return { kind: 'append', batch: batchOf(bytes) }
  if (bytes[0] === OWNED_APPEND) return decodeOwnedAppend(bytes)
  if (bytes[0] === COMPACT) return { kind: 'compact', batch: batchOf(bytes) }
  if (bytes[0] === CLOSE && bytes.length === 1) return { kind: 'close' }
  if (bytes[0] === COMPACT_CURSORS) return { kind: 'cursors', operations: decodeCompactCursors(bytes) }
  if (bytes[0] === REQUEUE_RANGE) return { kind: 'cursors', operations: [decodeRequeueRange(bytes)] }
  if (bytes[0] === LEASE || bytes[0] === LEASES) return { kind: 'cursors', operations: decodeLeases(bytes) }
  if (bytes[0] === PRIORITISED_APPEND) return { kind: 'append', batch: batchOf(bytes), hasPriority: true }
  if (bytes[0] === TRANSACTION) return { kind: 'transaction', step: decodeTransactionStep(bytes) }
  if (bytes[0] === REMOVE_SOURCE)
    return { kind: 'remove-source', id: Buffer.from(bytes.subarray(1)).toString() }
  if (bytes[0] === HELD_KEYS) return { kind: 'held-keys', change: decodeJson(bytes) as HeldKeysChange }
  if (bytes[0] === REMOVE_KEYS) return { kind: 'remove-keys', spans: decodeJson(bytes) as OffsetSpan[] }
  if (bytes[0] === ADVANCE_SOURCE)
    return { kind: 'advance-source', source: decodeJson(bytes) as SourcePosition }
  // The frequent kinds are handled above, because creating a DataView on a small array makes V8 move it off the heap.
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (bytes[0] === REMOVE_ABORTS && bytes.length === OFFSET_COMMAND_BYTES)
    return { kind: 'remove-aborts', end: position(view.getFloat64(1, true)) }
  if (bytes[0] === TRIM && bytes.length === OFFSET_COMMAND_BYTES)
    return { kind: 'trim', logStart: position(view.getFloat64(1, true)) }
  if (bytes[0] === FENCE && bytes.length % ID_BYTES === 1)
    return { kind: 'fence', ids: unpackIds(bytes.subarray(1)) }
  const hasAttempts = bytes[0] === CURSORS
  if ((!hasAttempts && bytes[0] !== CURSORS_WITHOUT_ATTEMPT) || bytes.length < CURSORS_HEADER_BYTES)
    throw unreadable(bytes[0]!)
  const count = view.getUint32(1, true)
  const sizeBytes = hasAttempts ? OPERATION_BYTES : OPERATION_BYTES_WITHOUT_ATTEMPT
  if (bytes.length !== CURSORS_HEADER_BYTES + count * sizeBytes)
    throw new BrokerError(
      'CORRUPT_BATCH',
      `a partition log entry of ${bytes.length} bytes has the wrong size for ${count} consumer offset operations`,
    )
  const operations: CursorOperation[] = []
  for (let i = 0, at = CURSORS_HEADER_BYTES; i < count; i++, at += sizeBytes) {
    const ids = { consumerId: view.getUint32(at + 1, true), requestId: readRequestId(bytes, at + 5) }
    const fields = {
      op: view.getUint8(at),
      a: position(view.getFloat64(at + 21, true)),
      b: position(view.getFloat64(at + 29, true)),
      attempt: hasAttempts ? position(view.getFloat64(at + 37, true)) : 0,
    }
    operations.push(operationOf(ids, fields))
  }
  return { kind: 'cursors', operations }
}

function operationOf(
  ids: { readonly consumerId: number; readonly requestId: string },
  { op, a, b, attempt }: OperationFields,
): CursorOperation {
  switch (op) {
    case DELIVER:
      return { kind: 'deliver', ...ids, from: a, to: b, attempt }
    case SET:
      return { kind: 'set', ...ids, offset: a, forwardOnly: b === 1 }
    case HOLD:
      return { kind: 'hold', ...ids, attempt }
    case REQUEUE:
      return { kind: 'requeue', ...ids, from: a, attempt, orEarlier: b === 0 }
    default:
      throw new BrokerError(
        'CORRUPT_BATCH',
        `a partition log entry has a consumer offset operation of unknown kind ${op}`,
      )
  }
}

/**
 * The format of an entry kind never changes, so an entry of a known kind is corrupt, and one of an unknown kind comes
 * from a newer version.
 */
function unreadable(kind: number): BrokerError {
  return [CURSORS, CURSORS_WITHOUT_ATTEMPT, TRIM, FENCE, CLOSE, REMOVE_ABORTS, OWNED_APPEND].includes(kind)
    ? new BrokerError('CORRUPT_BATCH', `a partition command of kind ${kind} has the wrong size`)
    : new BrokerError(
        'UNSUPPORTED_VERSION',
        `a partition command of kind ${kind} was written by a later version than ${BUILD_VERSION}: start the later version`,
        { component: 'broker', outcome: 'no' },
      )
}

function position(value: number): number {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new BrokerError(
      'CORRUPT_BATCH',
      `a partition log entry has the invalid offset or attempt number ${value}`,
    )
  return unboxed(value)
}
