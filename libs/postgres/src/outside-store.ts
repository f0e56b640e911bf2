import { accessSync, chmodSync, constants, existsSync, mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { PostgresStartError } from './start-error.js'

/**
 * The directories to try, in order, for files that PostgreSQL's OS user must be able to reach. /var/tmp is only a
 * fallback, because some systems delete files there that have been unused for a month.
 */
const CANDIDATES = ['/var/lib/sluice-postgres', '/var/tmp/sluice-postgres']

/**
 * Returns a directory that every user can enter and only root can modify, for files that PostgreSQL's OS user must be
 * able to reach.
 */
export function storeOutsideHome(): string {
  for (const directory of CANDIDATES) {
    if (!existsSync(directory) && !writable(dirname(directory))) continue
    mkdirSync(directory, { recursive: true })
    if (!writable(directory)) continue
    chmodSync(directory, 0o755)
    return directory
  }
  throw new PostgresStartError(
    'DATA_DIRECTORY',
    `PostgreSQL cannot run as root, the unprivileged user cannot reach the data directory, and ${CANDIDATES.join(' and ')} are not writable: choose a data directory that every user can reach`,
  )
}

function writable(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK)
    return true
  } catch {
    return false
  }
}
