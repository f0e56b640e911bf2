import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { makeDirectoryDurably, writeDurably } from '@sluice/foundation'
import { EnvReader, secretFileOf } from '@sluice/service'

/** For its owner only. */
const MODE = 0o600

/**
 * Makes the secret of a cluster on this machine, where the settings name a file for it that is not there yet.
 * @returns the file, when it was made
 */
export async function makeSecretFile(env: NodeJS.ProcessEnv): Promise<string | undefined> {
  const file = secretFileOf(new EnvReader(env))
  if (file === undefined || existsSync(file)) return undefined
  await makeDirectoryDurably(dirname(file))
  await writeDurably(file, `${randomBytes(32).toString('hex')}\n`, MODE)
  return file
}
