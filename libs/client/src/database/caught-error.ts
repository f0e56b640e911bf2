import { sqlText } from './sql-literal.js'

/** An error that PostgreSQL has caught and returned as a value, so that the driver has not seen it. */
export class CaughtError extends Error {
  /** The SQLSTATE. */
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

/**
 * The statements that raise the error again and undo that, for a driver that hides its error class. Send `raise` and `undo` without
 * awaiting anything in between, because a commit between them would roll back.
 */
export function replayOf({ code, message }: CaughtError): Record<'begin' | 'raise' | 'undo' | 'end', string> {
  const savepoint = 'SAVEPOINT sluice_error'
  return {
    begin: savepoint,
    raise: `DO $$ BEGIN RAISE USING ERRCODE = ${sqlText(code)}, MESSAGE = ${sqlText(message)}; END $$`,
    undo: `ROLLBACK TO ${savepoint}`,
    end: `RELEASE ${savepoint}`,
  }
}
