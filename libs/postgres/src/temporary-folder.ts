import { chmodSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ownedName, sweepAbandoned } from './owned-names.js'

/**
 * Creates a folder in the system's temporary directory, and removes those that killed processes left under the same name.
 * @param name letters, digits and hyphens
 */
export function makeTemporaryFolder(name: string): string {
  const prefix = `sluice-${name}.`
  sweepAbandoned(tmpdir(), prefix)
  const folder = join(tmpdir(), ownedName(prefix))
  mkdirSync(folder)
  // PostgreSQL may run as another user.
  chmodSync(folder, 0o755)
  return folder
}
