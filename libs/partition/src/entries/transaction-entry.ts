import { BrokerError } from '@sluice/domain'
import { asBuffer } from '@sluice/foundation'
import type { TransactionStep } from '../transactions/transaction-step.js'

/*
 *     end   : 14 | 1 for commit, 2 for abort, or 3 and 4 if shared | producer i64 | epoch i32 | number f64
 *     begin : 14 | 0 | the same fields | started at f64 | timeout f64 | id length u32 | transactional id | principal
 *
 * Numbers are little endian, and strings are UTF-8.
 */

export const TRANSACTION = 14

const KINDS = ['begin', 'commit', 'abort', 'commit', 'abort'] as const
const SHARED_FROM = 3
const END_BYTES = 22
const BEGIN_BYTES = 42

export function encodeTransactionStep(step: TransactionStep): Uint8Array {
  const head = Buffer.alloc(step.kind === 'begin' ? BEGIN_BYTES : END_BYTES)
  head[0] = TRANSACTION
  head[1] = KINDS.indexOf(step.kind, step.kind !== 'begin' && step.isShared ? SHARED_FROM : 0)
  head.writeBigInt64LE(step.transaction.producerId, 2)
  head.writeInt32LE(step.transaction.epoch, 10)
  head.writeDoubleLE(step.transaction.number, 14)
  if (step.kind !== 'begin') return head
  const { startedAt, timeoutMs, transactionalId, principal = '' } = step.transaction
  head.writeDoubleLE(startedAt, 22)
  head.writeDoubleLE(timeoutMs, 30)
  head.writeUInt32LE(Buffer.byteLength(transactionalId), 38)
  return Buffer.concat([head, Buffer.from(transactionalId), Buffer.from(principal)])
}

/** @throws BrokerError CORRUPT_BATCH */
export function decodeTransactionStep(entry: Uint8Array): TransactionStep {
  const bytes = asBuffer(entry)
  const kind = KINDS[bytes[1] ?? -1]
  if (kind === undefined || (kind === 'begin' ? bytes.length < BEGIN_BYTES : bytes.length !== END_BYTES))
    throw malformed()
  const ref = {
    producerId: bytes.readBigInt64LE(2),
    epoch: bytes.readInt32LE(10),
    number: bytes.readDoubleLE(14),
  }
  if (!Number.isSafeInteger(ref.number)) throw malformed()
  if (kind !== 'begin') return { kind, transaction: ref, ...(bytes[1]! >= SHARED_FROM && { isShared: true }) }
  const idEnd = BEGIN_BYTES + bytes.readUInt32LE(38)
  if (idEnd > bytes.length) throw malformed()
  const transaction = {
    ...ref,
    startedAt: bytes.readDoubleLE(22),
    timeoutMs: bytes.readDoubleLE(30),
    transactionalId: bytes.toString('utf8', BEGIN_BYTES, idEnd),
    principal: idEnd < bytes.length ? bytes.toString('utf8', idEnd) : undefined,
  }
  return { kind, transaction }
}

function malformed(): BrokerError {
  return new BrokerError('CORRUPT_BATCH', 'the log entry that begins or ends a transaction is malformed')
}
