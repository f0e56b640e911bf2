import { statSync } from 'node:fs'
import { Sluice } from '@sluice/client'
import { readEnvFile } from '@sluice/foundation'
import type { BackendFactory } from 'bullmq'
import { backendFactoryOf } from '../sluice-backend.js'

const ENV_FILE = '.env'
const SETTINGS = new Set(['SLUICE_URL', 'SLUICE_KEY', 'SLUICE_TLS_CA_FILE'])

/**
 * Returns a factory for the cluster that the CLI's settings name. Its client is never closed, because an idle client does not
 * keep the process running.
 *
 * Unlike the CLI, it does not default to the local cluster and its admin key. A deployment that lacks the address must fail,
 * instead of adding its jobs to whichever cluster is nearby.
 *
 * @throws TypeError if the address is missing, or a setting is invalid
 * @throws EnvFileError if a setting in `.env` is malformed or misspelt
 */
export function configuredBackend(env: NodeJS.ProcessEnv): BackendFactory {
  const setting = (name: string): string | undefined =>
    (env[name] ?? settingInFile(name))?.trim() || undefined
  const url = setting('SLUICE_URL')
  if (url === undefined)
    throw new TypeError(
      "sluice/bullmq/register needs the cluster's address. Set SLUICE_URL, for example to http://127.0.0.1:8080.",
    )
  const options = { key: setting('SLUICE_KEY'), caFile: setting('SLUICE_TLS_CA_FILE') }
  try {
    return backendFactoryOf(new Sluice(url, options))
  } catch (cause) {
    throw new TypeError(
      `sluice/bullmq/register cannot use SLUICE_URL, SLUICE_KEY or SLUICE_TLS_CA_FILE: ${(cause as Error).message}`,
      { cause },
    )
  }
}

/** Reads `.env` in the working directory. That name can also be a Python virtual environment. */
function settingInFile(name: string): string | undefined {
  if (statSync(ENV_FILE, { throwIfNoEntry: false })?.isFile() !== true) return undefined
  return readEnvFile(ENV_FILE, { known: SETTINGS }, (found) => found === name).variables.get(name)
}
