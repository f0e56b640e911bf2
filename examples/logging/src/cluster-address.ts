import { existsSync, readFileSync } from 'node:fs'
import { parseEnv } from 'node:util'
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'

type Variables = Readonly<Record<string, string | undefined>>

export interface ClusterAddress {
  readonly url: string
  /** True if the user named a cluster, in which case the example never starts one. */
  readonly isExisting: boolean
}

/**
 * Returns the address from `--url`, SLUICE_URL or SLUICE_PORT.
 * @throws Error if SLUICE_PORT is not a port
 */
export function clusterAddress(
  flag: string | undefined,
  sources: readonly Variables[] = [process.env, envFile()],
): ClusterAddress {
  const url = flag ?? settingOf('SLUICE_URL', sources)
  if (url !== undefined) return { url, isExisting: true }
  const port = settingOf('SLUICE_PORT', sources) ?? '8080'
  if (!/^[1-9]\d*$/.test(port) || Number(port) > 65_535)
    throw new Error(`SLUICE_PORT must be an integer from 1 to 65535, not "${port}".`)
  return { url: `http://127.0.0.1:${port}`, isExisting: false }
}

/** As for the `sluice` command, the environment overrides the `.env` file, and an empty variable counts as unset. */
export function settingOf(
  name: string,
  sources: readonly Variables[] = [process.env, envFile()],
): string | undefined {
  return sources.map((variables) => variables[name]?.trim()).find(Boolean)
}

function envFile(): Variables {
  if (!existsSync('.env')) return {}
  const bytes = readFileSync('.env')
  try {
    return parseEnv(new TextDecoder(getBOMEncoding(bytes) ?? 'utf-8', { fatal: true }).decode(bytes))
  } catch (cause) {
    throw new Error('.env is not valid text. Save it as UTF-8.', { cause })
  }
}
