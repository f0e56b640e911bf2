import { escapeNonAscii } from '@sluice/foundation'
import { sql } from 'kysely'
import type { Database } from './database.js'

/** Replaces every character that the database would reject in `text` or `jsonb`. */
export type ToStorable = (text: string) => string

/** Matches any non-ASCII character or `\u` escape. `JSON.stringify` escapes NUL and unpaired surrogates. */
const SUSPECT_JSON = /\\u|[\u0080-\uffff]/
const NON_ASCII = /[\u0080-\uffff]/g

const toStorableUtf8: ToStorable = (text) => text.toWellFormed().replaceAll('\0', '\ufffd')
const toStorableAscii: ToStorable = (text) => text.replace(NON_ASCII, '?').replaceAll('\0', '?')

/** Returns true if every database accepts this JSON unchanged, which is the common case. */
export function isPlainJson(json: string): boolean {
  return !SUSPECT_JSON.test(json)
}

/**
 * PostgreSQL stores neither NUL nor an unpaired surrogate. A database that its operator created with an encoding such
 * as LATIN1 also rejects most other characters, so only ASCII is safe there. SQL_ASCII stores the bytes that it is
 * given.
 */
export async function storableTextOf(db: Database): Promise<ToStorable> {
  const { rows } = await sql<{ encoding: string }>`
    SELECT current_setting('server_encoding') AS encoding`.execute(db)
  return ['UTF8', 'SQL_ASCII'].includes(rows[0]!.encoding) ? toStorableUtf8 : toStorableAscii
}

/** Serialises a value for a `jsonb` parameter. Characters that cannot be stored are replaced, so it is for display only. */
export async function toStorableJson(db: Database, value: unknown): Promise<string> {
  const json = JSON.stringify(value)
  if (isPlainJson(json)) return json
  const toStorable = await storableTextOf(db)
  return JSON.stringify(value, (_name, field: unknown) =>
    typeof field === 'string' ? toStorable(field) : field,
  )
}

/** Serialises a value without loss for a `text` column of any encoding. */
export function toAsciiJson(value: unknown): string {
  return escapeNonAscii(JSON.stringify(value))
}
