import { createHash } from 'node:crypto'
import pg from 'pg'
import { scramVerifier } from '../scram-verifier.js'

/** PostgreSQL's limit on the length of an identifier. */
const NAME_BYTES_MAX = 63
/** Maximum number of concurrent sessions of the read-only PostgreSQL role that runs users' SQL queries. */
const SESSIONS_MAX = 3
const INSUFFICIENT_PRIVILEGE = '42501'

/** Thrown when a PostgreSQL administrator has to create or alter the read-only role that runs users' SQL queries. */
export class ReaderRoleError extends Error {
  override readonly name = 'ReaderRoleError'
  /** The SQL statement for the administrator to run. It does not contain the plain-text password. */
  readonly statement: string

  constructor(statement: string, cause?: unknown) {
    super(`a PostgreSQL administrator must run this statement once: ${statement}`, { cause })
    this.statement = statement
  }
}

/** Returns the name of the role that runs users' queries. Roles are server-wide, so the name includes the database. */
function readerRoleOf(database: string): string {
  const name = `sluice_reader_${database}`
  if (Buffer.byteLength(name) <= NAME_BYTES_MAX) return name
  return `sluice_reader_${createHash('sha256').update(database).digest('hex').slice(0, 32)}`
}

/**
 * Creates the read-only PostgreSQL role for users' SQL queries if it does not exist, sets its password, and grants it
 * SELECT on the tables.
 * @param client connected as the role that owns the tables
 * @returns the name of the role
 * @throws ReaderRoleError when the owner lacks permission to create roles
 */
export async function prepareReaderRole(
  client: pg.Client,
  { password, tables }: { readonly password: string; readonly tables: readonly string[] },
): Promise<string> {
  const { rows } = await client.query<{ database: string }>('SELECT current_database() AS database')
  const role = readerRoleOf(rows[0]!.database)
  const { rowCount } = await client.query('SELECT FROM pg_roles WHERE rolname = $1', [role])
  const change = roleStatement(role, password, rowCount === 0 ? 'CREATE' : 'ALTER')
  try {
    await client.query(change)
  } catch (error) {
    if ((error as { readonly code?: unknown }).code !== INSUFFICIENT_PRIVILEGE) throw error
    // A role that an administrator created may already have this password. Logging in will show whether it does.
    if (rowCount === 0) throw new ReaderRoleError(change, error)
  }
  const name = pg.escapeIdentifier(role)
  const readable = tables.map((table) => pg.escapeIdentifier(table)).join()
  await client.query(`GRANT USAGE ON SCHEMA public TO ${name}; GRANT SELECT ON ${readable} TO ${name}`)
  return role
}

export function roleStatement(role: string, password: string, verb: 'CREATE' | 'ALTER'): string {
  const secret = pg.escapeLiteral(scramVerifier(password))
  return `${verb} ROLE ${pg.escapeIdentifier(role)} LOGIN CONNECTION LIMIT ${SESSIONS_MAX} PASSWORD ${secret};`
}

/**
 * Checks that the PostgreSQL role that runs users' SQL queries has no privileges beyond reading.
 * @param client connected as that role; must return all values as text
 * @throws Error when the role has extra attributes or memberships, or owns objects
 */
export async function checkReaderRole(client: pg.Client): Promise<void> {
  const { rows } = await client.query<{ readonly name: string; readonly is_plain: string }>(`
    SELECT rolname AS name, session_user = current_user
      AND NOT (rolsuper OR rolcreaterole OR rolcreatedb OR rolreplication OR rolbypassrls)
      AND NOT EXISTS (SELECT FROM pg_auth_members WHERE member = role.oid)
      AND NOT EXISTS (
        SELECT FROM pg_shdepend
        WHERE refclassid = 'pg_authid'::regclass AND refobjid = role.oid AND deptype = 'o'
      ) AS is_plain
    FROM pg_roles AS role WHERE rolname = current_user`)
  const [role] = rows
  if (role?.is_plain === 't' && role.name.startsWith('sluice_reader_')) return
  throw new Error(
    `the role ${role?.name ?? ''} has more than read access: revoke its other privileges and role memberships, and reassign the objects that it owns`,
  )
}
