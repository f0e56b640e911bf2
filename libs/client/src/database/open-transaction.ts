/* Tells within a statement whether it runs in a transaction block, without the error that SAVEPOINT would cause. */
import { type Run, selectText } from './drivers/driver.js'

/** A setting that lasts for the transaction, so a later statement sees it only in a transaction block. */
const MARK = 'sluice.in_transaction'

/** Tells the transactions of a connection apart. */
export const TRANSACTION_START = 'extract(epoch FROM now())'

/** Only the extended protocol's portals are listed as cursors. */
export const IS_SIMPLE_PROTOCOL = 'NOT EXISTS (SELECT FROM pg_cursors WHERE statement = current_query())'

/**
 * A SQL condition that is null if it cannot tell without `markTransaction`.
 *
 * In the simple protocol, the two times are equal only in a transaction's first statement, which is BEGIN in a block. In the extended
 * protocol they always differ, because Parse, Bind and Execute each set the statement's time.
 */
export const IN_TRANSACTION: string = `CASE WHEN current_setting('${MARK}', true) = 'on' THEN true
  WHEN ${IS_SIMPLE_PROTOCOL} THEN statement_timestamp() <> now() END`

export async function markTransaction(run: Run): Promise<void> {
  await selectText(run, `set_config('${MARK}', 'on', true)`)
}
