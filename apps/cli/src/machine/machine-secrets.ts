import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { splitAdminKeys } from '@sluice/access'
import { writeDurably } from '@sluice/foundation'
import { EnvReader, secretFileOf } from '@sluice/service'
import { adminKeysOf, namesAdminKey, newAdminKey, readKeyFile } from '../data-directory/admin-key.js'
import type { DataPaths } from '../data-directory/data-paths.js'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { formatJoinToken, type JoinToken, parseJoinToken } from './join-token.js'

type Env = Readonly<Record<string, string>>

/** Returns the token of a cluster's first machine. Secrets that neither the settings nor the directory have are generated. */
export function newToken(clusterId: string, paths: DataPaths, env: Env): JoinToken {
  return {
    clusterId,
    clusterSecret: configuredSecret(env) ?? randomBytes(32).toString('hex'),
    adminKey: adminKeysOf(paths, env) ?? newAdminKey(),
  }
}

/** @throws StartRejectedError if a file is missing, because a new secret would differ from that of the other machines */
export function storedToken(clusterId: string, paths: DataPaths): JoinToken {
  const read = (path: string): string => {
    const text = existsSync(path) ? readKeyFile(path) : ''
    if (text !== '') return text
    throw new StartRejectedError(`${path} is missing or empty; copy it from another machine of the cluster`)
  }
  return { clusterId, clusterSecret: read(paths.clusterSecret), adminKey: read(paths.adminKey) }
}

/**
 * Applies a step of a rotation that was made in the settings: admin keys that overlap with the stored ones replace them.
 * Keys that were edited in `admin.key` since the last start are kept.
 */
export function withRotatedAdminKeys(stored: JoinToken, paths: DataPaths, env: Env): JoinToken {
  const previous = existsSync(paths.joinToken) ? parseJoinToken(readKeyFile(paths.joinToken)) : undefined
  const isEdited = previous !== undefined && previous.adminKey !== stored.adminKey
  const adminKey = adminKeysOf(paths, env) ?? stored.adminKey
  const overlaps = splitAdminKeys(adminKey).some((key) => splitAdminKeys(stored.adminKey).includes(key))
  return overlaps && !isEdited ? { ...stored, adminKey } : stored
}

/** @throws StartRejectedError if the settings name other secrets than the cluster's */
export function checkConfiguredSecrets(token: JoinToken, paths: DataPaths, env: Env): void {
  const conflict = (name: string): Error =>
    new StartRejectedError(
      `The value of ${name} or ${name}_FILE differs from this cluster's; remove the setting. To change a secret, see docs/operating/operations.md`,
    )
  if ((configuredSecret(env) ?? token.clusterSecret) !== token.clusterSecret)
    throw conflict('SLUICE_CLUSTER_SECRET')
  if (namesAdminKey(env) && adminKeysOf(paths, env) !== token.adminKey) throw conflict('SLUICE_ADMIN_KEY')
}

/** Skips files that are up to date, so that a machine with a full disk can restart. */
export async function storeSecrets(token: JoinToken, paths: DataPaths): Promise<void> {
  const files = [
    [paths.clusterSecret, token.clusterSecret],
    [paths.adminKey, token.adminKey],
    [paths.joinToken, formatJoinToken(token)],
  ] as const
  for (const [path, text] of files)
    if (!existsSync(path) || readKeyFile(path) !== text) await writeDurably(path, `${text}\n`, 0o600)
}

/** Makes a machine's processes read the secrets from its data directory. */
export function withStoredSecrets(env: Env, paths: DataPaths): Env {
  return {
    ...env,
    SLUICE_CLUSTER_SECRET: '',
    SLUICE_CLUSTER_SECRET_FILE: paths.clusterSecret,
    SLUICE_ADMIN_KEY: '',
    SLUICE_ADMIN_KEY_FILE: paths.adminKey,
  }
}

function configuredSecret(env: NodeJS.ProcessEnv): string | undefined {
  const reader = new EnvReader(env)
  const file = secretFileOf(reader)
  if (file !== undefined) return readKeyFile(file)
  return reader.string('SLUICE_CLUSTER_SECRET', { fallback: '' }) || undefined
}
