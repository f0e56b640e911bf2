import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'

const TEXT = '# Sluice keeps messages and secrets in this directory.\n*\n'

/**
 * Creates a data directory with a `.gitignore`, because it usually lies inside the user's project. A directory that has
 * other content gets none, unless it has the default name: the file would hide the user's own files from Git.
 */
export function prepareGitIgnore(directory: string): void {
  mkdirSync(directory, { recursive: true })
  const file = join(directory, '.gitignore')
  const isOurs = basename(directory) === '.sluice' || readdirSync(directory).length === 0
  if (isOurs && !existsSync(file)) writeFileSync(file, TEXT)
}
