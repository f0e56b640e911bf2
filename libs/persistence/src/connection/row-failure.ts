import { BrokerError } from '@sluice/domain'
import { InvariantError } from '@sluice/foundation'
import pg from 'pg'

/**
 * SQLSTATE classes that depend on the rows of a statement: data exception, integrity constraint violation, triggered data
 * change violation, check option violation, program limit exceeded, an exception in a trigger, and corrupted data.
 */
const ROW_CLASSES = ['22', '23', '27', '44', '54', 'P0', 'XX']
/** cardinality_violation and unique_violation. */
const DUPLICATE_CODES = ['21000', '23505']
const DEADLOCK_DETECTED = '40P01'
const DISK_FULL = '53100'

/**
 * Returns true if a flush failed because of its rows, so that a flush of other rows can succeed. Any other failure,
 * such as a lost connection or a full disk, affects every flush.
 */
export function isRowFailure(error: unknown): boolean {
  if (error instanceof pg.DatabaseError) return ROW_CLASSES.includes(error.code?.slice(0, 2) ?? '')
  // The rows could not be encoded.
  return error instanceof InvariantError || error instanceof BrokerError || error instanceof RangeError
}

export function isDeadlock(error: unknown): boolean {
  return error instanceof pg.DatabaseError && error.code === DEADLOCK_DETECTED
}

export function isDuplicateRow(error: unknown): boolean {
  return error instanceof pg.DatabaseError && DUPLICATE_CODES.includes(error.code ?? '')
}

export function isDiskFull(error: unknown): boolean {
  return error instanceof pg.DatabaseError && error.code === DISK_FULL
}
