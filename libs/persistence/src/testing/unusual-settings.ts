import { sql } from 'kysely'
import type { TestDatabase } from './test-database.js'

/** Each has an unusual value, and an expression that the value changes. */
const SETTINGS = {
  array_nulls: ['off', `('{NULL}'::text[])[1]`],
  bytea_output: ['escape', `'a'::bytea::text`],
  client_encoding: ['LATIN1', 'chr(233)'],
  DateStyle: ['SQL, DMY', 'to_timestamp(86400)'],
  default_transaction_isolation: ['serializable', `current_setting('transaction_isolation')`],
  extra_float_digits: ['-5', '281474976710655::float8'],
  IntervalStyle: ['iso_8601', `interval '1 day'::text`],
  quote_all_identifiers: ['on', `'topics'::regclass::text`],
  session_replication_role: ['replica', `current_setting('session_replication_role')`],
  standard_conforming_strings: ['off', String.raw`'\n'`],
  TimeZone: ['Asia/Kathmandu', 'extract(hour FROM to_timestamp(0))'],
  transform_null_equals: ['on', '1 = NULL'],
} as const

/** Selects one column for each setting of `setUnusualSettings`. */
export const FORMAT_PROBE = `SELECT ${Object.entries(SETTINGS)
  .map(([name, [, expression]]) => `${expression} AS ${name}`)
  .join()}`

/** Changes the defaults of a database's later sessions. */
export async function setUnusualSettings({ db, url }: TestDatabase): Promise<void> {
  for (const [name, [value]] of Object.entries(SETTINGS))
    await sql.raw(`ALTER DATABASE ${new URL(url).pathname.slice(1)} SET ${name} = '${value}'`).execute(db)
}
