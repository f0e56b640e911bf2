import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import { afterAll } from '@jest/globals'
import { LAST_RELEASE, type Release } from '../../src/harness/mixed/build.js'
import { ROOT } from '../packaging/documented-code.js'

/** Inside the checkout, so that imports resolve to its packages. Git and the outer Jest run ignore this folder. */
const PARENT = path.join(ROOT, '.sluice/released')

/**
 * Copies files and folders of a release from git into a new folder, which is deleted after the test file's tests.
 * @throws Error if the clone lacks the release's commit
 */
export function releasedSources(
  paths: readonly string[],
  { version, commit }: Pick<Release, 'version'> & { readonly commit: string } = LAST_RELEASE,
): string {
  if (spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT }).status !== 0)
    throw new Error(
      `This clone lacks the commit ${commit} of release ${version}. Fetch the whole history, for example with "git fetch --unshallow".`,
    )
  const input = execFileSync('git', ['archive', commit, ...paths], { cwd: ROOT, maxBuffer: 1 << 30 })
  mkdirSync(PARENT, { recursive: true })
  const folder = mkdtempSync(path.join(PARENT, `${version}-`))
  afterAll(() => rmSync(folder, { recursive: true, force: true }))
  execFileSync('tar', ['-x', '-C', folder], { input })
  return folder
}
