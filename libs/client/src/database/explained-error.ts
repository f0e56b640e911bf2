import { invalidMessage, SluiceError } from '../sluice-error.js'
import { hasSqlState } from './sql-state.js'

/** The SQLSTATE codes for a schema, table or function that does not exist. */
const MISSING = new Set(['3F000', '42P01', '42883'])
/** How the drivers say that a transaction has ended. */
const ENDED =
  /^(Transaction query already complete|Transaction is already|UNSAFE_TRANSACTION|Transaction API error: .*(already closed|not found|cannot be executed))/m
const INVALID_PREFIX = 'sluice.publish: '

export function notInTransaction(reason: string): SluiceError {
  return new SluiceError(
    'NOT_IN_TRANSACTION',
    `The transaction option needs an open transaction, but ${reason}. The message would be published even after a rollback.`,
    { retriable: false, outcome: 'no' },
  )
}

/** The end of a transaction also discards the outcome of a write that has not read it yet. */
export function endedTooEarly(): SluiceError {
  return new SluiceError(
    'NOT_IN_TRANSACTION',
    'The transaction option needs an open transaction, but it was not open when the call finished. If it was committed during the call, the message may be stored. Await each call before the commit.',
    { retriable: false, outcome: 'unknown' },
  )
}

/** Returns whether the driver has rejected a statement because its transaction has ended. */
export function saysEnded(error: unknown): boolean {
  const known = explained(error)
  return known instanceof SluiceError && known.code === 'NOT_IN_TRANSACTION'
}

/** Converts the errors that Sluice's SQL causes. Some libraries wrap PostgreSQL's error, or quote it. */
export function explained(error: unknown): unknown {
  const { cause } = error as { readonly cause?: unknown }
  if (cause instanceof SluiceError) return cause
  const { code, message = '' } = (cause ?? error) as { readonly code?: string; readonly message?: string }
  if (hasSqlState(error, '25P01')) return notInTransaction('this connection has none: send BEGIN first')
  if (ENDED.test(message)) return notInTransaction('it has already ended')
  if (MISSING.has(/Raw query failed. Code: `(\w+)`/.exec(message)?.[1] ?? code ?? ''))
    return new SluiceError(
      'SCHEMA_MISSING',
      'The database lacks the current schema "sluice". Run the SQL that `npx sluice outbox sql` prints.',
      { retriable: false, outcome: 'no', cause: error },
    )
  const at = message.indexOf(INVALID_PREFIX)
  return at === -1 ? error : invalidMessage(message.slice(at + INVALID_PREFIX.length), error)
}
