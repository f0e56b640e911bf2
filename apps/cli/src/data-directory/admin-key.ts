import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { splitAdminKeys } from '@sluice/access'
import { decodeText } from '@sluice/foundation'
import { EnvReader } from '@sluice/service'
import type { DataPaths } from './data-paths.js'

type Env = Readonly<Record<string, string>>

/**
 * Unless `env` provides an admin key, sets SLUICE_ADMIN_KEY_FILE to the directory's `admin.key`, if that exists or is
 * wanted.
 */
export function withAdminKey(env: Env, paths: DataPaths, isWanted: boolean): Env {
  if (namesAdminKey(env) || !prepareAdminKey(paths, isWanted)) return env
  return { ...env, SLUICE_ADMIN_KEY_FILE: paths.adminKey }
}

export function namesAdminKey({
  SLUICE_ADMIN_KEY: key = '',
  SLUICE_ADMIN_KEY_FILE: file = '',
}: Env): boolean {
  return `${key}${file}`.trim() !== ''
}

/**
 * Creates the admin key file if it is wanted and missing. Only the current user can read the file.
 * @returns whether the key file exists now
 */
function prepareAdminKey({ adminKey }: DataPaths, isWanted: boolean): boolean {
  if (existsSync(adminKey)) return true
  if (!isWanted) return false
  const draft = `${adminKey}.${process.pid}.tmp`
  writeFileSync(draft, `${newAdminKey()}\n`, { mode: 0o600, flush: true })
  renameSync(draft, adminKey)
  return true
}

export function newAdminKey(): string {
  return `sluice_admin_${randomBytes(24).toString('hex')}`
}

/**
 * Returns the admin key with which commands authenticate, or `undefined` without access control.
 * @throws Error if the file that SLUICE_ADMIN_KEY_FILE names cannot be read
 */
export function adminKeyOf(paths: Pick<DataPaths, 'adminKey'>, env: NodeJS.ProcessEnv): string | undefined {
  const keys = adminKeysOf(paths, env)
  return keys === undefined ? undefined : keyToSend(keys)
}

/** During a rotation, the list is `new,old`, and only `old` is accepted by the processes that have not restarted. */
export function keyToSend(keys: string): string {
  return splitAdminKeys(keys).at(-1)!
}

/**
 * Returns the list of admin keys of the cluster in a data directory, as it is configured. SLUICE_ADMIN_KEY and
 * SLUICE_ADMIN_KEY_FILE take precedence over the directory's `admin.key`, as they do for the running cluster.
 * @throws Error if the file that SLUICE_ADMIN_KEY_FILE names cannot be read
 */
export function adminKeysOf(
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

/** @throws Error if the file cannot be read */
export function readKeyFile(path: string): string {
  return decodeText(readFileSync(path), path).trim()
}
