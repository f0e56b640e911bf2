import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { decodeText } from '@sluice/foundation'
import { EnvReader } from '@sluice/service'
import type { DataPaths } from './data-paths.js'

/**
 * Makes the first key of a cluster, unless it has one. Only the user who starts the cluster can read its file.
 * @returns true when there is a key file now
 */
export function prepareAdminKey({ adminKey }: DataPaths, isWanted: boolean): boolean {
  if (existsSync(adminKey)) return true
  if (!isWanted) return false
  const draft = `${adminKey}.${process.pid}.tmp`
  const key = `sluice_admin_${randomBytes(24).toString('hex')}`
  writeFileSync(draft, `${key}\n`, { mode: 0o600, flush: true })
  renameSync(draft, adminKey)
  return true
}

/**
 * The first key of the cluster in a data directory: as the settings say, which come first for its managers too, else that of its
 * key file. `undefined` without access control.
 * @throws Error when a file that a setting names cannot be read
 */
export function adminKeyOf(
  { adminKey }: Pick<DataPaths, 'adminKey'>,
  env: NodeJS.ProcessEnv,
): string | undefined {
  const settings = new EnvReader(env)
  const key = settings.string('SLUICE_ADMIN_KEY', { fallback: '' })
  if (key !== '') return key
  if (settings.string('SLUICE_ADMIN_KEY_FILE', { fallback: '' }) !== '')
    return readKeyFile(settings.path('SLUICE_ADMIN_KEY_FILE'))
  return existsSync(adminKey) ? readKeyFile(adminKey) : undefined
}

/** @throws Error when there is no such file */
export function readKeyFile(path: string): string {
  return decodeText(readFileSync(path)).trim()
}
