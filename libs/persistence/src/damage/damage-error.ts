import pg from 'pg'

/** data_corrupted and index_corrupted. */
const DAMAGE_CODES = ['XX001', 'XX002']
const IO_ERROR = '58030'
/** PostgreSQL reports some inconsistent TOAST values as internal errors. */
const INTERNAL_ERROR = 'XX000'
const INCONSISTENCY = /chunk|compressed|invalid memory alloc/

/** Returns true if a statement failed because PostgreSQL could not read stored data. */
export function isDamage(error: unknown): error is Error {
  if (!(error instanceof pg.DatabaseError)) return false
  // A failed write does not mean that stored data is unreadable.
  if (error.code === IO_ERROR) return error.message.includes('read')
  return (
    DAMAGE_CODES.includes(error.code ?? '') ||
    (error.code === INTERNAL_ERROR && INCONSISTENCY.test(error.message))
  )
}

/**
 * Returns the file number or the name of the relation with the damaged page. Returns `undefined` if only one value is
 * damaged, such as a batch that does not decompress.
 */
export function damagedRelationOf(error: unknown): string | undefined {
  if (!isDamage(error)) return undefined
  const file = /(?:base|pg_tblspc\/\d+\/\w+)\/\d+\/(\d+)/.exec(error.message)
  return (file ?? /index "(\w+)"/.exec(error.message) ?? /\b(pg_toast_\d+)/.exec(error.message))?.[1]
}
