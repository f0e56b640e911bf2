import { createHash } from 'node:crypto'
import pg from 'pg'
import { scramVerifier } from '../scram-verifier.js'

/** Of the names of PostgreSQL. */
const NAME_BYTES_MAX = 63
/** Sessions at once. */
const SESSIONS_MAX = 3
const INSUFFICIENT_PRIVILEGE = '42501'

/** An administrator has to make the role, or to change it. */
export class ReaderRoleError extends Error {
  override readonly name = 'ReaderRoleError'
  /** What has to be run; it has no secret. */
  readonly statement: string

  constructor(statement: string, cause?: unknown) {
    super(`an administrator of PostgreSQL has to run this once: ${statement}`, { cause })
    this.statement = statement
  }
}

/** The login role that reads the database for users. Roles belong to the server, so each database has its own. */
function readerRoleOf(database: string): string {
  const name = `sluice_reader_${database}`
  if (Buffer.byteLength(name) <= NAME_BYTES_MAX) return name
  return `sluice_reader_${createHash('sha256').update(database).digest('hex').slice(0, 32)}`
}

/**
 * Makes the role that reads, unless it is there, and gives it this password.
 * @param client of the role that owns the tables
 * @returns the name of the role
 * @throws ReaderRoleError when the owner may not make roles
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
    // One that an administrator has made may have the password already: the login tells.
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
 * @param client of the role that reads; gives values as text
 * @throws Error when the role may do more than read, as one may that somebody else has made or changed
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
    `the role ${role?.name ?? ''} may do more than read: take its other rights, roles and possessions from it`,
  )
}
