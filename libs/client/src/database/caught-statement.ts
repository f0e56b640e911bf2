/*
 * Runs a statement so that PostgreSQL catches its error and returns it. The driver then sees no failure, and the transaction continues.
 * Each call is one subtransaction, however many rows it inserts.
 */
import { CaughtError } from './caught-error.js'
import { type Run, selectText } from './drivers/driver.js'

/** The two times are equal only in the first statement of a transaction, which is BEGIN in an explicit one. */
const IN_TRANSACTION = 'statement_timestamp() <> now()'
const SUCCESS = '00000'
const NO_TRANSACTION = '25P01'
/** A setting that lasts for the transaction, with the label and the outcome in hex of each call that has not read it yet. */
const OUTCOMES = 'sluice.outbox_outcomes'

/** Sets `outcome` to a SQLSTATE followed by its message. OTHERS does not include a statement timeout. */
function catching(statement: string): string {
  return `BEGIN
  EXECUTE ${statement};
  outcome := '${SUCCESS}';
EXCEPTION WHEN OTHERS OR query_canceled THEN
  outcome := SQLSTATE || left(SQLERRM, 500);
END`
}

export const TRY_SCHEMA: string = `-- Runs a statement of the client library with the caller's privileges, and returns its SQLSTATE and error message instead of
-- aborting the transaction.
CREATE OR REPLACE FUNCTION sluice.outbox_try(statement text, OUT outcome text) LANGUAGE plpgsql AS $$
${catching('statement')} $$;
`

/** Unlike a call, this cannot fail: it is null or false if the function is missing, or the role may not use it. */
const HAS_FUNCTION = `CASE WHEN has_schema_privilege(to_regnamespace('sluice'), 'USAGE')
  THEN has_function_privilege(to_regprocedure('sluice.outbox_try(text)'), 'EXECUTE') END`

/** The pools whose database had `sluice.outbox_try` at the last call. */
const withFunction = new WeakSet<object>()
let callCount = 0

/**
 * Sends the statement before it awaits anything, so that a later call cannot overtake it.
 * @param pool identifies the transaction's pool
 * @throws CaughtError, or an error of `run`
 */
export async function runCaught(run: Run, pool: object, statement: string): Promise<void> {
  const quoted = `$statement$${statement}$statement$`
  const outcome =
    (withFunction.has(pool) ? await inFunction(run, quoted) : undefined) ?? (await inBlock(run, pool, quoted))
  if (outcome !== SUCCESS) throw new CaughtError(outcome.slice(0, 5), outcome.slice(5))
}

/** Takes one statement. Returns `undefined` if the function has become unavailable. */
function inFunction(run: Run, quoted: string): Promise<string | undefined> {
  // A direct call of a missing function would abort the transaction, even in a branch that is not taken. `ts_stat` is the
  // built-in way to run a query from a string that needs no libxml.
  const call = `SELECT word FROM ts_stat($call$SELECT array_to_tsvector(ARRAY[sluice.outbox_try(${quoted})])$call$)`
  return selectText(
    run,
    `CASE WHEN NOT ${IN_TRANSACTION} THEN '${NO_TRANSACTION}' WHEN ${HAS_FUNCTION} THEN (${call}) END`,
  )
}

/** Works with any schema, and without one. A DO block returns nothing, so a second statement reads the outcome. */
async function inBlock(run: Run, pool: object, quoted: string): Promise<string> {
  const label = `<${++callCount}>`
  const outcomes = `coalesce(current_setting('${OUTCOMES}', true), '')`
  const entry = `'${label}([0-9a-f]*)'`
  const read = (): Promise<string | undefined> =>
    selectText(
      run,
      `SELECT CASE WHEN NOT ${IN_TRANSACTION} THEN '0' || encode('${NO_TRANSACTION}', 'hex')
        WHEN set_config('${OUTCOMES}', regexp_replace(unread, ${entry}, ''), true) IS NOT NULL
        THEN coalesce(${HAS_FUNCTION}, false)::integer || substring(unread FROM ${entry})
      END FROM (SELECT ${outcomes} AS unread OFFSET 0) AS outcomes`,
    )
  const block = `DO $block$ DECLARE outcome text; BEGIN IF ${IN_TRANSACTION} THEN ${catching(quoted)};
    PERFORM set_config('${OUTCOMES}', ${outcomes} || '${label}' || encode(convert_to(outcome, 'UTF8'), 'hex'), true);
  END IF; END $block$`
  const [written, first] = await Promise.allSettled([run(block), read()])
  if (written.status === 'rejected') throw written.reason
  if (first.status === 'rejected') throw first.reason
  // A driver's middleware may let the read overtake the block.
  const result = first.value ?? (await read())
  if (result === undefined) throw new Error('A concurrent rollback has undone the write to the outbox.')
  if (result.startsWith('1')) withFunction.add(pool)
  else withFunction.delete(pool)
  return Buffer.from(result.slice(1), 'hex').toString()
}
