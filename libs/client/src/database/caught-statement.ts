/*
 * Runs a statement so that PostgreSQL catches its error and returns it. The driver then sees no failure, and the transaction continues.
 * Each call is one subtransaction, however many rows it inserts.
 */
import { CaughtError } from './caught-error.js'
import { type Run, selectText } from './drivers/driver.js'
import { endedTooEarly, saysEnded } from './explained-error.js'
import { IN_TRANSACTION, IS_SIMPLE_PROTOCOL, markTransaction, TRANSACTION_START } from './open-transaction.js'

const SUCCESS = '00000'
const NO_TRANSACTION = '25P01'
/** The outcome of a statement that was not run, because its transaction had no mark or announcement. It is no SQLSTATE. */
const UNMARKED = 'unmarked'
/** A setting that lasts for the transaction, with the announcement or the outcome in hex of each call that has not read it yet. */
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

/** What the last call in a pool has found. */
interface Findings {
  hasFunction: boolean
  isSimpleProtocol: boolean
}

const findingsByPool = new WeakMap<object, Findings>()
let callCount = 0

/**
 * Sends the statement before it awaits anything, so that a later call cannot overtake it.
 * @param pool identifies the transaction's pool
 * @throws CaughtError, SluiceError NOT_IN_TRANSACTION, or an error of `run`
 */
export async function runCaught(run: Run, pool: object, statement: string): Promise<void> {
  const findings = findingsByPool.get(pool) ?? { hasFunction: false, isSimpleProtocol: false }
  findingsByPool.set(pool, findings)
  const quoted = `$statement$${statement}$statement$`
  const outcome =
    (findings.hasFunction ? await inFunction(run, findings, quoted) : undefined) ??
    (await inBlock(run, findings, quoted))
  if (outcome !== SUCCESS) throw new CaughtError(outcome.slice(0, 5), outcome.slice(5))
}

/** Takes one statement in the simple protocol, and two otherwise. Returns `undefined` if the function has become unavailable. */
async function inFunction(run: Run, findings: Findings, quoted: string): Promise<string | undefined> {
  // A direct call of a missing function would abort the transaction, even in a branch that is not taken. `ts_stat` is the
  // built-in way to run a query from a string that needs no libxml.
  const call = `SELECT word FROM ts_stat($call$SELECT array_to_tsvector(ARRAY[sluice.outbox_try(${quoted})])$call$)`
  const attempt = (): Promise<string | undefined> =>
    selectText(
      run,
      `CASE ${IN_TRANSACTION} WHEN true THEN CASE WHEN ${HAS_FUNCTION} THEN (${call}) END
      WHEN false THEN '${NO_TRANSACTION}' ELSE '${UNMARKED}' END`,
    )
  let outcome = await (findings.isSimpleProtocol ? attempt() : afterBoth(markTransaction(run), attempt()))
  if (outcome === UNMARKED) {
    // A driver's middleware may have let the statement overtake the mark.
    findings.isSimpleProtocol = false
    await markTransaction(run)
    outcome = await attempt()
  }
  return outcome === UNMARKED ? NO_TRANSACTION : outcome
}

/**
 * Works with any schema, and without one. A DO block returns nothing, so it leaves its outcome in a setting for a later statement.
 * It writes only after an earlier statement has announced it in the same transaction.
 */
async function inBlock(run: Run, findings: Findings, quoted: string): Promise<string> {
  const id = ++callCount
  const outcomes = `coalesce(current_setting('${OUTCOMES}', true), '')`
  const entry = `'<${id}>([0-9a-f]*)'`
  const announcement = `'[${id}]'`
  const announce = async (): Promise<string[]> => {
    const text = await selectText(
      run,
      `SELECT concat_ws(',', ${TRANSACTION_START}, (${IS_SIMPLE_PROTOCOL})::integer, coalesce(${HAS_FUNCTION}, false)::integer,
        coalesce(${IN_TRANSACTION}, true)::integer)
      WHERE set_config('${OUTCOMES}', ${outcomes} || ${announcement}, true) IS NOT NULL`,
    )
    return text!.split(',')
  }
  const block = `DO $block$ DECLARE outcome text := '${UNMARKED}'; BEGIN
    IF strpos(${outcomes}, ${announcement}) > 0 THEN ${catching(quoted)}; END IF;
    PERFORM set_config('${OUTCOMES}', replace(${outcomes}, ${announcement}, '') || '<${id}>' || encode(convert_to(outcome, 'UTF8'), 'hex'), true);
  END $block$`
  const read = (): Promise<Reading> =>
    selectText(
      run,
      `SELECT concat_ws(',', ${TRANSACTION_START}, substring(unread FROM ${entry}))
      FROM (SELECT ${outcomes} AS unread OFFSET 0) AS outcomes
      WHERE set_config('${OUTCOMES}', regexp_replace(unread, ${entry}, ''), true) IS NOT NULL`,
    ).then(readingOf, (error: unknown) => {
      if (saysEnded(error)) return {}
      throw error
    })
  const write = async (): Promise<Reading> => {
    const first = await afterBoth(run(block), read())
    // A driver's middleware may let the read overtake the block.
    return first.outcome === undefined ? read() : first
  }

  const announced = announce()
  let reading = await afterBoth(announced, write())
  const [start, isSimpleProtocol, hasFunction, mayBeOpen] = await announced
  findings.isSimpleProtocol = isSimpleProtocol === '1'
  findings.hasFunction = hasFunction === '1'
  if (mayBeOpen === '0') return NO_TRANSACTION
  if (reading.outcome === UNMARKED) {
    if (reading.start !== start) return NO_TRANSACTION
    // It may also let the block overtake the announcement.
    reading = await write()
  }
  if (reading.outcome !== undefined) return reading.outcome === UNMARKED ? NO_TRANSACTION : reading.outcome
  if (reading.start !== start) throw endedTooEarly()
  throw new Error('A concurrent rollback has undone the write to the outbox.')
}

interface Reading {
  /** The start of the read's transaction. It is missing if the driver has rejected the read because the transaction has ended. */
  readonly start?: string | undefined
  /** It is missing unless the block has run in the same transaction. */
  readonly outcome?: string | undefined
}

function readingOf(text: string | undefined): Reading {
  const [start, hex] = text!.split(',')
  return { start, outcome: hex && Buffer.from(hex, 'hex').toString() }
}

/** Unlike `Promise.all`, it leaves no statement running, and throws the earlier statement's error. */
async function afterBoth<Result>(earlier: Promise<unknown>, later: Promise<Result>): Promise<Result> {
  await Promise.allSettled([earlier, later])
  await earlier
  return later
}
