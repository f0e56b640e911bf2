/** The PostgreSQL settings that change what a statement means, or how a value is sent. */
const VALUE_FORMATS = {
  array_nulls: 'on',
  bytea_output: 'hex',
  client_encoding: 'UTF8',
  extra_float_digits: '3',
  quote_all_identifiers: 'off',
  standard_conforming_strings: 'on',
  transform_null_equals: 'off',
}
const TIME_FORMATS = { DateStyle: 'ISO, MDY', IntervalStyle: 'postgres', TimeZone: 'UTC' }

/**
 * Returns the statements that override the formats of the server, the database, the role and the URL. Behind a pooler,
 * only the scope `transaction` is safe.
 * @param keepsTimes true for a user's query, whose times Sluice does not parse
 */
export function fixedFormats(scope: 'session' | 'transaction', { keepsTimes = false } = {}): string {
  return Object.entries({ ...VALUE_FORMATS, ...(!keepsTimes && TIME_FORMATS) })
    .map(([name, value]) => `SET ${scope === 'session' ? 'SESSION' : 'LOCAL'} ${name} = '${value}'`)
    .join('; ')
}
