import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { makeDirectoryDurably, writeDurably } from '@sluice/foundation'
import { EnvReader, secretFileOf } from '@sluice/service'
import type { DataPaths } from './data-paths.js'

type Paths = Pick<DataPaths, 'clusterSecret'>

/** Unless `env` provides a cluster secret, sets SLUICE_CLUSTER_SECRET_FILE to the directory's, if that exists. */
export function withClusterSecret<Env extends NodeJS.ProcessEnv>(env: Env, { clusterSecret }: Paths): Env {
  if (namesClusterSecret(env) || !existsSync(clusterSecret)) return env
  return { ...env, SLUICE_CLUSTER_SECRET_FILE: clusterSecret }
}

/** Like `withClusterSecret`, but creates a missing file. The caller holds the directory's lock. */
export async function ensureClusterSecret<Env extends NodeJS.ProcessEnv>(
  env: Env,
  paths: Paths,
): Promise<Env> {
  if (!namesClusterSecret(env)) await createIfMissing(paths.clusterSecret)
  return withClusterSecret(env, paths)
}

/**
 * Generates a cluster secret if SLUICE_CLUSTER_SECRET_FILE names a file that does not exist.
 * @returns the path of the file, if it was created
 */
export async function createNamedSecretFile(env: NodeJS.ProcessEnv): Promise<string | undefined> {
  const file = secretFileOf(new EnvReader(env))
  return file !== undefined && (await createIfMissing(file)) ? file : undefined
}

export function namesClusterSecret({
  SLUICE_CLUSTER_SECRET: secret = '',
  SLUICE_CLUSTER_SECRET_FILE: file = '',
}: NodeJS.ProcessEnv): boolean {
  return `${secret}${file}`.trim() !== ''
}

async function createIfMissing(file: string): Promise<boolean> {
  if (existsSync(file)) return false
  await makeDirectoryDurably(dirname(file))
  await writeDurably(file, `${randomBytes(32).toString('hex')}\n`, 0o600)
  return true
}
