import { readFileSync, statSync } from 'node:fs'
import { parseEnv } from 'node:util'
import { Sluice } from '@sluice/client'
import type { BackendFactory } from 'bullmq'
import { backendFactoryOf } from '../sluice-backend.js'

const ENV_FILE = '.env'

/**
 * Returns a factory for the cluster that the CLI's settings name. Its client is never closed, because an idle client does not
 * keep the process running.
 *
 * Unlike the CLI, it does not default to the local cluster and its admin key. A deployment that lacks the address must fail,
 * instead of adding its jobs to whichever cluster is nearby.
 *
 * @throws TypeError if the address is missing, or a setting is invalid
 */
export function configuredBackend(env: NodeJS.ProcessEnv): BackendFactory {
  const setting = (name: string): string | undefined =>
    (env[name] ?? readEnvFile()[name])?.trim() || undefined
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

/** Returns the variables of `.env` in the working directory. That name can also be a Python virtual environment. */
function readEnvFile(): NodeJS.Dict<string> {
  if (statSync(ENV_FILE, { throwIfNoEntry: false })?.isFile() !== true) return {}
  // The decoder removes a byte order mark, which would become part of the first name.
  return parseEnv(new TextDecoder().decode(readFileSync(ENV_FILE)))
}
