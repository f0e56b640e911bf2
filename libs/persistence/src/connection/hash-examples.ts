/**
 * A value of each type in the proven tables, with the hash of a row that contains it. Stored proofs and checksums depend
 * on PostgreSQL's hash functions, which its manual does not specify, and which differ on a big-endian machine.
 */
export const HASH_EXAMPLES: readonly (readonly [type: string, value: string, hash: string])[] = [
  ['bigint', '-9007199254740991', '605571696536745507'],
  ['bigint[]', '{{1,2},{3,9007199254740991}}', '9211366965336933423'],
  ['boolean', 'true', '-6069721017310467438'],
  ['bytea', 'more than twelve bytes', '-2621034435797366067'],
  ['integer', '-2', '-3883044960696412549'],
  ['integer[]', '{1,2,3}', '8751977046289089774'],
  ['real', '0.25', '6162893525553495044'],
  ['text', 'completed', '-5086919463473823529'],
  ['timestamptz', '2001-02-03T04:05:06.789Z', '-7269560106919739871'],
  ['uuid', '00112233-4455-6677-8899-aabbccddeeff', '5841527147142057294'],
]

/** The expression is that of `prove_rows`. */
const DIFFERENT_TYPES = `SELECT type FROM (VALUES ${HASH_EXAMPLES.map(
  ([type, value, hash]) =>
    `('${type}', hashint8extended(0, hash_record_extended(ROW('${value}'::${type}, NULL::integer, 1), 0)) = ${hash})`,
).join()}) AS example (type, is_same) WHERE is_same IS NOT TRUE`

/** @throws Error if intact rows would differ from their proofs on this server */
export async function checkHashes(
  query: (text: string) => Promise<{ readonly rows: readonly unknown[] }>,
): Promise<void> {
  const types = (await query(DIFFERENT_TYPES)).rows.map((row) => (row as { readonly type: string }).type)
  if (types.length === 0) return
  throw new Error(
    `this PostgreSQL server computes other hashes than Sluice expects (for ${types.join(', ')}), so intact rows would appear damaged: use PostgreSQL 15 to 18 on a little-endian machine, such as x64 or arm64`,
  )
}
